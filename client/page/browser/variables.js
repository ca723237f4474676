// Finds the values of votedFor, commitIndex, matchIndex and nextIndex (Figure 2), for the table of the logs (logs.js).
//
// Between two commands of a simulation, the state has the real `variables` of the nodes. Otherwise the page has only
// the log lines (fold.js), and shows a value only if they determine it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, fold } = Page;
  const { isObserved, isUnreachable } = cluster;
  /**
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {{text: string, tooltip: string}} Cell
   */

  const NONE = { text: '–', tooltip: '' };
  const NO_LINE = { text: '?', tooltip: 'the page has no line that shows the present value' };
  const NOT_LOGGED = { text: '?', tooltip: 'a leader does not log which entries it sends, or which are rejected' };

  /**
   * Returns the four cells in the row of a node.
   * @param {State} state
   * @param {Node} node
   */
  function variablesOf(state, node) {
    return { voted: votedFor(state, node), commit: commitIndex(node), ...indexesAtLeader(state, node) };
  }

  /**
   * @param {number} value
   * @returns {Cell}
   */
  function known(value) {
    return { text: String(value), tooltip: '' };
  }

  /**
   * Returns true if the node may be running, and the page is not receiving its lines.
   * @param {Node} node
   */
  function mayChangeUnseen(node) {
    return node.up ? !isObserved(node) : isUnreachable(node);
  }

  /**
   * @param {State} state
   * @param {Node} node
   */
  function votedFor(state, node) {
    const real = state.variables?.[node.id - 1];
    if (real) return real.votedFor ? known(real.votedFor) : NONE;

    if (node.votedFor === null || mayChangeUnseen(node)) return NO_LINE;
    if (node.votedFor === 0) return NONE;

    // No line shows the vote on the disk, and a node with a bug may not have stored it.
    const isOnlyOnDisk = !node.up || !node.hasVoted;
    return isOnlyOnDisk && state.factsOnly ? NO_LINE : known(node.votedFor);
  }

  /** @param {Node} node */
  function commitIndex(node) {
    if (mayChangeUnseen(node)) return NO_LINE;
    // commitIndex is volatile, so a stopped node has none.
    if (!node.up) return NONE;
    return node.hasCommit ? known(node.commit) : NO_LINE;
  }

  /**
   * Returns the newest leader's matchIndex and nextIndex for this node.
   * @param {State} state
   * @param {Node} node
   */
  function indexesAtLeader(state, node) {
    const leader = fold.leader(state);
    if (!leader || leader === node) return { match: NONE, next: NONE };
    if (mayChangeUnseen(leader)) return { match: NO_LINE, next: NO_LINE };

    const real = state.variables?.[leader.id - 1].followers.find(({ id }) => id === node.id);
    if (real) return { match: known(real.matchIndex), next: known(real.nextIndex) };

    const matchIndex = fold.matchIndex(leader, node.id);
    const nextIndex = fold.nextIndex(state, leader, node.id);
    return {
      match: matchIndex === null ? NO_LINE : known(matchIndex),
      next: nextIndex === null ? NOT_LOGGED : known(nextIndex),
    };
  }

  Object.assign(Page, { variablesOf });
})();
