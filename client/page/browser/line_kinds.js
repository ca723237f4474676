// Classifies the parsed log lines for the scripts that explain them. client/page/event_kinds.rs defines the kinds of
// a node's lines, and the fields of each. note.rs and play.rs add the server's own kinds. An example, in which node_1
// delays its messages to node_2:
//
//   { kind: 'fault', node: 1, term: 3, role: 'LEADER', does: 'delay', peers: [2], by: '500ms' }
(() => {
  const { Page } = /** @type {any} */ (window);
  /** @typedef {import('./types.js').Line} Line */

  // The faults that affect links. `hold` keeps messages back, and `flow` releases them.
  const NETWORK_FAULTS = ['cut', 'delay', 'loss', 'hold', 'flow', 'heal'];

  /**
   * Returns the id of the node that has stopped according to this line, or null.
   * @param {Line} line
   */
  function stoppedNodeId(line) {
    if (line.kind === 'fault') return line.does === 'crash' ? line.node : null;

    // Another node, or the web server, has noticed that `peer` has stopped.
    return line.isStop ? line.peer : null;
  }

  /**
   * Returns true if the line begins a pause of a node. The end of a pause is logged as a pause of 0 ms.
   * @param {Line} line
   */
  function isPause({ kind, does: faultType, by: milliseconds }) {
    return kind === 'fault' && faultType === 'pause' && milliseconds > 0;
  }

  /**
   * Returns true if the line injects or removes a fault of a link. A `heal` with no link to heal has `keepsLinks`.
   * @param {Line} line
   */
  function isNetworkFault({ kind, does: faultType, keepsLinks }) {
    return kind === 'fault' && NETWORK_FAULTS.includes(faultType) && !keepsLinks;
  }

  /**
   * Returns true if a `heal` is known to change nothing. A partition begins with a `heal` of every node, in case some
   * links are cut already.
   * @param {Line} heal
   * @param {import('./types.js').State} state before that line
   */
  function isNeedlessHeal(heal, state) {
    const { firstLine, timerOff } = state.nodes[heal.node - 1];
    const knowsAllFaults = firstLine?.kind === 'start' && !state.gaps;
    return knowsAllFaults && heal.keepsLinks && !timerOff;
  }

  /**
   * Returns true if the line makes a link lose all messages.
   * @param {Line} line
   */
  function cutsLink({ does: faultType, by: amount }) {
    return faultType === 'cut' || (faultType === 'loss' && amount === '100%');
  }

  /**
   * Returns true if the node becomes the leader in this line.
   * @param {Line} line
   */
  function isElected(line) {
    return line.kind === 'state' && line.role === 'LEADER';
  }

  /**
   * Returns true if a pre-vote was denied because the voter has an active leader, or is the leader itself.
   * @param {Line} denial
   */
  function citesActiveLeader({ pre: isPreVote, reason }) {
    return isPreVote && ['leads', 'heardLeader'].includes(reason?.type);
  }

  /**
   * Returns true if the line shows that a node has rejected a client's request.
   * @param {Line} line
   */
  function isRejection(line) {
    // A 'send' line is the client's view. Only in a simulation does it name the node that got the request, in `peer`.
    if (line.kind === 'send') return line.state === 'failed' && line.peer > 0;

    // A node that is not the leader logs a notice with the rejected string.
    return Boolean(line.notice?.string);
  }

  /**
   * Returns the last of the entries that a line appends or commits, as `{i, t, w}`: its index, term and text.
   * @param {Line} line
   */
  function lastEntryOf({ last: { i: index, t: term }, end: text }) {
    return { i: index, t: term, w: text };
  }

  /**
   * Returns true if the text of an entry has a client's string, which is in quotes. The text `no-op` has none.
   * @param {string} entryText
   */
  function hasClientString(entryText) {
    return entryText.includes('"');
  }

  const lineKinds = {
    citesActiveLeader, cutsLink, hasClientString, isElected, isNeedlessHeal, isNetworkFault, isPause, isRejection,
    lastEntryOf, stoppedNodeId,
  };
  Object.assign(Page, { lineKinds });
})();
