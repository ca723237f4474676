// Play: nothing moves unless the reader moves it. The address of the page holds the whole story, and the program plays
// it. So a link leads to the same situation, and the browser's Back button takes back a move.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { SILENT, address, levels, neighboursOf, request } = Page;

  const addressOf = (codes) => (codes.length ? `#story.${codes.join('..')}` : `#${address.HOME}`);
  const linesOf = (text) => text.split('\n').map((line) => line.trim()).filter(Boolean);

  // How many milliseconds this command lets pass.
  function runTime(command) {
    const [, count = 0, unit] = /^run (\d+)(m?s)$/.exec(command) || [];
    return count * (unit === 's' ? 1000 : 1);
  }

  // The story in a link that somebody has pasted, whatever server it names; or undefined.
  const pasted = (text) => /^(?:https?:\/\/\S*#|#?(?=story\.))(\S+)$/.exec(text.trim())?.[1];
  // How often the page asks whether a student's file was saved, or repeats a failed request, in milliseconds.
  const PAUSE = 1000;

  // Lets the program play a `link` or a `story`; or asks it whether the student's file was saved since this `version`.
  async function ask(wanted) {
    const { link, story = '' } = wanted;
    if (Page.core) return JSON.parse(await Page.core(['client', 'play', '--json', link === undefined ? '-' : `#${link}`], story));
    const { said, answer } = await request('page/play', wanted);
    if (!answer) throw new Error(SILENT);
    return said.error ? { wrong: said.error } : said;
  }

  class Play {
    // `on.show(run, place)`: a story was played; `place`: where the page stood in it, if it was open before.
    // `on.say(words)`: what went wrong, or ''. `on.step()`: the step that the page shows; `on.place()`: its place.
    constructor(on) {
      this.on = on;
      this.story = [];
      this.messages = [];
      this.codes = [];
      this.ready = [];
      this.path = [];
      this.levels = [];
      this.goal = null;
      this.commands = [];
      // The name of the student's file with these nodes, or null; the version that is played; and when it was saved.
      this.file = null;
      this.version = '';
      this.saved = '';
      this.last = Promise.resolve();
    }

    // Jobs run one after another: a fast second click acts on what the first one made.
    next(job) {
      this.last = this.last.then(job).catch((error) => this.on.say(`This cannot be played: ${error.message}.`));
      return this.last;
    }

    // Plays the story in the address. If that cannot be read, there are new nodes to play with, and a text says why.
    open() {
      // This is read now, because jobs that still run may write another place into the address.
      const place = history.state;
      const load = async () => {
        if (!this.ready.length) {
          const { ready, path, levels, commands, file } = await ask({ link: '' });
          this.ready = ready.map((one) => ({ ...one, title: one.title || one.name, story: linesOf(one.text) }));
          Object.assign(this, { path, levels, commands, file });
          if (file) setInterval(() => { if (!document.hidden) this.look(); }, PAUSE);
        }
        const run = await ask({ link: address.isStory() && !this.choosesLevel ? location.hash.slice(1) : address.HOME });
        if (run.lines?.length) return this.take(run, place);
        return this.take({ ...await ask({ link: address.HOME }), wrong: run.wrong }, null);
      };
      return this.next(() => load().catch((error) => {
        if (error.message !== SILENT) throw error;
        this.on.say('Connection to the web server lost. Reconnecting…');
        clearTimeout(this.retry);
        this.retry = setTimeout(() => this.open(), PAUSE);
      }));
    }

    // If the student's file was saved, the same story plays again.
    look() {
      return this.next(async () => {
        if (!(await ask({ version: this.version })).saved) return;
        const run = await ask({ story: this.story.join('\n') });
        this.version = run.version;
        // A file that does not start, or whose nodes cannot be held, changes nothing.
        if (run.void) return this.on.say(run.wrong);
        this.saved = new Date().toLocaleTimeString();
        this.take(run, this.on.place());
      });
    }

    get choosesLevel() { return address.hash() === '#levels'; }

    take(run, place) {
      const { story, messages, codes, goal, version } = run;
      Object.assign(this, { story, messages, codes, goal, version });
      // A client's request and an immediate reply do not name the node, but the command does.
      for (const line of run.lines) if (line.kind === 'send') line.peer = Number(/^(?:append|append-to|put) +(?:node_)?(\d)/.exec(story[line.step - 1])?.[1] || 0);
      // Leaves out the commands of clients: the line of the client's request says the same.
      run.lines = run.lines.filter((line) => line.kind !== 'story' || !/^(append|append-to|put|read) /.test(line.words));
      // With a student's nodes, Run adds many `run` commands. The last one of a series is enough.
      if (this.file) run.lines = run.lines.filter((line) => line.kind !== 'story' || !runTime(line.words) || !runTime(story[line.step]));
      // The claims of a ready story are its tests. The reader sees only those that fail.
      if (this.title) run.lines = run.lines.filter((line) => !line.holds);
      this.on.show(run, place);
      this.on.say(run.wrong || '');
    }

    // Adds commands to the story, after the step that the page shows, and returns whether that was done. A wrong
    // command changes nothing. `line`: the commands, or a function that makes them when their turn comes.
    act(line) {
      return this.next(async () => {
        const command = typeof line === 'string' ? line : line();
        if (!command) return;
        const named = [...this.ready, ...this.levels].find(({ name }) => name === command.trim());
        const link = named ? named.name : pasted(command);
        if (link) {
          location.hash = link;
          return true;
        }
        // `lab` begins another story.
        const before = /^lab\b/.test(command) ? [] : this.story.slice(0, this.on.step());
        return this.change([...before, ...linesOf(command)]);
      });
    }

    // Lets this many milliseconds pass, and returns whether that was done. With `continues`, a `run` command at the end
    // of the story gets longer, and the browser's history gets no new entry. A student's nodes would have to start
    // again for a changed command, so they get another one.
    advance(ms, continues, isWanted) {
      const story = this.story.slice(0, this.on.step());
      const replaces = continues && runTime(story.at(-1)) > 0;
      const total = ms + (replaces && !this.file ? runTime(story.pop()) : 0);
      return this.change([...story, `run ${total % 1000 ? `${total}ms` : `${total / 1000}s`}`], replaces, isWanted);
    }

    // Plays this story instead, if it can be played, and if `isWanted()` is still true when its run arrives.
    async change(story, replaces, isWanted = () => true) {
      const run = await ask({ story: story.join('\n') });
      if (!isWanted()) return false;
      if (run.wrong) return this.on.say(run.wrong);
      const place = { pos: null };
      if (replaces) address.stay(place, addressOf(run.codes)); else address.go(this.on.place(), place, addressOf(run.codes));
      levels.remember(run.goal);
      this.take(run, place);
      return true;
    }

    // Takes back the last line after the goal, or all of them.
    undo(all) {
      return this.next(() => this.change(this.story.slice(0, all ? this.story.findLastIndex((line) => /^goal\b/.test(line)) + 1 : -1)));
    }

    // Goes back to the question of a ready story, and continues with these lines instead.
    branch(text) {
      return this.next(() => this.change([...this.story.slice(0, this.story.findLastIndex((line) => line[0] === '?') + 1), ...linesOf(text)]));
    }

    // The address of the moment that is shown. It leaves out the story's texts, because a story with texts opens at its
    // beginning.
    get moment() { return addressOf(this.codes.filter((_, n) => n < this.on.step() && !/^[#?]/.test(this.story[n]))); }

    // `does`: deliver, drop or duplicate.
    move({ n }, does) {
      return this.act(() => {
        const message = this.underWay(this.on.step()).find((one) => one.n === n);
        return message && `${does} ${message.from}->${message.to}${message.alone ? '' : `.${message.place}`}`;
      });
    }

    // The messages under way after this step. Each has its number `n`, its `place` on its link, and says whether it is
    // `alone` there and how many (`of`) there are.
    underWay(step) {
      const links = {};
      const there = [];
      this.messages.forEach((one, n) => {
        if (one.sent > step || (one.gone !== null && one.gone <= step)) return;
        const key = `${one.from}-${one.to}`;
        links[key] = (links[key] || 0) + 1;
        there.push({ ...one, n, key, place: links[key] });
      });
      return there.map(({ key, ...one }) => ({ ...one, alone: links[key] === 1, of: links[key] }));
    }

    // The title of the open level or ready story, whether the reader has `changed` it, its other ending (`branch`), and
    // its neighbours (see stops.js); or null.
    get title() {
      const level = this.levels.findIndex(({ name }) => name === this.goal?.level);
      if (level >= 0) return { title: this.levels[level].title, next: (this.goal.reached !== null && this.levels[level + 1]) || null };
      // The reader may have changed the story, and an old link has older texts and claims. The title still tells which one it is.
      const commands = (story) => story.filter((line) => !/^([#?]|(see|never)\b)/.test(line));
      const at = this.ready.findIndex(({ story, title }) => this.story.some((line) => line.startsWith(`# ${title}: `)) && commands(story)[0] === commands(this.story)[0]);
      if (at < 0) return null;
      const { story, title, group, branch } = this.ready[at];
      const changed = group !== 'empty' && commands(story).join('\n') !== commands(this.story).join('\n');
      return { title, changed, branch: changed ? null : branch, ...neighboursOf(this.ready[at], this) };
    }
  }

  Object.assign(Page, { Play, runTime });
})();
