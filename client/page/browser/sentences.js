// Short sentences for the top of the page: what one line did, and what state the cluster is in.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lasted, meaning } = Page;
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

  const isCut = (/** @type {State} */ state, /** @type {Node} */ a, /** @type {Node} */ b) => (
    [fold.trouble(state, a.id, b.id), fold.trouble(state, b.id, a.id)].some((trouble) => trouble?.kind === 'cut' || trouble?.words === '100%'));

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
    if (cut.length === 1) return `The link between ${names(cut[0].map(({ id }) => id))} is cut.`;
    if (cut.length) return `${cut.length} links are cut.`;
    const isSlow = links.some(([a, b]) => fold.trouble(state, a.id, b.id) || fold.trouble(state, b.id, a.id));
    return isSlow ? 'A link delays or loses messages.' : 'All links work.';
  }

  /**
   * Why the cluster cannot commit now; '' if it can, or if the lines do not tell.
   * @param {State} state
   */
  function trouble(state) {
    const size = state.size || state.nodes.length;
    const up = state.nodes.filter((node) => node.up);
    const mayRun = state.nodes.some((node) => !node.up && fold.absence(node) !== 'down');
    const [runs, run] = mayRun ? ['is reachable', 'are reachable'] : ['runs', 'run'];
    if (up.length === 0) return `No node ${runs}.`;
    if (up.length <= size / 2) return `Only ${up.length} of ${size} nodes ${up.length > 1 ? run : runs}: no majority, so no election and no commit can succeed.`;
    const lead = fold.leader(state);
    const reachesMajority = (/** @type {Node} */ from) => up.filter((node) => node === from || !isCut(state, from, node)).length > size / 2;
    if (lead) return reachesMajority(lead) ? '' : `node_${lead.id} still acts as the leader, but it cannot reach a majority.`;
    if (!up.some(reachesMajority)) return 'No node can reach a majority, so no election can succeed.';
    return up.every((node) => node.known) ? 'There is no leader. The first node whose timer fires starts an election.' : '';
  }

  /**
   * Who leads, or why nobody does.
   * @param {State} state
   */
  function status(state) {
    const lead = fold.leader(state);
    return trouble(state) || (lead ? `node_${lead.id} leads term ${lead.term}.` : '');
  }

  /**
   * The node that has stopped according to this line, or 0.
   * @param {Line} line
   * @returns {number}
   */
  function stopped(line) {
    if (line.kind === 'fault') return line.does === 'crash' ? line.node : 0;
    return (line.kind === 'webLost' || line.kind === 'peer') && line.down ? line.peer : 0;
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
  const isNetworkFault = (line) => line.kind === 'fault' && ['cut', 'delay', 'loss', 'heal'].includes(line.does);

  /** @param {Line} line an APPEND or COMMIT line */
  const entry = (line) => (line.end === 'no-op' ? 'the empty entry' : clipped(line.end));
  const majority = (/** @type {number} */ count, /** @type {number} */ size) => (count > size / 2 ? ': a majority' : '');

  /**
   * What a node did, without its name. These are in the past tense, so they fit one node and several.
   * @type {Record<string, (line: Line) => string | undefined>}
   */
  const DID = {
    start: (line) => (line.term ? 'started again, with the term and the log from disk' : 'started in the role of follower'),
    state: (line) => /** @type {Record<string, string>} */ ({
      FOLLOWER: 'went back to the role of follower',
      'PRE-CAND': 'got no heartbeat before its timer fired, and asked whether the others would vote (pre-vote)',
      CANDIDATE: `started an election in term ${line.term}`,
      LEADER: `became the leader of term ${line.term}`,
    })[line.role],
    askedAgain: () => 'asked again whether the others would vote (pre-vote)',
    voteSelf: (line) => `started an election in term ${line.term}, voted for itself, and asked the others for votes`,
    term: (line) => `learned of term ${line.term}${meaning.hasTimer(line) ? `, ${meaning.timerLeft(line)} before its own timer would have fired` : ''}`,
    granted: (line) => (line.pre ? `would vote for node_${line.peer}` : `voted for node_${line.peer}`),
    denied: (line) => `${line.pre ? 'would' : 'did'} not vote for node_${line.peer}${line.why ? `: ${line.why}` : ''}`,
    received: (line) => `counted ${line.votes} of ${line.size} ${line.pre ? 'pre-votes' : 'votes'}${majority(line.votes, line.size)}`,
    beatSent: () => 'sent a heartbeat to the others',
    beatHeard: (line) => `got a heartbeat from node_${line.peer}`,
    append(line) {
      if (line.source) return `copied ${entry(line)} from the leader`;
      return `wrote ${line.end === 'no-op' ? 'an empty entry (no-op)' : entry(line)} to its log at index ${line.last.i}, and sent it to the others`;
    },
    replicated: (line) => `counted ${line.copies} of ${line.size} copies${majority(line.copies, line.size)}`,
    commit: (line) => (line.role === 'LEADER' ? `committed ${entry(line)}` : `learned that ${entry(line)} is committed`),
    truncate: (line) => `removed its entries from index ${line.first.i} on${line.words ? ` (${clipped(line.words)})` : ''}: the leader has others there`,
    peer: (line) => (line.state === 'connected' ? `connected to node_${line.peer}` : `lost the connection to node_${line.peer}`),
    fault: (line) => (isPause(line) ? `paused for ${lasted(line.by)}` : undefined),
    // Only a student's nodes have these.
    passes: (line) => (line.words ? `sent ${clipped(line.words)} to the others` : undefined),
    took(line) {
      if (!line.words) return undefined;
      return line.peer ? `${line.yes ? 'took' : 'refused'} ${clipped(line.words)}` : `answered the client with ${line.yes ? 'True' : 'False'}`;
    },
  };

  /** @param {Line} line a request of a client, or its answer */
  function client({ state, words }) {
    if (state === 'asked') return `A client asked the cluster to ${words[0] === '"' ? 'append ' : ''}${clipped(words)}.`;
    return `The client got ${state === 'ok' ? 'its' : 'no'} confirmation for ${clipped(words)}.`;
  }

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
    if (isNetworkFault(line)) return network(state);
    if (stopped(line) && line.kind !== 'peer') return `node_${stopped(line)} ${fate(line)}.`;
    const words = line.node && did(line);
    if (words && line.kind === 'voteSelf' && nodes.length > 1) return `${names(nodes)} started elections in term ${line.term}. Each voted for itself.`;
    if (words) return `${names(nodes)} ${words}.`;
    return line.node ? `node_${line.node}: ${meaning.short(line)}` : '';
  }

  const sentences = { clipped, did, isCutOff, isNetworkFault, isPause, names, ofCrash, ofLine, status, stopped, trouble };
  Object.assign(Page, { sentences });
})();
