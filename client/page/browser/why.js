// Explains the state of the cluster, or of one node: why is there no leader, why was a vote denied, why is an entry not
// committed? Each sentence is a function of the state. tests/nodes/page/why.js checks them against the nodes.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { entries, fold, sentences } = Page;
  const { ENTRIES, currentLeader, explain, grouped, ids, inFlight, needs, obstacle, rule, uncommitted } = entries;
  /**
   * @typedef {any} Node see fold.js
   * @typedef {{id: number, term: number, granted: number[], lost: number[], won: boolean}} Candidacy see fold.js
   * @typedef {any} State see entries.js
   *
   * An explanation, with what the headline needs in order not to repeat it. `parts`: its sentences, of which some may
   * be empty. `candidate`: the node whose candidacy is its only subject. `hasDenial`: it reports a denied vote.
   * @typedef {{parts: unknown[], candidate?: number, hasDenial?: boolean}} Reason
   */

  /** @type {(...parts: unknown[]) => string} */
  const join = (...parts) => parts.filter(Boolean).join(' ');
  /** @type {(...parts: unknown[]) => Reason | null} */
  const because = (...parts) => (parts.some(Boolean) ? { parts } : null);
  const wordsOf = (/** @type {Reason | null} */ reason) => (reason ? join(...reason.parts) : '');
  const isUnreachable = (/** @type {Node} */ node) => !node.up && node.downLine?.unresolved;
  const upNodes = (/** @type {State} */ state) => /** @type {Node[]} */ (state.nodes).filter(({ up }) => up);
  const isPre = (/** @type {Node} */ node) => node.role === 'PRE-CAND';
  const isCandidate = (/** @type {Node} */ node) => isPre(node) || node.role === 'CANDIDATE';
  const tally = (/** @type {Node} */ node) => `${Math.max(1, node.votes)} ${isPre(node) ? 'pre-vote' : 'vote'}${node.votes > 1 ? 's' : ''}`;
  const steppedDown = (/** @type {Node | undefined} */ node) => node?.steppedDown && sentences.ofLine(node.steppedDown);

  /**
   * The nodes with which this one can exchange messages, and itself.
   * @type {(state: State, node: Node) => Node[]}
   */
  const reach = (state, node) => upNodes(state).filter((peer) => peer === node || !sentences.isCut(state, node, peer));

  /**
   * The candidates and pre-candidates of the newest term that has any. The one that is closest to winning comes first.
   * @param {State} state
   */
  function candidates(state) {
    const all = upNodes(state).filter(isCandidate).sort((a, b) => b.term - a.term || Number(isPre(a)) - Number(isPre(b)) || b.votes - a.votes);
    return all.filter(({ term }) => term === all[0].term);
  }

  /**
   * The lines in which voters have denied this candidate their vote in its current round.
   * @param {Node} node
   * @returns {any[]}
   */
  const denials = (node) => (node.up && isCandidate(node) ? Object.values(node.ballots).filter((ballot) => ballot?.kind) : []);

  /**
   * Why a candidate has no reply from this peer, or ''.
   * @type {(state: State, node: Node, peer: Node) => string}
   */
  function silence(state, node, peer) {
    const request = isPre(node) ? 'pre-vote' : 'request-vote';
    return obstacle(state, peer, [peer, node], new RegExp(`^${request}-reply `)) || obstacle(state, peer, [node, peer], new RegExp(`^${request} `));
  }

  /**
   * How far a candidate has come, and which replies it lacks.
   * @param {State} state
   * @param {Node} node
   */
  function candidacy(state, node) {
    // The calls of a student's node do not show which votes it has counted.
    if (state.student) return `node_${node.id} has requested votes in term ${node.term}.`;
    const role = isPre(node) ? `a pre-candidate: it asks whether it could win term ${node.term + 1}` : `a candidate in term ${node.term}`;
    if (node.votes >= needs(state)) return `node_${node.id} is ${role}. It has counted ${tally(node)}, a majority.`;
    const silent = state.nodes.filter((/** @type {Node} */ peer) => peer !== node && node.ballots[peer.id] === undefined);
    const list = grouped(silent, (/** @type {Node} */ peer) => silence(state, node, peer));
    return join(`node_${node.id} is ${role}. It has ${tally(node)} and needs ${needs(state)}.`, list && `No reply has arrived from ${list}.`);
  }

  /**
   * Has a majority voted in this term, but so that no candidate can get a majority any more?
   * @param {State} state
   * @param {number} term
   */
  function isSplitVote(state, term) {
    if (state.factsOnly) return false;

    const all = /** @type {Candidacy[]} */ (state.candidacies).filter((one) => one.term === term);
    const voted = new Set(all.flatMap(({ granted }) => granted));
    if (voted.size < needs(state) || all.some(({ won }) => won)) return false;

    /** @type {(voter: Node, candidacy: Candidacy) => boolean} */
    function mayVoteFor(voter, { id, granted, lost }) {
      if (granted.includes(voter.id)) return true;
      if (lost.includes(voter.id)) return false;
      if (state.messages) return Boolean(inFlight(state, [state.nodes[id - 1], voter], /^request-vote /, term));

      // The request may be in flight. A node with a bug may also have voted a second time, which it does not log.
      return voter.term <= term || voted.has(voter.id);
    }

    const nodes = /** @type {Node[]} */ (state.nodes);
    return all.every((one) => nodes.filter((voter) => mayVoteFor(voter, one)).length < needs(state));
  }

  /**
   * Several candidates in one term, none of which has counted a majority; or ''.
   * @param {State} state
   */
  function severalCandidates(state) {
    const rivals = candidates(state).filter((node) => !isPre(node));
    if (state.student || rivals.length < 2 || rivals[0].votes >= needs(state) || currentLeader(state)?.term >= rivals[0].term) return '';
    const [{ term }] = rivals;
    const counts = [...new Set(rivals.map(tally))].map((votes) => {
      const nodes = rivals.filter((node) => tally(node) === votes);
      return `${ids(nodes)} ${nodes.length > 1 ? `have ${votes} each` : `has ${votes}`}`;
    });
    const tallies = `in term ${term}: ${counts.join(', ')}, and a candidate needs ${needs(state)}.`;
    if (!isSplitVote(state, term)) return `Several candidates ${tallies}`;

    return `Split vote ${tallies} A node may vote only once per term. Random election timeouts make split votes rare.`;
  }

  /** @param {State} state */
  function pausedTimers(state) {
    const paused = upNodes(state).filter(({ timerOff }) => timerOff);
    return paused.length ? `Timers are paused on ${ids(paused)}.` : '';
  }

  /**
   * Why there is no leader, although a majority is up.
   * @param {State} state
   */
  function noLeader(state) {
    const [up, running] = [upNodes(state), candidates(state)];
    const stepDown = steppedDown(up.filter((node) => node.steppedDown).sort((a, b) => b.steppedDown.n - a.steppedDown.n)[0]);
    if (up.every((node) => reach(state, node).length < needs(state))) return because(stepDown, `No node can reach a majority of ${needs(state)} nodes, because links are cut.`);
    if (state.student) return because('No node acts as the leader.', running.length && `${ids(running)} requested votes in term ${running[0].term}.`);
    // The candidates of one term deny each other their votes. That is explained as a whole.
    const several = severalCandidates(state);
    const denial = running.flatMap(denials).find(({ reason }) => !several || reason?.type !== 'voted');
    if (denial) {
      const node = state.nodes[denial.peer - 1];
      const status = node.votes < needs(state) && `node_${node.id} has ${tally(node)} and needs ${needs(state)}.`;
      return { parts: [sentences.ofLine(denial), pausedTimers(state) || status], hasDenial: true };
    }
    if (several) return because(several);
    if (running.length && stepDown) return because(stepDown, candidacy(state, running[0]));
    if (running.length) return { parts: [candidacy(state, running[0])], candidate: running[0].id };

    const old = fold.leader(state);
    const waiting = up.filter(({ missing }) => missing);
    return because(
      stepDown, old ? `node_${old.id} still acts as the leader of term ${old.term}, but too many nodes are in a later term.` : 'There is no leader.',
      waiting.length ? `${ids(waiting)} ${waiting.length > 1 ? 'each lost a committed entry' : `lost the committed entry ${waiting[0].missing}`}, and cannot start an election without it.`
        : pausedTimers(state) || 'A follower may start an election when its election timeout expires.',
    );
  }

  /**
   * @param {State} state in which fewer than a majority are up
   */
  function noMajority(state) {
    const [up, lead, [node]] = [upNodes(state), currentLeader(state), candidates(state)];
    const word = state.nodes.some(isUnreachable) ? 'reachable' : 'up';
    if (!up.length) return because(`No node is ${word}.`);
    const head = `Only ${up.length} of ${state.nodes.length} nodes ${up.length > 1 ? 'are' : 'is'} ${word}.`;
    const entry = lead && uncommitted(state, lead);
    if (lead) return because(head, entry ? explain(state, entry) : `node_${lead.id} is still the leader, but a commit needs ${needs(state)} nodes.`);
    if (!node || state.student || node.votes >= needs(state)) return because(head, steppedDown(up.find((one) => one.steppedDown)), `An election needs ${needs(state)} votes.`);

    const count = `node_${node.id} has ${tally(node)} and needs ${needs(state)}.`;
    if (isPre(node)) return because(head, count, rule(state, 'Without a majority, it must not start an election or increment its term.'));
    return because(head, count, !node.preVote && rule(state, 'While there is no leader, each election timeout starts a new term.'));
  }

  /**
   * What keeps this leader from committing, or null. `namesLeader`: the reason says that this node is the leader.
   * @param {State} state
   * @param {Node} lead
   * @returns {(Reason & {namesLeader: boolean}) | null}
   */
  function stalled(state, lead) {
    const head = `node_${lead.id} is the leader of term ${lead.term}`;
    if (lead.pausedUntil > state.at) return { parts: [`${head}, but it is paused.`], namesLeader: true };

    const entry = uncommitted(state, lead);
    if (entry?.w === 'no-op') return { parts: [`${head}.`, explain(state, entry)], namesLeader: true };
    if (entry) return { parts: [explain(state, entry)], namesLeader: false };

    const near = reach(state, lead).filter((node) => node.pausedUntil <= state.at);
    if (near.length >= needs(state)) return null;

    const absent = state.nodes.filter((/** @type {Node} */ node) => !near.includes(node));
    const why = (/** @type {Node} */ node) => (!node.up ? fold.absence(node) : node.pausedUntil > state.at ? 'paused' : 'link cut');
    return { parts: [`${head}, but has no majority without ${grouped(absent, why)}.`], namesLeader: true };
  }

  /**
   * Why the cluster commits nothing now; null if nothing is in the way, or if the lines do not tell.
   * @param {State} state
   * @returns {Reason | null}
   */
  function blockingReason(state) {
    const leaders = upNodes(state).filter(({ role, term }) => role === 'LEADER' && term === fold.leader(state).term);
    if (leaders.length > 1 && !state.student) return because(`Term ${leaders[0].term} has ${leaders.length} leaders: ${ids(leaders)}.`);
    if (upNodes(state).length < needs(state)) return noMajority(state);
    if (upNodes(state).some((node) => !node.known || !node.heard)) return null;
    const lead = currentLeader(state);
    return lead ? stalled(state, lead) : noLeader(state);
  }

  const blocker = (/** @type {State} */ state) => wordsOf(blockingReason(state));

  /**
   * An uncommitted string of this node that the leader does not have, or ''.
   * @param {State} state
   * @param {Node} node
   */
  function stranded(state, node) {
    const [lead, entry] = [currentLeader(state), uncommitted(state, node)];
    return entry?.w.includes('"') && lead?.term > entry.t && !fold.holds(state, lead, entry.i, entry.t) ? explain(state, entry) : '';
  }

  /**
   * Says that this node gets no heartbeats from this leader, if a reason is known; or returns ''.
   * @type {(state: State, node: Node, lead: Node | undefined) => string}
   */
  function noHeartbeats(state, node, lead) {
    const cause = lead && (!lead.up ? fold.absence(lead) : sentences.isBlocked(state, lead, node) && 'link cut');
    return cause ? `node_${node.id} receives no heartbeats from node_${lead.id} (${cause}).` : '';
  }

  /**
   * The pre-candidates that are cut off from a working leader. They retry often, so this names no single denial.
   * @param {State} state
   * @returns {Reason | null}
   */
  function cutOffPreCandidate(state) {
    const lead = currentLeader(state);
    const [node, ...others] = upNodes(state).filter((one) => isPre(one) && noHeartbeats(state, one, lead));
    if (!node) return null;
    if (others.length) return because(`${ids([node, ...others])} receive no heartbeats from node_${lead.id} (links cut), and ask for pre-votes.`);

    const cause = noHeartbeats(state, node, lead);
    const voters = Object.values(node.denials).filter((line) => sentences.citesLeader(line) && line.term === lead.term).map((line) => line.node);
    if (!voters.length) return because(cause, `node_${node.id} has timed out, and asks for pre-votes.`);

    const denial = `${sentences.names(voters)} denied node_${node.id}'s pre-vote request`;
    return { parts: [cause, `${denial}, because the leader was still active.`], hasDenial: true };
  }

  /**
   * What is worth explaining although the cluster works, or null.
   * @param {State} state
   * @returns {Reason | null}
   */
  function aside(state) {
    if (state.student) return null;

    const cutOff = cutOffPreCandidate(state);
    if (cutOff?.hasDenial) return cutOff;

    const [denial] = upNodes(state).flatMap(denials);
    if (denial) return { parts: [sentences.ofLine(denial)], hasDenial: true };

    const former = upNodes(state).find((node) => node.steppedDown);
    if (former) return because(steppedDown(former), stranded(state, former));

    const lost = state.nodes.map((/** @type {Node} */ node) => stranded(state, node)).find(Boolean);
    if (lost) return because(lost);
    if (state.notice) return because(explain(state, state.notice));
    if (cutOff) return cutOff;

    // A candidate of an older term learns of the leader from the next heartbeat.
    const node = candidates(state).find((one) => isPre(one) || one.term > currentLeader(state)?.term);
    return node ? because(candidacy(state, node)) : null;
  }

  /**
   * Who the leader is, or what keeps the cluster from committing.
   * @param {State} state
   */
  function status(state) {
    const lead = fold.leader(state);
    return blocker(state) || (lead ? `node_${lead.id} is the leader of term ${lead.term}.` : '');
  }

  /**
   * How a follower's log differs from the leader's, or ''.
   * @param {State} state
   * @param {Node} node
   */
  function lag(state, node) {
    const lead = currentLeader(state);
    const last = lead?.cells.at(-1);
    if (last && node.hasLog && !fold.holds(state, node, fold.end(lead), last.t)) {
      const why = obstacle(state, node, [lead, node], ENTRIES);
      return stranded(state, node) || `node_${node.id} lacks the leader's entry ${fold.end(lead)}${why && ` (${why})`}.`;
    }
    const next = fold.cell(node, node.commit + 1);
    return next && fold.isCommitted(state, node.commit + 1, next.t) ? `node_${node.id}'s commitIndex is ${node.commit}: the node has not learned from a leader that entry ${node.commit + 1} is committed.` : '';
  }

  /**
   * Explains one node.
   * @param {State} state
   * @param {Node} node
   * @returns {string}
   */
  function ofNode(state, node) {
    const name = `node_${node.id}`;
    if (isUnreachable(node)) return `${name} is unreachable, but may still be running.`;
    if (!node.up) return join(`${name} is down.`, !state.student && rule(state, 'Its disk must keep currentTerm, votedFor and the log.'), stranded(state, node));
    if (!node.known || !node.heard) return `The page receives no log output from ${name}.`;
    if (isCandidate(node)) return join(candidacy(state, node), denials(node)[0] && sentences.ofLine(denials(node)[0]));
    if (node.role === 'LEADER') {
      const head = `${name} is the leader of term ${node.term}.`;
      if (node !== currentLeader(state)) {
        // Only a bug gives the newest term a second leader.
        if (node.term >= state.top) return head;
        return `${name} still acts as the leader of term ${node.term}: it has not learned of term ${state.top}.`;
      }

      const reason = stalled(state, node);
      if (reason) return join(!reason.namesLeader && head, wordsOf(reason));
      return join(head, node.commit && `Its commitIndex is ${node.commit}.`);
    }
    const denial = upNodes(state).flatMap(denials).find((line) => line.node === node.id);
    const timer = node.timerOff ? `${name}'s timers are paused.` : node.high > 0 && `The arc shows ${name}'s election timeout: random in ${node.low / 1000}–${node.high / 1000} s, and reset by each heartbeat.`;
    return join(
      steppedDown(node) || `${name} is a follower${node.leader ? ` of node_${node.leader}` : ''}${state.student ? '' : ` in term ${node.term}`}.`,
      node.pausedUntil > state.at && `${name} is paused.`,
      (denial && sentences.ofLine(denial)) || (node.missing && `${name} lost the committed entry ${node.missing}, and cannot start an election without it.`) || lag(state, node)
        || noHeartbeats(state, node, state.nodes[node.leader - 1]) || timer,
    );
  }

  const why = { aside, blocker, blockingReason, isSplitVote, join, ofNode, severalCandidates, status };
  Object.assign(Page, { why });
})();
