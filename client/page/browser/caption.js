// The *caption*: the text at the top of the page, and the button next to it. The text explains the cluster, or the node
// or entry that the reader has clicked. The button opens the *walkthrough* (walkthrough.js), which replays the last
// event step by step. Meanwhile the caption shows the sentence of each step.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `make(tag, className)` creates an element, and `say(element, text)` sets its text.
  const { button, entries, headline, lastEvent, make, say, stepsOf, why } = Page;
  /**
   * @typedef {import('./types.js').EntryId} EntryId
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').State} State
   * @typedef {import('./types.js').Step} Step
   * @typedef {import('./types.js').Tape} Tape all log lines in their order
   * @typedef {{isOpen: boolean, playing: boolean, at: number, steps: Step[], toggle: () => void}} Walkthrough
   */

  /**
   * What the reader has clicked.
   * @typedef {object} Choice
   * @property {Line | null} focus a log line
   * @property {EntryId | null} entry a log entry
   * @property {number} node the id of a node, or 0
   */

  const OPEN_WALKTHROUGH_LABEL = 'See it again, slowly';
  // If the text and its hint have more characters, they get a smaller font, so that they fit.
  const LONG_TEXT_LENGTH = 195;

  class Caption {
    /**
     * @param {HTMLElement} box gets the elements of the caption
     * @param {Tape} tape
     * @param {Walkthrough} walkthrough
     * @param {(steps: Step[]) => void} openWalkthrough
     */
    constructor(box, tape, walkthrough, openWalkthrough) {
      this.tape = tape;
      this.walkthrough = walkthrough;
      this.openWalkthrough = openWalkthrough;

      // The last event (events.js), and the lines in which it was searched.
      this.event = null;
      /** @type {{lineCount: number, lastLine: Line | undefined}} */
      this.searched = { lineCount: 0, lastLine: undefined };

      this.stepCounter = make('span', 'counter');
      this.text = make('span', 'words');
      this.hint = make('span', 'hint');
      this.paragraph = make('p', 'said');
      this.paragraph.append(this.stepCounter, this.text, ' ', this.hint);
      const textArea = make('div', 'middle');
      textArea.append(this.paragraph);

      this.button = button(OPEN_WALKTHROUGH_LABEL, () => this.onButtonClick(), 'main');
      this.button.disabled = true;
      const buttonArea = make('div', 'ways');
      buttonArea.append(this.button);

      box.append(textArea, buttonArea);
    }

    onButtonClick() {
      if (this.walkthrough.isOpen) {
        this.walkthrough.toggle();
      } else {
        this.openWalkthrough(stepsOf(this.tape, this.event));
      }
    }

    /**
     * Updates the caption.
     * @param {State} state after the first `lineCount` lines
     * @param {number} lineCount
     * @param {Choice} choice
     * @param {string | null} hint what the reader can do next, or ''. With null the text is hidden, because it would
     * answer a question that the page is asking the reader.
     */
    show(state, lineCount, choice, hint) {
      const { isOpen, at: stepIndex, steps } = this.walkthrough;
      this.updateEvent(state, lineCount);
      this.updateAnnouncements(choice);

      const text = this.chooseText(state, choice);
      const length = text.length + (hint?.length ?? 0);
      this.paragraph.classList.toggle('long-text', length > LONG_TEXT_LENGTH);
      say(this.stepCounter, isOpen ? `${stepIndex + 1}/${steps.length} ` : '');
      say(this.text, hint === null ? '' : text);
      say(this.hint, hint ?? '');

      say(this.button, this.buttonLabel());
      this.button.disabled = !isOpen && !this.event;
    }

    /**
     * Searches for the last event, unless the lines are the same as in the previous call.
     * @param {State} state
     * @param {number} lineCount
     */
    updateEvent(state, lineCount) {
      const lastLine = this.tape.lines[lineCount - 1];
      if (lineCount === this.searched.lineCount && lastLine === this.searched.lastLine) return;

      this.event = lastEvent(this.tape, lineCount, state);
      this.searched = { lineCount, lastLine };
    }

    /**
     * A screen reader reads each step and each answer to a click, but not each event: there may be many in a second.
     * @param {Choice} choice
     */
    updateAnnouncements({ entry, node }) {
      const isAnnounced = this.walkthrough.isOpen || entry || node;
      const ariaLive = isAnnounced ? 'polite' : 'off';
      if (this.paragraph.getAttribute('aria-live') !== ariaLive) this.paragraph.setAttribute('aria-live', ariaLive);
    }

    /**
     * Returns the first of these that exists: the walkthrough's step, the explanation of the clicked node, that of the
     * clicked entry, or the headline, which covers the clicked line or the last event.
     * @param {State} state
     * @param {Choice} choice
     * @returns {string}
     */
    chooseText(state, { focus: chosenLine, entry, node: nodeId }) {
      const { isOpen, at: stepIndex, steps } = this.walkthrough;
      if (isOpen) return steps[stepIndex].words;
      if (nodeId) return why.ofNode(state, state.nodes[nodeId - 1]);
      if (entry) return entries.explain(state, entry);
      return headline(state, this.event, chosenLine) || 'Waiting for the first lines of the nodes.';
    }

    buttonLabel() {
      if (!this.walkthrough.isOpen) return OPEN_WALKTHROUGH_LABEL;
      return this.walkthrough.playing ? 'Pause' : 'Continue';
    }
  }

  Object.assign(Page, { Caption });
})();
