// Short sentences for the top of the page: what one line did. why.js explains the resulting state.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lasted, meaning } = Page;
  const { isBlocked } = fold;
  /**
   * A line of the tape: see client/page/line.rs. `State` and `Node`: see fold.js.
   * @typedef {any} Line
   * @typedef {any} Node
   * @typedef {{nodes: Node[], size: number, student: boolean}} State
   */
  // The most characters of a string in a sentence.
  const MAX_STRING = 40;

  /**
   * `node_1, node_2 and node_3`
   * @param {number[]} ids
   */
  function names(ids) {
    const all = [...new Set(ids)].sort().map((id) => `node_${id}`);
    return all.length > 1 ? `${all.slice(0, -1).join(', ')} and ${all.at(-1)}` : all.join();
  }

  /** @param {string} words a string in quotes, or what is written to a key */
  function clipped(words) {
    const chars = [...words];
    return chars.length > MAX_STRING ? `${chars.slice(0, MAX_STRING - 2).join('').replace(/\\+$/, '')}…"` : words;
  }

  const isCut = (/** @type {State} */ state, /** @type {Node} */ a, /** @type {Node} */ b) => isBlocked(state, a, b) || isBlocked(state, b, a);

  /**
   * Are all links of this node cut?
   * @param {State} state
   * @param {Node} node
   */
  const isCutOff = (state, node) => state.nodes.length > 1 && state.nodes.every((peer) => peer === node || isCut(state, node, peer));

  /** @param {State} state */
  function network(state) {
    const { nodes } = state;
    const alone = nodes.filter((node) => isCutOff(state, node)).map(({ id }) => id);
    const links = nodes.flatMap((a) => nodes.slice(a.id).map((b) => [a, b]));
    const cut = links.filter(([a, b]) => isCut(state, a, b));
    if (alone.length === nodes.length) return 'All links are cut.';
    const isAll = alone.length && cut.every((ends) => ends.some(({ id }) => alone.includes(id)));
    if (isAll) return `${names(alone)} ${alone.length > 1 ? 'are' : 'is'} cut off from the others.`;
    if (cut.length === 1) {
      const [[a, b], back] = [cut[0], [...cut[0]].reverse()].filter(([from, to]) => isBlocked(state, from, to));
      return `The link ${back ? `between node_${a.id} and` : `from node_${a.id} to`} node_${b.id} is cut.`;
    }
    if (cut.length) return `${cut.length} links are cut.`;
    const isSlow = links.some(([a, b]) => fold.trouble(state, a.id, b.id) || fold.trouble(state, b.id, a.id));
    return isSlow ? 'A link delays, holds or drops messages.' : `All links ${nodes.every(({ up }) => up) ? '' : 'between running nodes '}work.`;
  }

  /**
   * The node that has stopped according to this line, or 0.
   * @param {Line} line
   * @returns {number}
   */
  function stopped(line) {
    if (line.kind === 'fault') return line.does === 'crash' ? line.node : 0;
    return line.isStop ? line.peer : 0;
  }

  /** @param {Line} line that says that a node has stopped, or seems to */
  const fate = (line) => (line.unresolved ? 'became unreachable' : 'stopped');

  /**
   * @param {Line} line that says that a node has stopped, or seems to
   * @param {State} before the state before that
   */
  function ofCrash(line, before) {
    const id = stopped(line);
    return `${fold.leader(before)?.id === id ? `The leader, node_${id},` : `node_${id}`} ${fate(line)}.`;
  }

  /** @param {Line} line */
  const isPause = (line) => line.kind === 'fault' && line.does === 'pause' && line.by > 0;

  /** @param {Line} line */
  const isNetworkFault = (line) => line.kind === 'fault' && !line.keepsLinks && ['cut', 'delay', 'loss', 'hold', 'flow', 'heal'].includes(line.does);

  /** @param {Line} line that denies a vote. True if the reason is that the voter has an active leader, or is one. */
  const citesLeader = (line) => line.pre && ['leads', 'heardLeader'].includes(line.reason?.type);

  /** @param {Line} line an APPEND or COMMIT line */
  const entry = (line) => (line.end === 'no-op' ? 'the no-op' : line.end.includes('"') ? clipped(line.end) : `entry ${line.last.i}`);
  const majority = (/** @type {number} */ count, /** @type {number} */ size) => (count > size / 2 ? ': a majority' : '');

  /**
   * What a node did, without its name. These are in the past tense, so they fit one node and several.
   * @type {Record<string, (line: Line) => string | undefined>}
   */
  const DID = {
    start: (line) => (line.term ? `restarted in term ${line.term}, in the follower state` : 'started in the follower state'),
    state: (line) => /** @type {Record<string, string>} */ ({
      FOLLOWER: `stepped down: ${meaning.reason(line)}`,
      'PRE-CAND': 'timed out, and asked whether the others would vote (pre-vote)',
      CANDIDATE: `started an election in term ${line.term}`,
      LEADER: `became the leader of term ${line.term}`,
    })[line.role],
    askedAgain: () => 'retried the pre-vote',
    voteSelf: (line) => `started an election in term ${line.term}, voted for itself, and sent RequestVote`,
    term: (line) => `moved to term ${line.term}${meaning.hasTimer(line) ? `, ${meaning.timerLeft(line)} before its own election timeout` : ''}`,
    granted: (line) => (line.pre ? `would vote for node_${line.peer}` : `voted for node_${line.peer}`),
    denied: (line) => `denied ${meaning.request(line.peer, line)}${line.why ? `: ${meaning.reason(line)}` : ''}`,
    received: (line) => `counted ${line.votes} of ${line.size} ${line.pre ? 'pre-votes' : 'votes'}${majority(line.votes, line.size)}`,
    refused: (line) => `received a denial from node_${line.peer}`,
    beatSent: () => 'sent a heartbeat',
    beatHeard: (line) => `received a heartbeat from node_${line.peer}`,
    append(line) {
      if (line.source) return `appended ${entry(line)} from the leader`;
      return `appended ${line.end === 'no-op' ? 'a no-op' : entry(line)} at index ${line.last.i}, and sent AppendEntries`;
    },
    replicated({ copies, size, last, term }) {
      // A majority commits only an entry of the leader's own term (§5.4.2).
      const result = last.t === term ? majority(copies, size) : `, which is from term ${last.t}`;
      return `counted ${copies} of ${size} replicas of entry ${last.i}${result}`;
    },
    commit: (line) => (line.role === 'LEADER' ? `committed ${entry(line)}` : `learned that ${entry(line)} is committed`),
    truncate: (line) => `deleted its entries from index ${line.first.i} on${line.words ? ` (${clipped(line.words)})` : ''}: they conflict with the leader's log`,
    peer: (line) => (line.state === 'connected' ? `connected to node_${line.peer}` : `lost the connection to node_${line.peer}`),
    fault: (line) => (isPause(line) ? `was paused for ${lasted(line.by)}` : undefined),
    // Only a student's nodes have these.
    passes: (line) => (line.words ? `sent ${clipped(line.words)} to the others` : undefined),
    took(line) {
      if (!line.words) return undefined;
      return line.peer ? `${line.yes ? 'accepted' : 'rejected'} ${clipped(line.words)}` : `replied ${line.yes ? 'True' : 'False'} to the client`;
    },
  };

  /** @param {Line} line a request of a client, or its reply. In a story, `peer` is the node that got the request. */
  function client({ state, words, notice, peer }) {
    if (state === 'asked') return `A client asked ${peer ? `node_${peer}` : 'the cluster'} to ${words[0] === '"' ? 'append ' : ''}${clipped(words)}.`;
    if (peer && notice) return rejection(peer, words, notice.leader);
    return `The client got ${state === 'ok' ? 'a' : 'no'} confirmation for ${clipped(words)}.`;
  }

  /**
   * @param {number} node that has rejected a client's request, because it was not the leader
   * @param {string} words the request
   * @param {number | undefined} leader if the node knew one
   */
  function rejection(node, words, leader) {
    return `node_${node} did not store ${clipped(words)}: node_${node} was not the leader, and ${leader ? `redirected the client to node_${leader}` : 'knew of no leader'}.`;
  }

  /** @param {Line} line */
  const isRejection = (line) => (line.kind === 'send' ? line.state === 'failed' && line.peer > 0 : Boolean(line.notice?.string));

  /** @param {Line} line */
  const did = (line) => DID[line.kind]?.(line);

  /**
   * What this line did; '' for the commands of a story and the like.
   * @param {Line} line
   * @param {State} state after the line
   * @param {number[]} nodes all that did the same
   * @returns {string}
   */
  function ofLine(line, state, nodes = [line.node]) {
    if (line.kind === 'send') return client(line);
    if (isRejection(line)) return rejection(line.node, line.notice.string, line.notice.leader);
    const effect = line.kind === 'fault' && /** @type {Record<string, string>} */ ({ delay: `delayed by ${line.by}`, loss: `dropped at a rate of ${line.by}`, hold: 'held' })[line.does];
    if (effect) return `Messages from node_${line.node} to ${names(line.peers)} are ${effect}.`;
    if (isNetworkFault(line)) return network(state);
    if (stopped(line) && line.kind !== 'peer') return `node_${stopped(line)} ${fate(line)}.`;
    const words = line.node && did(line);
    if (words && line.kind === 'voteSelf' && nodes.length > 1) return `${names(nodes)} started elections in term ${line.term}. Each voted for itself.`;
    if (words) return `${names(nodes)} ${words}.`;
    return line.node && state?.student ? `node_${line.node}: ${meaning.short(line)}.` : '';
  }

  const sentences = { clipped, did, isBlocked, isCut, isCutOff, citesLeader, isNetworkFault, isPause, isRejection, names, ofCrash, ofLine, stopped };
  Object.assign(Page, { sentences });
})();
