// Plays the lines one after another: in slow motion, where messages fly from node to node, or at the speed of the run.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { meaning } = Page;
  const calm = matchMedia('(prefers-reduced-motion: reduce)');
  // How many lines ahead to look for messages that are on their way already.
  const AHEAD = 24;

  class Player {
    /**
     * `on.at()`: how many lines the page shows; `on.show(pos)`: it is to show this many; `on.move()`: messages and timers
     * have moved; `on.end()`: there are no more lines.
     * @param {{lines: any[]}} tape
     * @param {HTMLSelectElement} speed 'slow' or 'real'
     * @param {{at: () => number, show: (pos: number) => void, move: () => void, end: () => void}} on
     */
    constructor(tape, speed, on) {
      this.tape = tape;
      this.speed = speed;
      this.on = on;
      this.playing = false;
      this.began = 0;
      this.frame = 0;
      // When each line is shown, in milliseconds after the start.
      this.times = new Map();
    }

    start() {
      this.stop();
      this.playing = true;
      this.began = performance.now();
      this.times = new Map([[this.tape.lines[this.on.at() - 1], 0]]);
      this.frame = requestAnimationFrame(() => this.next());
    }

    stop() {
      this.playing = false;
      cancelAnimationFrame(this.frame);
    }

    get isSlow() { return this.speed.value === 'slow'; }

    get showsFlights() { return this.playing && this.isSlow && !calm.matches; }

    /**
     * How long the step from one line to the next takes on the screen, in milliseconds.
     * @param {{at: number, kind: string}} from
     * @param {{at: number, kind: string}} to
     */
    pace(from, to) {
      const gap = Math.max(0, to.at - from.at);
      if (!this.isSlow) return Math.min(gap, 2000);
      const quiet = from.kind !== 'story' && (to.kind === 'beatHeard' || to.kind === 'beatSent');
      return Math.min(900, Math.max(quiet ? 60 : 260, gap));
    }

    /**
     * When the line at this position is shown.
     * @param {number} pos
     * @returns {number}
     */
    timeOf(pos) {
      const { times, tape: { lines } } = this;
      const line = lines[pos];
      const before = lines[pos - 1];
      if (!times.has(line)) times.set(line, (times.get(before) || 0) + this.pace(before || line, line));
      return times.get(line);
    }

    next() {
      const { lines } = this.tape;
      const now = performance.now() - this.began;
      const at = this.on.at();
      let pos = at;
      // Stops at a text or a question of the story. The space key goes on.
      let words = false;
      while (!words && pos < lines.length && this.timeOf(pos) <= now) words = meaning.isWords(lines[pos++]);
      const ends = pos >= lines.length;
      if (words || ends) this.stop();
      else this.frame = requestAnimationFrame(() => this.next());
      if (pos !== at) this.on.show(pos);
      else if (!calm.matches) this.on.move();
      if (ends) this.on.end();
    }

    // While playing: how far the animation has come, from 0 at the last line that is shown to 1 at the next line.
    progress() {
      const pos = this.on.at();
      const [shown, next] = [this.tape.lines[pos - 1], this.tape.lines[pos]];
      if (!this.playing || !shown || !next) return 0;

      const remaining = this.timeOf(pos) - (performance.now() - this.began);
      return remaining > 0 ? 1 - remaining / this.pace(shown, next) : 1;
    }

    // The messages that are on their way: see `flight` in meaning.js.
    flights() {
      if (!this.showsFlights) return [];
      const { lines } = this.tape;
      const now = performance.now() - this.began;
      const found = [];
      for (let pos = this.on.at(); pos < Math.min(lines.length, this.on.at() + AHEAD); pos++) {
        const line = lines[pos];
        const arrives = this.timeOf(pos);
        for (const cause of line.causes) {
          // In a story, a message waits at its sender until a later command delivers it: see `flights` in story.js.
          if (cause.step !== line.step) continue;

          const left = this.times.get(cause);
          if (left <= now && left < arrives) found.push(...meaning.flight(cause, line, (now - left) / (arrives - left)));
        }
      }
      return found;
    }
  }

  Object.assign(Page, { Player });
})();
