// The tape: all lines in their order, the causes of each line, the rows of the ladder, and the state after any line.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lineKinds, meaning } = Page;
  const MAX_LINES = 200000;
  const TRIM = 20000;
  // The most states that are kept, to look back fast.
  const MAX_CHECKPOINTS = 100;
  const DAY = 86400000;
  // As in src/tools/order/days.rs: if a node's clock steps back by more than this, it is the next day.
  const MAX_CLOCK_SETBACK = 2 * 3600000;
  const MAX_SETBACK_AT_START = 5000;
  // If more lines than this come in a second, the ladder folds those that are not about elections or faults.
  const COLLAPSE_RATE = 100;
  // The line of a cause may come after its effect. For this many of the web server's last lines the page still looks
  // for causes.
  const MAX_EARLY = 16;
  const MAX_COLLAPSED = 5000;
  // What the timeline marks, a bit for each.
  const MARK = { election: 1, leader: 2, fault: 4, append: 8, crash: 16 };
  const FLAGS = {
    voteSelf: () => MARK.election,
    state: (line) => (line.role === 'LEADER' ? MARK.leader : 0),
    fault: (line) => (line.does === 'crash' ? MARK.crash : MARK.fault),
    webLost: (line) => (line.isStop ? MARK.crash : 0),
    append: (line) => (line.client ? MARK.append : 0),
    passes: (line) => (line.words ? MARK.append : 0),
  };
  const NEVER_COLLAPSED = new Set(['start', 'state', 'term', 'voteSelf', 'granted', 'denied', 'received', 'refused', 'truncate', 'fault', 'installed', 'made', 'raised']);
  // `client split-vote` and scenarios inject many of these faults. They share a row.
  const SCRIPTED = ['hold', 'mark', 'pass', 'lose', 'flow', 'timer'];

  // A node that stops or starts causes a line for each of its connections. Returns the kind of row that they share, or ''.
  function connectionRow({ kind, state }) {
    if (kind === 'peer') return state === 'connected' ? 'online' : 'offline';
    return { webHeard: 'online', webLost: 'offline' }[kind] || '';
  }

  // The lane of the ladder in which a line stands: that of the node which it is about, or 0 for clients and faults.
  const laneOf = (line) => line.node || (connectionRow(line) ? line.peer : 0);

  // Finds the causes of each line among the lines above it. A line `shows` names, each for a range of entries or of
  // time, and `needs` names that its causes show: see client/page/causes.rs.
  class Causes {
    constructor() {
      this.shown = new Map();
      this.early = [];
    }

    add(line) {
      line.causes = [];
      // A bit for each node on which the line had an effect.
      line.hit = 0;
      for (const [name, first, last] of line.shows || []) {
        if (!this.shown.has(name)) this.shown.set(name, []);
        // Keep the list sorted by `first`, for the binary search in `join`. An older range that starts at or after
        // this one can never be chosen again, so drop it.
        const list = this.shown.get(name);
        while (list.at(-1)?.first >= first) list.pop();
        list.push({ first, last, line });
      }
      this.join(line);
      this.early.forEach((one) => this.join(one));
      // The answer to a client may come before the lines of the nodes.
      if (line.node === 0) this.early = [...this.early, line].slice(-MAX_EARLY);
    }

    join(line) {
      for (const [name, at] of line.needs || []) {
        const list = this.shown.get(name) || [];
        let [low, high] = [0, list.length];
        while (low < high) {
          const middle = (low + high) >> 1;
          if (list[middle].first <= at) low = middle + 1; else high = middle;
        }
        const cause = list[low - 1];
        // A cause stands above its effect.
        if (!cause || cause.last < at || cause.line.n >= line.n || line.causes.includes(cause.line)) continue;
        line.causes.push(cause.line);
        cause.line.hit |= 1 << line.node;
      }
    }

    // Forgets the lines before the one with this number.
    drop(number) {
      for (const [name, list] of this.shown) {
        const kept = list.filter((one) => one.line.n >= number);
        if (kept.length) this.shown.set(name, kept); else this.shown.delete(name);
      }
    }
  }

  class Tape {
    constructor() {
      this.lines = [];
      // True for a page of `client columns`, which is for reading: only heartbeats are folded.
      this.whole = false;
      // True for a built-in story, whose sentences get no rows.
      this.hidesNarration = false;
      this.clear(0);
    }

    clear(size) {
      this.lines.length = 0;
      this.dropped = 0;
      this.rows = [];
      this.hasClientLane = false;
      this.open = new WeakSet();
      this.head = fold.empty(size);
      this.checkpoints = [{ pos: 0, state: fold.empty(size) }];
      this.step = 1000;
      this.cache = null;
      this.causes = new Causes();
      // The time of each node's last line.
      this.lastTimes = {};
      this.firstBeats = {};
      // The steps of a story that let time pass for all nodes.
      this.runs = new Set();
    }

    // The time between the line at this position and the one before it. If each node has a time of its own, only lines
    // of the same node count.
    gap(pos) {
      const { lines, head: { held } } = this;
      const { at, node } = lines[pos];
      if (held && !node) return 0;
      let before = pos - 1;
      while (held && before >= 0 && lines[before].node !== node) before--;
      return before >= 0 ? at - lines[before].at : 0;
    }

    add(lines) {
      let changed = this.lines.length;
      const before = this.lines.length;
      for (const line of lines) {
        const last = this.lines[this.lines.length - 1];
        // A line has no date. Choose the day that puts it nearest to the last line.
        if (last) line.at += Math.round((last.at - line.at) / DAY) * DAY;
        const maxSetback = line.kind === 'start' ? MAX_SETBACK_AT_START : MAX_CLOCK_SETBACK;
        if (line.at < this.lastTimes[line.node] - maxSetback) line.at += DAY;
        this.lastTimes[line.node] = line.at;
        changed = Math.min(changed, this.insert(line));
        this.causes.add(line);
        this.hasClientLane ||= laneOf(line) === 0;
        // A claim names the lines that decide it.
        if (line.kind === 'claim') line.causes = this.lines.filter((one) => line.lines.includes(one.raw));
      }
      this.refold(changed, before);
      this.buildRows(changed);
      const named = lines.flatMap((line) => (line.kind === 'claim' ? line.lines : []));
      if (named.length) this.show(new Set(named));
      if (this.lines.length > MAX_LINES) this.drop(TRIM);
    }

    // Inserts the line, and returns its position. The web server's own lines come at once, the nodes' lines a little
    // later. So a node's line goes above the web server's later ones, and a COMMIT stands above the answer to the
    // client.
    insert(line) {
      const { lines } = this;
      let pos = lines.length;
      // The lines of a story have their order already.
      const after = (own) => own.step === undefined && (own.at > line.at || (own.state === 'ok' && own.at === line.at));
      while (line.node > 0 && pos > 0 && lines[pos - 1].node === 0 && after(lines[pos - 1])) pos--;
      lines.splice(pos, 0, line);
      for (let at = pos; at < lines.length; at++) lines[at].n = this.dropped + at;
      return pos;
    }

    // Brings the newest state up to date. `changed`: the first position where a line is new or has moved; `before`: how
    // many lines there were.
    refold(changed, before) {
      if (changed < before) {
        while (this.checkpoints.length > 1 && this.checkpoints[this.checkpoints.length - 1].pos > changed) this.checkpoints.pop();
        const nearest = this.checkpoints[this.checkpoints.length - 1];
        this.head = fold.clone(nearest.state);
        this.fold(this.head, nearest.pos, this.lines.length, true);
        this.cache = null;
      } else {
        this.fold(this.head, before, this.lines.length, true);
      }
    }

    fold(state, from, to, keep) {
      for (let pos = from; pos < to; pos++) {
        const line = this.lines[pos];
        // A TRUNCATE line has only the ids of its entries. Their strings are in the state before it.
        if (line.kind === 'truncate') line.words ||= fold.strings(fold.of(state, line.node), line);
        // A heal that only resumes timers, like the last one of `client split-vote`, is no change of the network.
        if (line.does === 'heal') line.keepsLinks = !fold.hasLinkFault(fold.of(state, line.node));
        if (line.does === 'heal') line.isNeedless = lineKinds.isNeedlessHeal(line, state);
        // A node that is down has stopped only if it was running before.
        if (line.down) line.isStop = fold.of(state, line.peer).hasRun;
        fold.apply(state, line);
        if (keep && (pos + 1) % this.step === 0 && this.checkpoints[this.checkpoints.length - 1].pos < pos + 1) {
          this.checkpoints.push({ pos: pos + 1, state: fold.clone(state) });
          if (this.checkpoints.length > MAX_CHECKPOINTS) {
            this.step *= 2;
            this.checkpoints = this.checkpoints.filter((point, n) => n === 0 || point.pos % this.step === 0);
          }
        }
      }
    }

    // The state after the first `pos` lines, with all nodes that are known by now. Nobody may change it.
    stateAt(pos) {
      if (pos >= this.lines.length) return this.head;
      let from = this.checkpoints[0];
      for (const point of this.checkpoints) if (point.pos <= pos) from = point;
      if (this.cache && this.cache.pos <= pos && this.cache.pos >= from.pos) from = this.cache;
      const state = fold.clone(from.state);
      fold.of(state, this.head.nodes.length);
      this.fold(state, from.pos, pos, false);
      this.cache = { pos, state };
      return state;
    }

    // Removes the oldest lines. Their effects on the state of the nodes stay.
    drop(count) {
      const start = fold.clone(this.stateAt(count));
      this.lines.splice(0, count);
      this.dropped += count;
      for (const line of this.lines) line.causes = line.causes.filter((cause) => cause.n >= this.dropped);
      this.causes.drop(this.dropped);
      this.checkpoints = this.checkpoints.filter((point) => point.pos > count).map((point) => ({ pos: point.pos - count, state: point.state }));
      this.checkpoints.unshift({ pos: 0, state: start });
      this.cache = null;
      this.firstBeats = {};
      this.buildRows(0);
    }

    // Is this a heartbeat to fold? The first one that a leader sends is not, nor the first one that a follower hears
    // from it.
    quietBeat(line) {
      if (line.kind !== 'beatSent' && line.kind !== 'beatHeard') return false;
      // The reader has moved this heartbeat by hand.
      if (this.head.held && !this.runs.has(line.step)) return false;
      const key = `${line.kind}${line.node}.${line.term}.${this.head.origins.findLastIndex(({ n }) => n <= line.n)}`;
      if (this.firstBeats[key] === undefined || this.firstBeats[key] === line) {
        this.firstBeats[key] = line;
        return false;
      }
      return true;
    }

    // Does the line belong to the start of a story's nodes? `last`: the row above it.
    isSetup(line, last) {
      if (line.step === undefined || !['start', 'peer'].includes(line.kind)) return false;
      return last?.kind === 'setup' || this.lines.find(({ node }) => node > 0) === line;
    }

    // Makes the rows of the ladder from the line at `from` on. A row holds the lines from `a` to `b`, with their
    // highest term `top`, their `flags` for the timeline, how many heartbeats were `sent`, and how many lines the web
    // server has `skipped`.
    buildRows(from) {
      const { rows, lines } = this;
      while (rows.length && rows[rows.length - 1].b >= from) rows.pop();
      let pos = rows.length ? rows[rows.length - 1].b + 1 : 0;
      if (pos === 0) this.firstBeats = {};
      for (; pos < lines.length; pos++) {
        const line = lines[pos];
        const last = rows[rows.length - 1];
        if (line.isNeedless && !this.whole) continue;
        // The row above a sentence is marked while the page shows that sentence.
        if (this.hidesNarration && meaning.isWords(line)) {
          if (last) last.b = pos;
          continue;
        }
        const isBusy = !this.whole && pos >= COLLAPSE_RATE && Math.abs(line.at - lines[pos - COLLAPSE_RATE].at) < 1000;
        let kind = 'line';
        // A heartbeat does not end the fold of a busy run.
        if (this.quietBeat(line)) kind = isBusy && last?.kind === 'burst' ? 'burst' : 'beats';
        else if (isBusy && !NEVER_COLLAPSED.has(line.kind)) kind = 'burst';
        else if (this.isSetup(line, last)) kind = 'setup';
        else if (line.kind === 'fault' && SCRIPTED.includes(line.does)) kind = 'script';
        else if (!this.whole && line.step === undefined) kind = connectionRow(line) || kind;
        if (this.open.has(line)) kind = 'line';
        const flag = FLAGS[line.kind] ? FLAGS[line.kind](line) : 0;
        const top = Math.max(line.term, last ? last.top : 0);
        const sent = line.kind === 'beatSent' ? 1 : 0;
        const skipped = line.skipped || 0;
        const short = last && line.at - lines[last.a].at < 60000 && pos - last.a < MAX_COLLAPSED;
        const isSameKind = last?.kind === kind && (kind !== 'offline' || lines[last.a].peer === line.peer);
        if (kind !== 'line' && isSameKind && short) {
          Object.assign(last, { b: pos, top, flags: last.flags | flag, sent: last.sent + sent, skipped: last.skipped + skipped });
        } else {
          if (kind === 'beats') this.joinBeats();
          rows.push({ a: pos, b: pos, kind, top, flags: flag, sent, skipped });
        }
      }
    }

    // Joins rows of heartbeats, so that idle time takes few rows. The newest row stays apart: it is built again when a
    // late line comes, and that is fast only if it is short.
    joinBeats() {
      const [before, last] = this.rows.slice(-2);
      if (!last || before.kind !== 'beats' || last.kind !== 'beats') return;
      this.rows.pop();
      Object.assign(before, { b: last.b, top: last.top, sent: before.sent + last.sent });
    }

    // Shows the lines of a folded row one by one.
    expand(row) {
      for (let pos = row.a; pos <= Math.min(row.b, row.a + 2000); pos++) this.open.add(this.lines[pos]);
      this.buildRows(0);
    }

    // Takes the lines with these texts out of their folds.
    show(texts) {
      for (const line of this.lines) if (texts.has(line.raw)) this.open.add(line);
      this.buildRows(0);
    }

    // The number of the row that holds the line at this position.
    rowOf(pos) {
      let [low, high] = [0, this.rows.length - 1];
      while (low < high) {
        const middle = (low + high) >> 1;
        if (this.rows[middle].b < pos) low = middle + 1; else high = middle;
      }
      return Math.max(0, low);
    }

    // The lines from `from` to before `to` that belong to the same cluster as the line at `pos`.
    sameCluster(pos, from, to) {
      const origins = this.head.origins.map((line) => this.posOf(line));
      return this.lines.slice(Math.max(0, from, ...origins.filter((at) => at <= pos)), Math.min(to, ...origins.filter((at) => at > pos)));
    }

    // The position of a line; -1 if it is not on the tape any more.
    posOf(line) {
      return Math.max(-1, line.n - this.dropped);
    }

    // The line and all that led to it; for a claim, the lines that decide it.
    chain(line, most = 200) {
      if (line.kind === 'claim') return new Set([line, ...line.causes]);
      const seen = new Set([line]);
      const todo = [line];
      while (todo.length && seen.size < most) {
        for (const cause of todo.pop().causes) {
          if (seen.has(cause)) continue;
          seen.add(cause);
          todo.push(cause);
        }
      }
      return seen;
    }
  }

  Object.assign(Page, { MARK, Tape, laneOf });
})();
