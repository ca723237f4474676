// Describes an election that is under way: who the candidates are, how many votes they have, and whether the vote is
// split. A *pre-candidate* asks whether the others would vote for it, before it increments its term (pre-vote).
//
// The *state* is what the log lines show of the cluster. In it, a candidate has the number of its `votes`, and the
// voters' replies, its `ballots`. The state also keeps the recent *candidacies*: each is one node's attempt to win one
// term. If `state.student` is set, the nodes run a student's program, and the page cannot see how they count votes.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, messages, phrases } = Page;
  const { currentLeader, findInFlight, isObserved, majority, replyObstacle, requestObstacle } = cluster;
  const { hasOrHave, join, listNodes, listWithReasons } = phrases;
  /**
   * @typedef {import('./types.js').Candidacy} Candidacy
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Message} Message
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  /**
   * @param {string} type such as 'request-vote'
   * @returns {(message: Message) => boolean}
   */
  function hasType(type) {
    return (message) => messages.typeOf(message) === type;
  }

  /** @param {Node} node */
  function isPreCandidate(node) {
    return node.role === 'PRE-CAND';
  }

  /**
   * Returns true for a candidate or pre-candidate that is up.
   * @param {Node} node
   */
  function isCampaigning(node) {
    return node.up && (node.role === 'CANDIDATE' || isPreCandidate(node));
  }

  /**
   * Returns the candidates and pre-candidates of the newest term that has any. The closest to winning comes first.
   * @param {State} state
   */
  function newestCandidates(state) {
    const campaigning = state.nodes.filter(isCampaigning);
    const newestTerm = Math.max(...campaigning.map((node) => node.term));
    return campaigning.filter((node) => node.term === newestTerm).sort(closestToWinningFirst);
  }

  /**
   * Puts candidates before pre-candidates, and then more votes before fewer.
   * @param {Node} a
   * @param {Node} b
   */
  function closestToWinningFirst(a, b) {
    if (a.role !== b.role) return isPreCandidate(a) ? 1 : -1;
    return b.votes - a.votes;
  }

  /**
   * Returns the log lines in which voters have denied this node their vote, in its current round of requests.
   * @param {Node} node
   * @returns {Line[]}
   */
  function currentDenials(node) {
    if (!isCampaigning(node)) return [];

    // A ballot is the log line in which the voter has denied its vote. Otherwise it says whether the vote has arrived.
    const denials = [];
    for (const ballot of Object.values(node.ballots)) {
      if (typeof ballot === 'object') denials.push(ballot);
    }
    return denials;
  }

  // --- One candidate

  /**
   * Says how far a candidate or pre-candidate has come, and which replies it lacks.
   * @param {State} state
   * @param {Node} candidate
   */
  function describeCandidate(state, candidate) {
    const name = `node_${candidate.id}`;
    if (state.student) return `${name} has requested votes in term ${candidate.term}.`;

    const role = isPreCandidate(candidate)
      ? `${name} is a pre-candidate: it asks whether it could win term ${candidate.term + 1}.`
      : `${name} is a candidate in term ${candidate.term}.`;
    if (candidate.votes >= majority(state)) return `${role} It has counted ${formatVotes(candidate)}, a majority.`;

    return join(role, describeMissingVotes(state, candidate), describeMissingReplies(state, candidate));
  }

  /**
   * @param {State} state
   * @param {Node} candidate
   */
  function describeMissingVotes(state, candidate) {
    return `node_${candidate.id} has ${formatVotes(candidate)} and needs ${majority(state)} in total.`;
  }

  /**
   * Returns a phrase such as `1 vote` or `2 pre-votes`. A candidate always has its own vote.
   * @param {Node} candidate
   */
  function formatVotes(candidate) {
    const noun = isPreCandidate(candidate) ? 'pre-vote' : 'vote';
    return candidate.votes > 1 ? `${candidate.votes} ${noun}s` : `1 ${noun}`;
  }

  /**
   * Says which nodes have not replied to the candidate, and why; or returns ''.
   * @param {State} state
   * @param {Node} candidate
   */
  function describeMissingReplies(state, candidate) {
    const silentPeers = state.nodes.filter((peer) => peer !== candidate && candidate.ballots[peer.id] === undefined);
    if (silentPeers.length === 0) return '';

    /** @param {Node} peer */
    const reasonOf = (peer) => whyNoReply(state, candidate, peer);
    return `No reply has arrived from ${listWithReasons(silentPeers, reasonOf)}.`;
  }

  /**
   * Returns a phrase such as 'link cut', or '' if no reason is known.
   * @param {State} state
   * @param {Node} candidate
   * @param {Node} peer
   */
  function whyNoReply(state, candidate, peer) {
    const type = isPreCandidate(candidate) ? 'pre-vote' : 'request-vote';
    const request = requestObstacle(state, candidate, peer, hasType(type));
    const isReply = hasType(`${type}-reply`);

    // What keeps the request from the peer comes first, unless a vote or a reply shows that one has arrived.
    const hasVoted = !isPreCandidate(candidate) && peer.term === candidate.term && peer.votedFor === candidate.id;
    const hasReplied = hasVoted || findInFlight(state, { from: peer, to: candidate }, isReply, candidate.term);
    if (request && !hasReplied) return request;
    return replyObstacle(state, candidate, peer, isReply);
  }

  // --- Several candidates

  /**
   * Returns true if `newestRivals` has several candidates, none of them has counted a majority, and the current leader,
   * if any, is of an earlier term. Returns false for a student's program.
   * @param {State} state
   */
  function hasOpenContest(state) {
    const rivals = newestRivals(state);
    if (state.student || rivals.length < 2) return false;

    const { term, votes: mostVotes } = rivals[0];
    const leader = currentLeader(state);
    const isDecided = mostVotes >= majority(state) || (leader && leader.term >= term);
    return !isDecided;
  }

  /**
   * Like `newestCandidates`, without the pre-candidates.
   * @param {State} state
   */
  function newestRivals(state) {
    return newestCandidates(state).filter((node) => !isPreCandidate(node));
  }

  /**
   * Gives the standings of the candidates, and says so if the vote is split.
   * @param {State} state has an open contest
   */
  function describeContest(state) {
    const rivals = newestRivals(state);
    const { term } = rivals[0];

    const standings = `${listVoteCounts(rivals)}, and a candidate needs ${majority(state)}`;
    const nonVoters = describeNonVoters(state, term);
    if (!isSplitVote(state, term)) return join(`Several candidates in term ${term}: ${standings}.`, nonVoters);
    return join(`Split vote in term ${term}: ${standings}.`, 'A node may vote only once per term.', nonVoters);
  }

  /**
   * Names the nodes that have answered no request of this term, or returns ''.
   * @param {State} state
   * @param {number} term
   */
  function describeNonVoters(state, term) {
    const candidacies = state.candidacies.filter((candidacy) => candidacy.term === term);
    if (candidacies.length === 0) return '';

    /** @param {Node} node */
    const isUnreached = ({ id }) => candidacies.every((candidacy) => candidacy.unreached[id]);

    const participantIds = candidacies.flatMap(({ id, granted, denied }) => [id, ...granted, ...denied]);
    const nonVoters = state.nodes.filter((node) => !participantIds.includes(node.id));
    const sentences = [];

    const unreached = nonVoters.filter(isUnreached);
    if (unreached.length > 0) sentences.push(`The requests to ${listNodes(unreached)} were lost.`);

    // For the others, the only evidence is that no line shows a vote. That counts only if no lines are missing.
    const others = nonVoters.filter((node) => !isUnreached(node) && isObserved(node));
    if (others.length > 0 && !state.gaps && !state.student) {
      sentences.push(`${listNodes(others)} ${hasOrHave(others)} not voted.`);
    }
    return join(...sentences);
  }

  /**
   * Returns a list such as `node_1 and node_2 have 2 votes each, node_3 has 1 vote`.
   * @param {Node[]} rivals
   */
  function listVoteCounts(rivals) {
    const groups = [];
    for (const count of new Set(rivals.map(formatVotes))) {
      const members = rivals.filter((node) => formatVotes(node) === count);
      const predicate = members.length > 1 ? `have ${count} each` : `has ${count}`;
      groups.push(`${listNodes(members)} ${predicate}`);
    }
    return groups.join(', ');
  }

  /**
   * Returns true if a majority has voted in this term, a request was denied because the vote was taken, and no
   * candidate can get a majority any more.
   * @param {State} state
   * @param {number} term
   */
  function isSplitVote(state, term) {
    // The conclusion rests on the rules of Raft. `factsOnly` forbids that, for example if the nodes may have a bug.
    if (state.factsOnly) return false;

    const candidacies = state.candidacies.filter((candidacy) => candidacy.term === term);
    if (candidacies.some((candidacy) => candidacy.won)) return false;
    if (!candidacies.some((candidacy) => candidacy.contested)) return false;

    const voterIds = new Set(candidacies.flatMap(({ granted: supporterIds }) => supporterIds));
    if (voterIds.size < majority(state)) return false;

    for (const candidacy of candidacies) {
      const possibleVoters = state.nodes.filter((voter) => mayVoteFor(state, voter, candidacy, voterIds));
      if (possibleVoters.length >= majority(state)) return false;
    }
    return true;
  }

  /**
   * Returns true if the voter has voted for this candidate, or if that cannot be ruled out yet.
   * @param {State} state
   * @param {Node} voter
   * @param {Candidacy} candidacy
   * @param {Set<number>} voterIds the nodes that have voted for any candidate in this term
   */
  function mayVoteFor(state, voter, candidacy, voterIds) {
    const { id: candidateId, term, granted: supporterIds, denied: denierIds, unreached } = candidacy;
    if (supporterIds.includes(voter.id)) return true;
    if (denierIds.includes(voter.id) || unreached[voter.id]) return false;

    // If the messages are known, the voter can still vote only if the request is on its way.
    if (state.messages) {
      const link = { from: state.nodes[candidateId - 1], to: voter };
      return Boolean(findInFlight(state, link, hasType('request-vote'), term));
    }

    // Otherwise the request may be in flight, and counts unless the voter has left the term. A node that has voted for
    // a rival counts too: with a bug it may have voted a second time, which it does not log.
    return voter.term <= term || voterIds.has(voter.id);
  }

  const candidates = {
    currentDenials, describeCandidate, describeContest, describeMissingVotes, describeNonVoters, hasOpenContest,
    isCampaigning, isPreCandidate, isSplitVote, newestCandidates,
  };
  Object.assign(Page, { candidates });
})();
