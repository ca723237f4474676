// Finds the last *event* of a run, such as an election, a crash or a commit, and writes the *headline*: the text at the
// top of the page. The headline says what has happened, and then why the cluster is in its state (why.js):
//
//   node_3 stopped. node_1 is the leader of term 1.
//
// The *tape* (tape.js) has all log lines in their order. The nodes may also run a student's program (`state.student`),
// whose lines show only calls. steps.js breaks an event into steps.
(() => {
  const { Page } = /** @type {any} */ (window);
  const {
    MAX_ELECTION_LINES, candidates, cluster, describeElection, entries, fold, lineKinds, phrases, sentences, why,
  } = Page;
  const { whyAbsent } = cluster;
  const {
    citesActiveLeader, hasClientString, isElected, isNetworkFault, isPause, isRejection, stoppedNodeId,
  } = lineKinds;
  const { isOrAre, join, listNodes, shorten } = phrases;
  const { describeCrash, describeLine } = sentences;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').State} State
   * @typedef {import('./types.js').Tape} Tape
   * @typedef {{summary: string, details?: string}} Description
   */

  /**
   * The kinds of events:
   * - election: a node has become the leader
   * - candidates: a node has started an election in a term that has no leader
   * - denial: a pre-vote was denied, because the leader is active
   * - string: a client's string was appended or committed
   * - rejection: a node has rejected a client's request
   * - truncate: a node has deleted entries
   * - crash, start: a node has stopped or started
   * - fault: the condition of a link has changed, or a node was paused
   * @typedef {'election' | 'candidates' | 'denial' | 'string' | 'rejection' | 'truncate' | 'crash' | 'start'
   *   | 'fault'} EventKind
   */

  /**
   * @typedef {object} RunEvent
   * @property {EventKind} kind
   * @property {Line} line the line that makes it an event
   * @property {(state: State) => Description} describe takes the state that the page shows, because the description can
   *   change after the event: an appended string is committed later, for example
   */

  // If the headline would have more characters than this, it leaves out the details of the event.
  const MAX_HEADLINE_LENGTH = 190;

  // --- Finding the last event

  /**
   * Returns the last event in the first `lineCount` lines, or null.
   * @param {Tape} tape
   * @param {number} lineCount
   * @param {State} state after these lines
   * @returns {RunEvent | null}
   */
  function lastEvent(tape, lineCount, state) {
    // A fault does not replace an open election that has several candidates.
    const skipsFaults = Boolean(candidates.describeContest(state));

    for (let pos = lineCount - 1; pos >= 0; pos--) {
      const kind = eventKindAt(tape, pos, state);
      if (!kind || (kind === 'fault' && skipsFaults)) continue;

      const describe = makeDescriber(kind, tape, pos);
      if (kind === 'candidates') {
        // The page may show the middle of an election whose winner is on the tape already.
        const elected = findLaterWin(tape, pos);
        if (elected) return { kind: 'election', line: elected, describe };
      }
      return { kind, line: tape.lines[pos], describe };
    }
    return null;
  }

  /**
   * Returns null if the line at `pos` is no event.
   * @param {Tape} tape
   * @param {number} pos
   * @param {State} state at the moment that the page shows
   * @returns {EventKind | null}
   */
  function eventKindAt(tape, pos, state) {
    const line = tape.lines[pos];

    const stoppedId = stoppedNodeId(line);
    if (stoppedId) {
      // Several lines report the same crash. The first one, `downLine`, counts.
      const node = state.nodes[stoppedId - 1];
      return !node.up && node.downLine === line ? 'crash' : null;
    }
    if (!state.student && isRejection(line)) return 'rejection';

    // A client's retry must not hide the election that has caused it. why.js explains it together with the first try.
    if (isClientRetry(line, state)) return null;

    if (isElected(line)) return 'election';
    if (line.kind === 'voteSelf' && !isTermAlreadyLed(tape, pos)) return 'candidates';
    // Other denials belong to an election.
    if (line.kind === 'denied' && citesActiveLeader(line)) return 'denial';
    if (advancesClientString(line, state)) return 'string';
    if (line.kind === 'truncate') return 'truncate';
    if (line.kind === 'start') return 'start';
    if (isNetworkFault(line) || isPause(line)) return 'fault';
    return null;
  }

  /**
   * Returns true if a leader appends or commits a string that a client has sent again: the state machine has skipped
   * the entry, or an entry of an earlier term has the same text, and is uncommitted or was overwritten.
   * @param {Line} line
   * @param {State} state
   */
  function isClientRetry(line, state) {
    const isAppendOrCommit = line.kind === 'append' || line.kind === 'commit';
    if (!isAppendOrCommit || line.role !== 'LEADER') return false;

    // A fate is the record of an entry that was skipped, or that was overwritten in the line `fate.line`.
    const { last: { i: index, t: term }, end: text } = line;
    if (fold.fateOf(state, index, term)?.skipped) return true;

    const uncommitted = state.nodes.map((node) => entries.awaitedEntry(state, node)).filter(Boolean);
    const overwritten = state.fates.filter((fate) => fate.line?.term === term);
    return [...uncommitted, ...overwritten].some((entry) => entry.w === text && entry.t < term);
  }

  /**
   * Returns true if, shortly before the line at `pos`, some node was the leader of that line's term or of a later one.
   * @param {Tape} tape
   * @param {number} pos
   */
  function isTermAlreadyLed(tape, pos) {
    const { term } = tape.lines[pos];
    const recentLines = tape.sameCluster(pos, pos - MAX_ELECTION_LINES, pos + 1);
    return recentLines.some((line) => line.role === 'LEADER' && line.term >= term);
  }

  /**
   * Returns true if the line takes a client's string a step further, for example by appending or committing it.
   * @param {Line} line
   * @param {State} state
   */
  function advancesClientString(line, state) {
    switch (line.kind) {
      case 'append':
        return line.client;
      case 'commit': {
        // A new leader also commits the strings of earlier terms. That is part of its election.
        const isFromCurrentTerm = line.last.t === line.term;
        return line.role === 'LEADER' && isFromCurrentTerm && hasClientString(line.end);
      }
      // With a student's nodes: the client sends the string, the leader passes it on, and the nodes take it.
      case 'send':
      case 'passes':
      case 'took':
        return state.student && Boolean(line.words);
      default:
        return false;
    }
  }

  /**
   * Returns the line in which a node wins the term of the line at `pos`, if that follows soon.
   * @param {Tape} tape
   * @param {number} pos
   */
  function findLaterWin(tape, pos) {
    const { term } = tape.lines[pos];
    const followingLines = tape.sameCluster(pos, pos, pos + MAX_ELECTION_LINES);
    return followingLines.find((line) => isElected(line) && line.term === term);
  }

  // --- Describing an event

  /**
   * Returns the function `describe` of the event at `pos`.
   * @param {EventKind} kind
   * @param {Tape} tape
   * @param {number} pos
   * @returns {(state: State) => Description}
   */
  function makeDescriber(kind, tape, pos) {
    const line = tape.lines[pos];

    switch (kind) {
      // These two descriptions depend only on the past, so they are computed once.
      case 'crash': {
        const summary = describeCrash(line, tape.stateAt(pos));
        return () => ({ summary });
      }
      case 'election': {
        const description = describeElection(tape, pos);
        return () => description;
      }

      case 'string': return (state) => ({ summary: describeString(line, state) });
      case 'truncate': return (state) => ({ summary: describeTruncation(line, state) });
      case 'start': return (state) => describeStart(line, state);
      default: return (state) => ({ summary: describeLine(line, state) });
    }
  }

  /**
   * Says how far a client's string has come.
   * @param {Line} line
   * @param {State} state
   */
  function describeString(line, state) {
    if (state.student) return describeStringOfStudent(line.words, state);

    const { last: { i: index, t: term }, end: text } = line;
    const entry = { i: index, t: term, w: text };
    const isSkippedOrOverwritten = Boolean(fold.fateOf(state, index, term));
    if (line.kind === 'append' || isSkippedOrOverwritten) return entries.explain(state, entry);

    const commit = `node_${line.node}, the leader of term ${term}, committed ${shorten(text)} at index ${index}`;
    const holders = entries.holdersOf(state, entry);
    return `${commit}: the entry is on ${entries.copies(state, holders)} nodes.`;
  }

  /**
   * @param {string} string
   * @param {State} state
   */
  function describeStringOfStudent(string, state) {
    // `signs` has a non-empty value for each node that has got the string.
    const request = state.sends.filter((send) => send.words === string).at(-1);
    const holderCount = Object.values(request?.signs ?? {}).filter(Boolean).length;
    const progress = `${shorten(string)} has reached ${holderCount} of ${state.nodes.length} nodes.`;

    switch (request?.state) {
      case 'ok': return `${progress} The client got True.`;
      case 'failed': return `${progress} The client did not get True.`;
      default: return `${progress} The client is waiting.`;
    }
  }

  /**
   * Explains the overwritten entry that fold.js has noted as the most important one, or else the first deleted entry.
   * @param {Line} line
   * @param {State} state
   */
  function describeTruncation(line, state) {
    const { notice: notedEntry } = state;
    const wasOverwritten = Boolean(notedEntry?.line);
    return entries.explain(state, wasOverwritten ? notedEntry : line.first);
  }

  /**
   * @param {Line} line
   * @param {State} state
   * @returns {Description}
   */
  function describeStart({ node: id, term, last: lastEntry, snapshot }, state) {
    const hasEntries = Boolean(lastEntry?.i);
    if (!hasEntries) return { summary: term ? `node_${id} restarted.` : `node_${id} started.` };

    // After a restart, commitIndex begins at the last index of the snapshot.
    const hasAdvanced = state.nodes[id - 1].commit > snapshot.i;
    const progress = hasAdvanced ? 'learned it again from a leader' : 'must learn it again';
    return {
      summary: `node_${id} restarted with its log.`,
      details: `commitIndex is volatile: the node ${progress}.`,
    };
  }

  // --- The headline

  /**
   * The beginning of the headline, which says what has happened in `line`.
   * @typedef {Description & {line: Line}} Opening
   */

  /**
   * The rest of the headline, which explains the state: see why.js.
   * @typedef {{sentences: string[], reportsDenial?: boolean}} Reason
   */

  /**
   * @param {State} state
   * @param {RunEvent | null} event the last event
   * @param {Line | null} chosenLine a line that takes the place of the event, for example because the reader clicked it
   * @returns {string}
   */
  function headline(state, event, chosenLine) {
    // After a line that completes a majority, the reason may be outdated in the node's next line.
    if (chosenLine && countsMajority(chosenLine)) return describeLine(chosenLine, state);

    // If the reason describes the candidate of the chosen line, a sentence about that line adds nothing.
    const blockingReason = why.blockingReason(state);
    const isLineOfCandidate = chosenLine && chosenLine.node === blockingReason?.candidateId;
    if (isLineOfCandidate && chosenLine.kind !== 'denied') return join(...blockingReason.sentences);

    const opening = chooseOpening(state, event, chosenLine, { isBlocked: Boolean(blockingReason) });

    let reason = blockingReason ?? why.sideNote(state);
    if (!reason) {
      // The sentence about a crash, a fault or a start does not tell who the leader is now.
      const isAboutDisturbance = !chosenLine && event && ['crash', 'fault', 'start'].includes(event.kind);
      const needsStatus = !opening || isAboutDisturbance;
      reason = { sentences: needsStatus ? [why.status(state)] : [] };
    }

    return opening ? combine(state, opening, reason) : join(...reason.sentences);
  }

  /**
   * Returns true if a candidate counts a majority of votes in this line, or a leader a majority of replicas.
   * @param {Line} line
   */
  function countsMajority({ kind, votes, copies, size: clusterSize }) {
    if (kind === 'received') return votes > clusterSize / 2;
    if (kind === 'replicated') return copies > clusterSize / 2;
    return false;
  }

  /**
   * Describes the chosen line, or else the last event. If the cluster cannot commit, the reason for that replaces the
   * event, unless the event is a crash, a restart or a rejected request.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosenLine
   * @param {{isBlocked: boolean}} situation `isBlocked`: there is a reason why the cluster cannot commit
   * @returns {Opening | null}
   */
  function chooseOpening(state, event, chosenLine, { isBlocked }) {
    if (chosenLine) {
      const summary = describeLine(chosenLine, state);
      if (summary) return { line: chosenLine, summary };
    }
    if (!event) return null;

    const isRestart = event.kind === 'start' && event.line.term > 0;
    const isAlwaysShown = isRestart || event.kind === 'crash' || event.kind === 'rejection';
    if (isBlocked && !isAlwaysShown) return null;
    return { line: event.line, ...event.describe(state) };
  }

  /**
   * Puts the headline together, without saying anything twice.
   * @param {State} state
   * @param {Opening} opening
   * @param {Reason} reason
   */
  function combine(state, { line, summary, details = '' }, reason) {
    const reasonText = join(...reason.sentences);
    const otherAbsences = describeOtherAbsences(line, state);

    // Of several denials, one is enough.
    const bothReportDenial = line.kind === 'denied' && reason.reportsDenial;
    if (bothReportDenial || reason.sentences.includes(summary)) return join(otherAbsences, reasonText);

    const isTooLong = join(summary, details).length + reasonText.length > MAX_HEADLINE_LENGTH;
    if (reasonText && isTooLong) return join(summary, otherAbsences, reasonText);
    return join(summary, details, otherAbsences, reasonText);
  }

  /**
   * If this line stops or pauses a node, names the other nodes that do not work either: "node_2 is also down."
   * Otherwise, and if no node is up, returns ''.
   * @param {Line} line
   * @param {State} state
   */
  function describeOtherAbsences(line, state) {
    const affectedId = isPause(line) ? line.node : stoppedNodeId(line);
    const affected = state.nodes.find((node) => node.id === affectedId);
    const isAnyNodeUp = state.nodes.some((node) => node.up);
    if (!affected || !isAnyNodeUp) return '';

    const absentOthers = state.nodes.filter((node) => node !== affected && whyAbsent(state, node));
    const conditions = new Set(absentOthers.map((node) => whyAbsent(state, node)));

    const statements = [];
    for (const condition of conditions) {
      const nodes = absentOthers.filter((node) => whyAbsent(state, node) === condition);
      const also = condition === whyAbsent(state, affected) ? 'also ' : '';
      statements.push(`${listNodes(nodes)} ${isOrAre(nodes)} ${also}${condition}.`);
    }
    return join(...statements);
  }

  Object.assign(Page, { headline, lastEvent });
})();
