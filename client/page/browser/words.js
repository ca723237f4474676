// The words of a story: what it tells and asks the reader, and the buttons that lead on.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { address, button, levels, make, meaning, say } = Page;
  const SHOW_VERDICT = 'Show the safety check';
  const STUDENT_HINT = 'Click Run, or the clock beside a node to let it run until it calls another node. Click a message to deliver it.';
  const HINT = 'Click Run to let time pass, or the clock beside a node to make it time out. Click a message to deliver it.';

  // Words are `# a text`, `? a question | the right answer | a wrong one`, or `? a question` for the judge. `answer`:
  // what the reader chose; undefined: nothing yet; '': the story went on without an answer; null: this is not asked any
  // more.
  function read(line, at) {
    const asks = line.words[0] === '?';
    const text = line.words.slice(1);
    const [words, ...answers] = (asks ? text.split('|') : [text]).map((part) => part.trim());
    return { at, words, answers, asks, answer: undefined };
  }

  class Words {
    // `on.go()`: plays; while playing, it skips if `on.skips()`, and else pauses. `on.answered()`: the story goes on
    // after an answer; `on.judge()`: the reader wants the verdict; `on.branch(text)`: wants the story's other ending;
    // `on.now()`, `on.undo(all)`: see levels.js.
    constructor(box, on) {
      this.on = on;
      this.box = box;
      this.all = [];
      this.claims = [];
      this.title = make('p', 'title');
      this.wrong = make('p', 'wrong');
      this.wrong.setAttribute('role', 'status');
      this.broken = make('p', 'wrong');
      this.broken.setAttribute('role', 'status');
      this.said = make('p', 'said');
      this.said.dir = 'auto';
      [this.text, this.task] = [make('span'), make('b')];
      this.said.append(this.text, this.task);
      this.said.setAttribute('aria-live', 'polite');
      this.reply = make('p');
      this.reply.setAttribute('aria-live', 'polite');
      this.answers = make('div', 'buttons');
      this.go = button('Continue', () => on.go(), 'main');
      this.next = make('a', 'button');
      this.five = Object.assign(make('a', 'button', 'Five nodes, as in the paper'), { href: '#five-nodes' });
      this.branch = button('Try it', () => on.branch(this.story.branch), 'main');
      for (const way of [this.go, this.branch, this.next, this.five]) way.hidden = true;
      const middle = make('div', 'middle');
      middle.append(this.wrong, this.broken, this.reply, this.said, this.answers);
      const ways = make('div', 'ways');
      ways.append(this.go, this.branch, this.next, this.five);
      box.append(this.title, middle, ways);
    }

    // Finds the words in the lines of a story. The right answer stands first, so the answers are removed from the
    // lines. `place`: where the reader was already. A question before it is not asked again, but one at it is.
    begin(lines, { title, ready, goal, choosesLevel, file }, place, showsMenu) {
      const known = place ? this.all : [];
      this.all = [];
      const lastEvent = lines.findLastIndex((line) => !meaning.isWords(line) && line.kind !== 'claim');
      const lastWords = lines.findLastIndex(meaning.isWords);
      lines.forEach((line, at) => {
        if (!meaning.isWords(line)) return;
        const one = read(line, at);
        // A question without answers also hides the later lines if these are only texts: they explain the verdict.
        one.hidesRest = one.answers.length > 0 || (one.asks && lastEvent < at && at < lastWords);
        // The title stands beside the words, and is not said twice.
        if (title && one.words.startsWith(`${title.title}: `)) one.words = one.words.slice(title.title.length + 2).replace(/^(?!node_)./, (char) => char.toUpperCase());
        const before = known.find(({ words }) => words === one.words);
        if (before && before.answer !== undefined) one.answer = before.answer;
        else if (place && one.hidesRest && at + 1 < (place.pos ?? Infinity)) one.answer = null;
        if (one.answers.length) Object.assign(line, { words: `? ${one.words}`, raw: line.raw.split('|')[0].trimEnd() });
        this.all.push(one);
      });
      // The claims that do not hold.
      this.claims = lines.flatMap((line, at) => (line.holds === false ? [{ at, line }] : []));
      Object.assign(this, { story: title, goal, hint: choosesLevel ? levels.HINT : file ? STUDENT_HINT : HINT, key: '' });
      this.title.hidden = showsMenu;
      this.five.hidden = !showsMenu || !ready.some(({ name }) => name === 'five-nodes');
    }

    say(words) { say(this.wrong, words); }

    // How many lines the reader may see: those through the first open question that comes after the first `seen` lines.
    open(lines, seen) {
      const asks = this.all.find((one) => one.hidesRest && one.answer === undefined && one.at >= seen);
      return asks ? asks.at + 1 : lines.length;
    }

    // The judge keeps silent until the reader asks it, or has reached the goal.
    get secret() { return this.goal?.reached === null || this.all.some((one) => one.asks && !one.answers.length && one.answer === undefined); }

    // The last words in the first `pos` lines.
    at(pos) { return this.all.findLast((one) => one.at < pos); }

    // Is there an open question at this position? With `orNext`, the next words count, too.
    asks(pos, orNext) { return [this.at(pos), orNext && this.all.find((one) => one.at >= pos)].some((one) => one?.asks && one.answer === undefined); }

    // The reader goes on without an answer.
    skip(seen) {
      const one = this.at(seen);
      if (one && one.hidesRest && one.answer === undefined) one.answer = '';
    }

    choose(one, answer) {
      one.answer = answer;
      this.on.answered();
    }

    // `pos`: how many lines are shown; `end`: there are no more; `playing`: they play.
    show(pos, end, playing) {
      const one = this.at(pos);
      const broken = this.claims.filter(({ at }) => at < pos);
      // As text, since JSON writes `undefined` like `null`.
      const key = [one?.at, one?.answer, pos > one?.at + 1, end, playing, broken.length].map(String).join('|');
      if (key === this.key) return;
      this.key = key;
      const held = this.box.contains(document.activeElement);
      const { next, branch, progress } = this.story || {};
      const free = !this.story && !this.all.length;
      this.title.replaceChildren(...(this.story ? [make('b', '', this.story.title + (this.story.changed ? ' (modified)' : ''))] : []), this.home());
      if (progress) this.title.lastChild.before(make('span', 'progress', progress));
      // The reader's own commands may have changed the answer: then only the answer of the unchanged story is told.
      const past = this.story?.changed && one?.answers.length && one.answer !== undefined && pos > one.at + 1;
      const words = past ? `${one.words} The answer was: ${one.answers[0]}.` : one ? one.words : free ? this.hint : '';
      const [, text, goal = ''] = /^(.*?)(Goal: .*)?$/s.exec((end && this.goal?.lesson) || words);
      say(this.text, text);
      say(this.task, goal);
      say(this.broken, broken.length ? `✗ ${broken.length > 1 ? `${broken.length} claims do not hold. The last` : 'This claim does not hold'}: ${broken.at(-1).line.words}` : '');
      const [choices, replies] = [this.choices(one), past ? [] : this.replies(one)];
      this.reply.replaceChildren(...(free && !end ? levels.earlier(this.on) : this.goal && !choices.length && !replies.length ? levels.score(this.goal, end, this.on) : replies));
      this.answers.replaceChildren(...choices);
      this.branch.hidden = !branch || !end;
      this.go.hidden = free || end || Boolean(this.goal);
      const showsVerdictNext = one?.hidesRest && !one.answers.length && one.answer === undefined;
      this.go.textContent = playing ? this.on.skips() ? 'Skip' : 'Pause' : showsVerdictNext ? SHOW_VERDICT : 'Continue';
      // While a question is open, its answers are the main buttons.
      this.go.classList.toggle('main', !this.answers.firstChild);
      this.next.hidden = !end || !next;
      this.next.classList.toggle('main', this.branch.hidden && (Boolean(this.goal) || one?.at === pos - 1));
      if (next) Object.assign(this.next, { href: `#${next.name}`, textContent: `Next ${next.group === 'level' ? 'puzzle' : progress ? 'lesson' : 'story'}: ${next.title}` });
      // If the button with the focus is gone, the one that goes on gets the focus.
      const at = document.activeElement;
      if (held && !(this.box.contains(at) && at.getClientRects().length)) (this.go.hidden ? this.next : this.go).focus();
    }

    home() {
      const link = make('a', '', this.goal ? 'all puzzles' : 'all stories');
      link.href = this.goal ? '#levels' : `#${address.HOME}`;
      return link;
    }

    // The answers in alphabetical order, so that their places tell nothing.
    choices(one) {
      if (!one || !one.asks || one.answer !== undefined) return [];
      if (one.answers.length) return [...one.answers].sort().map((answer) => button(answer, () => this.choose(one, answer)));
      if (one.hidesRest) return [];
      return [button(SHOW_VERDICT, () => { one.answer = null; this.on.judge(); })];
    }

    // Was the last answer right? The reply also stays beside the next text of the story.
    replies(one) {
      const asked = [one, this.all[this.all.indexOf(one) - 1]].find((question) => question?.answers.length && question.answer !== undefined);
      if (!asked) return [];
      const [right] = asked.answers;
      if (asked.answer === right) return [make('span', 'right', `Correct: ${right}.`)];
      return [make('span', 'not', `${asked.answer ? 'Incorrect. ' : ''}The answer is: ${right}.`)];
    }
  }

  Object.assign(Page, { Words });
})();
