// Picks the log lines that explain what happened to an entry, so that the page can replay them as *steps* (steps.js
// sorts them). The events are: a client's string is appended or committed, or an entry is overwritten.
//
// In a line, `n` is its number, `at` its time, and `causes` are the lines that directly led to it. A line about entries
// has their range from `first` to `last`. An entry is `{i, t, w}`: its index, term and text. The kinds of lines:
//
//   send         a client sends a request, or gets the reply
//   append       a leader or a follower appends entries
//   replicated   a leader counts the `copies` of entries
//   commit       a node commits entries
//   truncate     a follower deletes entries
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, lineKinds, phrases, stateAfter, stepSearch, why } = Page;
  const { isElected, lastEntryOf } = lineKinds;
  const { firstOfEachNode, lastDisturbances } = stepSearch;
  /**
   * @typedef {import('./types.js').Finding} Finding a line, `{line, words}` with its own sentence, or undefined
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Step} Step
   * @typedef {import('./types.js').Surroundings} Surroundings the event's line, and those before and after it
   * @typedef {import('./types.js').Tape} Tape all log lines in their order
   */

  // The most lines that are shown of a request to a student's nodes that has no reply.
  const MAX_UNANSWERED_LINES = 12;
  // A fault within this many milliseconds before an entry may be the reason why the entry was not replicated.
  const FAULT_LOOKBACK_MS = 20000;

  // --- A client's string

  /**
   * Follows a client's string from the request to the reply. If it is not committed, the last step shows that the
   * former leader has deleted it, or else says what it waits for.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function stringSteps(surroundings) {
    const { tape, line: eventLine, before, after } = surroundings;
    // `tape.head` is the latest state of the cluster.
    if (tape.head.student) return studentStringSteps(surroundings);

    const lines = [...before, eventLine, ...after];
    const appended = findOriginalAppend(lines, eventLine);
    if (!appended) return [eventLine];

    const { i: index, t: term } = eventLine.last;
    const laterLines = lines.slice(lines.indexOf(appended) + 1);
    const request = appended.causes.find((cause) => cause.kind === 'send');
    const replication = replicationLines(tape, appended, laterLines);
    const committed = replication.find((line) => line.kind === 'commit');
    const reply = laterLines.find(({ id: confirmedEntry }) => confirmedEntry === `${index}@${term}`);

    // Crashes, faults and an election may have made the client wait.
    const waitStart = request ?? appended;
    const waitEnd = committed ?? appended;
    const linesOfWait = lines.filter((line) => waitStart.n < line.n && line.n < waitEnd.n);
    const lastElection = linesOfWait.filter(isElected).at(-1);

    const findings = [request, ...lastDisturbances(tape, linesOfWait), lastElection, appended, ...replication, reply];
    if (committed) return findings;

    const truncations = laterLines.filter((line) => line.kind === 'truncate' && line.node === appended.node);
    const deleted = truncations.find((line) => coversIndex(line, index));
    const lastSearchedLine = lines[lines.length - 1];
    return [...findings, deleted ?? uncommittedStep(tape, appended, lastSearchedLine)];
  }

  /**
   * Returns the line in which a leader appended the entry that `eventLine` appends or commits.
   * @param {Line[]} lines
   * @param {Line} eventLine
   */
  function findOriginalAppend(lines, eventLine) {
    const { i: index, t: term } = eventLine.last;
    const appends = lines.filter((line) => isLeaderAppendAt(line, index) && line.term === term);

    const isFromEarlierTerm = term < eventLine.term;
    if (isFromEarlierTerm) return appends[0];
    // If a bug gives the term two leaders, both may have appended an entry at this index.
    return appends.find((line) => line.node === eventLine.node);
  }

  /**
   * Returns the lines in which the followers append an entry, a leader counts a majority, and the nodes commit it.
   * @param {Tape} tape
   * @param {Line} appended the line in which the leader appends the entry
   * @param {Line[]} laterLines
   * @returns {Line[]}
   */
  function replicationLines(tape, appended, laterLines) {
    const linesOfEntry = laterLines.filter((line) => concernsEntry(tape, line, appended));
    const appends = firstOfEachNode(linesOfEntry.filter((line) => line.kind === 'append'));
    const commits = firstOfEachNode(linesOfEntry.filter((line) => line.kind === 'commit'));

    // The first commit is normally that of a leader, possibly of a later term. Only a majority for an entry of the
    // leader's own term commits, so the deciding count may be that of a later entry (§5.4.2).
    const { i: index, t: entryTerm } = appended.last;
    const { node: leaderId, term: leaderTerm } = commits[0] ?? { node: appended.node, term: entryTerm };
    const majorityCount = laterLines
      .filter((line) => line.kind === 'replicated' && line.node === leaderId && line.term === leaderTerm)
      .filter(({ last: { i: countedIndex, t: countedTerm } }) => countedIndex >= index && countedTerm === leaderTerm)
      .find(({ copies, size: clusterSize }) => copies > clusterSize / 2);

    return [...appends, majorityCount, ...commits].filter(Boolean);
  }

  /**
   * Returns true if the line is about the entry that `appended` appends, and not about another one at the same index.
   * @param {Tape} tape
   * @param {Line} line
   * @param {Line} appended
   */
  function concernsEntry(tape, line, appended) {
    const entry = lastEntryOf(appended);
    const { i: index, t: term } = entry;
    if (!coversIndex(line, index)) return false;

    // If a bug gives the term a second leader, that one has another entry with the same index and term.
    const isOfRivalLeader = line.role === 'LEADER' && line.term === term && line.node !== appended.node;
    if (isOfRivalLeader) return false;

    const state = stateAfter(tape, line);
    return entries.holdersOf(state, entry).includes(state.nodes[line.node - 1]);
  }

  /**
   * Returns the last step for an entry whose lines show no commit. It explains the entry. If that explanation is part
   * of the reason why the cluster is blocked, the step gives the whole reason.
   * @param {Tape} tape
   * @param {Line} appended the line in which the leader appends the entry
   * @param {Line} lastSearchedLine
   * @returns {Step}
   */
  function uncommittedStep(tape, appended, lastSearchedLine) {
    const state = stateAfter(tape, lastSearchedLine);
    const explanation = entries.explain(state, lastEntryOf(appended));
    const reason = why.blockingReason(state);

    const words = reason?.sentences.includes(explanation) ? phrases.join(...reason.sentences) : explanation;
    return { line: lastSearchedLine, words };
  }

  /**
   * If the nodes run a student's program, their lines show no entries, only calls with the client's string in `words`.
   * This returns the calls with the string of the event, from the client's request (`state` is 'asked') to the reply.
   * @param {Surroundings} surroundings
   */
  function studentStringSteps({ line: eventLine, before, after }) {
    const linesOfString = [...before, eventLine, ...after].filter((line) => line.words === eventLine.words);
    const request = linesOfString.filter((line) => line.state === 'asked' && line.n <= eventLine.n).at(-1);
    const lines = request ? linesOfString.slice(linesOfString.indexOf(request)) : linesOfString;

    const replyIndex = lines.findIndex((line) => line.kind === 'send' && line.state !== 'asked');
    return lines.slice(0, replyIndex >= 0 ? replyIndex + 1 : MAX_UNANSWERED_LINES);
  }

  // --- An overwritten entry

  /**
   * Shows how an entry was replaced. A typical order of the steps:
   * 1. `earlierFault`: the leader is cut off.
   * 2. `lostAppend`: it appends the entry, which reaches no majority.
   * 3. `election` and `newAppend`: another node is elected, and appends its own entry at that index.
   * 4. `termChange`, `truncation` and `repair`: a node with the lost entry learns of the new term, deletes the entry,
   *    and appends the new one.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function truncationSteps({ tape, line: truncation, before, after }) {
    const { i: index, t: lostTerm } = truncation.first;
    const lostAppend = before.filter((line) => isLeaderAppendAt(line, index) && line.term === lostTerm).at(-1);
    const linesBetween = before.filter((line) => line.n > (lostAppend?.n ?? 0));

    const newAppend = linesBetween.filter((line) => isLeaderAppendAt(line, index)).at(-1);
    const electionDeadline = newAppend ?? truncation;
    const election = linesBetween.filter((line) => isElected(line) && line.n < electionDeadline.n).at(-1);

    const termChange = linesBetween.filter((line) => line.kind === 'term' && line.node === truncation.node).at(-1);
    const repair = after.find((line) => line.kind === 'append' && line.node === truncation.node);

    const findings = [...lastDisturbances(tape, linesBetween), election, newAppend, termChange, truncation, repair];
    if (!lostAppend) return findings;

    const earlierFault = lastFaultBefore(tape, lostAppend, before);
    return [earlierFault, lostAppend, ...findings, clientRetryStep(lostAppend, linesBetween)];
  }

  /**
   * Returns the last crash or fault shortly before an entry was appended. It may have kept the entry from the others.
   * @param {Tape} tape
   * @param {Line} appended
   * @param {Line[]} lines
   * @returns {Finding}
   */
  function lastFaultBefore(tape, appended, lines) {
    const recentLines = lines.filter((line) => line.n < appended.n && appended.at - line.at < FAULT_LOOKBACK_MS);
    const withoutStarts = recentLines.filter((line) => line.kind !== 'start');
    return lastDisturbances(tape, withoutStarts).at(-1);
  }

  /**
   * Returns the step in which a later leader appends the string of a lost entry, for the same request of the client.
   * @param {Line} lostAppend
   * @param {Line[]} laterLines
   * @returns {Step | undefined}
   */
  function clientRetryStep(lostAppend, laterLines) {
    const { w: lostText } = lastEntryOf(lostAppend);
    const laterAppends = laterLines.filter(({ client: isForClient, term }) => isForClient && term > lostAppend.term);

    for (const line of laterAppends) {
      const { i: index, w: text } = lastEntryOf(line);
      const isSameRequest = line.causes.some((cause) => lostAppend.causes.includes(cause));
      if (text !== lostText || !isSameRequest) continue;

      const result = `node_${line.node} appended it at index ${index}`;
      return { line, words: `The client sent its string again: ${result}.` };
    }
    return undefined;
  }

  // --- Lines about entries

  /**
   * Returns true if a leader appends entries in this line. A follower's line has the leader in `source`.
   * @param {Line} line
   */
  function isLeaderAppend(line) {
    return line.kind === 'append' && !line.source;
  }

  /**
   * @param {Line} line
   * @param {number} index
   */
  function isLeaderAppendAt(line, index) {
    return isLeaderAppend(line) && coversIndex(line, index);
  }

  /**
   * Returns true if the line is about a range of entries, and the range includes this index.
   * @param {Line} line
   * @param {number} index
   */
  function coversIndex({ first, last }, index) {
    return Boolean(first) && first.i <= index && index <= last.i;
  }

  const entrySteps = { isLeaderAppend, replicationLines, stringSteps, truncationSteps };
  Object.assign(Page, { entrySteps });
})();
