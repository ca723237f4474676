// Finds the last *event* of a run, such as an election, a crash or a commit, and describes it:
//
//   node_1, the leader of term 1, committed "x" at index 2: the entry is on 2 of 3 nodes.
//
// headline.js shows the description at the top of the page, and steps.js breaks the event into steps.
//
// An event is one parsed log line. A line has a `kind`, and the `node`, `term` and `role` of the node that logged it.
// The *tape* has all lines in their order. The *state* is what they show of the cluster up to some moment, which is not
// always the last one: the reader can go back. An entry is `{i, t, w}`: its index, its term and its text.
(() => {
  const { Page } = /** @type {any} */ (window);
  const {
    MAX_ELECTION_LINES, candidates, describeElection, entries, fold, lineKinds, linesAfter, linesBefore, phrases,
    sentences, stateBefore,
  } = Page;
  const { copies: describeCopyCount, holdersOf, mainUncommittedEntry } = entries;
  // An entry has a *fate* if it was overwritten, or if the state machine skipped it instead of applying it.
  const { fateOf } = fold;
  const {
    citesActiveLeader, hasClientString, isElected, isNetworkFault, isPause, isRejection, lastEntryOf, stoppedNodeId,
  } = lineKinds;
  const { listIds, shorten } = phrases;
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
   * - string: a string that a client has sent was appended or committed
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

  const START_WORDINGS = {
    first: { singular: 'started', plural: 'started' },
    withoutLog: { singular: 'restarted', plural: 'restarted' },
    withLog: { singular: 'restarted with its log', plural: 'restarted with their logs' },
    emptyDisk: { singular: 'started with an empty disk', plural: 'started with empty disks' },
  };

  // --- Finding the last event

  /**
   * Returns the last event in the first `lineCount` lines, or null.
   * @param {Tape} tape
   * @param {number} lineCount
   * @param {State} state after these lines
   * @returns {RunEvent | null}
   */
  function lastEvent(tape, lineCount, state) {
    const hasOpenContest = candidates.hasOpenContest(state);

    for (let pos = lineCount - 1; pos >= 0; pos--) {
      const line = tape.lines[pos];
      const kind = eventKindOf(tape, line, state);
      if (!kind) continue;

      // While several candidates compete, their election stays the last event, even if a fault follows.
      if (kind === 'fault' && hasOpenContest) continue;

      // If the reader has gone back to the middle of an election, its steps are to lead up to the winner. But the
      // description is about the moment shown, so it must not name the winner yet.
      const describe = makeDescriber(kind, tape, line);
      const laterWin = kind === 'candidates' ? findLaterWin(tape, line) : undefined;
      if (laterWin) return { kind: 'election', line: laterWin, describe };
      return { kind, line, describe };
    }
    return null;
  }

  /**
   * Returns null if the line is no event.
   * @param {Tape} tape
   * @param {Line} line
   * @param {State} state at the moment that the page shows
   * @returns {EventKind | null}
   */
  function eventKindOf(tape, line, state) {
    const stoppedId = stoppedNodeId(line);
    if (stoppedId) {
      // Several lines may report the same crash. Only the first one counts, and only while the node is still down.
      const { up: isUp, downLine: firstReport } = state.nodes[stoppedId - 1];
      return !isUp && line === firstReport ? 'crash' : null;
    }

    // `state.student`: the nodes run a student's program. See the end of this file.
    if (!state.student && isRejection(line)) return 'rejection';

    // After a change of the leader, a client may send its string again. The election is to stay the last event, and
    // entries.js can mention the retry when it explains the first try.
    if (isClientRetry(line, state)) return null;

    if (appendsOrCommitsString(line)) return 'string';
    if (state.student && carriesStudentString(line)) return 'string';
    if (isElected(line)) return 'election';
    if (line.kind === 'voteSelf' && !isTermAlreadyLed(tape, line)) return 'candidates';
    // Other denials belong to an election, or come from a node that has not yet heard of it.
    if (line.kind === 'denied' && citesActiveLeader(line) && line.term === state.top) return 'denial';
    if (line.kind === 'truncate') return 'truncate';
    if (line.kind === 'start') return 'start';
    if (isNetworkFault(line) || isPause(line)) return 'fault';
    return null;
  }

  /**
   * Returns true if a leader appends or commits a string that a client has sent for the second time. The signs are:
   * - the state machine has skipped the new entry; or
   * - a node's main uncommitted entry is from an earlier term, and has the same text; or
   * - an entry of an earlier term had the same text, and was overwritten in the term of the new entry.
   * @param {Line} line
   * @param {State} state
   */
  function isClientRetry(line, state) {
    const isAppendOrCommit = line.kind === 'append' || line.kind === 'commit';
    if (!isAppendOrCommit || line.role !== 'LEADER') return false;

    const { i: index, t: term, w: text } = lastEntryOf(line);
    if (fateOf(state, index, term)?.skipped) return true;

    /** @param {import('./types.js').Entry} entry */
    const isFirstTry = ({ t: otherTerm, w: otherText }) => otherTerm < term && otherText === text;
    const uncommittedEntries = state.nodes.map((node) => mainUncommittedEntry(state, node)).filter(Boolean);
    const overwrittenEntries = state.fates.filter(({ line: overwritingLine }) => overwritingLine?.term === term);
    return uncommittedEntries.some(isFirstTry) || overwrittenEntries.some(isFirstTry);
  }

  /**
   * Returns true if a leader appends or commits a client's string in this line.
   * @param {Line} line
   */
  function appendsOrCommitsString(line) {
    const { kind, role, term: leaderTerm, client: isFromClient } = line;
    if (kind === 'append') return isFromClient;
    if (kind !== 'commit' || role !== 'LEADER') return false;

    // A new leader also commits the strings of earlier terms. That is part of its election.
    const { t: entryTerm, w: text } = lastEntryOf(line);
    return entryTerm === leaderTerm && hasClientString(text);
  }

  /**
   * Returns true if the candidate is too late: a recent line shows a leader of its term, or of a later one.
   * @param {Tape} tape
   * @param {Line} electionStart
   */
  function isTermAlreadyLed(tape, electionStart) {
    const recentLines = [...linesBefore(tape, electionStart, MAX_ELECTION_LINES), electionStart];
    return recentLines.some((line) => line.role === 'LEADER' && line.term >= electionStart.term);
  }

  /**
   * Returns the line in which some node wins this election, if that follows soon.
   * @param {Tape} tape
   * @param {Line} electionStart
   * @returns {Line | undefined}
   */
  function findLaterWin(tape, electionStart) {
    /** @type {Line[]} */
    const followingLines = linesAfter(tape, electionStart, MAX_ELECTION_LINES);
    return followingLines.find((line) => isElected(line) && line.term === electionStart.term);
  }

  // --- Describing an event

  /**
   * Returns the function `describe` of an event.
   * @param {EventKind} kind
   * @param {Tape} tape
   * @param {Line} line
   * @returns {(state: State) => Description}
   */
  function makeDescriber(kind, tape, line) {
    switch (kind) {
      // These two descriptions depend only on the past, so they are computed once.
      case 'crash': {
        const summary = describeCrash(line, stateBefore(tape, line));
        return () => ({ summary });
      }
      case 'election': {
        const description = describeElection(tape, line);
        return () => description;
      }

      case 'string': return (state) => ({ summary: describeString(line, state) });
      case 'truncate': return (state) => ({ summary: describeTruncation(line, state) });
      case 'start': return (state) => ({ summary: describeStarts(startsUpTo(tape, line), state) });
      default: return (state) => ({ summary: describeLine(line, state) });
    }
  }

  /**
   * Says how far a client's string has come.
   * @param {Line} line
   * @param {State} state
   */
  function describeString(line, state) {
    if (state.student) return describeStudentString(line, state);

    const entry = lastEntryOf(line);
    const { i: index, t: term, w: text } = entry;
    const isOrdinaryCommit = line.kind === 'commit' && !fateOf(state, index, term);
    if (!isOrdinaryCommit) return entries.explain(state, entry);

    const commit = `node_${line.node}, the leader of term ${term}, committed ${shorten(text)} at index ${index}`;
    return `${commit}: the entry is on ${describeCopyCount(state, entry, holdersOf(state, entry))} nodes.`;
  }

  /**
   * Explains one of the deleted entries. `state.notice` is the latest fate, where a client's string takes precedence
   * over a no-op. If that is no overwritten entry, this takes the first entry that the line deletes.
   * @param {Line} line
   * @param {State} state
   */
  function describeTruncation({ first: firstDeletedEntry }, state) {
    const overwritingLine = state.notice?.line;
    return entries.explain(state, overwritingLine ? state.notice : firstDeletedEntry);
  }

  /**
   * Returns this START line, and those that precede it with no heartbeat or election in between.
   * @param {Tape} tape
   * @param {Line} lastStart
   */
  function startsUpTo(tape, lastStart) {
    const starts = [lastStart];
    for (const line of linesBefore(tape, lastStart, MAX_ELECTION_LINES).reverse()) {
      if (line.kind === 'beatSent' || line.kind === 'voteSelf') break;
      if (line.kind === 'start') starts.push(line);
    }
    return starts;
  }

  /**
   * Describes the newest start, and names the other running nodes that have started in the same way.
   * @param {Line[]} starts the newest first
   * @param {State} state
   */
  function describeStarts([newest, ...earlier], state) {
    const wording = startWording(newest, state);
    const others = earlier.filter((line) => state.nodes[line.node - 1].up && startWording(line, state) === wording);

    const ids = new Set([newest, ...others].map((line) => line.node));
    return `${listIds([...ids])} ${ids.size > 1 ? wording.plural : wording.singular}.`;
  }

  /**
   * @param {Line} start
   * @param {State} state
   */
  function startWording(start, state) {
    if (start === state.nodes[start.node - 1].wiped) return START_WORDINGS.emptyDisk;
    if (start.last?.i) return START_WORDINGS.withLog;
    return start.term ? START_WORDINGS.withoutLog : START_WORDINGS.first;
  }

  // --- Nodes that run a student's program
  //
  // The page cannot see the logs of such nodes, only the remote procedure calls between them, such as `heartbeat("x")`.
  // So it follows a client's string by its text.

  /**
   * Returns true if the client sends a string or gets the reply, the leader passes a string on, or a node answers a
   * call with one.
   * @param {Line} line
   */
  function carriesStudentString({ kind, words: string }) {
    return ['send', 'passes', 'took'].includes(kind) && Boolean(string);
  }

  /**
   * @param {Line} line
   * @param {State} state
   */
  function describeStudentString({ words: string }, { nodes, sends: clientRequests }) {
    const request = clientRequests.filter(({ words: requestedString }) => requestedString === string).at(-1);

    // A node that has got the string has a mark, such as '✓'. The others have '' or none.
    const markByNode = request?.signs ?? {};
    const holderCount = Object.values(markByNode).filter(Boolean).length;
    const progress = `${shorten(string)} has reached ${holderCount} of ${nodes.length} nodes.`;

    switch (request?.state) {
      case 'ok': return `${progress} The client got True.`;
      case 'failed': return `${progress} The client did not get True.`;
      default: return `${progress} The client is waiting.`;
    }
  }

  Object.assign(Page, { lastEvent });
})();
