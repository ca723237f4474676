// The sentence on top of a run: the last event, the chosen line, or a step of "See it again, slowly".
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, lastEvent, make, say, sentences, stepsOf } = Page;
  /** @typedef {{line: any, words: string}} Step */
  const AGAIN = 'See it again, slowly';

  class Caption {
    /**
     * `again(steps)`: the reader wants to see these steps.
     * @param {HTMLElement} box
     * @param {any} tape
     * @param {{isOpen: boolean, playing: boolean, at: number, steps: Step[], toggle: () => void}} walkthrough
     * @param {(steps: Step[]) => void} again
     */
    constructor(box, tape, walkthrough, again) {
      this.tape = tape;
      this.walkthrough = walkthrough;
      /** @type {{words: (state: any) => string} | null} */
      this.event = null;
      // The event was searched in `count` lines, up to the line `last`.
      this.searched = { count: 0, last: undefined };
      this.counter = make('span', 'counter');
      this.words = make('span', 'words');
      this.hint = make('span', 'hint');
      this.sentence = make('p', 'said');
      this.sentence.append(this.counter, this.words, ' ', this.hint);
      this.button = button(AGAIN, () => (walkthrough.isOpen ? walkthrough.toggle() : again(stepsOf(tape, this.event))), 'main');
      this.button.disabled = true;
      const [middle, ways] = [make('div', 'middle'), make('div', 'ways')];
      middle.append(this.sentence);
      ways.append(this.button);
      box.append(middle, ways);
    }

    /**
     * @param {any} state after the first `count` lines
     * @param {number} count
     * @param {any} focus the chosen line, or null
     * @param {string} hint what the reader can do next, or ''
     */
    show(state, count, focus, hint) {
      const { isOpen, playing, at, steps } = this.walkthrough;
      const last = this.tape.lines[count - 1];
      if (count !== this.searched.count || last !== this.searched.last) this.event = lastEvent(this.tape, count, state);
      this.searched = { count, last };
      // A screen reader reads each step, but not each event of a live run: there may be many in a second.
      const live = isOpen ? 'polite' : 'off';
      if (this.sentence.getAttribute('aria-live') !== live) this.sentence.setAttribute('aria-live', live);
      let words = isOpen ? steps[at].words : focus && sentences.ofLine(focus, state);
      words ||= this.event?.words(state).trim() || sentences.status(state) || 'Waiting for the first lines of the nodes.';
      say(this.counter, isOpen ? `${at + 1}/${steps.length} ` : '');
      say(this.words, words);
      say(this.hint, hint);
      say(this.button, !isOpen ? AGAIN : playing ? 'Pause' : 'Continue');
      this.button.disabled = !isOpen && !this.event;
    }
  }

  Object.assign(Page, { Caption });
})();
