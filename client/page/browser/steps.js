// The steps of an event (events.js): the few lines that explain it, each with a sentence.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, fold, isElected, meaning, rivalsOf, sentences, why } = Page;
  const { did, isNetworkFault, isPause, names, ofCrash, stopped } = sentences;
  /**
   * @typedef {any} Line see client/page/line.rs
   * @typedef {{lines: Line[], head: any, stateAt: (pos: number) => any, posOf: (line: Line) => number,
   *   sameCluster: (pos: number, from: number, to: number) => Line[]}} Tape
   * @typedef {{line: Line, words: string}} Step
   *
   * The line of an event, and the lines before and after it.
   * @typedef {{tape: Tape, line: Line, before: Line[], after: Line[]}} Place
   * A line gets its usual sentence. A step brings its own.
   * @typedef {Line | Step | undefined | false} Found
   */
  // How many lines before and after an event are searched.
  const FAR = 20000;
  // The most faults and starts in one event.
  const MAX_CHANGES = 6;
  // Lines within this many milliseconds belong together: the faults of one partition, for example.
  const TOGETHER = 500;
  // The other nodes react to a line within this many milliseconds, if they do.
  const REACTION = 2000;

  /**
   * The lines after the last one that fits. If none fits, all.
   * @param {Line[]} lines
   * @param {(line: Line) => boolean} fits
   */
  const since = (lines, fits) => lines.slice(lines.map(fits).lastIndexOf(true) + 1);
  /** @type {(lines: Line[], fits: (line: Line) => boolean) => Line} */
  const last = (lines, fits) => lines.filter(fits).at(-1);
  const stateAfter = (/** @type {Tape} */ tape, /** @type {Line} */ line) => tape.stateAt(tape.posOf(line) + 1);
  const covers = (/** @type {Line} */ line, /** @type {number} */ i) => line.first.i <= i && i <= line.last.i;
  const isVote = (/** @type {Line} */ line) => (line.kind === 'granted' || line.kind === 'denied') && !line.pre;
  const isLeaderAppend = (/** @type {Line} */ line) => line.kind === 'append' && !line.source;

  /**
   * The first line of each node.
   * @param {Line[]} lines
   */
  const firstOfEach = (lines) => [...new Set(lines.map(({ node }) => node))].map((node) => lines.find((line) => line.node === node));

  /**
   * The last crashes, starts and faults among these lines.
   * @param {Tape} tape
   * @param {Line[]} lines
   * @returns {Found[]}
   */
  function changes(tape, lines) {
    const faults = lines.filter(isNetworkFault);
    const lastFaults = new Set(faults.filter((line, n) => !faults[n + 1] || faults[n + 1].at - line.at > TOGETHER));
    const isChange = (/** @type {Line} */ line) => line.kind === 'start' || lastFaults.has(line) || stopped(line) || isPause(line);
    return lines.filter(isChange).slice(-10 * MAX_CHANGES).flatMap((line) => {
      const id = stopped(line);
      if (!id) return [line];
      const before = tape.stateAt(tape.posOf(line));
      return before.nodes[id - 1].up ? [{ line, words: ofCrash(line, before) }] : [];
    }).slice(-MAX_CHANGES);
  }

  /**
   * The candidates of a term and the votes for them.
   * @param {Line[]} lines
   * @param {number} term
   */
  function votes(lines, term) {
    const own = lines.filter((line) => line.kind === 'voteSelf' && line.term === term);
    const from = lines.indexOf(own[0]);
    // A student's voter shows the term of its last vote, so the term of the line does not count.
    const next = lines.findIndex((line, n) => n > from && line.kind === 'voteSelf' && line.term > term);
    return own.length ? [...own, ...lines.slice(from, next < 0 ? undefined : next).filter(isVote).slice(0, 12)] : [];
  }

  /**
   * An election that no candidate has won in these lines.
   * @param {Tape} tape
   * @param {Line[]} lines
   * @param {number} term
   * @returns {Found[]}
   */
  function failed(tape, lines, term) {
    const all = votes(lines, term);
    // Each candidate denies its vote to all others. One denial shows why.
    const denied = all.find((one) => one.kind === 'denied');
    const shown = all.filter((one) => one.kind !== 'denied' || one === denied);

    const line = all.reduce((a, b) => (b.n > a.n ? b : a));
    const state = stateAfter(tape, lines.at(-1));
    if (why.isSplitVote(state, term)) {
      return [...shown, { line, words: `A split vote in term ${term}: a node may vote only once per term, and too few votes remain for any candidate to get a majority.` }];
    }

    const candidates = all.filter((one) => one.kind === 'voteSelf').map(({ node }) => node);
    const hasWinner = state.candidacies.some((/** @type {any} */ one) => one.term === term && one.won);
    const words = `${names(candidates)} ${candidates.length > 1 ? 'have' : 'has'} not won term ${term}.`;
    return hasWinner ? shown : [...shown, { line, words }];
  }

  /**
   * The lines since the last heartbeat that this node received or sent. The leader may stop before it arrives.
   * @param {Line[]} lines
   * @param {Line} line of the node, in a later term
   */
  function withoutLeader(lines, { node, term }) {
    const heard = last(lines, (one) => one.node === node && one.kind.startsWith('beat') && one.term < term);
    return since(lines, (one) => one.kind === 'beatSent' && one.n <= heard?.n);
  }

  /**
   * How an entry is copied and committed, also by the leader of a later term.
   * @param {Tape} tape
   * @param {Line} written the leader's APPEND line
   * @param {Line[]} lines those after it
   * @returns {Found[]}
   */
  function replication(tape, { node, last: { i, t }, end }, lines) {
    /** @param {Line} line */
    function hasEntry(line) {
      const state = stateAfter(tape, line);
      return entries.holdersOf(state, { i, t, w: end }).includes(state.nodes[line.node - 1]);
    }
    // If a bug gives the term a second leader, that one has another entry with the same index and term.
    const isRival = (/** @type {Line} */ line) => line.role === 'LEADER' && line.term === t && line.node !== node;
    const about = lines.filter((line) => line.first && covers(line, i) && !isRival(line) && hasEntry(line));
    const appends = firstOfEach(about.filter((line) => line.kind === 'append'));
    const commits = firstOfEach(about.filter((line) => line.kind === 'commit'));

    // A later leader commits the entry by counting the replicas of an entry of its own term.
    const { node: leader, term } = commits[0] ?? { node, term: t };
    const counts = lines.filter((line) => line.kind === 'replicated' && line.node === leader && line.term === term);
    const majority = counts.find((line) => line.last.i >= i && line.last.t === term && line.copies > line.size / 2);
    return [...appends, majority, ...commits];
  }

  /**
   * The last step of an entry whose lines show no commit: its state, within the cluster's reason if that names it.
   * @param {Tape} tape
   * @param {Line} written the leader's APPEND line
   * @param {Line} line the last one that was searched
   * @returns {Step}
   */
  function unfinished(tape, written, line) {
    const state = stateAfter(tape, line);
    const words = entries.explain(state, { ...written.last, w: written.end });
    const reason = why.blockingReason(state);
    return { line, words: reason?.parts.includes(words) ? why.join(...reason.parts) : words };
  }

  /** @type {Record<string, (place: Place) => Found[]>} */
  const STEPS = {
    election({ tape, line, before, after }) {
      const lines = withoutLeader(since(before, (one) => isElected(one) && one.term < line.term), line);
      const own = lines.filter((one) => one.node === line.node);
      const stood = last(own, (one) => one.kind === 'voteSelf');
      const asked = last(own, (one) => one.role === 'PRE-CAND' && (one.kind === 'state' || one.kind === 'askedAgain'));
      const promises = asked && stood ? lines.filter((one) => one.kind === 'granted' && one.pre && one.peer === line.node && one.n > asked.n && one.n < stood.n) : [];
      const earlier = last(lines, (one) => one.kind === 'voteSelf' && one.term < line.term);
      const written = after.find((one) => isLeaderAppend(one) && one.node === line.node && one.term === line.term);
      const copied = written ? replication(tape, written, after.slice(after.indexOf(written) + 1)).filter(Boolean) : [];
      const committed = copied.find((one) => one.kind === 'commit' && one.node === line.node);
      const soon = after.filter((one) => one.at - line.at < TOGETHER);
      const beats = tape.head.student ? firstOfEach(soon.filter((one) => one.kind.startsWith('beat'))) : [];
      const timers = lines.filter((one) => meaning.hasTimer(one) && one.term === line.term);
      /** @type {{timedOut: Line, denial: Line}[]} */
      const rivals = rivalsOf(tape.stateAt(tape.posOf(line)), line.node);
      const behind = rivals.flatMap(({ timedOut, denial }) => (denial ? [timedOut, denial] : []));
      return [
        ...behind.filter((one) => before.includes(one)),
        ...changes(tape, lines), ...(earlier ? failed(tape, lines, earlier.term) : []), asked, ...promises, ...timers, ...votes(lines, line.term),
        last(own, (one) => one.kind === 'received' && !one.pre), line, written, ...copied.filter((one) => one.n <= committed?.n), ...beats,
      ];
    },

    candidates({ tape, line, before, after }) {
      const lines = withoutLeader(since(before, isElected), line);
      return [...changes(tape, lines), ...failed(tape, [...lines, line, ...after.filter((one) => one.at - line.at < REACTION)], line.term)];
    },

    string({ tape, line, before, after }) {
      const all = [...before, line, ...after];
      if (tape.head.student) {
        const same = (/** @type {Line} */ one) => one.words === line.words;
        const asked = last([...before, line], (one) => same(one) && one.state === 'asked');
        const lines = all.filter((one) => same(one) && one.n >= (asked?.n ?? 0));
        return lines.slice(0, lines.findIndex((one) => one.kind === 'send' && one.state !== 'asked') + 1 || 12);
      }
      const { i, t } = line.last;
      const written = all.find((one) => isLeaderAppend(one) && covers(one, i) && one.term === t && (one.node === line.node || line.term > t));
      if (!written) return [line];
      const later = all.slice(all.indexOf(written) + 1);
      const copied = replication(tape, written, later).filter(Boolean);
      const asked = written.causes.find((/** @type {Line} */ one) => one.kind === 'send');
      const committed = copied.find((one) => one.kind === 'commit');
      const waiting = all.filter((one) => one.n > (asked || written).n && one.n < (committed || written).n);
      const removed = later.find((one) => one.kind === 'truncate' && one.node === written.node && covers(one, i));
      const missing = !committed && (removed || unfinished(tape, written, all.at(-1)));
      return [asked, ...changes(tape, waiting), ...waiting.filter(isElected).slice(-1), written, ...copied, later.find((one) => one.id === `${i}@${t}`), missing];
    },

    truncate({ tape, line, before, after }) {
      const { i, t } = line.first;
      const lost = last(before, (one) => isLeaderAppend(one) && covers(one, i) && one.term === t);
      const lines = before.filter((one) => one.n > (lost?.n ?? 0));
      const wins = last(lines, (one) => isLeaderAppend(one) && covers(one, i));
      const again = lost && lines.find((one) => one.client && one.term > t && one.end === lost.end && one.causes.some((/** @type {Line} */ cause) => lost.causes.includes(cause)));
      const retry = again && { line: again, words: `The client had no confirmation, and sent its string again: node_${again.node} appended it at index ${again.last.i}.` };
      // The fault that kept the entry from the others may have come before the entry.
      const earlier = lost ? changes(tape, before.filter((one) => one.n < lost.n && lost.at - one.at < 20000 && one.kind !== 'start')).slice(-1) : [];
      return [
        ...earlier, lost, ...changes(tape, lines), last(lines, (one) => isElected(one) && one.n < (wins || line).n), wins, retry,
        last(lines, (one) => one.kind === 'term' && one.node === line.node), line,
        ...firstOfEach(after.filter((one) => one.kind === 'append' && one.node === line.node)),
      ];
    },

    crash({ tape, line, after }) {
      const id = stopped(line);
      const lost = firstOfEach(after.filter((one) => one.kind === 'peer' && one.peer === id && one.state !== 'connected' && one.at - line.at < REACTION));
      const end = lost.at(-1) || line;
      const state = stateAfter(tape, end);
      const wasLeader = fold.leader(tape.stateAt(tape.posOf(line)))?.id === id;
      return [
        ...changes(tape, [line]), ...lost,
        wasLeader && state.nodes.some((/** @type {any} */ node) => node.up) && { line: end, words: 'Heartbeats no longer reset the followers\' election timeouts.' },
        { line: end, words: why.blocker(state) || `${why.status(state)} The running nodes are still a majority.` },
      ];
    },

    start({ line, after }) {
      const next = after.find((one) => one.node === line.node && one.kind === 'start');
      const own = after.filter((one) => one.node === line.node && one.n < (next?.n ?? Infinity));
      const heard = own.find((one) => one.kind === 'beatHeard');
      const then = own.filter((one) => heard && one.at - heard.at < TOGETHER);
      const [term, copied, committed] = ['term', 'append', 'commit'].map((kind) => last(then, (one) => one.kind === kind));
      return [
        line, heard, term,
        copied && { line: copied, words: `node_${line.node} received the entries that it lacked, up to index ${copied.last.i}.` },
        committed && { line: committed, words: `node_${line.node} learned that the entries up to index ${committed.last.i} are committed.` },
      ];
    },

    denial({ line, before }) {
      const asked = last(before, (one) => one.node === line.peer && (one.kind === 'state' || one.kind === 'askedAgain'));
      return [asked, ...before.filter((one) => one.kind === 'denied' && one.peer === line.peer && one.n > asked?.n), line];
    },

    rejection: ({ line }) => [line],

    fault: ({ tape, line }) => [line, { line, words: why.status(stateAfter(tape, line)) }],
  };

  /**
   * @param {Tape} tape
   * @param {{kind: string, line: Line}} event
   * @returns {Step[]} in the order of the tape. The first one shows the moment before the event.
   */
  function stepsOf(tape, { kind, line }) {
    const { lines } = tape;
    const pos = tape.posOf(line);
    const place = { tape, line, before: tape.sameCluster(pos, pos - FAR, pos), after: tape.sameCluster(pos, pos + 1, pos + FAR) };
    const found = [...new Set(STEPS[kind](place))].filter(Boolean).map((one) => (one.line ? one : { line: one }));
    found.sort((a, b) => a.line.n - b.line.n);
    /** @type {Step[]} */
    const steps = [];
    /** @type {number[]} */
    let nodes = [];
    found.forEach((step, n) => {
      nodes.push(step.line.node);
      // Nodes that do the same one after the other share a step.
      const next = found[n + 1];
      if (!step.words && next && !next.words && did(step.line) && did(step.line) === did(next.line)) return;
      steps.push({ line: step.line, words: step.words ?? sentences.ofLine(step.line, stateAfter(tape, step.line), nodes) });
      nodes = [];
    });
    // A partition has a line for each node, and only the last one is a step.
    const opening = found[0].line;
    const together = lines.slice(Math.max(0, tape.posOf(opening) - 100), tape.posOf(opening)).filter((one) => opening.at - one.at <= TOGETHER);
    const first = tape.posOf((isNetworkFault(opening) && together.find(isNetworkFault)) || opening);
    const status = first > 0 && why.status(tape.stateAt(first));
    return [...(status ? [{ line: lines[first - 1], words: `Before: ${status.replace(/^./, (/** @type {string} */ first) => first.toLowerCase())}` }] : []), ...steps.filter(({ words }) => words)];
  }

  Object.assign(Page, { stepsOf });
})();
