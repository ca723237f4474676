// Explains an entry of the logs: is it committed, what does it wait for, or where has it gone? why.js uses this, and
// so does a click on an entry.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, meaning, sentences } = Page;
  const { clipped, isBlocked, names } = sentences;
  /**
   * @typedef {any} Node see fold.js
   * @typedef {{i: number, t: number, w?: string}} Id the index, term and text of an entry. The text matters if a bug
   * gives a term two leaders, because then two different entries can have the same index and term.
   *
   * A state of fold.js, with two optional members. `messages`: those in flight, if they are known. `factsOnly`: leave
   * out what follows from the rules of Raft, because the nodes may have a bug, or the reader is to find it out.
   * @typedef {any} State
   */

  // The messages that bring entries to a follower.
  const ENTRIES = /^append-entries [^"]*entries=[1-9]|^install-snapshot /;

  const needs = (/** @type {State} */ state) => Math.floor((state.size || state.nodes.length) / 2) + 1;
  const rule = (/** @type {State} */ state, /** @type {string} */ words) => (state.factsOnly ? '' : words);
  const ids = (/** @type {Node[]} */ nodes) => names(nodes.map(({ id }) => id));

  /**
   * A message of this term that is in flight on this link, if the messages are known.
   * @param {State} state
   * @param {[Node, Node]} link
   * @param {RegExp} kind matches the text of the message
   * @param {number} term
   */
  function inFlight(state, [from, to], kind, term) {
    /** @type {{from: number, to: number, text: string}[]} */
    const messages = state.messages ?? [];
    const onLink = messages.filter((message) => message.from === from.id && message.to === to.id);
    return onLink.find(({ text }) => kind.test(text) && text.split(' ')[1] === `term=${term}`);
  }

  /**
   * Why a message has not got from one node to the other, or '' if no reason is known. `peer` is the one of them that
   * the sentence names.
   * @param {State} state
   * @param {Node} peer
   * @param {[Node, Node]} link
   * @param {RegExp} kind matches the text of the message
   */
  function obstacle(state, peer, [from, to], kind) {
    const sent = inFlight(state, [from, to], kind, (from === peer ? to : from).term);
    if (sent) return `${from === peer ? 'reply' : meaning.message(sent.text)[1]} in flight`;
    if (!peer.up) return fold.absence(peer);
    if (peer.pausedUntil > state.at) return 'paused';
    if (isBlocked(state, from, to)) return 'link cut';
    const trouble = fold.trouble(state, from.id, to.id);
    return !trouble ? '' : trouble.kind === 'loss' ? 'link drops messages' : from.hold[to.id] ? 'messages held' : 'link delayed';
  }

  /**
   * `node_1 and node_3 (down), node_2 (link cut), node_4 (up)`
   * @param {Node[]} nodes
   * @param {(node: Node) => string} why
   */
  function grouped(nodes, why) {
    const whys = nodes.map(why).map((one, _, all) => one || (all.some(Boolean) ? 'up' : ''));
    return [...new Set(whys)].map((one) => `${ids(nodes.filter((_, n) => whys[n] === one))}${one && ` (${one})`}`).join(', ');
  }

  /**
   * The leader of the newest term, unless so many nodes are in later terms that it has no majority left.
   * @param {State} state
   * @returns {Node | undefined}
   */
  function currentLeader(state) {
    const lead = fold.leader(state);
    const later = state.nodes.filter((/** @type {Node} */ node) => node.term > lead?.term).length;
    return state.student || state.nodes.length - later >= needs(state) ? lead : undefined;
  }

  /**
   * The entry of this node that a reader waits for: its first uncommitted string, or else its last uncommitted no-op.
   * @param {State} state
   * @param {Node} node
   * @returns {Required<Id> | undefined}
   */
  function uncommitted(state, node) {
    const all = node.cells.map((/** @type {any} */ { t, w }, /** @type {number} */ n) => ({ i: node.first + n, t, w }));
    const open = all.filter((/** @type {any} */ { i, t, w }) => w && i > node.commit && !fold.isCommitted(state, i, t) && fold.isKnown(state, i, t));
    return open.find((/** @type {any} */ { w }) => w.includes('"')) || open.at(-1);
  }

  /** @type {(state: State, id: Id) => Node[]} */
  function holdersOf(state, { i, t, w }) {
    return state.nodes.filter((/** @type {Node} */ node) => fold.holds(state, node, i, t) && (!w || (fold.cell(node, i)?.w || w) === w));
  }

  /**
   * The other nodes that may have an entry, because the lines do not show their logs.
   * @type {(state: State, holders: Node[]) => Node[]}
   */
  const possibleHolders = (state, holders) => state.nodes.filter((/** @type {Node} */ node) => !holders.includes(node) && !fold.isLogKnown(node));

  /** @type {(state: State, holders: Node[], atLeast?: string) => string} `2 of 3`, or `at least 2 of 3` */
  const copies = (state, holders, atLeast = 'at least ') => `${possibleHolders(state, holders).length ? atLeast : ''}${holders.length} of ${state.nodes.length}`;

  /**
   * Names the nodes that lack an entry, and why.
   * @param {State} state
   * @param {Node[]} holders
   */
  function missing(state, holders) {
    const lead = currentLeader(state);
    const lacking = state.nodes.filter((/** @type {Node} */ node) => !holders.includes(node) && fold.isLogKnown(node));
    const unknown = ids(possibleHolders(state, holders));
    const senders = holders.includes(lead) ? [lead] : holders.filter(({ up }) => up);
    const why = (/** @type {Node} */ node) => {
      const all = senders.map((sender) => obstacle(state, node, [sender, node], ENTRIES));
      return !node.up ? fold.absence(node) : all.every((one) => one === all[0]) ? all[0] || '' : '';
    };
    return (lacking.length ? ` Missing on ${grouped(lacking, why)}.` : '') + (unknown && ` The page cannot tell whether it is on ${unknown}.`);
  }

  /**
   * Says where a later term has the string of this entry, which a client has probably sent again; or returns ''.
   * @param {State} state
   * @param {{t: number, w: string}} entry
   */
  function copyOf(state, { t, w }) {
    for (const { cells, first } of w.includes('"') ? state.nodes : []) {
      const n = cells.findIndex((/** @type {any} */ cell) => cell.t > t && cell.w === w);
      if (n >= 0) return ` The same string was ${fold.isCommitted(state, first + n, cells[n].t) ? 'committed' : 'appended again'} at index ${first + n}.`;
    }
    return '';
  }

  /**
   * The record of how this entry was overwritten or skipped, if there is one: see fold.js.
   * @type {(state: State, id: Id) => any}
   */
  function fateOf(state, { i, t, w }) {
    const fate = fold.fateOf(state, i, t);
    const isOfRival = w && fate?.line && fate.w && fate.w !== w;
    return isOfRival ? undefined : fate;
  }

  /** @param {any} fate of an overwritten entry: see fold.js */
  const overwrote = ({ line }) => `node_${line.source || line.reason?.node}, the leader of term ${line.term}, overwrote it`;

  /**
   * An uncommitted entry that a leader has overwritten on at least one node.
   * @param {State} state
   * @param {any} fate see fold.js
   * @param {string} subject
   * @param {Node[]} holders
   */
  function overwritten(state, fate, subject, holders) {
    const { i, t, w, line, had } = fate;
    const soFar = `${subject} from term ${t} is not committed. ${overwrote(fate)} on node_${line.node}`;
    if (holders.length) return `${soFar}, but it remains on ${ids(holders)}.`;

    // A message in flight can bring the entry back, until a later term has committed a log without it.
    const isFinal = Object.keys(state.committed).some((term) => Number(term) > t);
    if (!isFinal || possibleHolders(state, holders).length) return `${soFar}.${copyOf(state, fate)}`;

    // Without all later entries, a copy cannot be ruled out.
    const isLost = w.includes('"') && state.nodes.every((/** @type {Node} */ node) => node.first <= i);
    const next = copyOf(state, fate) || (isLost ? rule(state, ' The client must send it again.') : '');
    const link = had.length < needs(state) ? ': only' : ', although';
    return `${subject} was never committed${link} ${names(had)} had it. ${overwrote(fate)}.${next}`;
  }

  /**
   * Names the followers that have the entry at index `i` although the leader does not know that; or returns ''.
   * @type {(state: State, i: number, lead: Node, holders: Node[]) => string}
   */
  function unacknowledged(state, i, lead, holders) {
    const silent = holders.filter((node) => node !== lead && !(lead.match[node.id] >= i));
    if (holders.length - silent.length >= needs(state)) return '';

    const list = grouped(silent, (node) => obstacle(state, node, [node, lead], / matched=/));
    return `: it has no acknowledgement from ${list}`;
  }

  /**
   * An entry that no node has committed, as far as the lines show.
   * @param {State} state
   * @param {Required<Id>} id
   * @param {string} subject
   * @param {Node[]} holders
   */
  function pending(state, { i, t, w }, subject, holders) {
    const lead = currentLeader(state);
    // Without the leader's lines, the page does not know what the leader has committed.
    const leaderHasIt = holders.includes(lead) && lead.heard;
    const isOnMajority = holders.length >= needs(state);
    const on = `on ${copies(state, holders)} nodes`;

    // No number of copies commits an entry of an earlier term (Figure 8).
    if (leaderHasIt && t < lead.term) {
      const facts = `${subject} from term ${t} is ${on}. node_${lead.id}, the leader of term ${lead.term}, has not committed it.`;
      if (!isOnMajority) return facts + missing(state, holders);
      return facts + rule(state, ' A leader may commit an earlier term\'s entry only together with one from its own term (§5.4.2).');
    }
    if (leaderHasIt && isOnMajority) {
      return `${subject} is ${on}, but node_${lead.id} has not committed it${unacknowledged(state, i, lead, holders)}.`;
    }

    // An entry on a majority may be committed (§5.3) although no node knows it. So may an entry without a text, which
    // was appended before the first line.
    const isCertain = w && holders.length + possibleHolders(state, holders).length < needs(state);
    const open = `${subject} is not ${isCertain ? '' : 'known to be '}committed`;
    if (leaderHasIt) return `${open}: it is ${on}, and needs ${needs(state)}.${missing(state, holders)}`;

    const fate = fateOf(state, { i, t, w });
    if (fate && (isCertain || !holders.length)) return overwritten(state, fate, subject, holders);
    if (!holders.length) return `${subject} is no longer in any log.`;
    if (lead?.term > t && lead.heard) return `${open}: it is on ${ids(holders)}, but not on the leader, node_${lead.id}.${copyOf(state, { t, w })}`;
    return `${open}, and is ${on}.${missing(state, holders)}`;
  }

  /**
   * @param {State} state
   * @param {Id} id
   * @returns {string}
   */
  function explain(state, id) {
    const { i, t } = id;
    const w = id.w || fold.textOf(state, i, t);
    const subject = `Entry ${i}${w && ` (${clipped(w)})`}`;

    const fate = fateOf(state, id);
    const { retry, first, why } = fate?.skipped || {};
    if (retry) return `${subject} is a client's retry of ${first ? `entry ${first}` : 'an earlier entry'}: it is in the log twice, but applied only once.`;
    if (why) return `${subject} is committed, but has no effect: ${why}.`;

    const holders = holdersOf(state, id);
    if (fold.isCommitted(state, i, t)) {
      const where = `on ${copies(state, holders)} nodes.${missing(state, holders)}`;
      // If a bug gave the term two leaders, the committed entry with this index and term may be another one.
      const leaders = state.candidacies.filter((/** @type {any} */ { term, won }) => won && term === t);
      const isDoubtful = leaders.length > 1 && holders.every(({ commit }) => commit < i);
      if (isDoubtful) return `${subject} is not known to be committed, and is ${where}`;
      if (fate?.wasCommitted) return `${subject} was committed, and then ${overwrote(fate)} on node_${fate.line.node}.`;
      return `${subject} was committed, and is ${where}`;
    }

    if (!fate && !fold.isKnown(state, i, t)) return `${subject}: the page has skipped the lines that show whether it is committed.`;
    return pending(state, { i, t, w }, subject, holders);
  }

  const entries = { ENTRIES, copies, currentLeader, explain, grouped, holdersOf, ids, inFlight, needs, obstacle, rule, uncommitted };
  Object.assign(Page, { entries });
})();
