// Explains the state of the cluster: why is there no leader, why was a vote denied, why is an entry not committed? An
// example:
//
//   Only 1 of 3 nodes is up. node_1 is still the leader, but a commit needs 2 nodes.
//
// Each sentence is a function of the state, which fold.js computes from the log lines. tests/nodes/page/why.js checks
// the sentences against the nodes. The nodes may also run a student's program (`state.student`). Then the page sees
// only their calls, and can say less.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { candidates, cluster, entries, fold, lineKinds, phrases, sentences, whyNode } = Page;
  const {
    currentDenials, describeCandidate, describeContest, isPreCandidate, isSplitVote, newestCandidates, voteCount,
  } = candidates;
  const { currentLeader, isObserved, isUnreachable, majority, reachableFrom } = cluster;
  const { citesActiveLeader } = lineKinds;
  const { isOrAre, join, listIds, listNodes, ruleOfRaft } = phrases;
  const { describeLine } = sentences;
  const { describeMissingHeartbeats, describeStrandedEntry, explainNode, explainStall } = whyNode;
  /** @type {(state: State) => Node[]} */
  const upNodes = cluster.upNodes;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  /**
   * An explanation. The optional members keep the headline (events.js) from saying the same thing twice.
   * @typedef {object} Reason
   * @property {string[]} sentences some of them may be ''
   * @property {number} [candidateId] is set if the sentences are only about this candidate
   * @property {boolean} [reportsDenial] the sentences report a denied vote
   */

  /**
   * @param {string[]} sentences
   * @returns {Reason}
   */
  function because(...sentences) {
    return { sentences };
  }

  /**
   * Says what keeps the cluster from committing, or else who the leader is. Returns '' if neither is known.
   * @param {State} state
   */
  function status(state) {
    const obstacle = blocker(state);
    if (obstacle) return obstacle;

    const leader = fold.leader(state);
    return leader ? `node_${leader.id} is the leader of term ${leader.term}.` : '';
  }

  /**
   * Returns the `blockingReason` as one text, or ''.
   * @param {State} state
   * @returns {string}
   */
  function blocker(state) {
    const reason = blockingReason(state);
    return reason ? join(...reason.sentences) : '';
  }

  /**
   * Says why the cluster commits nothing now. Returns null if nothing is in the way, or if the lines do not tell.
   * @param {State} state
   * @returns {Reason | null}
   */
  function blockingReason(state) {
    const up = upNodes(state);

    const newestLeader = fold.leader(state);
    const leaders = up.filter((node) => node.role === 'LEADER' && node.term === newestLeader.term);
    if (leaders.length > 1 && !state.student) {
      return because(`Term ${newestLeader.term} has ${leaders.length} leaders: ${listNodes(leaders)}.`);
    }

    if (up.length < majority(state)) return explainNoMajority(state);
    if (!up.every(isObserved)) return null;

    const leader = currentLeader(state);
    return leader ? explainStall(state, leader) : explainNoLeader(state);
  }

  // --- Fewer than a majority of the nodes are up

  /** @param {State} state */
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
    const entry = entries.awaitedEntry(state, leader);
    if (entry) return entries.explain(state, entry);
    return `node_${leader.id} is still the leader, but a commit needs ${majority(state)} nodes.`;
  }

  /**
   * @param {State} state
   * @param {Node} candidate
   */
  function describeMissingVotes(state, candidate) {
    return `node_${candidate.id} has ${voteCount(candidate)} and needs ${majority(state)}.`;
  }

  /**
   * Says what becomes of the term of a candidate that gets no majority, or returns ''.
   * @param {State} state
   * @param {Node} candidate
   */
  function ruleForFailingCandidate(state, candidate) {
    if (isPreCandidate(candidate)) {
      return ruleOfRaft(state, 'Without a majority, it must not start an election or increment its term.');
    }

    // With pre-vote, the next timeout does not start a new term.
    if (candidate.preVote) return '';
    return ruleOfRaft(state, 'While there is no leader, each election timeout starts a new term.');
  }

  /**
   * Returns the lines in which running nodes gave up the leadership, if they have not learned of a leader since.
   * @param {State} state
   */
  function stepDownLines(state) {
    const lines = [];
    for (const node of upNodes(state)) {
      if (node.steppedDown) lines.push(node.steppedDown);
    }
    return lines;
  }

  // --- A majority is up, but there is no leader

  /**
   * @param {State} state
   * @returns {Reason}
   */
  function explainNoLeader(state) {
    const stepDown = describeLatestStepDown(state);
    const needed = majority(state);

    const isPartitioned = upNodes(state).every((node) => reachableFrom(state, node).length < needed);
    if (isPartitioned) {
      return because(stepDown, `No node can reach a majority of ${needed} nodes, because links are cut.`);
    }

    const contenders = newestCandidates(state);
    if (state.student) return because('No node acts as the leader.', describeVoteRequests(contenders));
    if (contenders.length > 0) return explainOpenElection(state, contenders, stepDown);
    return because(stepDown, describeVacancy(state), describeWaitForElection(state));
  }

  /**
   * Returns '' if no leader has stepped down.
   * @param {State} state
   */
  function describeLatestStepDown(state) {
    const [latest] = stepDownLines(state).sort((a, b) => b.n - a.n);
    return latest ? describeLine(latest, state) : '';
  }

  /** @param {Node[]} contenders the candidates of one term, if there are any */
  function describeVoteRequests(contenders) {
    if (contenders.length === 0) return '';
    return `${listNodes(contenders)} requested votes in term ${contenders[0].term}.`;
  }

  /**
   * @param {State} state
   * @param {Node[]} contenders the candidates and pre-candidates of one term. The closest to winning comes first.
   * @param {string} stepDown says that a leader has stepped down, or is ''
   * @returns {Reason}
   */
  function explainOpenElection(state, contenders, stepDown) {
    const contest = describeContest(state);

    /** @type {Line[]} */
    let denials = contenders.flatMap(currentDenials);
    if (contest) {
      // Several candidates deny each other their votes, because each has already voted. `contest` covers that.
      denials = denials.filter((denial) => denial.reason?.type !== 'voted');
    }
    if (denials.length > 0) return explainDenial(state, denials[0]);
    if (contest) return because(contest);

    const [favourite] = contenders;
    const progress = describeCandidate(state, favourite);
    if (stepDown) return because(stepDown, progress);
    return { sentences: [progress], candidateId: favourite.id };
  }

  /**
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
    const staleLeader = fold.leader(state);
    if (!staleLeader) return 'There is no leader.';

    const { id, term } = staleLeader;
    return `node_${id} still acts as the leader of term ${term}, but too many nodes are in a later term.`;
  }

  /**
   * Says why no node has started an election yet.
   * @param {State} state
   */
  function describeWaitForElection(state) {
    const lackingNodes = upNodes(state).filter((node) => node.missing);
    if (lackingNodes.length > 0) {
      const loss = lackingNodes.length > 1
        ? 'each lost a committed entry'
        : `lost the committed entry ${lackingNodes[0].missing}`;
      return `${listNodes(lackingNodes)} ${loss}, and cannot start an election without it.`;
    }

    const pausedTimers = describePausedTimers(state);
    if (pausedTimers) return pausedTimers;
    return 'A follower may start an election when its election timeout expires.';
  }

  // --- The cluster works

  /**
   * Returns the most important thing that is worth explaining although the cluster works, or null.
   * @param {State} state
   * @returns {Reason | null}
   */
  function sideNote(state) {
    if (state.student) return null;

    const cutOff = explainCutOffPreCandidates(state);
    if (cutOff?.reportsDenial) return cutOff;

    const [denial] = upNodes(state).flatMap(currentDenials);
    if (denial) return { sentences: [describeLine(denial, state)], reportsDenial: true };

    const formerLeader = upNodes(state).find((node) => node.steppedDown);
    if (formerLeader) {
      return because(describeLine(formerLeader.steppedDown, state), describeStrandedEntry(state, formerLeader));
    }

    for (const node of state.nodes) {
      const strandedEntry = describeStrandedEntry(state, node);
      if (strandedEntry) return because(strandedEntry);
    }

    const { notice: overwrittenOrSkippedEntry } = state;
    if (overwrittenOrSkippedEntry) return because(entries.explain(state, overwrittenOrSkippedEntry));
    if (cutOff) return cutOff;
    return explainChallenger(state);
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
    const denials = Object.values(node.denials).filter((line) => citesActiveLeader(line) && line.term === leader.term);
    if (denials.length === 0) return because(cause, `node_${node.id} has timed out, and asks for pre-votes.`);

    const voters = listIds(denials.map((line) => line.node));
    const outcome = `${voters} denied node_${node.id}'s pre-vote request, because the leader was still active.`;
    return { sentences: [cause, outcome], reportsDenial: true };
  }

  /**
   * Describes a pre-candidate, or a candidate in a later term than the leader's; or returns null. Other candidates are
   * not worth a sentence: they learn of the leader from its next heartbeat.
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

  const why = { blocker, blockingReason, isSplitVote, ofNode: explainNode, sideNote, status };
  Object.assign(Page, { why });
})();
