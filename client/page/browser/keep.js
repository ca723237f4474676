// The tab Save: saves the run as one HTML file, which opens anywhere without a network, or as the log that `client
// verify` judges. It cannot save a run from before the web server started: `client columns` does that.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, clock, make, say } = Page;

  const OLD_STRINGS_NOTE = 'A saved page has a string from before a restart only if this page has shown it. To save older ones, page back to them first.';

  // A promise of the page as one file, without lines; null before the first request, and after a failed one.
  let template = null;

  // Downloads the template once. main.js calls this early, because the reader may stop the web server before saving.
  function loadTemplate() {
    if (template) return template;
    template = fetch('page/saved.html').then((answer) => {
      if (!answer.ok) throw new Error(`the web server answers ${answer.status}`);
      return answer.text();
    });
    template.catch(() => { template = null; });
    return template;
  }

  // The page as one file with these lines in it, as data that no browser reads as markup.
  async function saved(lines, verdict) {
    // Leaves out what this page has added to each line: the saved page adds it again.
    const given = lines.map(({ causes, hit, n, ...line }) => line);
    const data = JSON.stringify({ lines: given, verdict }).replaceAll('<', '\\u003c');
    return (await loadTemplate()).replace('id="run">null', () => `id="run">${data}`);
  }

  // Lets the reader save a text as a file.
  function download(name, kind, text) {
    const address = URL.createObjectURL(new Blob([text], { type: kind }));
    const link = make('a');
    link.href = address;
    link.download = name;
    link.click();
    setTimeout(() => URL.revokeObjectURL(address), 10000);
  }

  // Copies a text. False: the browser does not allow that.
  async function copy(text) {
    try { await navigator.clipboard.writeText(text); return true; } catch { return false; }
  }

  // `link()`: the address of what the page shows; `isFile`: the page is one file already.
  function build(pane, { tape, verdict, link, isFile }) {
    const outcome = make('p', 'outcome');
    outcome.setAttribute('role', 'status');
    const name = () => `raft-run-${clock(tape.head.at).slice(0, 8).replaceAll(':', '')}`;
    const row = make('div', 'line');
    const save = button('Save as a web page', async () => {
      try {
        say(outcome, 'saving…');
        download(`${name()}.html`, 'text/html', await saved(tape.lines, verdict.data));
        say(outcome, 'The file opens in any browser, without a network or the cluster.');
      } catch (error) {
        say(outcome, `Cannot save: ${error.message}`);
      }
    }, 'main');
    if (!isFile) row.append(save);
    row.append(
      button('Save the log output', () => {
        const plain = tape.lines.filter((line) => line.node > 0).map((line) => `${line.raw} ${line.mark || ''}`.trimEnd());
        download(`${name()}.log`, 'text/plain', `${plain.join('\n')}\n`);
        if (!tape.head.student) say(outcome, 'Check it with: ', `client verify ${name()}.log`);
      }),
      button('Copy a link to this moment', async () => {
        const { href } = new URL(link(), location.href);
        say(outcome, await copy(href) ? 'copied: ' : '', href);
      }),
    );
    pane.append(row, make('p', 'note own', OLD_STRINGS_NOTE), outcome);
  }

  const keep = { build, copy, loadTemplate, saved };
  Object.assign(Page, { keep });
})();
