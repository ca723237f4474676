// Answers questions about the state of the cluster: who is the leader, which links work, and why has a message not
// arrived? The page's explanations are built on these answers.
//
// fold.js computes the *state* from the log lines of the nodes. It includes the faults that the reader has injected: a
// node can be paused, and a link can be cut, or drop, delay or hold messages. The messages in flight are known only in
// a simulation. The page does not notice a node that has started with the data of another cluster.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, meaning, messages } = Page;
  const { absence: downOrUnreachable, isBlocked: losesAllMessages, leader: newestLeader, trouble: linkFault } = fold;
  /**
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {{from: Node, to: Node}} Link one direction of the connection between two nodes
   * @typedef {(message: import('./types.js').Message) => boolean} MessageTest
   */

  // --- Nodes

  /**
   * Returns how many nodes are a majority.
   * @param {State} state
   */
  function majority(state) {
    // The size is 0 until a line has told it.
    const clusterSize = state.size || state.nodes.length;
    return Math.floor(clusterSize / 2) + 1;
  }

  /** @param {State} state */
  function upNodes(state) {
    return state.nodes.filter((node) => node.up);
  }

  /**
   * Returns the leader of the newest term, unless so many nodes are in later terms that it has no majority left.
   * @param {State} state
   * @returns {Node | undefined}
   */
  function currentLeader(state) {
    const leader = newestLeader(state);
    if (!leader) return undefined;
    // If the nodes run a student's program, their lines do not always show their current terms.
    if (state.student) return leader;

    const possibleFollowers = state.nodes.filter((node) => node.term <= leader.term);
    return possibleFollowers.length >= majority(state) ? leader : undefined;
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function isPaused({ at: now }, node) {
    return node.pausedUntil > now;
  }

  /**
   * Returns true if the node counts as down only because its host name does not resolve. It may still be running.
   * @param {Node} node
   */
  function isUnreachable(node) {
    return !node.up && Boolean(node.downLine?.unresolved);
  }

  /**
   * Returns true if the page is receiving the node's log lines, so that it knows the node's present state.
   * @param {Node} node
   */
  function isObserved({ known: hasSentLines, heard: isConnectedToPage }) {
    return hasSentLines && isConnectedToPage;
  }

  /**
   * Returns 'down', 'unreachable' or 'paused'; or '' if the node is working.
   * @param {State} state
   * @param {Node} node
   * @returns {string}
   */
  function whyAbsent(state, node) {
    if (!node.up) return downOrUnreachable(node);
    return isPaused(state, node) ? 'paused' : '';
  }

  // --- Links

  /**
   * Returns true if the link between two nodes loses all messages, in at least one direction.
   * @param {State} state
   * @param {Node} a
   * @param {Node} b
   * @returns {boolean}
   */
  function isLinkCut(state, a, b) {
    return losesAllMessages(state, a, b) || losesAllMessages(state, b, a);
  }

  /**
   * Returns true if the node has links, and each of them is cut in at least one direction.
   * @param {State} state
   * @param {Node} node
   */
  function isCutOff(state, node) {
    const peers = state.nodes.filter((peer) => peer !== node);
    return state.nodes.length > 1 && peers.every((peer) => isLinkCut(state, node, peer));
  }

  /**
   * Returns the running nodes with which this node can exchange messages, including itself.
   * @param {State} state
   * @param {Node} node
   */
  function reachableFrom(state, node) {
    return upNodes(state).filter((peer) => peer === node || !isLinkCut(state, node, peer));
  }

  // --- Messages

  /**
   * Returns a message of this term that is in flight on this link, if one is known.
   * @param {State} state
   * @param {Link} link
   * @param {MessageTest} isWanted
   * @param {number} term
   */
  function findInFlight(state, { from, to }, isWanted, term) {
    for (const message of state.messages ?? []) {
      const isOnLink = message.from === from.id && message.to === to.id;
      if (isOnLink && messages.termOf(message) === term && isWanted(message)) return message;
    }
    return undefined;
  }

  /**
   * Says why a request of `requester` has not reached `peer`, such as 'link cut'. Returns '' if no reason is known.
   * @param {State} state
   * @param {Node} requester
   * @param {Node} peer
   * @param {MessageTest} isRequest
   */
  function requestObstacle(state, requester, peer, isRequest) {
    const link = { from: requester, to: peer };
    const request = findInFlight(state, link, isRequest, requester.term);
    if (!request) return peerOrLinkFault(state, peer, link);

    // `meaning.message` returns the symbol and the name of a message, such as '?' and 'RequestVote'.
    const [, messageName] = meaning.message(request.text);
    return `${messageName} in flight`;
  }

  /**
   * Says why the reply of `peer` has not reached `requester`. Returns '' if no reason is known.
   * @param {State} state
   * @param {Node} requester
   * @param {Node} peer
   * @param {MessageTest} isReply
   */
  function replyObstacle(state, requester, peer, isReply) {
    const link = { from: peer, to: requester };
    if (findInFlight(state, link, isReply, requester.term)) return 'reply in flight';
    return peerOrLinkFault(state, peer, link);
  }

  /**
   * Says what is wrong with the peer, or else with the link. Returns '' if both work.
   * @param {State} state
   * @param {Node} peer
   * @param {Link} link
   */
  function peerOrLinkFault(state, peer, { from, to }) {
    const absence = whyAbsent(state, peer);
    if (absence) return absence;
    if (losesAllMessages(state, from, to)) return 'link cut';

    const fault = linkFault(state, from.id, to.id);
    if (!fault) return '';
    if (fault.kind === 'loss') return 'link drops messages';
    return from.hold[to.id] ? 'messages held' : 'link delayed';
  }

  const cluster = {
    currentLeader, findInFlight, isCutOff, isLinkCut, isObserved, isPaused, isUnreachable, majority, reachableFrom,
    replyObstacle, requestObstacle, upNodes, whyAbsent,
  };
  Object.assign(Page, { cluster });
})();
