// Explains the state of the cluster: why is there no leader, why was a vote denied, why is an entry not committed? An
// example:
//
//   Only 1 of 3 nodes is up. node_1 is still the leader, but a commit needs 2 nodes.
//
// A *blocking reason* says what a commit is waiting for, if the page can tell, or that a term has several leaders.
// Without one, there may be a *side note* on something unusual. tests/nodes/page/why.js checks the sentences against
// the nodes.
//
// The *state* is what the log lines show of the cluster (fold.js). A node is *observed* if the page is receiving its
// lines. If `state.student` is set, the nodes run a student's program, of which the page sees less, and so says less.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { candidates, cluster, entries, fold, lineKinds, phrases, sentences, whyNode } = Page;
  const {
    currentDenials, describeCandidate, describeContest, describeMissingVotes, hasOpenContest, isPreCandidate,
    isSplitVote, newestCandidates,
  } = candidates;
  const { currentLeader, isObserved, isUnreachable, majority, reachableFrom } = cluster;
  // `newestLeader` is the running leader with the highest term. It is the `currentLeader` too, unless too many nodes
  // are in a later term.
  const { leader: newestLeader } = fold;
  const { citesActiveLeader } = lineKinds;
  const { ifRulesAreShown, isOrAre, join, listIds, listNodes } = phrases;
  const { describeLine } = sentences;
  const { describeMissingHeartbeats, describeStrandedEntry, explainNode, explainStall } = whyNode;
  /** @type {(state: State) => Node[]} */
  const upNodes = cluster.upNodes;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').Reason} Reason its `sentences`, with hints on what they mention, so that the
   *   headline does not say that twice
   * @typedef {import('./types.js').State} State
   */

  /**
   * @param {string[]} sentences
   * @returns {Reason}
   */
  function because(...sentences) {
    return { sentences };
  }

  /**
   * Gives the blocking reason, or else says who the leader is. Returns '' if neither is known.
   * @param {State} state
   */
  function status(state) {
    const reason = blockingReason(state);
    if (reason) return join(...reason.sentences);

    const leader = newestLeader(state);
    return leader ? `node_${leader.id} is the leader of term ${leader.term}.` : '';
  }

  /**
   * The first case that applies decides:
   * 1. A bug has given the newest term several leaders.
   * 2. Fewer than a majority of the nodes are up.
   * 3. A running node is not observed: null, because the page cannot tell.
   * 4. There is a leader: what it waits for, even if that is only an entry under way; or null.
   * 5. There is no leader.
   * @param {State} state
   * @returns {Reason | null}
   */
  function blockingReason(state) {
    const up = upNodes(state);

    const leaderTerm = newestLeader(state)?.term;
    const leaders = up.filter((node) => node.role === 'LEADER' && node.term === leaderTerm);
    if (leaders.length > 1 && !state.student) {
      return because(`Term ${leaderTerm} has ${leaders.length} leaders: ${listNodes(leaders)}.`);
    }

    if (up.length < majority(state)) return explainNoMajority(state);
    if (!up.every(isObserved)) return null;

    const leader = currentLeader(state);
    return leader ? explainStall(state, leader) : explainNoLeader(state);
  }

  // --- Fewer than a majority of the nodes are up

  /**
   * Says how few nodes are up, and what that means for the leader, or else for a candidate, or else for an election.
   * @param {State} state
   */
  function explainNoMajority(state) {
    const up = upNodes(state);
    const condition = state.nodes.some(isUnreachable) ? 'reachable' : 'up';
    if (up.length === 0) return because(`No node is ${condition}.`);

    const headcount = `Only ${up.length} of ${state.nodes.length} nodes ${isOrAre(up)} ${condition}.`;
    const leader = currentLeader(state);
    if (leader) return because(headcount, describeLeaderOfMinority(state, leader));

    const [candidate] = newestCandidates(state);
    if (candidate && !state.student && candidate.votes < majority(state)) {
      return because(headcount, describeMissingVotes(state, candidate), ruleForFailingCandidate(state, candidate));
    }

    const [stepDown] = stepDownLines(state);
    const stepDownSentence = stepDown ? describeLine(stepDown, state) : '';
    return because(headcount, stepDownSentence, `An election needs ${majority(state)} votes.`);
  }

  /**
   * @param {State} state
   * @param {Node} leader
   */
  function describeLeaderOfMinority(state, leader) {
    const entry = entries.mainUncommittedEntry(state, leader);
    if (entry) return entries.explain(state, entry);
    return `node_${leader.id} is still the leader, but a commit needs ${majority(state)} nodes.`;
  }

  /**
   * Says what becomes of the term of a candidate that gets no majority, or returns ''.
   * @param {State} state
   * @param {Node} candidate
   */
  function ruleForFailingCandidate(state, candidate) {
    if (isPreCandidate(candidate)) {
      return ifRulesAreShown(state, 'Without a majority, it must not start an election or increment its term.');
    }

    // If the candidate began with a pre-vote, its next timeout leads to another one, and not to a new term.
    if (candidate.preVote) return '';
    return ifRulesAreShown(state, 'While there is no leader, each election timeout starts a new term.');
  }

  /**
   * Returns the lines in which running nodes gave up the leadership, if they have not learned of a leader since.
   * @param {State} state
   */
  function stepDownLines(state) {
    const lines = [];
    for (const { steppedDown: stepDownLine } of upNodes(state)) {
      if (stepDownLine) lines.push(stepDownLine);
    }
    return lines;
  }

  // --- A majority is up, but there is no leader

  /**
   * @param {State} state
   * @returns {Reason}
   */
  function explainNoLeader(state) {
    // `n` is the number of a line.
    const [latestStepDown] = stepDownLines(state).sort((a, b) => b.n - a.n);
    const stepDown = latestStepDown ? describeLine(latestStepDown, state) : '';

    const needed = majority(state);
    const isPartitioned = upNodes(state).every((node) => reachableFrom(state, node).length < needed);
    if (isPartitioned) {
      return because(stepDown, 'No node can exchange messages with a majority, because links are cut.');
    }

    const contenders = newestCandidates(state);
    if (state.student) return because('No node acts as the leader.', describeVoteRequests(contenders));
    if (contenders.length > 0) return explainOpenElection(state, contenders, stepDown);
    return because(stepDown, describeVacancy(state), describeWaitForElection(state));
  }

  /** @param {Node[]} contenders the candidates of one term, if there are any */
  function describeVoteRequests(contenders) {
    if (contenders.length === 0) return '';
    return `${listNodes(contenders)} requested votes in term ${contenders[0].term}.`;
  }

  /**
   * Reports a denied vote; or else the standings of several candidates; or else how far the favourite has come.
   * @param {State} state
   * @param {Node[]} contenders the candidates and pre-candidates of one term. The closest to winning comes first.
   * @param {string} stepDown says that a leader has stepped down, or is ''
   * @returns {Reason}
   */
  function explainOpenElection(state, contenders, stepDown) {
    const isContested = hasOpenContest(state);

    /** @type {Line[]} */
    let denials = contenders.flatMap(currentDenials);
    if (isContested) {
      // Candidates of one term deny each other their votes, because each has voted. The standings cover that.
      denials = denials.filter((denial) => denial.reason?.type !== 'voted');
    }
    if (denials.length > 0) return explainDenial(state, denials[0]);
    if (isContested) return because(describeContest(state));

    const [favourite] = contenders;
    const progress = describeCandidate(state, favourite);
    if (stepDown) return because(stepDown, progress);
    return { sentences: [progress], candidateId: favourite.id };
  }

  /**
   * Reports the denial. Then names the nodes whose timers are paused, or else the votes that the candidate lacks.
   * @param {State} state
   * @param {Line} denial the line in which a voter has denied its vote to the candidate `denial.peer`
   * @returns {Reason}
   */
  function explainDenial(state, denial) {
    const candidate = state.nodes[denial.peer - 1];

    let outlook = describePausedTimers(state);
    if (!outlook && candidate.votes < majority(state)) outlook = describeMissingVotes(state, candidate);

    return { sentences: [describeLine(denial, state), outlook], reportsDenial: true };
  }

  /**
   * Returns '' if all timers run.
   * @param {State} state
   */
  function describePausedTimers(state) {
    const paused = upNodes(state).filter((node) => node.timerOff);
    return paused.length > 0 ? `Timers are paused on ${listNodes(paused)}.` : '';
  }

  /** @param {State} state has no leader that a majority could follow */
  function describeVacancy(state) {
    const staleLeader = newestLeader(state);
    if (!staleLeader) return 'There is no leader.';

    const { id, term } = staleLeader;
    return `node_${id} still acts as the leader of term ${term}, but too many nodes are in a later term.`;
  }

  /**
   * Says why no node has started an election yet.
   * @param {State} state
   */
  function describeWaitForElection(state) {
    // In addition to the paper's rules, a node whose disk has lost a committed entry starts no election until the entry
    // is recovered, or known to be lost for good. `missing` names that entry, such as `2@1`.
    const lackingNodes = upNodes(state).filter((node) => node.missing);
    if (lackingNodes.length > 0) {
      const loss = lackingNodes.length > 1
        ? 'each lost a committed entry'
        : `lost the committed entry ${lackingNodes[0].missing}`;
      return `${listNodes(lackingNodes)} ${loss}, and cannot start an election without it.`;
    }

    return describePausedTimers(state) || 'A follower may start an election when its election timeout expires.';
  }

  // --- There is no blocking reason

  /**
   * Returns the first of these that exists, or null:
   * 1. the only pre-candidate that is cut off from the leader, if it was denied a pre-vote because of that leader;
   * 2. any other denied vote;
   * 3. a leader that has stepped down;
   * 4. a *stranded* entry: a client's string from an earlier term that is uncommitted, and that the leader lacks;
   * 5. an entry that was recently overwritten, or skipped by the state machine;
   * 6. pre-candidates that are cut off from the leader, in any other case;
   * 7. a node that challenges the leader.
   * @param {State} state
   * @returns {Reason | null}
   */
  function sideNote(state) {
    if (state.student) return null;

    const cutOff = explainCutOffPreCandidates(state);
    if (cutOff?.reportsDenial) return cutOff;

    const [denial] = upNodes(state).flatMap(currentDenials);
    if (denial) return { sentences: [describeLine(denial, state)], reportsDenial: true };

    const [stepDown] = stepDownLines(state);
    if (stepDown) {
      const formerLeader = state.nodes[stepDown.node - 1];
      return because(describeLine(stepDown, state), describeStrandedEntry(state, formerLeader));
    }

    for (const node of state.nodes) {
      const strandedEntry = describeStrandedEntry(state, node);
      if (strandedEntry) return because(strandedEntry);
    }

    // `notice` is the entry of case 5, until the next write, election or fault.
    if (state.notice) return because(entries.explain(state, state.notice));
    return cutOff ?? explainChallenger(state);
  }

  /**
   * Explains the pre-candidates that are cut off from a working leader, or returns null. They retry often, so this
   * names no single denial.
   * @param {State} state
   * @returns {Reason | null}
   */
  function explainCutOffPreCandidates(state) {
    const leader = currentLeader(state);
    const preCandidates = upNodes(state).filter(isPreCandidate);
    const cutOff = preCandidates.filter((node) => describeMissingHeartbeats(state, node, leader));
    if (cutOff.length === 0) return null;
    if (cutOff.length > 1) {
      const names = listNodes(cutOff);
      return because(`${names} receive no heartbeats from node_${leader.id} (links cut), and ask for pre-votes.`);
    }

    const [node] = cutOff;
    const cause = describeMissingHeartbeats(state, node, leader);
    const lastDenialOfEachVoter = Object.values(node.denials);
    const denials = lastDenialOfEachVoter.filter((line) => citesActiveLeader(line) && line.term === leader.term);
    if (denials.length === 0) return because(cause, `node_${node.id} has timed out, and asks for pre-votes.`);

    const voters = listIds(denials.map((line) => line.node));
    const outcome = `${voters} denied node_${node.id}'s pre-vote request, because the leader was still active.`;
    return { sentences: [cause, outcome], reportsDenial: true };
  }

  /**
   * Describes a pre-candidate, or a candidate in a later term than the leader's; or returns null. Other candidates are
   * not worth a sentence: they become followers as soon as a heartbeat of the leader reaches them.
   * @param {State} state
   */
  function explainChallenger(state) {
    const leader = currentLeader(state);
    for (const node of newestCandidates(state)) {
      const isAheadOfLeader = leader && node.term > leader.term;
      if (isPreCandidate(node) || isAheadOfLeader) return because(describeCandidate(state, node));
    }
    return null;
  }

  const why = { blockingReason, isSplitVote, ofNode: explainNode, sideNote, status };
  Object.assign(Page, { why });
})();
