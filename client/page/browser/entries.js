// Explains a log entry: is it committed, what does it wait for, or where has it gone? The page shows this when the
// reader clicks an entry, and why.js uses it too. An example:
//
//   Entry 2 ("x") is not committed: it is on 1 of 3 nodes, and needs 2. Missing on node_2 and node_3 (link cut).
//
// An entry is `{i, t, w}`: its index, its term and its text. Its *holders* are the nodes that have it. Its *fate* is
// the record that fold.js keeps if the entry was overwritten, or skipped by the state machine.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, fold, lineKinds, phrases } = Page;
  const { currentLeader, majority, replyObstacle, requestObstacle } = cluster;
  const { hasClientString } = lineKinds;
  const { join, listIds, listNodes, listWithReasons, ruleOfRaft, shorten } = phrases;
  /**
   * @typedef {import('./types.js').Entry} Entry
   * @typedef {import('./types.js').EntryId} EntryId
   * @typedef {import('./types.js').Fate} Fate
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  // Matches the messages that bring entries to a follower: a non-empty AppendEntries, or InstallSnapshot.
  const MESSAGE_WITH_ENTRIES = /^append-entries [^"]*entries=[1-9]|^install-snapshot /;
  // Matches a follower's reply that acknowledges entries.
  const ACKNOWLEDGEMENT = / matched=/;

  /**
   * @param {State} state
   * @param {EntryId} id
   * @returns {string}
   */
  function explain(state, id) {
    const entry = { i: id.i, t: id.t, w: id.w || fold.textOf(state, id.i, id.t) };
    const name = nameEntry(entry);
    const fate = fateOf(state, id);

    const skipped = fate?.skipped;
    if (skipped?.retry) {
      const original = skipped.first ? `entry ${skipped.first}` : 'an earlier entry';
      return `${name} is a client's retry of ${original}: it is in the log twice, but applied only once.`;
    }
    if (skipped?.why) return `${name} is committed, but has no effect: ${skipped.why}.`;

    const holders = holdersOf(state, id);
    if (fold.isCommitted(state, id.i, id.t)) return explainCommitted(state, entry, holders, fate);

    const isCommitStatusKnown = Boolean(fate) || fold.isKnown(state, id.i, id.t);
    if (!isCommitStatusKnown) return `${name}: the page has skipped the lines that show whether it is committed.`;

    // Without the leader's lines (`heard`), the page does not know what the leader has committed.
    const leader = currentLeader(state);
    if (leader?.heard && holders.includes(leader)) return explainUncommittedOnLeader(state, entry, holders, leader);
    return explainUncommittedElsewhere(state, entry, holders);
  }

  /**
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Fate | undefined} fate
   */
  function explainCommitted(state, entry, holders, fate) {
    const name = nameEntry(entry);
    const whereabouts = join(`on ${copies(state, holders)} nodes.`, describeMissing(state, holders));

    // If a bug gave the term two leaders, the committed entry with this index and term may be another one.
    const winners = state.candidacies.filter(({ term, won }) => won && term === entry.t);
    const isDoubtful = winners.length > 1 && holders.every((node) => node.commit < entry.i);
    if (isDoubtful) return `${name} is not known to be committed, and is ${whereabouts}`;

    if (fate?.wasCommitted) return `${name} was committed, and then ${whoOverwrote(fate)} on node_${fate.line.node}.`;
    return `${name} was committed, and is ${whereabouts}`;
  }

  /**
   * Explains an entry that the leader has, but has not committed.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Node} leader
   */
  function explainUncommittedOnLeader(state, entry, holders, leader) {
    const name = nameEntry(entry);
    const count = copies(state, holders);
    const isOnMajority = holders.length >= majority(state);

    // No number of copies commits an entry of an earlier term (Figure 8).
    if (entry.t < leader.term) {
      const rule = 'A leader may commit an earlier term\'s entry only together with one from its own term (§5.4.2).';
      return join(
        `${name} from term ${entry.t} is on ${count} nodes.`,
        `node_${leader.id}, the leader of term ${leader.term}, has not committed it.`,
        isOnMajority ? ruleOfRaft(state, rule) : describeMissing(state, holders),
      );
    }

    if (isOnMajority) {
      const facts = `${name} is on ${count} nodes, but node_${leader.id} has not committed it`;
      const awaited = listAwaitedAcknowledgements(state, entry, holders, leader);
      return awaited ? `${facts}: it has no acknowledgement from ${awaited}.` : `${facts}.`;
    }

    return join(
      `${notCommitted(state, entry, holders)}: it is on ${count} nodes, and needs ${majority(state)}.`,
      describeMissing(state, holders),
    );
  }

  /**
   * Lists the followers that have the entry although the leader does not know that. Returns '' if the leader already
   * knows of a majority.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Node} leader
   */
  function listAwaitedAcknowledgements(state, entry, holders, leader) {
    const counted = holders.filter((node) => node === leader || leader.match[node.id] >= entry.i);
    if (counted.length >= majority(state)) return '';

    const awaited = holders.filter((node) => !counted.includes(node));
    /** @param {Node} follower */
    const reasonOf = (follower) => replyObstacle(state, leader, follower, ACKNOWLEDGEMENT);
    return listWithReasons(awaited, reasonOf);
  }

  /**
   * Explains an entry for which the lines show no commit, if there is no leader that is known to have it.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   */
  function explainUncommittedElsewhere(state, entry, holders) {
    const fate = fateOf(state, entry);
    const isInNoLog = holders.length === 0;
    if (fate && (isInNoLog || isSurelyUncommitted(state, entry, holders))) {
      return explainOverwritten(state, nameEntry(entry), fate, holders);
    }
    if (isInNoLog) return `${nameEntry(entry)} is no longer in any log.`;

    const status = notCommitted(state, entry, holders);
    const leader = currentLeader(state);
    if (leader?.heard && leader.term > entry.t) {
      return join(
        `${status}: it is on ${listNodes(holders)}, but not on the leader, node_${leader.id}.`,
        describeLaterCopy(state, entry),
      );
    }
    return join(`${status}, and is on ${copies(state, holders)} nodes.`, describeMissing(state, holders));
  }

  /**
   * Explains an uncommitted entry that a leader has overwritten on at least one node.
   * @param {State} state
   * @param {string} name
   * @param {Fate} fate
   * @param {Node[]} holders
   */
  function explainOverwritten(state, name, fate, holders) {
    const status = `${name} from term ${fate.t} is not committed.`;
    const overwrite = `${whoOverwrote(fate)} on node_${fate.line.node}`;
    if (holders.length > 0) return `${status} ${overwrite}, but it remains on ${listNodes(holders)}.`;

    // A message in flight can bring the entry back, until a later term has committed a log without it.
    const hasLaterTermCommitted = Object.keys(state.committed).some((term) => Number(term) > fate.t);
    const mayReturn = !hasLaterTermCommitted || possibleHolders(state, holders).length > 0;
    if (mayReturn) return join(status, `${overwrite}.`, describeLaterCopy(state, fate));

    const formerHolders = listIds(fate.had);
    const wasOnMajority = fate.had.length >= majority(state);
    const verdict = wasOnMajority
      ? `${name} was never committed, although ${formerHolders} had it.`
      : `${name} was never committed: only ${formerHolders} had it.`;
    return join(verdict, `${whoOverwrote(fate)}.`, describeLostString(state, fate));
  }

  /**
   * Says what has become of the client's string in an entry that is gone for good, or returns ''.
   * @param {State} state
   * @param {Entry} entry
   */
  function describeLostString(state, entry) {
    const laterCopy = describeLaterCopy(state, entry);
    if (laterCopy) return laterCopy;

    // The page knows a node's entries only from index `first` on. Without all later entries, it cannot rule out a copy.
    const areLaterEntriesKnown = state.nodes.every((node) => node.first <= entry.i);
    if (!hasClientString(entry.w) || !areLaterEntriesKnown) return '';
    return ruleOfRaft(state, 'The client must send it again.');
  }

  // --- Parts of sentences

  /**
   * Returns `Entry 2 ("x")`, or `Entry 2` if the text is unknown.
   * @param {Entry} entry
   */
  function nameEntry({ i: index, w: text }) {
    return text ? `Entry ${index} (${shorten(text)})` : `Entry ${index}`;
  }

  /**
   * Says that the entry is not committed, or not known to be.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   */
  function notCommitted(state, entry, holders) {
    const status = isSurelyUncommitted(state, entry, holders) ? 'not committed' : 'not known to be committed';
    return `${nameEntry(entry)} is ${status}`;
  }

  /**
   * Returns `2 of 3`, or `at least 2 of 3` if further nodes may have the entry.
   * @param {State} state
   * @param {Node[]} holders
   */
  function copies(state, holders, atLeast = 'at least ') {
    const count = `${holders.length} of ${state.nodes.length}`;
    return possibleHolders(state, holders).length > 0 ? atLeast + count : count;
  }

  /** @param {Fate} fate of an overwritten entry */
  function whoOverwrote({ line }) {
    // The line that installs a snapshot has the leader in `source`. The line that deletes entries has it in `reason`.
    const leaderId = line.source || line.reason?.node;
    return `node_${leaderId}, the leader of term ${line.term}, overwrote it`;
  }

  /**
   * Says which nodes lack an entry and why, and for which nodes that is unknown. Returns '' if all nodes have it.
   * @param {State} state
   * @param {Node[]} holders
   */
  function describeMissing(state, holders) {
    const sentences = [];

    const lacking = state.nodes.filter((node) => !holders.includes(node) && fold.isLogKnown(node));
    if (lacking.length > 0) {
      /** @param {Node} node */
      const reasonOf = (node) => whyLacking(state, node, holders);
      sentences.push(`Missing on ${listWithReasons(lacking, reasonOf)}.`);
    }

    const unknown = possibleHolders(state, holders);
    if (unknown.length > 0) sentences.push(`The page cannot tell whether it is on ${listNodes(unknown)}.`);

    return join(...sentences);
  }

  /**
   * Says why this node has not got an entry from its holders. Returns '' if there is no single known reason.
   * @param {State} state
   * @param {Node} node
   * @param {Node[]} holders
   */
  function whyLacking(state, node, holders) {
    if (!node.up) return fold.absence(node);

    const leader = currentLeader(state);
    const senders = holders.includes(leader) ? [leader] : holders.filter((holder) => holder.up);
    const obstacles = senders.map((sender) => replicationObstacle(state, sender, node));
    const isSameForAllSenders = new Set(obstacles).size === 1;
    return isSameForAllSenders ? obstacles[0] : '';
  }

  /**
   * Says why entries have not got from one node to another, such as 'link cut'. Returns '' if no reason is known.
   * @param {State} state
   * @param {Node} sender
   * @param {Node} receiver
   * @returns {string}
   */
  function replicationObstacle(state, sender, receiver) {
    return requestObstacle(state, sender, receiver, MESSAGE_WITH_ENTRIES);
  }

  /**
   * Says where an entry of a later term has the same string, which a client has probably sent again; or returns ''.
   * @param {State} state
   * @param {Entry} entry
   */
  function describeLaterCopy(state, entry) {
    if (!hasClientString(entry.w)) return '';

    for (const node of state.nodes) {
      const copy = entriesOf(node).find((other) => other.t > entry.t && other.w === entry.w);
      if (!copy) continue;

      const outcome = fold.isCommitted(state, copy.i, copy.t) ? 'committed' : 'appended again';
      return `The same string was ${outcome} at index ${copy.i}.`;
    }
    return '';
  }

  // --- Facts about entries

  /**
   * @param {State} state
   * @param {EntryId} id
   * @returns {Fate | undefined}
   */
  function fateOf(state, id) {
    const fate = fold.fateOf(state, id.i, id.t);
    const isOverwritten = Boolean(fate?.line);
    if (isOverwritten && textsDiffer(id.w, fate.w)) return undefined;
    return fate;
  }

  /**
   * @param {State} state
   * @param {EntryId} id
   */
  function holdersOf(state, { i, t, w }) {
    return state.nodes.filter((node) => fold.holds(state, node, i, t) && !textsDiffer(w, fold.cell(node, i)?.w));
  }

  /**
   * Returns true if both texts are known, and differ. That tells two entries with the same index and term apart, which
   * exist if a bug gives a term two leaders.
   * @param {string | undefined} a
   * @param {string | undefined} b
   */
  function textsDiffer(a, b) {
    return Boolean(a) && Boolean(b) && a !== b;
  }

  /**
   * Returns the other nodes that may have an entry, because the lines do not show their logs.
   * @param {State} state
   * @param {Node[]} holders
   */
  function possibleHolders(state, holders) {
    return state.nodes.filter((node) => !holders.includes(node) && !fold.isLogKnown(node));
  }

  /**
   * An entry on a majority may be committed (§5.3) although no node knows it. So may an entry without a text, which was
   * appended before the first line that the page has.
   * @param {State} state
   * @param {Entry} entry for which the lines show no commit
   * @param {Node[]} holders
   */
  function isSurelyUncommitted(state, entry, holders) {
    const mostCopies = holders.length + possibleHolders(state, holders).length;
    return Boolean(entry.w) && mostCopies < majority(state);
  }

  /**
   * Returns the uncommitted entry of this node that matters most to the reader: the first one with a client's string,
   * or else the last one.
   * @param {State} state
   * @param {Node} node
   */
  function awaitedEntry(state, node) {
    const uncommitted = entriesOf(node)
      .filter(({ i: index, w: text }) => text && index > node.commit)
      .filter(({ i, t }) => !fold.isCommitted(state, i, t) && fold.isKnown(state, i, t));
    return uncommitted.find((entry) => hasClientString(entry.w)) ?? uncommitted.at(-1);
  }

  /**
   * Returns the entries of the node that the page knows.
   * @param {Node} node
   * @returns {Entry[]}
   */
  function entriesOf(node) {
    return node.cells.map(({ t, w }, offset) => ({ i: node.first + offset, t, w }));
  }

  const entries = { awaitedEntry, copies, explain, holdersOf, replicationObstacle };
  Object.assign(Page, { entries });
})();
