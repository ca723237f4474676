// What the chosen line or entry means, and what led to it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, fixed, fold, make, meaning } = Page;

  class Detail {
    // `on.look(line)`: the reader wants to see this line.
    constructor(box, on) {
      this.box = box;
      this.on = on;
      this.key = '';
    }

    // `view`: the chosen line, entry or moment; `broken`: what the judge says is broken; `tape`: the lines.
    // `isQuiet`: a screen reader does not read the changes, because it reads the sentence on top.
    show(state, { focus, entry, sought }, broken, tape, isQuiet) {
      const missed = sought?.missed;
      const key = JSON.stringify([missed, focus?.raw, broken, entry, entry && fold.copies(state, entry.i, entry.t), meaning.timer(state)]);
      if (key === this.key) return;
      this.key = key;
      this.box.setAttribute('aria-live', isQuiet ? 'off' : 'polite');
      this.box.replaceChildren(...(entry ? this.entry(state, entry) : focus && !this.isSaid(focus) ? this.line(state, focus, broken, tape) : this.hint(state, missed)));
    }

    // In Play the words of a story already stand on top.
    isSaid(line) { return meaning.isWords(line) && document.body.classList.contains('play'); }

    hint(state, missed) {
      const words = 'Click a line, or step with ← and →, to read what it means and what led to it. Space pauses, End goes to the newest line.';
      return [...(missed ? [make('p', 'missing', missed)] : []), make('p', 'hint', words), make('p', 'hint', meaning.timer(state))];
    }

    cause(line) {
      return fixed(button(`${line.node ? `node_${line.node}` : 'a client'}: ${meaning.named(line)}`, () => this.on.look(line), 'cause'));
    }

    line(state, line, broken, tape) {
      const { means, section } = meaning.long(line, state.student);
      const words = make('p', 'means', means);
      if (section) words.append(make('span', 'section', section));
      const parts = [fixed(make('p', 'raw', line.raw)), words];
      if (line.causes.length) {
        const claims = line.kind === 'claim';
        const because = make('p', 'because', !claims ? 'because of ' : line.holds ? 'proved by ' : 'look at ');
        because.append(...line.causes.slice(0, claims ? Infinity : 3).map((cause) => this.cause(cause)));
        parts.push(because);
      }
      // The verdict may come later than the rest. So it stands at the end, where it moves nothing, and always in sight.
      const bad = broken.find((one) => one.line === line.raw || one.earlier === line.raw);
      if (bad) parts.push(this.contradiction(line, bad, tape, bad === broken[0]));
      if (['append', 'replicated', 'commit'].includes(line.kind)) {
        const { i, t } = line.last;
        const { words: story, missing, found } = meaning.entryStory(state, i, t);
        const more = make('p', found.committed ? 'story done' : 'story open', `${i}@${t}: ${story} `);
        if (missing.length) more.append(make('span', 'missing', missing.join('; ')));
        parts.push(more);
      }
      return parts;
    }

    // `said`: the verdict at the top of the page already says what is broken.
    contradiction(line, bad, tape, said) {
      const raw = bad.line === line.raw ? bad.earlier : bad.line;
      const other = raw && tape.lines.find((one) => one.raw === raw);
      const words = make('p', 'contradiction', said && other ? '' : `${bad.property}: ${bad.why}. `);
      if (other) words.append('It contradicts ', this.cause(other));
      return words;
    }

    entry(state, { i, t }) {
      const { found, words, missing } = meaning.entryStory(state, i, t);
      const holder = state.nodes.find((node) => fold.has(node, i, t) && i >= node.first);
      const parts = [make('p', 'raw', `entry ${i}@${t} ${holder ? fold.cell(holder, i).w : ''}`), make('p', found.committed ? 'story done' : 'story open', words)];
      if (missing.length) parts.push(make('p', 'missing', `${found.committed ? 'Not there yet' : `${found.count} of ${found.size}`}: ${missing.join('; ')}`));
      return parts;
    }
  }

  Object.assign(Page, { Detail });
})();
