// Explains the state of one node, when the reader clicks it. An example:
//
//   node_3 is a follower of node_1 in term 1. node_3 lacks the leader's entry 2 (link cut).
//
// why.js explains the whole cluster, and reuses some of these sentences. A function that has nothing to say returns ''.
//
// The *state* is what the log lines show of the cluster (fold.js). In it, a node's `commit` is its commitIndex, and its
// `leader` is the id of the leader that it knows, or 0. An entry is `{i, t, w}`: its index, its term and its text.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { candidates, cluster, entries, fold, lineKinds, phrases, sentences } = Page;
  const { currentDenials, describeCandidate, isCampaigning } = candidates;
  const { currentLeader, isObserved, isPaused, isUnreachable, majority, reachableFrom, upNodes, whyAbsent } = cluster;
  const { cell: entryAt, end: lastIndexOf, holds, isBlocked: losesAllMessages, isCommitted } = fold;
  const { hasClientString } = lineKinds;
  const { ifRulesAreShown, join, listWithReasons } = phrases;
  const { describeLine } = sentences;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  /**
   * @param {State} state
   * @param {Node} node
   * @returns {string}
   */
  function explainNode(state, node) {
    if (isUnreachable(node)) return `node_${node.id} is unreachable, but may still be running.`;
    if (!node.up) return explainDownNode(state, node);
    if (!isObserved(node)) return `The page receives no log output from node_${node.id}.`;
    if (isCampaigning(node)) return explainCandidate(state, node);
    if (node.role === 'LEADER') return explainLeader(state, node);
    return explainFollower(state, node);
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function explainDownNode(state, node) {
    // A node that runs a student's program needs no disk.
    const rule = 'Its disk must keep currentTerm, votedFor and the log.';
    const diskRule = state.student ? '' : ifRulesAreShown(state, rule);
    return join(`node_${node.id} is down.`, diskRule, describeStrandedEntry(state, node));
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function explainCandidate(state, node) {
    const progress = describeCandidate(state, node);
    const [denial] = currentDenials(node);
    return denial ? join(progress, describeLine(denial, state)) : progress;
  }

  // --- A leader

  /**
   * @param {State} state
   * @param {Node} node
   */
  function explainLeader(state, node) {
    const role = `node_${node.id} is the leader of term ${node.term}.`;

    if (node !== currentLeader(state)) {
      // `state.top` is the highest term of any node. Only a bug gives that term a second leader.
      if (node.term >= state.top) return role;
      return `node_${node.id} still acts as the leader of term ${node.term}: it has not learned of term ${state.top}.`;
    }

    const stall = explainStall(state, node);
    if (stall?.namesLeader) return join(...stall.sentences);
    if (stall) return join(role, ...stall.sentences);
    return node.hasCommit && node.commit > 0 ? `${role} Its commitIndex is ${node.commit}.` : role;
  }

  /**
   * Says what keeps the leader from committing, with the first of these that applies. Returns null if none does.
   * 1. The leader is paused.
   * 2. It has an uncommitted entry, whose explanation says what is missing.
   * 3. It cannot reach a majority, so its next entry would get stuck.
   * @param {State} state
   * @param {Node} leader
   * @returns {{sentences: string[], namesLeader: boolean} | null} `namesLeader`: the sentences say who the leader is
   */
  function explainStall(state, leader) {
    const role = `node_${leader.id} is the leader of term ${leader.term}`;
    if (isPaused(state, leader)) return { sentences: [`${role}, but it is paused.`], namesLeader: true };

    const entry = entries.mainUncommittedEntry(state, leader);
    if (entry) {
      const explanation = entries.explain(state, entry);
      // A no-op is usually the first entry of a new leader, so introduce that leader.
      if (entry.w === 'no-op') return { sentences: [`${role}.`, explanation], namesLeader: true };
      return { sentences: [explanation], namesLeader: false };
    }

    /** @type {Node[]} */
    const reachable = reachableFrom(state, leader);
    const available = reachable.filter((node) => !isPaused(state, node));
    if (available.length >= majority(state)) return null;

    const unavailable = state.nodes.filter((node) => !available.includes(node));
    /** @param {Node} node */
    const reasonOf = (node) => whyAbsent(state, node) || 'link cut';
    const sentence = `${role}, but has no majority without ${listWithReasons(unavailable, reasonOf)}.`;
    return { sentences: [sentence], namesLeader: true };
  }

  // --- A follower

  /**
   * @param {State} state
   * @param {Node} node
   */
  function explainFollower(state, node) {
    const pause = isPaused(state, node) ? `node_${node.id} is paused.` : '';
    return join(describeFollowerRole(state, node), pause, mainFactAboutFollower(state, node));
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function describeFollowerRole(state, node) {
    // A former leader keeps the line in which it stepped down, until it knows a leader again.
    if (node.steppedDown) return describeLine(node.steppedDown, state);

    const ofLeader = node.leader ? ` of node_${node.leader}` : '';
    // The lines of a student's program do not always show the current term.
    const inTerm = state.student ? '' : ` in term ${node.term}`;
    return `node_${node.id} is a follower${ofLeader}${inTerm}.`;
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function mainFactAboutFollower(state, node) {
    /** @type {Line[]} */
    const allDenials = upNodes(state).flatMap(currentDenials);
    const ownDenial = allDenials.find((line) => line.node === node.id);
    if (ownDenial) return describeLine(ownDenial, state);

    if (node.missing) {
      return `node_${node.id} lost the committed entry ${node.missing}, and cannot start an election without it.`;
    }

    const knownLeader = state.nodes.find(({ id }) => id === node.leader);
    return describeLogLag(state, node)
      || describeCommitLag(state, node)
      || describeMissingHeartbeats(state, node, knownLeader)
      || describeTimer(node);
  }

  /**
   * Says that the follower lacks the leader's last entry, if a line has shown the follower's log (`hasLog`). A stranded
   * entry takes precedence.
   * @param {State} state
   * @param {Node} node
   */
  function describeLogLag(state, node) {
    const leader = currentLeader(state);
    if (!leader || !node.hasLog) return '';

    const lastIndex = lastIndexOf(leader);
    const lastEntry = entryAt(leader, lastIndex);
    if (!lastEntry || holds(state, node, lastIndex, lastEntry.t)) return '';

    const strandedEntry = describeStrandedEntry(state, node);
    if (strandedEntry) return strandedEntry;

    const fact = `node_${node.id} lacks the leader's entry ${lastIndex}`;
    const obstacle = entries.replicationObstacle(state, leader, node, lastIndex);
    return obstacle ? `${fact} (${obstacle}).` : `${fact}.`;
  }

  /**
   * Explains a *stranded* entry of this node: a client's string from an earlier term that is uncommitted, and that the
   * leader lacks.
   * @param {State} state
   * @param {Node} node
   */
  function describeStrandedEntry(state, node) {
    const leader = currentLeader(state);
    const entry = entries.mainUncommittedEntry(state, node);
    if (!leader || !entry) return '';

    const { i: index, t: term, w: text } = entry;
    const isStranded = hasClientString(text) && term < leader.term && !holds(state, leader, index, term);
    return isStranded ? entries.explain(state, entry) : '';
  }

  /**
   * Says that the follower has a committed entry, but does not know of the commit. It may have known before a restart.
   * @param {State} state
   * @param {Node} node
   */
  function describeCommitLag(state, node) {
    const nextIndex = node.commit + 1;
    const nextEntry = entryAt(node, nextIndex);
    if (!node.hasCommit || !nextEntry || !isCommitted(state, nextIndex, nextEntry.t)) return '';

    const cause = `since its start, the node has not learned that entry ${nextIndex} is committed`;
    return `node_${node.id}'s commitIndex is ${node.commit}: ${cause}.`;
  }

  /**
   * Says that the node gets no heartbeats from this leader, if a reason for that is known.
   * @param {State} state
   * @param {Node} node
   * @param {Node | undefined} leader
   */
  function describeMissingHeartbeats(state, node, leader) {
    if (!leader) return '';

    const fact = `node_${node.id} receives no heartbeats from node_${leader.id}`;
    if (!leader.up) return `${fact} (${whyAbsent(state, leader)}).`;
    if (losesAllMessages(state, leader, node)) return `${fact} (link cut).`;
    return '';
  }

  /**
   * Says that the node's timers are paused, or else explains its election timer, which is drawn as an arc around it.
   * @param {Node} node
   */
  function describeTimer({ id, timerOff, low: shortestMs, high: longestMs }) {
    if (timerOff) return `node_${id}'s timers are paused.`;

    // The range is 0 until a line has shown it.
    if (!longestMs) return '';

    const range = `${shortestMs / 1000}–${longestMs / 1000} s`;
    return `The arc shows node_${id}'s election timeout: random in ${range}, and reset by each heartbeat.`;
  }

  const whyNode = { describeMissingHeartbeats, describeStrandedEntry, explainNode, explainStall };
  Object.assign(Page, { whyNode });
})();
