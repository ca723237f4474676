// Finds the last event of a run, and names it in a sentence. steps.js has its steps.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, fold, meaning, sentences, why } = Page;
  const { clipped, isNetworkFault, isPause, isRejection, names, ofCrash, stopped } = sentences;
  /**
   * @typedef {any} Line see client/page/line.rs
   * @typedef {any} State see entries.js
   * @typedef {{lines: Line[], stateAt: (pos: number) => State, posOf: (line: Line) => number,
   *   sameCluster: (pos: number, from: number, to: number) => Line[]}} Tape
   * @typedef {'election' | 'candidates' | 'denial' | 'string' | 'rejection' | 'truncate' | 'crash' | 'start' | 'fault'} Kind
   *
   * `line`: the line that makes it an event. `parts(state)`: what happened, and then optional details.
   * @typedef {{kind: Kind, line: Line, parts: (state: State) => string[]}} RunEvent
   */
  // The lines of one election are at most this many positions apart.
  const NEAR = 1000;
  // If the sentence on top would have more characters than this, it leaves out the details of the last event.
  const ROOM = 190;

  const near = (/** @type {Tape} */ tape, /** @type {number} */ pos) => tape.sameCluster(pos, pos - NEAR, pos + 1);
  const isElected = (/** @type {Line} */ line) => line.kind === 'state' && line.role === 'LEADER';

  /**
   * Is the string of this APPEND or COMMIT line skipped as a retry, or that of an earlier entry that was not committed?
   * @param {Line} line
   * @param {State} state
   */
  function isRetry({ last: { i, t }, end }, state) {
    const earlier = [...state.nodes.map((/** @type {any} */ node) => entries.uncommitted(state, node)), ...state.fates.filter((/** @type {any} */ { line }) => line?.term === t)];
    return Boolean(fold.fateOf(state, i, t)?.skipped) || earlier.some((entry) => entry?.w === end && entry.t < t);
  }

  /**
   * The kind of event that the line at `pos` is, or null.
   * @param {Tape} tape
   * @param {number} pos
   * @param {State} state at the moment that is shown
   * @returns {Kind | null}
   */
  function kindOf(tape, pos, state) {
    const line = tape.lines[pos];
    if (stopped(line)) {
      // Several lines report the same crash. The first one counts.
      const node = state.nodes[stopped(line) - 1];
      return !node.up && node.downLine === line ? 'crash' : null;
    }
    if (!state.student && isRejection(line)) return 'rejection';
    // A client's retry must not hide the election that has caused it. why.js explains it together with the first try.
    if ((line.kind === 'append' || line.kind === 'commit') && line.role === 'LEADER' && isRetry(line, state)) return null;
    switch (line.kind) {
      case 'state': return isElected(line) ? 'election' : null;
      case 'voteSelf': return near(tape, pos).some((one) => one.role === 'LEADER' && one.term >= line.term) ? null : 'candidates';
      // Other denials belong to an election.
      case 'denied': return sentences.citesLeader(line) ? 'denial' : null;
      case 'append': return line.client ? 'string' : null;
      // A new leader also commits the strings of earlier terms. That is part of its election.
      case 'commit': return line.role === 'LEADER' && line.last.t === line.term && line.end.includes('"') ? 'string' : null;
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
      const answer = send?.state === 'ok' ? 'The client got True.' : send?.state === 'failed' ? 'The client did not get True.' : 'The client is waiting.';
      return `${clipped(line.words)} has reached ${count} of ${state.nodes.length} nodes. ${answer}`;
    }
    const { i, t } = line.last;
    if (line.kind === 'append' || fold.fateOf(state, i, t)) return entries.explain(state, { i, t, w: line.end });
    const holders = entries.holdersOf(state, { i, t, w: line.end });
    return `node_${line.node}, the leader of term ${t}, committed ${clipped(line.end)} at index ${i}: the entry is on ${entries.copies(state, holders)} nodes.`;
  }

  /**
   * The other nodes that timed out before this one was elected, each with a denial because of its log, if it got one.
   * @param {State} state just before the election
   * @param {number} winner
   * @returns {{id: number, timedOut: Line, denial: Line | undefined}[]}
   */
  function rivalsOf(state, winner) {
    const rivals = /** @type {any[]} */ (state.nodes).filter(({ id, timedOut }) => id !== winner && timedOut && !state.student);
    return rivals.map(({ id, timedOut, denials }) => {
      const denial = Object.values(denials).find((line) => line.at >= timedOut.at && meaning.hasNewerLog(line));
      return { id, timedOut, denial };
    });
  }

  /**
   * Why this node has won, or '' if the lines do not tell.
   * @param {Tape} tape
   * @param {number} pos of the line in which it becomes the leader
   * @param {Line[]} votes the lines of its term
   */
  function whyElected(tape, pos, votes) {
    const state = tape.stateAt(pos);
    const { id, timedOut } = state.nodes[tape.lines[pos].node - 1];
    const rivals = rivalsOf(state, id);
    const [behind, earlier] = [rivals.filter(({ denial }) => denial), rivals.filter((one) => one.timedOut.at < timedOut?.at)];
    if (behind.length) {
      const did = behind.every((one) => earlier.includes(one)) ? 'timed out earlier' : 'also timed out';
      return `${entries.ids(behind)} ${did}, but ${behind.length > 1 ? 'their logs were' : 'its log was'} less up-to-date than a voter's (§5.4.1).`;
    }
    const term = tape.lines[pos].term - 1;
    const previous = state.candidacies.filter((/** @type {any} */ one) => one.term === term);
    if (why.isSplitVote(state, term)) return `In term ${term}, ${entries.ids(previous)} had split the vote.`;
    if (earlier.length) return `${entries.ids(earlier)} timed out earlier, but did not win.`;
    // With several candidates the timers do not tell why this one has won.
    if (!timedOut || votes.filter((one) => one.kind === 'voteSelf').length !== 1) return '';
    if (timedOut.kind === 'fault') return `A fault fired node_${id}'s election timer.`;
    const old = entries.currentLeader(tape.stateAt(Math.max(0, tape.posOf(timedOut))));
    if (old) return `node_${id} timed out while node_${old.id} was still the leader of term ${old.term}.`;
    // The random timeouts have decided only if each running node could have timed out, and no other one did.
    const isExcluded = (/** @type {any} */ node) => node.up && (node.timerOff || node.missing || node.pausedUntil > state.at || !node.heard || !node.known);
    if (rivals.length || state.nodes.some(isExcluded)) return '';
    const [next] = votes.filter(meaning.hasTimer).sort((a, b) => a.timerLeft - b.timerLeft);
    return next?.timerLeft ? `node_${id}'s random election timeout expired first; node_${next.node} had ${meaning.timerLeft(next)} left.` : '';
  }

  /**
   * @param {Tape} tape
   * @param {number} pos of the line in which a node becomes the leader
   */
  function ofElection(tape, pos) {
    const { node, term } = tape.lines[pos];
    const votes = near(tape, pos).filter((one) => one.term === term && !one.pre);
    // The leader does not wait for further votes. A student's candidate has no line for a vote.
    const voters = votes.filter((one) => one.kind === 'received' && one.node === node);
    const by = voters.length ? `: it counted ${voters.length + 1} of ${voters[0].size} votes, from itself${voters.length > 1 ? ',' : ' and'} ${names(voters.map(({ peer }) => peer))}` : '';
    return [`node_${node} was elected leader of term ${term}${by}.`, whyElected(tape, pos, votes)];
  }

  /** @param {Line} line a START line @param {State} state */
  function ofStart({ node, term, last, snapshot }, state) {
    if (!last?.i) return [`node_${node} ${term ? 'restarted' : 'started'}.`];
    const progress = state.nodes[node - 1].commit > snapshot.i ? 'learned it again from a leader' : 'must learn it again';
    return [`node_${node} restarted with its log.`, `commitIndex is volatile: the node ${progress}.`];
  }

  /**
   * The sentences of an event, as a function of the state: a string is committed later, for example.
   * @param {Kind} kind
   * @param {Tape} tape
   * @param {number} pos
   * @returns {(state: State) => string[]}
   */
  function partsOf(kind, tape, pos) {
    const line = tape.lines[pos];
    const always = (/** @type {string[]} */ parts) => () => parts;
    switch (kind) {
      case 'crash': return always([ofCrash(line, tape.stateAt(pos))]);
      case 'election': return always(ofElection(tape, pos));
      case 'string': return (state) => [ofString(line, state)];
      case 'truncate': return (state) => [entries.explain(state, state.notice?.line ? state.notice : line.first)];
      case 'start': return (state) => ofStart(line, state);
      default: return (state) => [sentences.ofLine(line, state)];
    }
  }

  /**
   * The last event in the first `count` lines. A fault does not replace an election that has several candidates.
   * @param {Tape} tape
   * @param {number} count
   * @param {State} state after these lines
   * @returns {RunEvent | null}
   */
  function lastEvent(tape, count, state) {
    const { lines } = tape;
    const hasSeveral = Boolean(why.severalCandidates(state));
    for (let pos = count - 1; pos >= 0; pos--) {
      const kind = kindOf(tape, pos, state);
      if (!kind || (hasSeveral && kind === 'fault')) continue;
      // The page may show the middle of an election whose winner is on the tape already.
      const won = kind === 'candidates' && tape.sameCluster(pos, pos, pos + NEAR).find((one) => isElected(one) && one.term === lines[pos].term);
      return { kind: won ? 'election' : kind, line: won || lines[pos], parts: partsOf(kind, tape, pos) };
    }
    return null;
  }

  /**
   * If this line stops or pauses a node, names the other nodes that do not run either; else returns ''.
   * @param {Line} line
   * @param {State} state
   */
  function alsoAbsent(line, state) {
    const own = state.nodes[(isPause(line) ? line.node : stopped(line)) - 1];
    const condition = (/** @type {any} */ node) => (!node.up ? fold.absence(node) : node.pausedUntil > state.at && 'paused');
    const others = /** @type {any[]} */ (state.nodes).filter((node) => own && node !== own && condition(node));
    return [...new Set(others.map(condition))].map((word) => {
      const nodes = others.filter((node) => condition(node) === word);
      return `${entries.ids(nodes)} ${nodes.length > 1 ? 'are' : 'is'} ${word === condition(own) ? 'also ' : ''}${word}.`;
    }).join(' ');
  }

  /**
   * What the headline begins with: the chosen line, or else the last event. A reason why the cluster cannot commit
   * replaces the event, unless that is a crash, a restart or a rejected request.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosen
   * @param {boolean} isBlocked there is such a reason
   * @returns {{line: Line, parts: string[]} | null}
   */
  function openingOf(state, event, chosen, isBlocked) {
    const words = chosen && sentences.ofLine(chosen, state);
    if (words) return { line: chosen, parts: [words] };
    if (!event) return null;

    const isRestart = event.kind === 'start' && event.line.term > 0;
    const isBrief = isRestart || event.kind === 'crash' || event.kind === 'rejection';
    return isBrief || !isBlocked ? { line: event.line, parts: event.parts(state) } : null;
  }

  /**
   * The sentence on top of the page: what has happened, and then the reason for the cluster's state.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosen a line that takes the place of the event
   */
  function headline(state, event, chosen) {
    // This line completes a majority, so the reason may be outdated in the node's next line.
    const isCount = chosen?.kind === 'received' || chosen?.kind === 'replicated';
    if (isCount && (chosen.votes ?? chosen.copies) > chosen.size / 2) return sentences.ofLine(chosen, state);

    // The reason describes this candidate anyway.
    const blocker = why.blockingReason(state);
    if (chosen && chosen.kind !== 'denied' && blocker?.candidate === chosen.node) return why.join(...blocker.parts);

    const opening = openingOf(state, event, chosen, Boolean(blocker));
    const namesLeader = opening && (chosen || !['crash', 'fault', 'start'].includes(event?.kind ?? ''));
    const reason = blocker || why.aside(state) || { parts: namesLeader ? [] : [why.status(state)] };
    const reasonWords = why.join(...reason.parts);
    if (!opening) return reasonWords;

    const [summary, details] = opening.parts;
    const others = state.nodes.some((/** @type {any} */ node) => node.up) && alsoAbsent(opening.line, state);
    // Of several denials, one is enough.
    const isRepeated = reason.parts.includes(summary) || (opening.line.kind === 'denied' && reason.hasDenial);
    if (isRepeated) return why.join(others, reasonWords);

    const isLong = reasonWords && why.join(summary, details).length + reasonWords.length > ROOM;
    return why.join(summary, !isLong && details, others, reasonWords);
  }

  Object.assign(Page, { headline, isElected, lastEvent, rivalsOf });
})();
