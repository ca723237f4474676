// Finds the last event of a run, and names it in a sentence. steps.js has its steps.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, fold, meaning, sentences, why } = Page;
  const { clipped, isNetworkFault, isPause, isRejection, names, ofCrash, stopped } = sentences;
  /**
   * @typedef {any} Line see client/page/line.rs
   * @typedef {any} State see entries.js
   * @typedef {{lines: Line[], stateAt: (pos: number) => State}} Tape
   * @typedef {'election' | 'candidates' | 'denial' | 'string' | 'rejection' | 'truncate' | 'crash' | 'start' | 'fault'} Kind
   *
   * `line`: the line that makes it an event. `words(state)`: its sentence.
   * @typedef {{kind: Kind, line: Line, words: (state: State) => string}} RunEvent
   */
  // The lines of one election are at most this many positions apart.
  const NEAR = 1000;
  // If the sentence on top would have more characters than this, it leaves out the details of the last event.
  const ROOM = 190;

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
    if (!state.student && isRejection(line)) return 'rejection';
    // A client's retry changes nothing, and must not hide the election that has caused it.
    if ((line.kind === 'append' || line.kind === 'commit') && fold.fateOf(state, line.last.i, line.last.t)?.skipped) return null;
    switch (line.kind) {
      case 'state': return isElected(line) ? 'election' : null;
      case 'voteSelf': return near(lines, pos).some((one) => one.role === 'LEADER' && one.term >= line.term) ? null : 'candidates';
      // Other denials belong to an election.
      case 'denied': return line.pre && / leads t| was heard /.test(line.why) ? 'denial' : null;
      case 'append': return line.client ? 'string' : null;
      // A new leader also commits the strings of earlier terms. That is part of its election.
      case 'commit': return line.role === 'LEADER' && line.last.t === line.term && line.end.includes('"') ? 'string' : null;
      case 'send': case 'passes': case 'took': return state.student && line.words ? 'string' : null;
      case 'truncate': return 'truncate';
      case 'start': return 'start';
      case 'fault': return isNetworkFault(line) || isPause(line) || line.does === 'timer' ? 'fault' : null;
      default: return null;
    }
  }

  /** @param {Line} line @param {State} state */
  function ofString(line, state) {
    if (state.student) {
      const send = state.sends.findLast((/** @type {any} */ one) => one.words === line.words);
      const count = Object.values(send?.signs || {}).filter(Boolean).length;
      const answer = send?.state === 'ok' ? 'The client got True.' : send?.state === 'failed' ? 'The client did not get True.' : 'The client is waiting.';
      return `${clipped(line.words)} has reached ${count} of ${state.nodes.length} nodes. ${answer}`;
    }
    const { i, t } = line.last;
    if (line.kind === 'append' || fold.fateOf(state, i, t)) return entries.explain(state, { i, t, w: line.end });
    const holders = entries.holdersOf(state, { i, t, w: line.end });
    return `node_${line.node}, the leader of term ${t}, committed ${clipped(line.end)} at index ${i}: it is on ${holders.length} of ${state.nodes.length} nodes.`;
  }

  /**
   * @param {Line[]} lines
   * @param {number} pos of the line in which a node becomes the leader
   * @param {State} state
   */
  function ofElection(lines, pos, state) {
    const { node, term } = lines[pos];
    const votes = near(lines, pos).filter((one) => one.term === term && !one.pre);
    // The leader does not wait for further votes. A student's candidate has no line for a vote, so the voters' count.
    const voters = votes.flatMap((one) => {
      if (state.student) return one.kind === 'granted' && one.peer === node ? [one.node] : [];
      return one.kind === 'received' && one.node === node ? [one.peer] : [];
    });
    const elected = `node_${node} was elected leader of term ${term}${voters.length ? ` by ${voters.length + 1} of ${state.nodes.length} nodes: itself${voters.length > 1 ? ',' : ' and'} ${names(voters)}` : ''}.`;
    const timers = votes.filter(meaning.hasTimer);
    // With several candidates the voters' timers do not tell why this one has won.
    if (!timers.length || votes.filter((one) => one.kind === 'voteSelf').length > 1) return elected;
    const next = timers.reduce((a, b) => (b.timerLeft < a.timerLeft ? b : a));
    return `${elected} Its random election timeout expired first; node_${next.node} had ${meaning.timerLeft(next)} left.`;
  }

  /** @param {Line} line a START line @param {State} state */
  function ofStart({ node, last }, state) {
    if (!last?.i) return `node_${node} started.`;
    const { commit, snap } = state.nodes[node - 1];
    return `node_${node} restarted with its log. commitIndex is not saved, so it ${commit > snap ? 'learned' : 'must learn'} it again from a leader.`;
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
    const crash = kind === 'crash' ? ofCrash(line, tape.stateAt(pos)) : '';
    return (state) => {
      switch (kind) {
        case 'election': return ofElection(tape.lines, pos, state);
        case 'string': return ofString(line, state);
        case 'truncate': return entries.explain(state, state.notice?.line ? state.notice : line.first);
        case 'start': return ofStart(line, state);
        default: return crash || sentences.ofLine(line, state);
      }
    };
  }

  /**
   * The last event in the first `count` lines. A split vote stays the last event as long as it lasts.
   * @param {Tape} tape
   * @param {number} count
   * @param {State} state after these lines
   * @returns {RunEvent | null}
   */
  function lastEvent(tape, count, state) {
    const { lines } = tape;
    const isSplit = Boolean(why.splitVote(state));
    for (let pos = count - 1; pos >= 0; pos--) {
      const kind = kindOf(lines, pos, state);
      if (!kind || (isSplit && kind === 'fault')) continue;
      // The page may show the middle of an election whose winner is on the tape already.
      const won = kind === 'candidates' && lines.slice(pos, pos + NEAR).find((one) => isElected(one) && one.term === lines[pos].term);
      return { kind: won ? 'election' : kind, line: won || lines[pos], words: wordsOf(kind, tape, pos) };
    }
    return null;
  }

  /**
   * The sentence on top of the page. A reason why the cluster cannot commit replaces the last event, unless that is a
   * crash, a restart or a rejected request. Any other reason follows the event.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosen a line that takes the place of the event
   */
  function headline(state, event, chosen) {
    const blocker = why.blocker(state);
    const isBrief = event && (event.kind === 'crash' || event.kind === 'rejection' || (event.kind === 'start' && event.line.term > 0));
    const first = (chosen && sentences.ofLine(chosen, state)) || (event && (isBrief || !blocker) ? event.words(state) : '');
    const namesLeader = first && (chosen || !['crash', 'fault', 'start'].includes(event?.kind ?? ''));
    const reason = blocker || why.aside(state) || (namesLeader ? '' : why.status(state));
    // Of several denials, one is enough.
    const isRepeated = reason.includes(first) || (/ denied /.test(first) && / denied /.test(reason));
    const isLong = reason && first.length + reason.length > ROOM;
    return why.join(!isRepeated && (isLong ? first.replace(/ (Its random|commitIndex is not) [^"]*$/, '') : first), reason);
  }

  Object.assign(Page, { headline, isElected, lastEvent });
})();
