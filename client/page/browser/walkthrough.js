// The walkthrough "See it again, slowly": shows the steps of an event (steps.js) one by one, each long enough to read
// its sentence. A step is a log line with a sentence. Shortly before the next step, the messages that cause it fly
// between the nodes.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { meaning } = Page;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Step} Step
   * @typedef {import('./types.js').Tape} Tape all log lines in their order
   */

  const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

  // A step is shown for a base time, plus some time for each character of its sentence.
  const STEP_BASE_MS = 900;
  const MS_PER_CHARACTER = 25;
  // How long a message flies.
  const FLIGHT_MS = 900;
  // How many lines up to the next step are searched for arriving messages.
  const MAX_ARRIVAL_LINES = 40;

  class Walkthrough {
    /**
     * @param {Tape} tape
     * @param {object} page
     * @param {(line: Line) => void} page.show makes the page show the moment of this line
     * @param {() => void} page.change makes the page draw itself again
     */
    constructor(tape, page) {
      this.tape = tape;
      this.page = page;

      /** @type {Step[]} */
      this.steps = [];
      // The index of the step that is shown.
      this.at = 0;
      this.onEnd = () => {};

      this.playing = false;
      // When the next step is due, by `performance.now()`.
      this.nextStepTime = 0;
      this.frameRequest = 0;
    }

    get isOpen() {
      return this.steps.length > 0;
    }

    /**
     * @param {Step[]} steps
     * @param {() => void} onEnd is called after the last step
     */
    start(steps, onEnd) {
      this.steps = steps;
      this.onEnd = onEnd;
      this.playing = true;
      this.goTo(0);
    }

    close() {
      this.steps = [];
      this.playing = false;
      cancelAnimationFrame(this.frameRequest);
    }

    /** Pauses, or continues. */
    toggle() {
      this.playing = !this.playing;
      this.goTo(this.at);
    }

    /**
     * Goes to a neighbouring step, and pauses there.
     * @param {number} offset 1 for the next step, -1 for the previous one
     */
    step(offset) {
      this.playing = false;
      this.goTo(Math.max(0, this.at + offset));
    }

    /**
     * Shows the step with this index. After the last step, ends the walkthrough.
     * @param {number} index
     */
    goTo(index) {
      cancelAnimationFrame(this.frameRequest);

      // The tape drops its oldest lines, so in a busy run the line of the step may be gone.
      const step = this.steps[index];
      const canShow = step && this.tape.posOf(step.line) >= 0;
      if (!canShow) {
        this.close();
        this.onEnd();
        return;
      }

      this.at = index;
      this.nextStepTime = performance.now() + STEP_BASE_MS + MS_PER_CHARACTER * step.words.length;
      this.page.show(step.line);
      if (this.playing) this.requestFrame();
    }

    requestFrame() {
      this.frameRequest = requestAnimationFrame(() => this.onFrame());
    }

    onFrame() {
      if (performance.now() >= this.nextStepTime) {
        this.goTo(this.at + 1);
        return;
      }

      if (this.flights().length > 0) this.page.change();
      this.requestFrame();
    }

    /**
     * Returns the messages to draw now: those that were sent up to this step, and arrive up to the next one. A message
     * shows in the lines as a line of the receiver that has a line of the sender among its `causes`. `meaning.flight`
     * returns the message for such a pair in a list, which is empty if the two lines stand for no message.
     */
    flights() {
      const nextStep = this.steps[this.at + 1];
      if (!this.playing || !nextStep || reducedMotion.matches) return [];

      const remainingMs = this.nextStepTime - performance.now();
      if (remainingMs > FLIGHT_MS) return [];
      // 0 at the sender, 1 at the receiver.
      const progress = Math.min(1, 1 - remainingMs / FLIGHT_MS);

      const shownPos = this.tape.posOf(this.steps[this.at].line);
      const nextPos = this.tape.posOf(nextStep.line);
      const firstPos = Math.max(shownPos, nextPos - MAX_ARRIVAL_LINES) + 1;

      const flights = [];
      for (const arrival of this.tape.lines.slice(firstPos, nextPos + 1)) {
        for (const cause of arrival.causes) {
          const isAlreadySent = this.tape.posOf(cause) <= shownPos;
          if (isAlreadySent) flights.push(...meaning.flight(cause, arrival, progress));
        }
      }
      return flights;
    }
  }

  Object.assign(Page, { Walkthrough });
})();
