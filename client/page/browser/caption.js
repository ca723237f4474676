// The sentence on top of the page. It explains the cluster, the chosen node or entry, or a step of "See it again,
// slowly".
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, entries, headline, lastEvent, make, say, stepsOf, why } = Page;
  /** @typedef {{line: any, words: string}} Step */
  const AGAIN = 'See it again, slowly';
  // A sentence with more characters gets a smaller font, so that it fits.
  const LONG = 195;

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
      /** @type {{parts: (state: any) => string[]} | null} */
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
     * @param {any} state after the first `count` lines: see entries.js
     * @param {number} count
     * @param {{focus: any, entry: any, node: number}} chosen the line, entry or node that the reader has clicked
     * @param {string | null} hint what the reader can do next, or ''. With null the sentence is hidden, because it would
     * answer the question of a story.
     */
    show(state, count, { focus, entry, node }, hint) {
      const { isOpen, playing, at, steps } = this.walkthrough;
      const last = this.tape.lines[count - 1];
      if (count !== this.searched.count || last !== this.searched.last) this.event = lastEvent(this.tape, count, state);
      this.searched = { count, last };
      // A screen reader reads each step and each answer to a click, but not each event: there may be many in a second.
      const live = isOpen || entry || node ? 'polite' : 'off';
      if (this.sentence.getAttribute('aria-live') !== live) this.sentence.setAttribute('aria-live', live);
      const words = (isOpen && steps[at].words) || (node && why.ofNode(state, state.nodes[node - 1])) || (entry && entries.explain(state, entry))
        || headline(state, this.event, focus) || 'Waiting for the first lines of the nodes.';
      this.sentence.classList.toggle('long-text', words.length > LONG);
      say(this.counter, isOpen ? `${at + 1}/${steps.length} ` : '');
      say(this.words, hint === null ? '' : words);
      say(this.hint, hint ?? '');
      say(this.button, !isOpen ? AGAIN : playing ? 'Pause' : 'Continue');
      this.button.disabled = !isOpen && !this.event;
    }
  }

  Object.assign(Page, { Caption });
})();
