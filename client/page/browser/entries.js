// Explains a log entry: is it committed, what does it wait for, or where has it gone? The page shows this when the
// reader clicks an entry, and why.js uses it too. An example:
//
//   Entry 2 ("x") is not committed: it is on 1 of 3 nodes, and needs 2 in total. Missing on node_2 and node_3 (down).
//
// An entry is `{i, t, w}`: its index, its term and its text. Its *holders* are the nodes that have it. If it was
// overwritten, or the state machine skipped it instead of applying it, the state has a record of that: its *fate*.
//
// The page knows only what the nodes' log lines show (fold.js), and should not claim more. It may not know:
// - a node's log, if no line has shown it yet, or the connection to the running node is lost (`isLogKnown`);
// - whether an entry is committed, if the web server has skipped lines of a busy run (`isCommitStatusKnown`);
// - an entry's text, if no line has shown it. The text is then '';
// - even the term of an old entry. The term is then 0.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, fold, lineKinds, messages, phrases } = Page;
  const { currentLeader, isObserved, majority, replyObstacle, requestObstacle, whyAbsent } = cluster;
  const { cell: entryAt, holds, isCommitted, isKnown: isCommitStatusKnown, isLogKnown, mayHold, textOf } = fold;
  const { hasClientString } = lineKinds;
  const { ifRulesAreShown, join, listIds, listNodes, listWithReasons, shorten } = phrases;
  /**
   * @typedef {import('./types.js').Entry} Entry
   * @typedef {import('./types.js').EntryId} EntryId
   * @typedef {import('./types.js').Fate} Fate
   * @typedef {import('./types.js').Message} Message
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  /**
   * The first case that applies decides:
   * 1. The state machine has skipped the entry, for example as a client's retry.
   * 2. The entry is committed.
   * 3. The page cannot tell whether it is committed.
   * 4. It is on the leader, which has not committed it yet.
   * 5. It is not on the leader, or the page knows of no leader whose lines it receives.
   * @param {State} state
   * @param {EntryId} id an entry whose text may be missing
   * @returns {string}
   */
  function explain(state, id) {
    const { i: index, t: term, w: givenText } = id;
    if (term === 0) {
      const compacted = state.nodes.filter((node) => node.snap >= index);
      if (compacted.length > 0) return `A snapshot has replaced entry ${index} on ${listNodes(compacted)}.`;

      const limit = 'The live page can read only committed strings, and not no-ops or writes to keys.';
      return `The page does not know what this node stores at index ${index}. ${limit}`;
    }

    const entry = { i: index, t: term, w: givenText || textOf(state, index, term) };
    const name = nameEntry(entry);
    const fate = findFate(state, id);

    const skipped = fate?.skipped;
    if (skipped?.retry) {
      const original = skipped.first ? `entry ${skipped.first}` : 'an earlier entry';
      return `${name} is a client's retry of ${original}, so it is not applied.`;
    }
    if (skipped?.why) return `${name} is committed, but has no effect: ${skipped.why}.`;

    const holders = holdersOf(state, id);
    if (isCommitted(state, index, term)) return explainCommitted(state, entry, holders, fate);

    if (!fate && !isCommitStatusKnown(state, index, term)) {
      return `${name}: the page has skipped the lines that show whether it is committed.`;
    }

    const leader = observedLeader(state);
    if (leader && holders.includes(leader)) return explainUncommittedOnLeader(state, entry, holders, leader);
    return explainUncommittedElsewhere(state, entry, holders);
  }

  /**
   * Explains an entry whose index and term the lines show as committed.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Fate | undefined} fate
   */
  function explainCommitted(state, entry, holders, fate) {
    const name = nameEntry(entry);
    const count = describeCopyCount(state, entry, holders);
    const whereabouts = join(`on ${count} nodes.`, describeMissing(state, entry, holders));

    // If the term had two leaders, the committed entry may be that of the other leader, with the same index and term.
    const { i: index, t: term } = entry;
    const leaderCount = state.candidacies.filter((candidacy) => candidacy.term === term && candidacy.won).length;
    const hasHolderCommitted = holders.some(({ commit: commitIndex }) => commitIndex >= index);
    if (leaderCount > 1 && !hasHolderCommitted) return `${name} is not known to be committed, and is ${whereabouts}`;

    // This need not be a bug: a stale leader's late message can overwrite the entry on a node that has not yet heard of
    // the term in which it was committed.
    if (fate?.wasCommitted) return `${name} was committed, and then ${whoOverwrote(fate)} on node_${fate.line.node}.`;
    return `${name} was committed, and is ${whereabouts}`;
  }

  /**
   * Says why the leader has not committed an entry that it has:
   * 1. The entry is from an earlier term, so counting its copies does not commit it (Figure 8 of the paper).
   * 2. It is on a majority, but the leader may not know that yet.
   * 3. It is on too few nodes.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Node} leader
   */
  function explainUncommittedOnLeader(state, entry, holders, leader) {
    const { t: entryTerm } = entry;
    const name = nameEntry(entry);
    const count = describeCopyCount(state, entry, holders);
    const isOnMajority = holders.length >= majority(state);

    if (entryTerm < leader.term) {
      const rule = 'A leader may commit an earlier term\'s entry only together with one from its own term (§5.4.2).';
      return join(
        `${name} from term ${entryTerm} is on ${count} nodes.`,
        `node_${leader.id}, the leader of term ${leader.term}, has not committed it.`,
        isOnMajority ? ifRulesAreShown(state, rule) : describeMissing(state, entry, holders),
      );
    }

    if (isOnMajority) {
      const facts = `${name} is on ${count} nodes, but node_${leader.id} has not committed it`;
      const awaited = listAwaitedAcknowledgements(state, entry, holders, leader);
      return awaited ? `${facts}: it has no acknowledgement from ${awaited}.` : `${facts}.`;
    }

    const status = describeAsUncommitted(state, entry, holders);
    return join(
      `${status}: it is on ${count} nodes, and needs ${majority(state)} in total.`,
      describeMissing(state, entry, holders),
    );
  }

  /**
   * Lists the followers that have the entry although the leader does not know that. Returns '' if the leader already
   * knows of a majority, or if its lines do not show what it knows.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   * @param {Node} leader
   */
  function listAwaitedAcknowledgements(state, { i: index }, holders, leader) {
    const { match: matchIndex } = leader;
    const counted = holders.filter((node) => node === leader || matchIndex[node.id] >= index);
    if (counted.length >= majority(state)) return '';

    const awaited = holders.filter((node) => !counted.includes(node));
    if (awaited.some((node) => matchIndex[node.id] === undefined)) return '';

    /** @param {Message} message */
    const isAcknowledgement = (message) => messages.acknowledgesEntry(message, index);
    /** @param {Node} follower */
    const reasonOf = (follower) => replyObstacle(state, leader, follower, isAcknowledgement);
    return listWithReasons(awaited, reasonOf);
  }

  /**
   * Explains an entry for which the lines show no commit, and that is not on the `observedLeader`, if there is one.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   */
  function explainUncommittedElsewhere(state, entry, holders) {
    const fate = findFate(state, entry);
    const isInNoKnownLog = holders.length === 0;
    const countsAsUncommitted = isInNoKnownLog || isSurelyUncommitted(state, entry, holders);
    if (fate && countsAsUncommitted) return explainOverwritten(state, nameEntry(entry), fate, holders);
    if (isInNoKnownLog) return `${nameEntry(entry)} is in no log that the page knows.`;

    const { t: entryTerm } = entry;
    const status = describeAsUncommitted(state, entry, holders);
    const leader = observedLeader(state);
    if (leader && leader.term > entryTerm && !possibleHolders(state, entry, holders).includes(leader)) {
      return join(
        `${status}: it is on ${listNodes(holders)}, but not on the leader, node_${leader.id}.`,
        describeLaterCopy(state, entry),
      );
    }

    const count = describeCopyCount(state, entry, holders);
    return join(`${status}, and is on ${count} nodes.`, describeMissing(state, entry, holders));
  }

  /**
   * Explains an uncommitted entry that a leader has overwritten on at least one node:
   * 1. It remains on other nodes.
   * 2. It is in no known log, but the page cannot rule out that it comes back and is committed.
   * 3. It cannot be committed any more. Only then does the page say "never committed".
   * @param {State} state
   * @param {string} name
   * @param {Fate} fate has the index, term and text of the entry too, so it can stand for the entry
   * @param {Node[]} holders
   */
  function explainOverwritten(state, name, fate, holders) {
    const { t: entryTerm, line: overwritingLine, had: formerHolderIds } = fate;
    const status = `${name} from term ${entryTerm} is not committed.`;
    const overwrite = `${whoOverwrote(fate)} on node_${overwritingLine.node}`;
    if (holders.length > 0) return `${status} ${overwrite}, but it remains on ${listNodes(holders)}.`;

    // Until a later term has committed a log without the entry, a message in flight may still lead to its commit.
    const { committed: commitIndexByTerm } = state;
    const hasLaterTermCommitted = Object.keys(commitIndexByTerm).some((term) => Number(term) > entryTerm);
    const mayReturn = !hasLaterTermCommitted || possibleHolders(state, fate, holders).length > 0;
    if (mayReturn) return join(status, `${overwrite}.`, describeLaterCopy(state, fate));

    const verdict = formerHolderIds.length >= majority(state)
      ? `${name} was never committed, although ${listIds(formerHolderIds)} had it.`
      : `${name} was never committed: only ${listIds(formerHolderIds)} had it.`;
    return join(verdict, `${whoOverwrote(fate)}.`, describeLostString(state, fate));
  }

  /**
   * Says what has become of the client's string in an entry that cannot be committed any more, or returns ''.
   * @param {State} state
   * @param {Entry} entry
   */
  function describeLostString(state, entry) {
    const laterCopy = describeLaterCopy(state, entry);
    if (laterCopy) return laterCopy;

    // Without all entries from this index on, the page cannot rule out a copy.
    const { i: index, w: text } = entry;
    const areLaterEntriesKnown = state.nodes.every(({ first: firstKnownIndex }) => firstKnownIndex <= index);
    if (!hasClientString(text) || !areLaterEntriesKnown) return '';
    return ifRulesAreShown(state, 'The client must send it again.');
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
  function describeAsUncommitted(state, entry, holders) {
    const status = isSurelyUncommitted(state, entry, holders) ? 'not committed' : 'not known to be committed';
    return `${nameEntry(entry)} is ${status}`;
  }

  /**
   * Returns `2 of 3`, or `at least 2 of 3` if further nodes may have the entry.
   * @param {State} state
   * @param {EntryId} entry
   * @param {Node[]} holders
   * @param {string} atLeast the prefix; the table in logs.js passes '≥'
   */
  function describeCopyCount(state, entry, holders, atLeast = 'at least ') {
    const count = `${holders.length} of ${state.nodes.length}`;
    return possibleHolders(state, entry, holders).length > 0 ? atLeast + count : count;
  }

  /** @param {Fate} fate of an overwritten entry */
  function whoOverwrote({ line: overwritingLine }) {
    // The line that installs a snapshot has the leader in `source`. The line that deletes entries has it in `reason`.
    const leaderId = overwritingLine.source || overwritingLine.reason?.node;
    return `node_${leaderId}, the leader of term ${overwritingLine.term}, overwrote it`;
  }

  /**
   * Says which nodes lack an entry and why, and for which nodes that is unknown. Returns '' if all nodes have it.
   * @param {State} state
   * @param {Entry} entry
   * @param {Node[]} holders
   */
  function describeMissing(state, entry, holders) {
    const sentences = [];

    const unknown = possibleHolders(state, entry, holders);
    const lacking = state.nodes.filter((node) => !holders.includes(node) && !unknown.includes(node));
    if (lacking.length > 0) {
      /** @param {Node} node */
      const reasonOf = (node) => whyLacking(state, node, entry, holders);
      sentences.push(`Missing on ${listWithReasons(lacking, reasonOf)}.`);
    }

    if (unknown.length > 0) sentences.push(`The page cannot tell whether it is on ${listNodes(unknown)}.`);

    return join(...sentences);
  }

  /**
   * Says why this node has not got an entry, such as 'down' or 'link cut'. It examines the link from the leader if
   * that has the entry, and else those from all running holders. Returns '' if there is no single known reason.
   * @param {State} state
   * @param {Node} node
   * @param {Entry} entry
   * @param {Node[]} holders
   */
  function whyLacking(state, node, { i: index }, holders) {
    if (!node.up) return whyAbsent(state, node);

    const leader = currentLeader(state);
    const senders = holders.includes(leader) ? [leader] : holders.filter((holder) => holder.up);
    const obstacles = senders.map((sender) => replicationObstacle(state, sender, node, index));
    const isSameForAllSenders = new Set(obstacles).size === 1;
    return isSameForAllSenders ? obstacles[0] : '';
  }

  /**
   * Says why an entry has not got from one node to another, such as 'link cut'. Returns '' if no reason is known.
   * @param {State} state
   * @param {Node} sender
   * @param {Node} receiver
   * @param {number} index of the entry in the sender's log
   * @returns {string}
   */
  function replicationObstacle(state, sender, receiver, index) {
    /** @param {Message} message */
    const hasEntry = (message) => messages.carriesEntry(message, index);
    return requestObstacle(state, sender, receiver, hasEntry);
  }

  /**
   * Says where an entry of a later term has the same string, which a client has probably sent again; or returns ''.
   * @param {State} state
   * @param {Entry} entry
   */
  function describeLaterCopy(state, { t: originalTerm, w: originalText }) {
    if (!hasClientString(originalText)) return '';

    for (const node of state.nodes) {
      const copy = entriesOf(node).find(({ t: term, w: text }) => term > originalTerm && text === originalText);
      if (!copy) continue;

      const { i: index, t: term } = copy;
      const outcome = isCommitted(state, index, term) ? 'committed' : 'appended again';
      return `The same string was ${outcome} at index ${index}.`;
    }
    return '';
  }

  // --- Facts about entries

  /**
   * Returns the leader if the page is receiving its lines. Without them, the page does not know what it has committed.
   * @param {State} state
   * @returns {Node | undefined}
   */
  function observedLeader(state) {
    const leader = currentLeader(state);
    return leader && isObserved(leader) ? leader : undefined;
  }

  /**
   * Returns the fate with this index and term, unless its text shows that another entry was overwritten.
   * @param {State} state
   * @param {EntryId} id
   * @returns {Fate | undefined}
   */
  function findFate(state, { i: index, t: term, w: text }) {
    const fate = fold.fateOf(state, index, term);
    const isOverwritten = Boolean(fate?.line);
    if (isOverwritten && textsDiffer(text, fate.w)) return undefined;
    return fate;
  }

  /**
   * @param {State} state
   * @param {EntryId} id
   */
  function holdersOf(state, { i: index, t: term, w: text }) {
    return state.nodes.filter((node) => holds(state, node, index, term) && !textsDiffer(text, entryAt(node, index)?.w));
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
   * Returns the other nodes that may have an entry, because the lines do not show that part of their logs.
   * @param {State} state
   * @param {EntryId} entry
   * @param {Node[]} holders
   */
  function possibleHolders(state, { i: index, t: term }, holders) {
    const others = state.nodes.filter((node) => !holders.includes(node));
    return others.filter((node) => !isLogKnown(node) || mayHold(node, index, term));
  }

  /**
   * Returns true if the page can rule out a commit that it has not seen. That takes two things:
   * - The entry cannot be on a majority. There it may be committed (§5.3) although no node knows it.
   * - Its text is known. Otherwise it may be older than the page's first line, and so may its commit.
   * @param {State} state
   * @param {Entry} entry for which the lines show no commit
   * @param {Node[]} holders
   */
  function isSurelyUncommitted(state, entry, holders) {
    const maxCopies = holders.length + possibleHolders(state, entry, holders).length;
    return maxCopies < majority(state) && Boolean(entry.w);
  }

  /**
   * Returns the uncommitted entry of this node that matters most to the reader: the first one with a client's string,
   * or else the last one. Entries whose text or commit status is unknown do not count.
   * @param {State} state
   * @param {Node} node
   */
  function mainUncommittedEntry(state, node) {
    const { commit: commitIndex } = node;
    const uncommitted = entriesOf(node)
      .filter(({ i: index, w: text }) => index > commitIndex && text)
      // Another node may know of a commit that this one has not learned of.
      .filter(({ i: index, t: term }) => !isCommitted(state, index, term) && isCommitStatusKnown(state, index, term));
    return uncommitted.find(({ w: text }) => hasClientString(text)) ?? uncommitted.at(-1);
  }

  /**
   * Returns the entries of the node that the page knows.
   * @param {Node} node
   * @returns {Entry[]}
   */
  function entriesOf({ first: firstKnownIndex, cells: termsAndTexts }) {
    return termsAndTexts.map(({ t, w }, offset) => ({ i: firstKnownIndex + offset, t, w }));
  }

  const entries = { copies: describeCopyCount, explain, holdersOf, mainUncommittedEntry, replicationObstacle };
  Object.assign(Page, { entries });
})();
