// Explains an election that has been won: who voted for the winner, and why no other node won. An example:
//
//   node_2 was elected leader of term 2: it counted 2 of 3 votes, from itself and node_3.
//   node_1 timed out earlier, but did not win.
//
// The *tape* (tape.js) has all log lines in their order. `tape.stateAt(pos)` is the state before the line at `pos`.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { candidates, cluster, meaning, phrases } = Page;
  const { isSplitVote } = candidates;
  const { currentLeader, isObserved, isPaused } = cluster;
  const { listIds, listNodes } = phrases;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {import('./types.js').Tape} Tape
   */

  /**
   * Another node that timed out before the winner was elected.
   * @typedef {object} Rival
   * @property {number} id
   * @property {Line} timedOut the line of its timeout
   * @property {Line | undefined} logDenial a line in which a voter with a more up-to-date log denied it the vote
   */

  // The lines of one election are at most this many positions apart.
  const MAX_ELECTION_LINES = 1000;

  /**
   * @param {Tape} tape
   * @param {number} pos the position of the line in which a node becomes the leader
   * @returns {{summary: string, details: string}} `details` is '' if the lines do not tell why this node has won
   */
  function describeElection(tape, pos) {
    const elected = tape.lines[pos];
    const nearbyLines = tape.sameCluster(pos, pos - MAX_ELECTION_LINES, pos + 1);
    const electionLines = nearbyLines.filter(({ term, pre: isPreVote }) => term === elected.term && !isPreVote);

    return { summary: describeVotes(elected, electionLines), details: whyElected(tape, pos, electionLines) };
  }

  /**
   * Names the votes that the winner had counted when it became the leader. It does not wait for further ones.
   * @param {Line} elected the line in which the winner becomes the leader
   * @param {Line[]} electionLines the lines of its term
   */
  function describeVotes(elected, electionLines) {
    const result = `node_${elected.node} was elected leader of term ${elected.term}`;

    // A candidate that runs a student's program has no line for a vote.
    const receivedVotes = electionLines.filter((line) => line.kind === 'received' && line.node === elected.node);
    if (receivedVotes.length === 0) return `${result}.`;

    const votesWithOwn = receivedVotes.length + 1;
    const clusterSize = receivedVotes[0].size;
    const peers = listIds(receivedVotes.map((line) => line.peer));
    const voters = receivedVotes.length > 1 ? `itself, ${peers}` : `itself and ${peers}`;
    return `${result}: it counted ${votesWithOwn} of ${clusterSize} votes, from ${voters}.`;
  }

  /**
   * Says why this node has won and no other. Returns '' if the lines do not tell.
   * @param {Tape} tape
   * @param {number} pos the position of the line in which the winner becomes the leader
   * @param {Line[]} electionLines the lines of its term
   */
  function whyElected(tape, pos, electionLines) {
    const elected = tape.lines[pos];
    const state = tape.stateAt(pos);
    const winner = state.nodes[elected.node - 1];
    const rivals = rivalsOf(state, winner.id);

    const outdatedRivals = rivals.filter((rival) => rival.logDenial);
    if (outdatedRivals.length > 0) return describeOutdatedRivals(outdatedRivals, winner);

    const previousTerm = elected.term - 1;
    if (isSplitVote(state, previousTerm)) {
      const previousCandidates = state.candidacies.filter((candidacy) => candidacy.term === previousTerm);
      return `In term ${previousTerm}, ${listNodes(previousCandidates)} had split the vote.`;
    }

    const earlierRivals = rivals.filter((rival) => timedOutEarlier(rival, winner));
    if (earlierRivals.length > 0) return `${listNodes(earlierRivals)} timed out earlier, but did not win.`;

    // With several candidates, the timers do not tell why this one has won.
    const candidateCount = electionLines.filter((line) => line.kind === 'voteSelf').length;
    if (!winner.timedOut || candidateCount !== 1) return '';

    const unusualTimeout = describeUnusualTimeout(tape, winner.id, winner.timedOut);
    if (unusualTimeout) return unusualTimeout;

    // The random timeouts have decided only if each running node could have timed out, and no other one did.
    const allCouldTimeOut = state.nodes.every((node) => !node.up || couldTimeOut(state, node));
    if (!allCouldTimeOut || rivals.length > 0) return '';
    return describeTimerRace(winner, electionLines);
  }

  /**
   * @param {State} state just before the winner becomes the leader
   * @param {number} winnerId
   * @returns {Rival[]}
   */
  function rivalsOf(state, winnerId) {
    // The page cannot see the timers of a student's program.
    if (state.student) return [];

    const rivals = [];
    for (const { id, timedOut, denials } of state.nodes) {
      if (id === winnerId || !timedOut) continue;

      const logDenial = Object.values(denials).find((line) => line.at >= timedOut.at && meaning.hasNewerLog(line));
      rivals.push({ id, timedOut, logDenial });
    }
    return rivals;
  }

  /**
   * @param {Rival[]} rivals were denied a vote because of their logs
   * @param {Node} winner
   */
  function describeOutdatedRivals(rivals, winner) {
    const wereAllEarlier = rivals.every((rival) => timedOutEarlier(rival, winner));
    const timing = wereAllEarlier ? 'timed out earlier' : 'also timed out';
    const theirLogsWere = rivals.length > 1 ? 'their logs were' : 'its log was';
    return `${listNodes(rivals)} ${timing}, but ${theirLogsWere} less up-to-date than a voter's (§5.4.1).`;
  }

  /**
   * @param {Rival} rival
   * @param {Node} winner
   */
  function timedOutEarlier(rival, winner) {
    return winner.timedOut !== null && rival.timedOut.at < winner.timedOut.at;
  }

  /**
   * Describes a timeout that a fault has forced, or that happened while there was a leader. Otherwise returns ''.
   * @param {Tape} tape
   * @param {number} winnerId
   * @param {Line} timedOut the line of the winner's timeout
   */
  function describeUnusualTimeout(tape, winnerId, timedOut) {
    if (timedOut.kind === 'fault') return `A fault fired node_${winnerId}'s election timer.`;

    // If the tape has dropped the line, its position is -1.
    const timeoutPos = Math.max(0, tape.posOf(timedOut));
    const oldLeader = currentLeader(tape.stateAt(timeoutPos));
    if (!oldLeader) return '';
    return `node_${winnerId} timed out while node_${oldLeader.id} was still the leader of term ${oldLeader.term}.`;
  }

  /**
   * Returns true if the page knows that nothing kept this running node from starting an election.
   * @param {State} state
   * @param {Node} node
   */
  function couldTimeOut(state, node) {
    const lacksCommittedEntry = Boolean(node.missing);
    return isObserved(node) && !node.timerOff && !isPaused(state, node) && !lacksCommittedEntry;
  }

  /**
   * Says how close the next node was to its own timeout, or returns ''. A voter logs that when it enters the term.
   * @param {Node} winner
   * @param {Line[]} electionLines
   */
  function describeTimerRace(winner, electionLines) {
    const [runnerUp] = electionLines.filter(meaning.hasTimer).sort((a, b) => a.timerLeft - b.timerLeft);
    if (!runnerUp || runnerUp.timerLeft === 0) return '';

    const margin = `node_${runnerUp.node} had ${meaning.timerLeft(runnerUp)} left`;
    return `node_${winner.id}'s random election timeout expired first; ${margin}.`;
  }

  Object.assign(Page, { MAX_ELECTION_LINES, describeElection, rivalsOf });
})();
