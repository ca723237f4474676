// Moves through a narrated story one sentence at a time, and along the *learning path*: the lessons of Learn Raft, which
// client/stories/mod.rs lists. A *stop* is a moment at which a story pauses to show a sentence.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { address, meaning } = Page;
  /** @typedef {{name: string, group: string, section: string | null}} MenuItem see client/page/play.rs */

  /**
   * Returns the story that follows this one. A lesson also gets the previous lesson, and its `progress`.
   * @param {MenuItem} story
   * @param {{ready: MenuItem[], path: string[], levels: MenuItem[]}} catalog
   * @returns {{next?: MenuItem, previous?: MenuItem, progress?: string}}
   */
  function neighboursOf(story, { ready, path, levels }) {
    const index = path.indexOf(story.name);
    if (index >= 0) {
      const lessons = path.map((name) => ready.find((other) => other.name === name));
      return { previous: lessons[index - 1], next: lessons[index + 1], progress: `Lesson ${index + 1} of ${path.length}` };
    }
    if (story.group === 'empty') return {};

    // The levels come after the guide's last story.
    const later = ready.slice(ready.indexOf(story) + 1).filter(({ name }) => !path.includes(name));
    return { next: later.find((other) => (story.section ? other.section : other.group === 'story')) ?? levels[0] };
  }

  /**
   * Shows the next or the previous stop, without an animation. Beyond the ends of a lesson, that is in another lesson.
   * @param {any} story the open story: see story.js
   * @param {number} direction 1 or -1
   */
  function goToStop(story, direction) {
    const { page, play, run, words } = story;
    const pos = page.at();
    const first = story.beginning();
    const afterSentences = words.all.map((/** @type {{at: number}} */ sentence) => Math.max(first, sentence.at + 1));
    const stops = [first, ...afterSentences, run.lines.length];

    const target = direction > 0 ? stops.find((stop) => stop > pos) : stops.reverse().find((stop) => stop < pos);
    if (target !== undefined) {
      // The lines after an open question are not on the tape yet.
      if (direction > 0) story.goesOn();
      page.stopAt(target);
      return;
    }

    const { progress, previous, next } = play.title ?? {};
    const neighbour = direction > 0 ? next : previous;
    const isUnmodifiedLesson = progress && run.narration;
    if (!isUnmodifiedLesson || !neighbour) return;

    // The key may be pressed again while that lesson is loading.
    if (location.hash === `#${neighbour.name}`) return;

    // A story opens at its beginning if it has no place, and at its end if the place has no position.
    address.go({ pos }, direction > 0 ? null : { pos: null }, `#${neighbour.name}`);
    story.screen.wantsControls = false;
    play.open();
  }

  /**
   * Returns true if a step by one row ends at this line. The sentences of a built-in story belong to the row above them,
   * but each is a step of its own.
   * @param {any} tape see tape.js
   * @param {number} index of the line
   */
  function endsStep(tape, index) {
    const isAtSentence = tape.lines.slice(index, index + 2).some(meaning.isWords);
    return isAtSentence || tape.rows[tape.rowOf(index)]?.b === index;
  }

  Object.assign(Page, { endsStep, goToStop, neighboursOf });
})();
