// The open story. Until the reader has answered a question, the page shows no lines after it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { Narration, Play, QuietScreen, Tools, Words, meaning, messages, runTime, showMenu } = Page;
  const { carriesEntry, termOf, typeOf } = messages;
  // While Run is on, this many milliseconds pass at a time. Each time the whole story is played again, so Run pauses
  // by itself after ten minutes.
  const [TICK, MAX_TICKS] = [500, 1200];

  class Story {
    // `page`: its parts `tape`, `view`, `player` and `verdict`. `at()`: how many lines it shows. `look(line)`,
    // `start()`, `now()`, `lookAtBroken()`: goes to a line, to the beginning, to the end, or to the line that breaks a
    // property. `stopAt(pos)`: shows this many lines. `goOn()`: does what the space key does. `touch()`: something has
    // changed.
    constructor(page, { pane, band, menu, unfold, traffic }) {
      this.page = page;
      this.menu = menu;
      this.run = { lines: [], variables: [], verdict: null };
      // An object while Run is on, and a new one each time; else null.
      this.running = null;
      this.isNarrated = false;
      this.screen = new QuietScreen(unfold, page.touch, page.goOn);
      this.narration = new Narration(traffic);
      this.play = new Play({
        show: (run, place) => this.take(run, place),
        say: (text) => this.words.say(text),
        step: () => this.step(),
        place: () => ({ pos: page.view.pos }),
      });
      this.tools = new Tools(pane, { act: (line) => this.play.act(line), run: () => this.toggleRun(), change: page.touch });
      this.words = new Words(band, {
        go: page.goOn,
        skips: () => this.isNarrated,
        answered: () => { if (!page.player.playing) page.goOn(); },
        judge: () => this.ask(),
        now: page.now,
        undo: (all) => { this.running = null; this.play.undo(all); },
        branch: (text) => this.play.branch(text),
      });
    }

    // --- clicks

    // An action on a node: see selection.js.
    act(action, { id }, peers = []) {
      if (this.screen.isFolded) return;
      const links = peers.map((peer) => `${id}->${peer.id} ${peer.id}->${id}`).join(' ');
      this.play.act({ timeout: `timer ${id}`, stop: `crash ${id}`, start: `restart ${id}`, cut: `cut ${links}`, reconnect: `heal ${links}` }[action]);
    }

    // Run: time passes at the speed of a real cluster, until Pause. Other moves are carried out in between.
    async toggleRun() {
      const run = this.running ? null : {};
      this.running = run;
      this.page.player.stop();
      this.page.touch();
      const isOn = () => run !== null && this.running === run;
      for (let tick = 1; isOn(); tick++) {
        const pause = new Promise((done) => { setTimeout(done, TICK); });
        const isDone = await this.play.next(() => isOn() && this.play.advance(TICK, tick > 1, isOn));
        if ((!isDone || tick === MAX_TICKS) && isOn()) this.toggleRun();
        await pause;
      }
    }

    link(a, b, cut) { if (!this.screen.isFolded) this.play.act(`${cut ? 'heal' : 'cut'} ${a}->${b} ${b}->${a}`); }

    // The message flies first, and arrives then. Later clicks wait for that, so they keep their order.
    async move(ring, message, breaks) {
      if (this.screen.isFolded) return;
      const does = breaks ? 'drop' : this.tools.click;
      const flight = does === 'duplicate' ? null : ring.send(message, does === 'drop');
      this.play.next(() => flight?.done);
      await this.play.move(message, does);
      requestAnimationFrame(() => flight?.cancel());
    }

    // What has become of the request to `peer` for this line's election or entry, at the moment that is shown:
    // 'in flight', 'gone', or '' if there was no such message.
    request(line, peer) {
      const step = Math.max(this.step(), line.step);
      const fits = (one) => termOf(one) === line.term && (line.kind === 'append' ? carriesEntry(one, line.last.i) : typeOf(one) === 'request-vote');
      const sent = this.play.messages.filter((one) => one.from === line.node && one.to === peer && one.sent <= step && fits(one));
      if (!sent.length) return '';
      return sent.some(({ gone }) => gone === null || gone > step) ? 'in flight' : 'gone';
    }

    // The number of the last line of the story whose effects the page shows. At the line of a command itself, the
    // command is not carried out yet.
    step() {
      const { lines } = this.page.tape;
      const at = this.page.at();
      const [before, line, next] = [lines[at - 2], lines[at - 1], lines[at]];
      if (!line) return 0;
      const begins = line.node === 0 && next && next.step === line.step && !(before && before.step === line.step);
      return begins ? line.step - 1 : line.step;
    }

    // --- lines

    // `place`: where the page stood in the story. Without it a story with words opens at its beginning, and one with a
    // student's nodes at what is wrong.
    take(run, place) {
      const { tape } = this.page;
      // While time passes, a chosen entry stays chosen.
      if (!this.running || this.page.view.pos !== null) this.page.now();
      this.run = run;
      const { ready, path, levels, story, choosesLevel } = this.play;
      const showsMenu = ['lab 3', 'lab 3 pre-vote=off'].includes(story.join());
      document.body.classList.toggle('menu', showsMenu);
      const hasTexts = story.filter((line) => /^[#?]/.test(line)).length > 1;
      document.body.classList.toggle('watched', choosesLevel || (Boolean(this.play.title) && hasTexts && !run.goal));
      document.body.classList.toggle('narrated', Boolean(run.goal) || hasTexts);
      this.isNarrated = hasTexts && !run.goal;
      if (showsMenu) showMenu(this.menu, [...ready, ...levels], path, choosesLevel);
      this.words.begin(run.lines, this.play, place, showsMenu);
      this.tools.explain(this.play.commands);
      const { file, saved } = this.play;
      if (file) document.getElementById('about').textContent = saved ? `${file}, as saved at ${saved}` : file;
      tape.clear(0);
      tape.hidesNarration = Boolean(run.narration);
      story.forEach((line, n) => { if (/^run\b/.test(line)) tape.runs.add(n + 1); });
      tape.add(run.lines.slice(0, this.words.open(run.lines, 0)));
      this.judge();
      const line = place && place.pos && tape.lines[place.pos - 1];
      if (line && this.isNarrated) this.page.stopAt(place.pos);
      else if (line) this.page.look(line);
      else if (!place && this.words.all.length && !run.goal) this.page.start();
      else if (!place && file) this.page.lookAtBroken();
      this.page.touch();
    }

    // How many lines the beginning shows: the nodes have started, and the first words are said.
    beginning() {
      const { lines } = this.page.tape;
      const first = lines.find((line) => line.node > 0);
      const end = first ? lines.findIndex((line) => line.step > first.step) : 0;
      if (end < 0) return lines.length;
      return meaning.isWords(lines[end]) && !this.words.at(end) ? end + 1 : end;
    }

    // If the page has stopped at an open question, goes on without an answer: adds the lines after it, and returns
    // true.
    goesOn() {
      const { tape } = this.page;
      if (this.page.at() < tape.lines.length || tape.lines.length >= this.run.lines.length) return false;
      this.words.skip(tape.lines.length);
      tape.add(this.run.lines.slice(tape.lines.length, this.words.open(this.run.lines, tape.lines.length)));
      this.judge();
      return true;
    }

    isOver() { return this.page.at() >= this.run.lines.length; }

    // --- the judge

    // The judge keeps silent while a question is open.
    judge() { this.page.verdict.show(this.words.secret || this.page.tape.lines.length < this.run.lines.length ? null : this.run.verdict); }

    ask() {
      const { tape } = this.page;
      tape.add(this.run.lines.slice(tape.lines.length));
      this.judge();
      this.page.lookAtBroken();
    }

    // --- drawing

    // The state as entries.js needs it. The messages in flight and the real variables are known only between two
    // commands.
    scene(state) {
      const { lines } = this.page.tape;
      const [step, next] = [this.step(), lines[this.page.at()]];
      const factsOnly = this.play.goal?.reached === null || this.play.story.some((line) => /^lab .*bug=/.test(line));
      if (next?.step === step) return { ...state, factsOnly, messages: null };
      const variables = this.run.variables.findLast((one) => one.step <= step)?.nodes;
      return { ...state, factsOnly, messages: this.play.underWay(step), variables };
    }

    // The time that is shown. In an animation, it runs on towards the next line. A `run` command at the end lasts beyond
    // its last line.
    clock(state) {
      const { player, tape } = this.page;
      const next = tape.lines[this.page.at()];
      if (next?.at > state.at) return state.at + (next.at - state.at) * player.progress();

      const command = tape.lines.findLast((line) => line.kind === 'story');
      return command && this.isOver() && !state.held ? Math.max(state.at, command.at + runTime(command.words)) : state.at;
    }

    // In an animation: the waiting messages that a command has just released. They arrive before the next line.
    flights() {
      const { player, tape } = this.page;
      const command = tape.lines[this.page.at() - 1];
      if (!player.showsFlights || command?.kind !== 'story' || !/^(deliver|run)/.test(command.words)) return [];

      const released = this.play.underWay(command.step - 1).filter(({ gone }) => gone === command.step);
      return released.map((one) => ({ ...one, share: player.progress(), term: termOf(one) || 0, sign: meaning.message(one.text)[0] }));
    }

    // Would the sentence on top answer a question that is open, or that the story is playing towards?
    isMuted() { return this.words.asks(this.page.at(), this.page.player.playing); }

    // This changes the sizes of the page's parts, so it comes before they are drawn.
    updateScreen() {
      const line = this.page.tape.lines[this.page.at() - 1];
      const { progress, next } = this.words.story ?? {};
      this.screen.update({
        isNarrated: this.isNarrated,
        isBuiltIn: Boolean(this.run.narration),
        isLastLesson: Boolean(progress) && !next,
        isOver: this.isOver(),
        isAtText: Boolean(line) && meaning.isWords(line),
      });
    }

    show(ring, state) {
      const at = this.page.at();
      const messages = this.play.underWay(this.step());

      // In an animation, a new message or a client's answer must not appear before the lines that lead to it.
      const { player, tape: { lines } } = this.page;
      const { step, kind } = lines[at - 1] ?? {};
      const isMidStep = player.playing && (kind === 'story' || lines[at]?.step === step);
      ring.drawLetters(isMidStep ? this.play.underWay(step).filter(({ sent }) => sent < step) : messages);
      this.narration.show(this.run.narration, isMidStep ? step - 1 : this.step(), ring);
      this.narration.setOutdated(player.playing && at > 0 && !meaning.isWords(lines[at - 1]));

      ring.letters.ariaDisabled = String(this.screen.isFolded);
      ring.drawGrips(state, this.tools.click === 'drop');
      this.tools.show(state, messages.length, Boolean(this.running));
      this.tools.run.classList.toggle('main', !this.screen.isQuiet);
      this.tools.suggest(this.play.story);
      this.words.show(at, this.isOver(), player.playing);
    }
  }

  Object.assign(Page, { Story });
})();
