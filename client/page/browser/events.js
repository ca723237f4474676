// Finds the last event of a run, and names it in a sentence. steps.js has its steps.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, meaning, sentences } = Page;
  const { clipped, isNetworkFault, isPause, names, ofCrash, stopped } = sentences;
  /**
   * @typedef {any} Line see client/page/line.rs
   * @typedef {any} State see fold.js
   * @typedef {{lines: Line[], stateAt: (pos: number) => State}} Tape
   * @typedef {'election' | 'candidates' | 'string' | 'truncate' | 'crash' | 'start' | 'fault'} Kind
   *
   * `line`: the line that makes it an event. `words(state)`: its sentence.
   * @typedef {{kind: Kind, line: Line, words: (state: State) => string}} RunEvent
   */
  // The lines of one election are at most this many positions apart.
  const NEAR = 1000;
  // `client split-vote` heals the network right after the split vote. For this many milliseconds that is no event.
  const CLEANUP = 2000;

  const near = (/** @type {Line[]} */ lines, /** @type {number} */ pos) => lines.slice(Math.max(0, pos - NEAR), pos + 1);
  const isElected = (/** @type {Line} */ line) => line.kind === 'state' && line.role === 'LEADER';

  /**
   * The kind of event that the line at `pos` is, or null.
   * @param {Line[]} lines
   * @param {number} pos
   * @param {State} state at the moment that is shown
   * @returns {Kind | null}
   */
  function kindOf(lines, pos, state) {
    const line = lines[pos];
    if (stopped(line)) {
      // Several lines report the same crash. The first one counts.
      const node = state.nodes[stopped(line) - 1];
      return !node.up && node.downLine === line ? 'crash' : null;
    }
    switch (line.kind) {
      case 'state': return isElected(line) ? 'election' : null;
      case 'voteSelf': return near(lines, pos).some((one) => one.role === 'LEADER' && one.term >= line.term) ? null : 'candidates';
      case 'append': return line.client ? 'string' : null;
      case 'commit': return line.role === 'LEADER' && line.end.includes('"') ? 'string' : null;
      case 'send': case 'passes': case 'took': return state.student && line.words ? 'string' : null;
      case 'truncate': return 'truncate';
      case 'start': return 'start';
      case 'fault': return isNetworkFault(line) || isPause(line) ? 'fault' : null;
      default: return null;
    }
  }

  /** @param {Line} line @param {State} state */
  function ofString(line, state) {
    if (state.student) {
      const send = state.sends.findLast((/** @type {any} */ one) => one.words === line.words);
      const count = Object.values(send?.signs || {}).filter(Boolean).length;
      const answer = send?.state === 'ok' ? 'The client got True.' : send?.state === 'failed' ? 'The client did not get True.' : 'The client waits.';
      return `${clipped(line.words)} has reached ${count} of ${state.nodes.length} nodes. ${answer}`;
    }
    const { i, t } = line.last;
    const { rows, size, needs } = fold.copies(state, i, t);
    // If a bug gives a term two leaders, entries with the same index and term have different strings.
    const holders = state.nodes.filter((/** @type {any} */ node, /** @type {number} */ n) => rows[n].has && [line.end, '', undefined].includes(fold.cell(node, i)?.w));
    const [count, committed] = [holders.length, holders.some((/** @type {any} */ node) => node.commit >= i)];
    if (committed) return `${clipped(line.end)} is committed: ${count} of ${size} nodes have it.`;
    return `${clipped(line.end)} is not committed: it is on ${count} of ${size} nodes${count < needs ? `, and needs ${needs}` : ''}.`;
  }

  /**
   * @param {Line} line a TRUNCATE line
   * @param {State} before the state before it
   */
  function ofTruncate({ node, first, last, words }, before) {
    const string = fold.cell(before.nodes[node - 1], first.i)?.w || '';
    const kind = fold.copies(before, first.i, first.t).committed ? 'committed' : 'uncommitted';
    const what = first.i < last.i ? `${last.i - first.i + 1} ${kind} entries${words ? ` (${clipped(words)})` : ''}` : `its ${kind} entry${string.includes('"') ? ` ${clipped(string)}` : ''}`;
    // The client may have sent its string again, to the new leader.
    const lead = fold.leader(before);
    const again = lead && string.includes('"') ? lead.cells.findIndex((/** @type {any} */ { t, w }) => t > first.t && w === string) : -1;
    const copy = again < 0 ? '' : ` The leader has the same string in a new entry, at index ${lead.first + again}.`;
    return `node_${node} removed ${what}: the new leader has another entry at index ${first.i}.${copy}`;
  }

  /**
   * The nodes that are candidates in the term of the line at `pos`.
   * @param {Line[]} lines
   * @param {number} pos
   */
  const candidatesOf = (lines, pos) => [...new Set(near(lines, pos).filter((one) => one.kind === 'voteSelf' && one.term === lines[pos].term).map((one) => one.node))];

  /**
   * By how much the timer of an elected node was the first; '' if no voter has said it.
   * @param {Line[]} lines
   * @param {number} pos of the line in which it becomes the leader
   */
  function headStart(lines, pos) {
    const timers = lines.slice(Math.max(0, pos - NEAR), pos + NEAR).filter((one) => meaning.hasTimer(one) && one.term === lines[pos].term);
    // With several candidates the voters' timers do not tell why this one has won.
    if (!timers.length || candidatesOf(lines, pos).length > 1) return '';
    const next = timers.reduce((a, b) => (b.timerLeft < a.timerLeft ? b : a));
    return ` Its timer fired ${meaning.timerLeft(next)} before that of node_${next.node}.`;
  }

  /**
   * The sentence of an event, as a function of the state: a string is committed later, for example.
   * @param {Kind} kind
   * @param {Tape} tape
   * @param {number} pos
   * @returns {(state: State) => string}
   */
  function wordsOf(kind, tape, pos) {
    const line = tape.lines[pos];
    const node = `node_${line.node}`;
    const withTrouble = (/** @type {string} */ words) => (/** @type {State} */ state) => `${words} ${sentences.trouble(state)}`;
    const withStatus = (/** @type {string} */ words) => (/** @type {State} */ state) => `${words} ${sentences.status(state)}`;
    switch (kind) {
      case 'election': {
        const voters = near(tape.lines, pos).filter((one) => one.kind === 'granted' && !one.pre && one.term === line.term && one.peer === line.node).map((one) => one.node);
        const votes = voters.length ? `, with its own vote and ${voters.length > 1 ? 'those' : 'that'} of ${names(voters)}` : '';
        return withTrouble(`${node} was elected leader of term ${line.term}${votes}.${headStart(tape.lines, pos)}`);
      }
      case 'candidates': {
        const candidates = candidatesOf(tape.lines, pos);
        if (candidates.length === 1) return withTrouble(`${node} started an election in term ${line.term}, but has no majority.`);
        return withTrouble(`Split vote in term ${line.term}: ${names(candidates)} each voted for itself, and none has a majority.`);
      }
      case 'string': return (state) => withTrouble(ofString(line, state))(state);
      case 'truncate': return withTrouble(ofTruncate(line, tape.stateAt(pos)));
      case 'crash': return withStatus(ofCrash(line, tape.stateAt(pos)));
      case 'start': return withStatus(`${node} started.`);
      default: return (state) => withStatus(sentences.ofLine(line, state))(state);
    }
  }

  /**
   * The last event in the first `count` lines.
   * @param {Tape} tape
   * @param {number} count
   * @param {State} state after these lines
   * @returns {RunEvent | null}
   */
  function lastEvent(tape, count, state) {
    const { lines } = tape;
    /** @type {(kind: Kind, pos: number) => RunEvent} */
    const event = (kind, pos) => {
      // The page may show the middle of an election whose winner is on the tape already.
      const won = kind === 'candidates' && lines.slice(pos, pos + NEAR).find((one) => isElected(one) && one.term === lines[pos].term);
      return { kind: won ? 'election' : kind, line: won || lines[pos], words: wordsOf(kind, tape, pos) };
    };
    let fault = -1;
    for (let pos = count - 1; pos >= 0 && (fault < 0 || lines[fault].at - lines[pos].at < CLEANUP); pos--) {
      const kind = kindOf(lines, pos, state);
      if (kind === 'fault') fault = Math.max(fault, pos);
      else if (kind && (fault < 0 || (kind === 'candidates' && candidatesOf(lines, pos).length > 1))) return event(kind, pos);
      else if (kind) break;
    }
    return fault < 0 ? null : event('fault', fault);
  }

  Object.assign(Page, { isElected, lastEvent });
})();
