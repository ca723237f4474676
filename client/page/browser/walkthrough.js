// "See it again, slowly": shows the steps of an event (steps.js) one by one, each long enough to read its sentence.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { meaning } = Page;
  /**
   * @typedef {any} Line see client/page/line.rs
   * @typedef {{line: Line, words: string}} Step
   */
  const calm = matchMedia('(prefers-reduced-motion: reduce)');
  // In milliseconds: the least time of a step, the time for each character of its sentence, and the flight of a
  // message.
  const [STEP, CHARACTER, FLIGHT] = [900, 25, 900];
  // How many lines before the next step are searched for messages.
  const MAX_LINES = 40;

  class Walkthrough {
    /**
     * `on.show(line)`: the page is to show the moment of this line. `on.change()`: the page is to be drawn again.
     * @param {{lines: Line[], posOf: (line: Line) => number}} tape
     * @param {{show: (line: Line) => void, change: () => void}} on
     */
    constructor(tape, on) {
      this.tape = tape;
      this.on = on;
      /** @type {Step[]} */
      this.steps = [];
      this.at = 0;
      this.playing = false;
      // When the next step is due, by `performance.now()`.
      this.due = 0;
      this.frame = 0;
      this.end = () => {};
    }

    get isOpen() { return this.steps.length > 0; }

    /**
     * @param {Step[]} steps
     * @param {() => void} end is called after the last step
     */
    start(steps, end) {
      Object.assign(this, { steps, end, playing: true });
      this.go(0);
    }

    close() {
      Object.assign(this, { steps: [], playing: false });
      cancelAnimationFrame(this.frame);
    }

    // Pauses, or goes on.
    toggle() {
      this.playing = !this.playing;
      this.go(this.at);
    }

    /**
     * Goes to the next step (1) or the previous one (-1), and pauses there.
     * @param {number} by
     */
    step(by) {
      this.playing = false;
      this.go(Math.max(0, this.at + by));
    }

    /** @param {number} at */
    go(at) {
      cancelAnimationFrame(this.frame);
      const step = this.steps[at];
      // A busy run may have pushed the line off the tape.
      if (!step || this.tape.posOf(step.line) < 0) {
        this.close();
        this.end();
        return;
      }
      Object.assign(this, { at, due: performance.now() + STEP + CHARACTER * step.words.length });
      this.on.show(step.line);
      if (this.playing) this.wait();
    }

    wait() {
      this.frame = requestAnimationFrame(() => {
        if (performance.now() >= this.due) return this.go(this.at + 1);
        if (this.flights().length) this.on.change();
        return this.wait();
      });
    }

    // The messages that arrive between this step and the next one. See `flight` in meaning.js.
    flights() {
      const share = 1 - (this.due - performance.now()) / FLIGHT;
      const [shown, next] = this.steps.slice(this.at, this.at + 2).map(({ line }) => this.tape.posOf(line));
      if (!this.playing || calm.matches || share < 0 || next === undefined) return [];
      const arriving = this.tape.lines.slice(Math.max(shown, next - MAX_LINES) + 1, next + 1);
      return arriving.flatMap((line) => line.causes
        .filter((/** @type {Line} */ cause) => this.tape.posOf(cause) <= shown)
        .flatMap((/** @type {Line} */ cause) => meaning.flight(cause, line, Math.min(1, share))));
    }
  }

  Object.assign(Page, { Walkthrough });
})();
