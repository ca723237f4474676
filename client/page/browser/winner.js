// Explains an election that has been won: who voted for the winner, and what preceded the win. An example:
//
//   node_2 was elected leader of term 2: it counted 2 of 3 votes, from itself and node_3.
//   node_1 timed out earlier, but did not win.
//
// The *tape* has the parsed log lines of all nodes in their order. A line has a `kind`, its time `at`, and the `node`
// and `term` of the node that logged it. The *state* is what the lines show of the cluster at some moment. If
// `state.student` is set, the nodes run a student's program, which logs neither its timers nor the votes it counts.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { candidates, cluster, linesBefore, meaning, phrases, stateBefore } = Page;
  const { isSplitVote } = candidates;
  const { currentLeader, isObserved, isPaused } = cluster;
  const { hasNewerLog: citesNewerLog, hasTimer: reportsTimeLeft, timerLeft: formatTimeLeft } = meaning;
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
   * @property {Line} timeoutLine the line that shows its timeout
   * @property {Line | undefined} logDenial a line in which a voter with a more up-to-date log denied it the vote
   */

  // How many lines before or after a line of an election are searched for its other lines.
  const MAX_ELECTION_LINES = 1000;

  /**
   * @param {Tape} tape
   * @param {Line} elected the line in which a node becomes the leader
   * @returns {{summary: string, details: string}} `details` is '' if the lines do not tell why this node has won
   */
  function describeElection(tape, elected) {
    /** @type {Line[]} */
    const recentLines = linesBefore(tape, elected, MAX_ELECTION_LINES);
    const electionLines = recentLines.filter(({ term, pre: isPreVote }) => term === elected.term && !isPreVote);

    return { summary: describeVotes(elected, electionLines), details: whyElected(tape, elected, electionLines) };
  }

  /**
   * Names the votes that the winner had counted when it became the leader. It does not wait for further ones.
   * @param {Line} elected the line in which the winner becomes the leader
   * @param {Line[]} electionLines the lines of its term
   */
  function describeVotes(elected, electionLines) {
    const result = `node_${elected.node} was elected leader of term ${elected.term}`;

    // A candidate logs a 'received' line for each vote of a `peer`, unless it runs a student's program.
    const receivedVotes = electionLines.filter((line) => line.kind === 'received' && line.node === elected.node);
    const votesWithOwn = receivedVotes.length + 1;
    const hasLineForEachVote = receivedVotes.at(-1)?.votes === votesWithOwn;
    if (!hasLineForEachVote) return `${result}.`;

    const clusterSize = receivedVotes[0].size;
    const peers = listIds(receivedVotes.map((line) => line.peer));
    const voters = receivedVotes.length > 1 ? `itself, ${peers}` : `itself and ${peers}`;
    return `${result}: it counted ${votesWithOwn} of ${clusterSize} votes, from ${voters}.`;
  }

  /**
   * Says what preceded the win, such as a split vote or a rival's timeout; or returns '' if the lines do not tell.
   * @param {Tape} tape
   * @param {Line} elected the line in which the winner becomes the leader
   * @param {Line[]} electionLines the lines of its term
   */
  function whyElected(tape, elected, electionLines) {
    /** @type {State} */
    const state = stateBefore(tape, elected);
    const winner = state.nodes[elected.node - 1];
    const rivals = rivalsOf(state, winner.id);

    const previousTerm = elected.term - 1;
    if (isSplitVote(state, previousTerm)) {
      const previousCandidates = state.candidacies.filter((candidacy) => candidacy.term === previousTerm);
      return `In term ${previousTerm}, ${listNodes(previousCandidates)} had split the vote.`;
    }

    const earlierRivals = rivals.filter((rival) => timedOutEarlier(rival, winner));
    if (earlierRivals.length > 0) return `${listNodes(earlierRivals)} timed out earlier, but did not win.`;

    // Each candidate logs that it votes for itself. With several, the timers do not tell why this one has won.
    const candidateCount = electionLines.filter((line) => line.kind === 'voteSelf').length;
    return candidateCount === 1 ? whyOnlyCandidate(tape, state, winner, electionLines) : '';
  }

  /**
   * @param {State} state just before the winner becomes the leader
   * @param {number} winnerId
   * @returns {Rival[]}
   */
  function rivalsOf(state, winnerId) {
    if (state.student) return [];

    const rivals = [];
    for (const { id, timedOut: timeoutLine, denials: lastDenialByVoter } of state.nodes) {
      if (id === winnerId || !timeoutLine) continue;

      // These are the lines in which voters have denied this node their votes.
      const denialsSinceTimeout = Object.values(lastDenialByVoter).filter((denial) => denial.at >= timeoutLine.at);
      rivals.push({ id, timeoutLine, logDenial: denialsSinceTimeout.find(citesNewerLog) });
    }
    return rivals;
  }

  /**
   * @param {Rival} rival
   * @param {Node} winner
   */
  function timedOutEarlier(rival, { timedOut: winnerTimeoutLine }) {
    return winnerTimeoutLine !== null && rival.timeoutLine.at < winnerTimeoutLine.at;
  }

  /**
   * Says why the winner was the only candidate of its term, or returns '' if the lines do not tell.
   * @param {Tape} tape
   * @param {State} state just before the winner becomes the leader
   * @param {Node} winner
   * @param {Line[]} electionLines
   */
  function whyOnlyCandidate(tape, state, { id, timedOut: timeoutLine }, electionLines) {
    if (!timeoutLine) return '';
    if (timeoutLine.kind === 'fault') return `A fault fired node_${id}'s election timer.`;

    const oldLeader = currentLeader(stateBefore(tape, timeoutLine));
    if (oldLeader) {
      return `node_${id} first timed out while node_${oldLeader.id} was still the leader of term ${oldLeader.term}.`;
    }

    // The random timeouts have decided only if each running node could have been first, and no other one timed out.
    const wasRaceFair = state.nodes.filter((node) => node.up).every((node) => couldStartElection(state, node));
    const hasRivals = rivalsOf(state, id).length > 0;
    return wasRaceFair && !hasRivals ? describeTimerRace(id, electionLines) : '';
  }

  /**
   * Returns true if the page knows that nothing kept this running node from starting an election.
   * @param {State} state
   * @param {Node} node
   */
  function couldStartElection(state, node) {
    // The page observes a node if it is receiving the node's lines. Of other nodes it knows too little.
    if (!isObserved(node)) return false;

    // In addition to the paper's rules, a node whose disk has lost a committed entry (`missing`) starts no election
    // until the entry is recovered, or known to be lost for good.
    return !node.missing && !node.timerOff && !isPaused(state, node);
  }

  /**
   * Says how close the next node was to its own timeout, or returns ''. When a voter enters the new term, it logs the
   * time left on its election timer.
   * @param {number} winnerId
   * @param {Line[]} electionLines
   */
  function describeTimerRace(winnerId, electionLines) {
    const [closestReport] = electionLines.filter(reportsTimeLeft).sort((a, b) => a.timerLeft - b.timerLeft);
    if (!closestReport || closestReport.timerLeft === 0) return '';

    const margin = `node_${closestReport.node} had ${formatTimeLeft(closestReport)} left`;
    return `node_${winnerId}'s random election timeout expired first; ${margin}.`;
  }

  Object.assign(Page, { MAX_ELECTION_LINES, describeElection, rivalsOf });
})();
