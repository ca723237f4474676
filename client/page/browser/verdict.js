// The verdict at the top of the page: do the lines so far keep the rules, or which one is broken? `client verify` says
// the same.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, make, say } = Page;
  /**
   * A broken property: the line that shows it, the line that it contradicts, and a question for a student.
   * @typedef {{property: string, why: string, line?: string, earlier?: string, question?: string}} Broken
   *
   * The verdict, as the judge gives it.
   * @typedef {{broken?: Broken[], unjudged?: string[], error?: string, judged: number, of: number, lines: number,
   *   through: string, runs?: number, remark?: string, lab?: boolean}} Judged
   */

  const some = (/** @type {unknown[] | undefined} */ list) => Boolean(list && list.length);

  /**
   * The verdict on lines that break nothing: its CSS class, its text, and its tooltip.
   * @param {Judged} judged
   */
  function unbroken({ error, unjudged, judged, of, lines, through, remark, lab }) {
    // `client columns --html` has a log in which lines are missing.
    if (error) return ['wait', error, error];
    if (unjudged && some(unjudged)) return ['wait', `Lines are missing, so this cannot be checked: ${unjudged[0]}`, ''];
    const good = lab ? 'No violation of the assignment\'s rules so far' : 'No safety violation so far';
    const words = (judged ? good : 'Nothing to check yet') + (remark ? `; ${remark}` : '');
    const source = lab ? '' : `${judged} of ${of} properties checked in ${lines} lines, through ${through}, as by client verify`;
    return [judged && !remark ? 'good' : 'wait', words, source];
  }

  /**
   * The same in a few words, for a screen reader.
   * @param {Judged} judged
   */
  function inShort({ broken, unjudged }) {
    if (some(broken)) return 'a property is violated';
    if (some(unjudged)) return 'a property cannot be checked';
    return 'no violation so far';
  }

  class Verdict {
    /**
     * `on.say(words)`: a screen reader says this; `on.look(raw)`: the reader wants to see the line with this text;
     * `on.change(texts)`: the lines with these texts break a property now.
     * @param {HTMLElement} box
     * @param {{say: (words: string) => void, look: (raw: string) => void, change: (texts: Set<string>) => void}} on
     */
    constructor(box, on) {
      this.box = box;
      this.words = /** @type {any} */ (box.querySelector('.words'));
      this.on = on;
      /** @type {Judged | null} */
      this.data = null;
      // The texts of the lines that break a property.
      this.lines = new Set();
    }

    get broken() { return (this.data && this.data.broken) || []; }

    /** @param {Judged | null} data null hides the verdict, while a story has an open question */
    show(data) {
      // A screen reader says the verdict only when it changes, not each second.
      if (data && this.data && inShort(data) !== inShort(this.data)) this.on.say(inShort(data));
      this.data = data;
      /** @type {Set<any>} */
      const lines = new Set(this.broken.flatMap(({ line, earlier }) => [line, earlier]).filter(Boolean));
      if (String([...lines]) !== String([...this.lines])) this.on.change(lines);
      this.lines = lines;
      const runs = data && data.runs && data.runs > 1 ? `${data.runs} runs; ` : '';
      const [kind, words, title] = !data ? ['secret', '', ''] : some(data.broken) ? ['bad', '', ''] : unbroken(data);
      this.box.className = `verdict ${kind}`;
      document.body.classList.toggle('violated', kind === 'bad');
      this.words.title = title;
      if (kind === 'bad') this.accuse(runs, this.broken[0]);
      else if (data) say(this.words, runs + words);
    }

    /**
     * @param {string} runs how many there are, if not one
     * @param {Broken} broken
     */
    accuse(runs, broken) {
      // The buttons stay while the words are the same.
      const key = JSON.stringify(broken);
      if (this.words.said === key) return;
      this.words.said = key;
      const { property, why, line, earlier, question } = broken;
      this.words.replaceChildren(runs, make('b', '', `Violated: ${property}: `), make('span', '', `${why} `));
      for (const raw of [earlier, line]) {
        if (raw) this.words.append(button(raw.slice(0, 19), () => this.on.look(raw), 'cause'));
      }
      if (question) this.words.append(make('span', 'question', question));
    }
  }

  Object.assign(Page, { Verdict });
})();
