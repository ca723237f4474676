// Finds the steps of the events that concern a log entry: a client's string is committed, or an entry is overwritten.
//
// Each search gets the log line of the event, and the lines `before` and `after` it. It returns *findings* in any
// order: lines, or `{line, words}` for a line with a sentence of its own, or undefined for a line that was not found.
// steps.js turns them into steps. In a line, `n` is its number and `at` its time. An entry is `{i, t, w}`: its index,
// its term and its text.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, lineKinds, phrases, stepSearch, why } = Page;
  const { isElected } = lineKinds;
  const { firstOfEachNode, lastDisturbances, stateAfter } = stepSearch;
  /**
   * @typedef {import('./types.js').Finding} Finding
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Step} Step
   * @typedef {import('./types.js').Surroundings} Surroundings
   * @typedef {import('./types.js').Tape} Tape
   */

  // The most lines that are shown of a request to a student's nodes that has no reply.
  const MAX_UNANSWERED_LINES = 12;
  // A fault within this many milliseconds before an entry may be the reason why the entry was not replicated.
  const FAULT_LOOKBACK_MS = 20000;

  // --- A client's string

  /**
   * Follows a client's string from the request to the reply.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function stringSteps(surroundings) {
    const { tape, line: eventLine, before, after } = surroundings;
    if (tape.head.student) return studentStringSteps(surroundings);

    const lines = [...before, eventLine, ...after];
    const appended = findOriginalAppend(lines, eventLine);
    if (!appended) return [eventLine];

    const { i: index, t: term } = eventLine.last;
    const laterLines = lines.slice(lines.indexOf(appended) + 1);
    const request = appended.causes.find((cause) => cause.kind === 'send');
    const replication = replicationLines(tape, appended, laterLines);
    const committed = replication.find((line) => line.kind === 'commit');
    const reply = laterLines.find((line) => line.id === `${index}@${term}`);

    // Crashes, faults and an election may have made the client wait.
    const waitStart = request ?? appended;
    const waitEnd = committed ?? appended;
    const linesOfWait = lines.filter((line) => waitStart.n < line.n && line.n < waitEnd.n);
    const lastElection = linesOfWait.filter(isElected).at(-1);

    const findings = [request, ...lastDisturbances(tape, linesOfWait), lastElection, appended, ...replication, reply];
    if (committed) return findings;

    const deleted = laterLines.find((line) => line.node === appended.node && isDeletionOf(line, index));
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
   * Returns the lines that show how an entry is replicated and committed, possibly by the leader of a later term.
   * @param {Tape} tape
   * @param {Line} appended the line in which the leader appends the entry
   * @param {Line[]} laterLines
   * @returns {Line[]}
   */
  function replicationLines(tape, appended, laterLines) {
    const linesOfEntry = laterLines.filter((line) => concernsEntry(tape, line, appended));
    const appends = firstOfEachNode(linesOfEntry.filter((line) => line.kind === 'append'));
    const commits = firstOfEachNode(linesOfEntry.filter((line) => line.kind === 'commit'));

    // The first commit is that of a leader. A later leader commits the entry by counting the replicas of an entry of
    // its own term.
    const { i: index, t: entryTerm } = appended.last;
    const committer = commits[0] ?? { node: appended.node, term: entryTerm };
    const majorityCount = laterLines
      .filter((line) => line.kind === 'replicated' && line.node === committer.node && line.term === committer.term)
      .filter((line) => line.last.i >= index && line.last.t === committer.term)
      .find((line) => line.copies > line.size / 2);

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
    if (!coversIndex(line, entry.i)) return false;

    // If a bug gives the term a second leader, that one has another entry with the same index and term.
    const isOfRivalLeader = line.role === 'LEADER' && line.term === entry.t && line.node !== appended.node;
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
   * The lines of nodes that run a student's program show only calls. This returns those with the string of the event,
   * from the client's request to the reply.
   * @param {Surroundings} surroundings
   */
  function studentStringSteps({ line: eventLine, before, after }) {
    const linesOfString = [...before, eventLine, ...after].filter((line) => line.words === eventLine.words);
    const request = linesOfString.filter((line) => line.state === 'asked' && line.n <= eventLine.n).at(-1);
    const lines = request ? linesOfString.slice(linesOfString.indexOf(request)) : linesOfString;

    const replyIndex = lines.findIndex((line) => line.kind === 'send' && line.state !== 'asked');
    const hasReply = replyIndex >= 0;
    return lines.slice(0, hasReply ? replyIndex + 1 : MAX_UNANSWERED_LINES);
  }

  // --- An overwritten entry

  /**
   * Shows how an entry was appended, how another leader took over, and how its entry replaced the first one.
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
   * The crash or fault that kept an entry from the other nodes may have come before the entry.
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
    for (const line of laterLines) {
      const appendsSameString = line.client && line.term > lostAppend.term && line.end === lostAppend.end;
      if (!appendsSameString) continue;

      const isSameRequest = line.causes.some((cause) => lostAppend.causes.includes(cause));
      if (!isSameRequest) continue;

      const result = `node_${line.node} appended it at index ${line.last.i}`;
      return { line, words: `The client had no confirmation, and sent its string again: ${result}.` };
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
   * @param {Line} line
   * @param {number} index
   */
  function isDeletionOf(line, index) {
    return line.kind === 'truncate' && coversIndex(line, index);
  }

  /**
   * Returns true if the line is about a range of entries, and the range includes this index.
   * @param {Line} line
   * @param {number} index
   */
  function coversIndex({ first, last }, index) {
    return Boolean(first) && first.i <= index && index <= last.i;
  }

  /** @param {Line} line appends one or more entries */
  function lastEntryOf({ last, end: text }) {
    return { i: last.i, t: last.t, w: text };
  }

  const entrySteps = { isLeaderAppend, replicationLines, stringSteps, truncationSteps };
  Object.assign(Page, { entrySteps });
})();
