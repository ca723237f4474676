// What the chosen line means, and what led to it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, fixed, make, meaning } = Page;

  class Detail {
    // `on.look(line)`: the reader wants to see this line.
    constructor(box, on) {
      this.box = box;
      this.on = on;
      this.key = '';
    }

    // `view`: the chosen line or moment; `broken`: what the judge says is broken; `tape`: the lines.
    // `isQuiet`: a screen reader does not read the changes, because it reads the sentence on top.
    show(state, { focus, sought }, broken, tape, isQuiet) {
      const missed = sought?.missed;
      const key = JSON.stringify([missed, focus?.raw, broken, meaning.studentHint(state)]);
      if (key === this.key) return;
      this.key = key;
      this.box.setAttribute('aria-live', isQuiet ? 'off' : 'polite');
      this.box.replaceChildren(...(focus && !this.isSaid(focus) ? this.line(state, focus, broken, tape) : this.hint(state, missed)));
    }

    // In Play the words of a story already stand on top.
    isSaid(line) { return meaning.isWords(line) && document.body.classList.contains('play'); }

    hint(state, missed) {
      const words = 'Click a line, or step with ← and →, to read what it means and what caused it. Space pauses, End goes to the newest line.';
      return [...(missed ? [make('p', 'missing', missed)] : []), make('p', 'hint', words), make('p', 'hint', meaning.studentHint(state))];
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
        const because = make('p', 'because', !claims ? 'caused by ' : line.holds ? 'proved by ' : 'look at ');
        because.append(...line.causes.slice(0, claims ? Infinity : 3).map((cause) => this.cause(cause)));
        parts.push(because);
      }
      // The verdict may come later than the rest. So it stands at the end, where it moves nothing, and always in sight.
      const bad = broken.find((one) => one.line === line.raw || one.earlier === line.raw);
      if (bad) parts.push(this.contradiction(line, bad, tape, bad === broken[0]));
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
  }

  Object.assign(Page, { Detail });
})();
