// Says in a short sentence what one log line did, such as "node_2 voted for node_1 in term 1." These sentences appear
// at the top of the page. why.js explains the resulting state.
//
// Every parsed line has a `kind`, and the `node`, `term` and `role` of the node that logged it. `peer` is the other
// node that the line is about. The remaining fields depend on the kind: see client/page/event_kinds.rs.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, fold, lasted, lineKinds, meaning, phrases } = Page;
  const { isCutOff, isLinkCut } = cluster;
  const { isBlocked: losesAllMessages, leader: newestLeader, trouble: linkFault } = fold;
  const { hasClientString, isNetworkFault, isPause, isRejection, lastEntryOf, stoppedNodeId } = lineKinds;
  const { hasTimer: reportsTimeLeft, reason: formatReason, timerLeft: formatTimeLeft } = meaning;
  const { isOrAre, listIds, listNodes, shorten } = phrases;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {{a: Node, b: Node}} Link the connection between two nodes, in both directions
   */

  /**
   * Says what this line did. The cases, in the order in which they are tested:
   * 1. a client's request, or the answer to it: "A client asked node_1 to append "x"."
   * 2. a fault of the network: "The link from node_1 to node_2 is cut."
   * 3. a crash: "node_3 stopped."
   * 4. an action of a node: "node_2 voted for node_1 in term 1."
   * Returns '' if there is no sentence for the line, as for a command of a simulation.
   * @param {Line} line
   * @param {State} state after the line
   * @param {number[]} nodeIds all nodes that did the same, if the sentence is to cover several lines
   * @returns {string}
   */
  function describeLine(line, state, nodeIds = [line.node]) {
    if (line.kind === 'send') return describeClientLine(line);
    if (isRejection(line)) return describeRejection(line.node, line.notice.string, line.notice.leader);

    const effect = effectOnMessages(line);
    if (effect) return `Messages from node_${line.node} to ${listIds(line.peers)} are ${effect}.`;
    if (isNetworkFault(line)) return describeNetwork(state);

    // A 'peer' line may show a stop too, but it is about a connection.
    const stoppedId = stoppedNodeId(line);
    if (stoppedId && line.kind !== 'peer') return `node_${stoppedId} ${stopVerb(line)}.`;

    // The remaining sentences are about a node. In the web server's own lines, `node` is 0.
    if (!line.node) return '';
    if (line.kind === 'voteSelf' && nodeIds.length > 1) {
      return `${listIds(nodeIds)} timed out, and started elections in term ${line.term}. Each voted for itself.`;
    }
    // With a pre-vote, the timeout is an earlier step.
    if (line.kind === 'voteSelf' && !state.student && !state.nodes[line.node - 1].preVote) {
      return `node_${line.node} timed out, ${actionOf(line)}.`;
    }

    const action = actionOf(line);
    if (action) return `${listIds(nodeIds)} ${action}.`;

    // If the nodes run a student's program, the other lines get the short label that the ladder (ladder.js) shows.
    return state.student ? `node_${line.node}: ${meaning.short(line)}.` : '';
  }

  // --- Clients

  /**
   * Describes a client's request, or the reply to it. Only in a simulation is it known which node got the request.
   * @param {Line} line
   */
  function describeClientLine({ state: progress, words: request, peer: receiverId, notice: rejection }) {
    if (progress === 'asked') {
      const receiver = receiverId ? `node_${receiverId}` : 'the cluster';
      // A bare string is to be appended. Other requests begin with their own verb, such as `put`.
      const verb = request[0] === '"' ? 'append ' : '';
      return `A client asked ${receiver} to ${verb}${shorten(request)}.`;
    }
    if (receiverId && rejection) return describeRejection(receiverId, request, rejection.leader);
    if (progress === 'ok') return `The client got a confirmation for ${shorten(request)}.`;
    return `The client got no confirmation for ${shorten(request)}.`;
  }

  /**
   * @param {number} nodeId the node that has rejected a client's request, because it was not the leader
   * @param {string} request
   * @param {number | undefined} leaderId the leader, if the node knew one
   */
  function describeRejection(nodeId, request, leaderId) {
    const name = `node_${nodeId}`;
    const reaction = leaderId ? `redirected the client to node_${leaderId}` : 'knew of no leader';
    return `${name} did not store ${shorten(request)}: ${name} was not the leader, and ${reaction}.`;
  }

  // --- Faults

  /**
   * Completes "Messages are …" for a fault that delays, drops or holds messages. Returns '' for any other line.
   * @param {Line} line
   */
  function effectOnMessages({ kind, does: faultType, by: amount }) {
    if (kind !== 'fault') return '';

    switch (faultType) {
      case 'delay': return `delayed by ${amount}`;
      case 'loss': return `dropped at a rate of ${amount}`;
      case 'hold': return 'held';
      default: return '';
    }
  }

  /**
   * Summarises all links in one sentence. A cut takes precedence over the other faults.
   * @param {State} state
   */
  function describeNetwork(state) {
    const cutOffNodes = state.nodes.filter((node) => isCutOffBothWays(state, node));
    if (cutOffNodes.length === state.nodes.length) return 'All links are cut.';

    const links = allLinks(state);
    const cutLinks = links.filter(({ a, b }) => isLinkCut(state, a, b));
    const otherCutLinks = cutLinks.filter(({ a, b }) => !cutOffNodes.includes(a) && !cutOffNodes.includes(b));
    if (cutOffNodes.length > 0 && otherCutLinks.length === 0) {
      return `${listNodes(cutOffNodes)} ${isOrAre(cutOffNodes)} cut off from the others.`;
    }
    if (cutLinks.length > 0) return describeCutLinks(state, cutLinks);

    const hasFaultyLink = links.some(({ a, b }) => linkFault(state, a.id, b.id) || linkFault(state, b.id, a.id));
    if (hasFaultyLink) return 'A link delays, holds or drops messages.';
    return state.nodes.every((node) => node.up) ? 'All links work.' : 'All links between running nodes work.';
  }

  /**
   * Returns true if the node can neither send nor receive, because of cut links. A stopped node sends nothing.
   * @param {State} state
   * @param {Node} node
   */
  function isCutOffBothWays(state, node) {
    /** @type {(from: Node, to: Node) => boolean} */
    const canSend = (from, to) => from !== to && from.up && !losesAllMessages(state, from, to);
    return isCutOff(state, node) && !state.nodes.some((peer) => canSend(node, peer) || canSend(peer, node));
  }

  /**
   * Returns each pair of nodes once.
   * @param {State} state
   * @returns {Link[]}
   */
  function allLinks({ nodes }) {
    const links = [];
    for (const a of nodes) {
      for (const b of nodes) {
        if (a.id < b.id) links.push({ a, b });
      }
    }
    return links;
  }

  /**
   * Names the links if that takes few words, and otherwise counts them.
   * @param {State} state
   * @param {Link[]} links are cut in at least one direction
   */
  function describeCutLinks(state, links) {
    const { nodes } = state;
    const senders = nodes.filter((from) => nodes.some((to) => losesAllMessages(state, from, to)));
    const receivers = nodes.filter((to) => nodes.some((from) => losesAllMessages(state, from, to)));

    const isOneWay = senders.every((from) => receivers.every((to) => losesAllMessages(state, from, to)));
    if (isOneWay) {
      const noun = links.length > 1 ? 'links' : 'link';
      return `The ${noun} from ${listNodes(senders)} to ${listNodes(receivers)} ${isOrAre(links)} cut.`;
    }

    if (links.length === 1) return `The link between ${listNodes(senders)} is cut.`;
    return `${links.length} links are cut in at least one direction.`;
  }

  /**
   * Says that a node has stopped, and mentions it if that node was the leader.
   * @param {Line} line shows that a node has stopped, or seems to have
   * @param {State} stateBefore
   */
  function describeCrash(line, stateBefore) {
    const id = stoppedNodeId(line);
    const wasLeader = newestLeader(stateBefore)?.id === id;
    const subject = wasLeader ? `The leader, node_${id},` : `node_${id}`;
    return `${subject} ${stopVerb(line)}.`;
  }

  /**
   * A node whose host name does not resolve may still be running, so it is only called unreachable.
   * @param {Line} line shows that a node has stopped, or seems to have
   */
  function stopVerb(line) {
    return line.unresolved ? 'became unreachable' : 'stopped';
  }

  // --- Actions of a node

  /**
   * Says what the node did, without a subject: "voted for node_1". The past tense fits one node as well as several.
   * Returns '' if there is no phrase for the line.
   * @param {Line} line
   * @returns {string}
   */
  function actionOf(line) {
    const { term } = line;
    const peer = `node_${line.peer}`;

    switch (line.kind) {
      case 'start': return term ? `restarted in term ${term}, in the follower state` : 'started in the follower state';
      case 'peer': return describeConnection(line);
      case 'fault': return isPause(line) ? `was paused for ${lasted(line.by)}` : '';

      // Elections
      case 'state': return describeRoleChange(line);
      case 'term': return describeTermChange(line);
      case 'askedAgain': return 'retried the pre-vote';
      case 'voteSelf': return `started an election in term ${term}, and voted for itself`;
      case 'granted': return describeVote(line);
      case 'denied': return describeDenial(line);
      case 'received': return describeVoteCount(line);
      case 'refused': return `received a denial from ${peer}`;

      // Replication
      case 'beatSent': return 'sent a heartbeat';
      case 'beatHeard': return `received a heartbeat from ${peer}`;
      case 'append': return describeAppend(line);
      case 'replicated': return describeReplicaCount(line);
      case 'commit': return describeCommit(line);
      case 'truncate': return describeTruncation(line);

      // Only nodes that run a student's program have these lines. `words` is the client's string, or ''.
      case 'passes': return line.words ? `sent ${shorten(line.words)} to the others` : '';
      case 'took': return describeAnswer(line);

      default: return '';
    }
  }

  /**
   * Returns '' for a failed attempt to connect, because there may have been no connection to lose.
   * @param {Line} line
   */
  function describeConnection({ state, peer }) {
    if (state === 'connected') return `connected to node_${peer}`;
    return state === 'lost' ? `lost the connection to node_${peer}` : '';
  }

  /** @param {Line} line */
  function describeRoleChange(line) {
    switch (line.role) {
      case 'FOLLOWER': {
        const verb = line.oldRole === 'LEADER' ? 'stepped down' : 'became a follower';
        return `${verb}: ${formatReason(line)}`;
      }
      case 'PRE-CAND': return 'timed out, and asked whether the others would vote (pre-vote)';
      case 'CANDIDATE': return `started an election in term ${line.term}`;
      case 'LEADER': return `became the leader of term ${line.term}`;
      default: return '';
    }
  }

  /** @param {Line} line */
  function describeTermChange(line) {
    const action = `moved to term ${line.term}`;
    if (!reportsTimeLeft(line)) return action;
    return `${action}, ${formatTimeLeft(line)} before its own election timeout`;
  }

  /** @param {Line} line */
  function describeVote({ pre: isPreVote, peer, term, call: studentCall }) {
    if (isPreVote) return `would vote for node_${peer}`;

    // The line of a student's node has the highest term so far, which may not be that of the request.
    return studentCall ? `voted for node_${peer}` : `voted for node_${peer} in term ${term}`;
  }

  /** @param {Line} line */
  function describeDenial(line) {
    // Such as "denied node_1's pre-vote request". Not every line says `why`.
    const action = `denied ${meaning.request(line.peer, line)}`;
    return line.why ? `${action}: ${formatReason(line)}` : action;
  }

  /** @param {Line} line */
  function describeVoteCount({ votes, size: clusterSize, pre: isPreVote }) {
    const noun = isPreVote ? 'pre-votes' : 'votes';
    const action = `counted ${votes} of ${clusterSize} ${noun}`;
    return votes > clusterSize / 2 ? `${action}: a majority` : action;
  }

  /** @param {Line} line */
  function describeAppend(line) {
    // A follower's line has the id of the leader in `source`.
    if (line.source) return `appended ${nameLastEntry(line)} from the leader`;

    const { i: index, w: text } = lastEntryOf(line);
    const entry = text === 'no-op' ? 'a no-op' : nameLastEntry(line);
    return `appended ${entry} at index ${index}`;
  }

  /** @param {Line} line */
  function describeReplicaCount({ copies, size: clusterSize, last: { i: index, t: entryTerm }, term: leaderTerm }) {
    const action = `counted ${copies} of ${clusterSize} replicas of entry ${index}`;

    // A majority of replicas commits an entry only if it is of the leader's own term (§5.4.2).
    if (entryTerm !== leaderTerm) return `${action}, which is from term ${entryTerm}`;
    return copies > clusterSize / 2 ? `${action}: a majority` : action;
  }

  /** @param {Line} line */
  function describeCommit(line) {
    const entry = nameLastEntry(line);
    return line.role === 'LEADER' ? `committed ${entry}` : `learned that ${entry} is committed`;
  }

  /**
   * Names the last of the entries that a line appends or commits.
   * @param {Line} line
   */
  function nameLastEntry(line) {
    const { i: index, w: text } = lastEntryOf(line);
    if (text === 'no-op') return 'the no-op';
    if (!hasClientString(text)) return `entry ${index}`;

    // A write to a key begins with its own verb, such as `append-to`.
    return text[0] === '"' ? shorten(text) : `the command ${shorten(text)}`;
  }

  /** @param {Line} line */
  function describeTruncation({ first: { i: firstIndex }, words: strings }) {
    const quote = strings ? ` (${shorten(strings)})` : '';
    return `deleted its entries from index ${firstIndex} on${quote}: they conflict with the leader's log`;
  }

  /**
   * A student's node has answered a call that brought it a string, from another node or from a client.
   * @param {Line} line
   */
  function describeAnswer({ words: string, peer: callingNodeId, yes: isAccepted }) {
    if (!string) return '';
    if (!callingNodeId) return isAccepted ? 'replied True to the client' : 'replied False to the client';
    return isAccepted ? `accepted ${shorten(string)}` : `rejected ${shorten(string)}`;
  }

  const sentences = { actionOf, describeCrash, describeLine, describeNetwork };
  Object.assign(Page, { sentences });
})();
