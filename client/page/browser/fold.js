// The state of the nodes, folded from their lines alone. So a live run, a look back, a saved file and a replay show the
// same for the same lines.
(() => {
  const { Page } = /** @type {any} */ (window);
  // The most entries of a log whose terms and strings are kept. Of older ones only the number is known.
  const MAX_CELLS = 300;
  const MAX_SENDS = 12;
  const MAX_FATES = 100;
  const MAX_CANDIDACIES = 50;

  // What a node loses when it restarts. `ballots`: for each voter in this round of a candidate, true if its vote has
  // arrived, else the line in which it denied its vote, or false. `denials`: each voter's last such line, of any round.
  // `preVote`: the round began with a pre-vote. `steppedDown`: the line in which it gave up the leadership, until it
  // knows a leader or becomes a follower again. `missing`: a committed entry that it has lost, and waits for.
  // `hasVoted`: it has voted since its start.
  const FORGOTTEN = { ballots: {}, denials: {}, preVote: false, steppedDown: null, missing: '', hasVoted: false };
  // A node without faults. `isolated`: one fault has cut all its links. These objects are replaced, never changed.
  const HEALED = { cut: {}, delay: {}, loss: {}, hold: {}, timerOff: false, isolated: false };

  // The state before the first line. `size`: how many nodes there are; 0: unknown until their lines say it. `student`:
  // the nodes run a student's program, and their lines are calls. `held`: each node has its own time, which passes only
  // when a story lets it. `committed`: for each term, the highest index that any node has ever committed. `fates`: the
  // last entries that were overwritten or skipped. `notice`: the newest of them, until the next write, election or
  // fault. `gaps`: lines are missing. `origins`: the first line of each cluster that has replaced an
  // earlier one. `candidacies`: see `noteElection`.
  function empty(size) {
    const state = { nodes: [], sends: [], at: 0, top: 0, size, faults: false, student: false, held: false, committed: {}, fates: [], notice: null, gaps: false, origins: [], candidacies: [], firstCommitAt: Infinity };
    of(state, size);
    return state;
  }

  function fresh(id) {
    return {
      id, known: false, term: 0, role: 'FOLLOWER', since: 0, leader: 0, votes: 0, up: true, downLine: null, downWhy: '', returns: false,
      heard: true, resetAt: 0, low: 0, high: 0, pausedUntil: 0, ...FORGOTTEN, ...HEALED,
      // 0: nobody. null: unknown, because its term began before its first line.
      votedFor: null,
      // The line of its first election timeout since the last election, until it knows a leader again.
      timedOut: null,
      // Whether a line of this node or of a peer has shown it running.
      hasRun: false,
      // Identifies its process: its START line, or else its first line. After missing lines, it counts as a new process.
      firstLine: null,
      // Whether a line has shown where its log ends. Until then, `cells` is empty, but the log may not be.
      hasLog: false,
      // Whether a line has shown its commitIndex.
      hasCommit: false,
      // The START line in which it got an empty disk, although it had entries, or the cluster had committed some.
      wiped: null,
      // `cells`: the entries from index `first` on, {t, w, at}: their terms, their strings, and when they came. The
      // node also has the entries before `first`, but their terms and strings are not kept.
      first: 1, cells: [], snap: 0, commit: 0, peers: {},
      // If it leads, by follower: the last acknowledged index, and nextIndex while they have no connection. A value
      // that no line has shown is absent.
      match: {}, next: {},
    };
  }

  // The node with this number. If the state does not have it yet, it is made.
  function of(state, id) {
    while (state.nodes.length < id) state.nodes.push(fresh(state.nodes.length + 1));
    return state.nodes[id - 1];
  }

  const end = (node) => node.first + node.cells.length - 1;
  // The node's entry at this index, if its term is known. old_strings.js adds `readEntry`.
  function cell(node, i) {
    const own = node.cells[i - node.first];
    return own?.w ? own : node.readEntry?.(i) ?? own;
  }
  const has = (node, i, t) => (i < node.first ? i > 0 : Boolean(cell(node, i)) && cell(node, i).t === t);

  // Do the lines show the node's present log? A running node may append entries while the page has no connection to it.
  const isLogKnown = (node) => node.hasLog && (node.heard || !node.up);

  // Has any node ever committed this entry? A restart does not change that.
  const isCommitted = (state, i, t) => state.committed[t] >= i || state.nodes.some((node) => cell(node, i)?.t === t && (node.commit >= i || cell(node, i).isCommitted));
  // Do the lines show whether this entry is committed? If some were skipped, only a node's own entry at this index does.
  const isKnown = (state, i, t) => !state.gaps || isCommitted(state, i, t) || state.nodes.every((node) => node.commit < i) || state.nodes.some((node) => node.commit >= i && cell(node, i));

  // Is the entry in the node's log, or in its snapshot? Before its first cell, the Log Matching Property tells.
  function holds(state, node, i, t) {
    const next = node.cells[0]?.t;
    return i >= node.first || cell(node, i) ? cell(node, i)?.t === t : next === t || (isCommitted(state, i, t) && !(next < t));
  }

  // Does the node's log have an unknown entry at this index, which may be of this term?
  const mayHold = (node, i, t) => i > node.snap && i < node.first && !cell(node, i) && !(node.cells[0]?.t < t);

  // The text of an entry, from any node whose lines show it; or ''.
  const textOf = (state, i, t) => state.nodes.map((node) => cell(node, i)).find((one) => one?.t === t && one.w)?.w || fateOf(state, i, t)?.w || '';

  // The known strings among these entries of a node: `"a"`, `"a", "b"`, `"a" … "z"`, or ''.
  function strings(node, { first, last }) {
    const cells = node.cells.slice(Math.max(0, first.i - node.first), Math.max(0, last.i + 1 - node.first));
    const all = cells.map(({ w }) => w).filter((words) => words.includes('"'));
    return all.length > 2 ? `${all[0]} … ${all.at(-1)}` : all.join(', ');
  }

  function put(node, { first, last, end: text, at }) {
    const keep = first.i - node.first;
    if (keep < 0 || first.i > end(node) + 1) {
      // Lines are missing, so the terms and strings of the entries before this one are unknown.
      node.first = first.i;
      node.cells = [];
    } else {
      node.cells.length = Math.min(node.cells.length, keep);
    }
    // If the terms differ, nobody knows at which entry the new term begins: only the last one is kept.
    const from = first.t === last.t ? Math.max(first.i, last.i - MAX_CELLS) : last.i;
    if (from > first.i) {
      node.first = from;
      node.cells = [];
    }
    for (let i = from; i <= last.i; i++) {
      node.cells.push({ t: last.t, w: i === last.i ? text : '', at });
    }
    if (node.cells.length > MAX_CELLS) {
      const extra = node.cells.length - MAX_CELLS;
      node.cells = node.cells.slice(extra);
      node.first += extra;
    }
  }

  function cutTail(node, i) {
    if (i <= node.first) {
      node.cells = [];
      node.first = Math.max(1, i);
    } else {
      node.cells.length = Math.min(node.cells.length, i - node.first);
    }
  }

  function startNode(state, node, line) {
    state.size = Math.max(state.size, line.size);
    state.faults = line.faults;
    state.student = Boolean(line.lab);
    state.held = Boolean(line.held);
    // A student's node keeps nothing on a disk: its strings are gone.
    for (const send of state.sends) send.signs = { ...send.signs, [node.id]: '' };
    of(state, line.size);
    if (line.newDisk && (end(node) || state.firstCommitAt < line.at)) node.wiped = line;
    const kept = line.newDisk ? 0 : line.last.i;
    cutTail(node, kept + 1);
    // If the node has lost acknowledged entries, no line shows when the leader resets matchIndex.
    for (const peer of state.nodes) if (peer.match[node.id] > kept) delete peer.match[node.id];
    if (kept && !has(node, kept, line.last.t)) {
      node.first = kept;
      node.cells = [{ t: line.last.t, w: '', at: line.at }];
    }
    if (line.newDisk) node.votedFor = 0;
    Object.assign(node, FORGOTTEN, {
      low: line.low, high: line.high, leader: 0, votes: 0, snap: line.snapshot.i, commit: line.snapshot.i,
      match: {}, peers: {}, pausedUntil: 0, resetAt: line.at, since: line.at, firstLine: line,
    });
    // The faults of a student's nodes are in the network, which does not restart with the node.
    if (!state.student) Object.assign(node, HEALED);
    if (line.snapshot.i >= node.first) dropHead(node, line.snapshot.i);
  }

  const isWiped = (node) => node.wiped && !end(node);

  // A node with an empty disk can win an election only in a new cluster. Its terms and indexes start again at 1, so
  // nothing that is known of the old cluster applies.
  function beginCluster(state, term) {
    const [origin] = state.nodes.filter(isWiped).map(({ wiped }) => wiped).sort((a, b) => a.n - b.n);
    for (const node of state.nodes) {
      const { id, up, heard, downLine, downWhy } = node;
      Object.assign(node, isWiped(node) ? { wiped: null } : { ...fresh(id), up, heard, downLine, downWhy });
    }
    const sends = state.sends.filter((send) => send.state === 'asked');
    Object.assign(state, { top: term, committed: {}, firstCommitAt: Infinity, fates: [], candidacies: [], gaps: false, sends, origins: [...state.origins, origin] });
  }

  function dropHead(node, through) {
    const gone = Math.min(node.cells.length, Math.max(0, through + 1 - node.first));
    node.cells = node.cells.slice(gone);
    node.first = Math.max(node.first, through + 1);
  }

  function fault(state, node, line) {
    const { at, words, does, peers, by } = line;
    const forPeers = (old, value) => ({ ...old, ...Object.fromEntries(peers.map((peer) => [peer, value(old[peer])])) });
    if (does === 'cut') {
      node.cut = forPeers(node.cut, (way) => ((way || by) === by ? by : 'both'));
      node.isolated ||= peers.length === state.nodes.length - 1;
    } else if (does === 'delay' || does === 'loss') node[does] = forPeers(node[does], () => by);
    else if (does === 'hold' || does === 'flow') node.hold = forPeers(node.hold, () => does === 'hold');
    else if (does === 'timer') node.timerOff = !by;
    else if (does === 'heal') Object.assign(node, HEALED);
    else if (does === 'pause') node.pausedUntil = at + by;
    else if (does === 'crash') Object.assign(node, { up: false, downLine: line, downWhy: `a fault ended it: ${words}`, returns: by });
  }

  // A client wants this string to be appended.
  function asked(state, words, at) {
    const send = { words, at, state: 'asked', id: '', took: 0, why: '', signs: {} };
    state.sends = [...state.sends, send].slice(-MAX_SENDS);
    return send;
  }

  // Notes that a student's node has got a client's string: the leader passes it on, and a follower takes it or not.
  function takes(state, node, { words, yes, peer, at }) {
    if (!words) return;
    // In a run of `client exam` no line says what a client asks for, so the string may appear here first.
    const send = state.sends.findLast((one) => one.words === words) || asked(state, words, at);
    if (peer === 0) send.state = yes ? 'ok' : 'failed';
    const sign = node.role === 'LEADER' ? 'leads' : yes ? '✓' : '';
    if (sign && !send.signs[node.id]) send.signs = { ...send.signs, [node.id]: sign };
  }

  const requestedTerm = (line) => (line.reason?.type === 'staleTerm' ? line.reason.term : line.term);

  // Does this line deny the request of the candidate's current term?
  function deniesRound(line, candidate) {
    return candidate.role === (line.pre ? 'PRE-CAND' : 'CANDIDATE') && candidate.term === requestedTerm(line);
  }

  function denied(state, node, line) {
    const candidate = of(state, line.peer);
    candidate.denials = { ...candidate.denials, [node.id]: line };
    if (deniesRound(line, candidate) && candidate.ballots[node.id] !== true) candidate.ballots = { ...candidate.ballots, [node.id]: line };
  }

  // A reply has reached a candidate. Within a millisecond, the voter's line may precede the beginning of the round.
  function counted(state, node, line) {
    const denial = node.denials[line.peer];
    const ballot = line.kind === 'received' || (Boolean(denial) && deniesRound(denial, node) && denial);
    Object.assign(node, { votes: line.votes, ballots: { ...node.ballots, [line.peer]: ballot } });
  }

  // Keeps the last candidacies, which tell a split vote from other elections. Each has the candidate's `id` and `term`,
  // and whether it has `won`. `granted`: the nodes that voted for it. `denied`: those that denied its request.
  // `contested`: one of them did so because it had already voted. `unreached`: the `unreachedPeers` at its beginning.
  function noteElection(state, node, line) {
    const note = (id, term, { granted = [], denied = [], ...facts }) => {
      const old = state.candidacies.find((one) => one.id === id && one.term === term) || { id, term, granted: [], denied: [], unreached: {}, contested: false, won: false };
      const merged = { ...old, ...facts, granted: [...new Set([...old.granted, ...granted])], denied: [...new Set([...old.denied, ...denied])] };
      state.candidacies = [...state.candidacies.filter((one) => one !== old), merged].slice(-MAX_CANDIDACIES);
    };
    if (line.pre) return;

    if (line.kind === 'start' && state.student) {
      // A student's node forgets its term and its vote, so the same term can have another election.
      state.candidacies = [];
    } else if (line.kind === 'voteSelf' || (line.kind === 'state' && line.role === 'CANDIDATE')) {
      note(node.id, line.term, { granted: [node.id], unreached: unreachedPeers(state, node) });
    } else if (line.kind === 'granted' || line.kind === 'denied') {
      // A student's voter shows the term of its last vote, not that of the request.
      const term = state.student ? of(state, line.peer).term : requestedTerm(line);
      note(line.peer, term, line.kind === 'granted' ? { granted: [node.id] } : { denied: [node.id] });
      // A student's voter gives no reason.
      if (line.kind === 'denied' && (state.student || line.reason?.type === 'voted')) note(line.peer, term, { contested: true });
    } else if (line.kind === 'received') {
      note(node.id, line.term, { granted: [line.peer] });
    } else if (line.kind === 'state' && line.role === 'LEADER') {
      note(node.id, line.term, { won: true });
    }
  }

  function markCommitted(state, { i, t }) { if (!(state.committed[t] >= i)) state.committed = { ...state.committed, [t]: i }; }

  const fateOf = (state, i, t) => state.fates.find((fate) => fate.i === i && fate.t === t);

  // `fate`: {i, t, w} of an entry, and the notice that it was `skipped`; or the `line` that last replaced it, the nodes
  // that `had` it, and whether it `wasCommitted` by then.
  function addFate(state, fate) {
    if (fateOf(state, fate.i, fate.t)) return;
    state.fates = [...state.fates, fate].slice(-MAX_FATES);
    // A string matters more than a no-op.
    if (fate.w.includes('"') || !state.notice?.w.includes('"')) state.notice = fate;
  }

  // Notes that the node's entries from this index on are replaced, by the leader's entries or by its snapshot.
  function overwrite(state, node, line, index) {
    const from = Math.max(index, node.first);
    for (let i = Math.min(end(node), from + MAX_FATES - 1); i >= from; i--) {
      const { t, w } = cell(node, i);
      if (line.kind === 'installed' && (!w || isCommitted(state, i, t) || !isKnown(state, i, t))) continue;
      const had = state.nodes.filter((one) => holds(state, one, i, t)).map(({ id }) => id);
      const fate = { i, t, w, line, had, wasCommitted: isCommitted(state, i, t) };
      const old = fateOf(state, i, t);
      // The entry may have reached more nodes since it was last overwritten.
      if (old?.line && old.w === w) state.fates = state.fates.map((one) => (one === old ? { ...fate, had: [...new Set([...old.had, ...had])] } : one));
      else addFate(state, fate);
    }
  }

  // A CLIENT, DISK or ERROR line.
  function notice(state, node, line) {
    const { type, id, words } = line.notice || {};
    if (type === 'skipped') addFate(state, { ...id, w: words, skipped: line.notice });
    else if (type === 'entryMissing') node.missing = `${id.i}@${id.t}`;
    else if (type === 'waitEnded') node.missing = '';
  }

  // A leader is about to append entries. It sends nothing to a disconnected follower, whose nextIndex therefore stays.
  function keepNextIndexes(state, lead, line) {
    const opensTerm = !line.client && !line.disks;
    for (const { id } of state.nodes) {
      if (['lost', 'offline'].includes(lead.peers[id])) lead.next[id] = opensTerm ? line.first.i : nextIndex(state, lead, id);
    }
  }

  // Lines of this node are missing, and may have changed its variables.
  function forgetVariables(node, line) {
    Object.assign(node, { firstLine: line, votedFor: node.votedFor || null, hasCommit: false, match: {}, next: {}, peers: {} });
  }

  const ROLE = {
    beatHeard: (state, node, line) => { node.leader = line.peer; node.resetAt = line.at; },
    beatSent: (state, node, line) => { node.resetAt = line.at; },
    start: startNode,
    state: (state, node, line, oldRole) => {
      if (line.role === 'LEADER' && isWiped(node)) beginCluster(state, line.term);
      node.since = line.at;
      node.resetAt = line.at;
      node.leader = line.role === 'LEADER' ? node.id : 0;
      if (line.role === 'LEADER') Object.assign(node, { match: Object.fromEntries(state.nodes.map(({ id }) => [id, 0])), next: {} });
      if (line.role === 'LEADER') state.notice = null;
      if (line.role === 'LEADER') for (const one of state.nodes) one.timedOut = null;
      if (line.role === 'FOLLOWER') node.steppedDown = oldRole === 'LEADER' ? line : null;
      if (line.role === 'CANDIDATE') Object.assign(node, { votedFor: node.id, hasVoted: true });
      Object.assign(node, { votes: 1, ballots: {}, preVote: oldRole === 'PRE-CAND' });
    },
    askedAgain: (state, node, line) => { Object.assign(node, { votes: 1, ballots: {}, resetAt: line.at }); },
    voteSelf: (state, node, line) => { Object.assign(node, { votes: line.votes, votedFor: node.id }); },
    denied,
    granted: (state, node, line) => {
      if (!line.pre) Object.assign(node, { resetAt: line.at, votedFor: line.peer, hasVoted: true });
      // The voter may have denied an earlier request of the same term.
      const candidate = of(state, line.peer);
      if (candidate.ballots[node.id]?.kind) candidate.ballots = { ...candidate.ballots, [node.id]: false };
      // A student's candidate has no line for each vote, so the line of the voter counts.
      if (state.student) candidate.votes++;
    },
    passes: takes,
    took: takes,
    raised: takes,
    received: counted,
    refused: counted,
    append: (state, node, line) => {
      if (!line.source) keepNextIndexes(state, node, line);
      put(node, line);
      if (line.client) state.notice = null;
      if (line.source) {
        node.leader = line.source;
        node.resetAt = line.at;
      }
    },
    replicated: (state, node, line) => { node.match[line.peer] = line.last.i; },
    commit: (state, node, line) => {
      for (let i = Math.max(line.first.i, node.first); i < Math.min(line.last.i, end(node) + 1); i++) markCommitted(state, { i, t: cell(node, i).t });
      markCommitted(state, line.last);
      state.firstCommitAt = Math.min(state.firstCommitAt, line.at);
      node.commit = Math.max(node.commit, line.last.i);
      // A follower learns of a commit by a message of its leader.
      if (line.role === 'FOLLOWER') node.resetAt = line.at;
      if (!has(node, line.last.i, line.last.t)) put(node, line);
      else if (line.last.i >= node.first) cell(node, line.last.i).w = line.end;
    },
    truncate: (state, node, line) => { overwrite(state, node, line, line.first.i); cutTail(node, line.first.i); },
    other: notice,
    error: notice,
    made: (state, node, line) => { dropHead(node, line.last.i); node.snap = line.last.i; },
    installed: (state, node, line) => {
      if (!has(node, line.last.i, line.last.t)) {
        overwrite(state, node, line, node.commit + 1);
        Object.assign(node, { first: line.last.i + 1, cells: [] });
      }
      dropHead(node, line.last.i);
      node.snap = line.last.i;
      node.commit = Math.max(node.commit, line.last.i);
      node.leader = line.source;
      node.resetAt = line.at;
    },
    peer: (state, node, line) => {
      node.peers[line.peer] = line.state;
      if (line.state === 'connected') delete node.next[line.peer];
      const peer = of(state, line.peer);
      // If the lines of a node are missing, only its peers show that it has started.
      if (line.state === 'connected' && !peer.known) peer.up = true;
      if (line.state === 'connected' || !peer.up || !line.down) return;
      // That node has stopped. (In a live run the web server notices this sooner.)
      Object.assign(peer, { up: false, downLine: line, downWhy: `${line.why} (says node_${node.id})` });
    },
    fault,
  };

  function web(state, line) {
    if (line.kind === 'webLost') {
      const node = of(state, line.peer);
      node.heard = false;
      // After `crash --for` the process starts the node again by itself, unless the process has ended.
      const gone = node.returns && line.ended;
      if ((node.up || gone) && line.down) Object.assign(node, { up: false, downLine: node.up ? line : node.downLine, downWhy: line.why, returns: false });
    } else if (line.kind === 'webHeard') {
      const node = of(state, line.peer);
      node.heard = true;
      if (node.known) node.up = true;
    } else if (line.missedNode) {
      forgetVariables(of(state, line.missedNode), line);
    } else if (line.kind === 'send') {
      if (line.state === 'asked') return void asked(state, line.words, line.at);
      const send = state.sends.find((known) => known.words === line.words && !known.took && !known.why);
      if (send) Object.assign(send, { state: line.state, id: line.id, took: line.at - send.at, why: line.why });
    }
  }

  const isTimeout = ({ kind, role, does }) => does === 'timeout' || kind === 'askedAgain' || kind === 'voteSelf' || (kind === 'state' && role === 'PRE-CAND');

  // Folds one line into the state, in place.
  function apply(state, line) {
    state.at = line.at;
    if ((line.kind === 'fault' && line.does !== 'heal') || (line.kind === 'webLost' && line.down)) state.notice = null;
    state.gaps ||= line.kind === 'webSkipped' || Boolean(line.hole);
    if (line.node === 0) return web(state, line);
    // A line may name a node that has not logged anything yet.
    of(state, Math.max(line.peer || 0, line.source || 0));
    const node = of(state, line.node);
    if (line.peer && line.state !== 'offline') of(state, line.peer).hasRun = true;
    // A student's dead node can still have lines: for faults, and for calls that end late.
    const lives = node.up || !node.known || !state.student || line.kind === 'start';
    // In a new term the node knows no leader at first.
    if (node.term !== line.term) Object.assign(node, { term: line.term, leader: 0, votedFor: node.known ? 0 : null });
    if (line.hole) forgetVariables(node, line);
    node.firstLine ||= line;
    Object.assign(node, { known: true, hasRun: true, heard: true, up: lives, returns: false });
    const oldRole = node.role;
    if (node.role !== line.role) node.since = line.at;
    node.role = line.role;
    // A student's node forgets its term when it ends.
    state.top = state.student ? Math.max(...state.nodes.map(({ term }) => term)) : Math.max(state.top, line.term);
    node.hasLog ||= ['start', 'append', 'commit', 'installed'].includes(line.kind);
    node.hasCommit ||= ['start', 'commit', 'installed'].includes(line.kind);
    if (ROLE[line.kind]) ROLE[line.kind](state, node, line, oldRole);
    noteElection(state, node, line);
    if (node.role === 'LEADER') node.leader = node.id;
    if (node.leader) node.steppedDown = null;
    if (isTimeout(line)) node.timedOut ||= line;
    else if (node.leader) node.timedOut = null;
  }

  function clone(state) {
    const copy = (node) => ({ ...node, cells: node.cells.slice(), match: { ...node.match }, next: { ...node.next }, peers: { ...node.peers } });
    return { ...state, nodes: state.nodes.map(copy), sends: state.sends.map((send) => ({ ...send })) };
  }

  // The node that leads the newest term, if one does.
  const leader = (state) => state.nodes.filter((node) => node.up && node.role === 'LEADER').sort((a, b) => b.term - a.term)[0];

  // A name that does not resolve proves no stop: the node may be running, and disconnected from the network.
  const absence = (node) => (node.downLine?.unresolved ? 'unreachable' : 'down');

  const hasLinkFault = ({ cut, delay, loss, hold }) => [cut, delay, loss, hold].flatMap(Object.values).some(Boolean);

  // What disturbs messages from one node to another: {kind, words}, or null.
  function trouble(state, from, to) {
    // The faults of a node end with its process. Those of a student's nodes are in the network.
    const [a, b] = [from, to].map((id) => state.nodes[id - 1]).map((node) => (node.up || state.student ? node : HEALED));
    const cut = (way, sign) => way === 'both' || way === sign;
    if (cut(a.cut[to], 'to') || cut(b.cut[from], 'from')) return { kind: 'cut', words: 'cut' };
    if (a.loss[to] && a.loss[to] !== '0%') return { kind: 'loss', words: a.loss[to] };
    if (a.hold[to]) return { kind: 'delay', words: 'held' };
    if (a.delay[to]) return { kind: 'delay', words: a.delay[to] };
    return null;
  }

  // Does the link from one node to the other lose all messages?
  function isBlocked(state, from, to) {
    const fault = trouble(state, from.id, to.id);
    return fault?.kind === 'cut' || fault?.words === '100%';
  }

  // The peers that no message of this node can reach, by id, each with the reason.
  function unreachedPeers(state, node) {
    const peers = state.nodes.filter((peer) => !peer.up || isBlocked(state, node, peer));
    return Object.fromEntries(peers.map((peer) => [peer.id, peer.up ? 'link cut' : absence(peer)]));
  }

  // The leader's matchIndex for this node, or null if the lines do not determine it. The leader logs no acknowledgement
  // of entries that its snapshot covers. One change is missed: if a rejection arrives after a later acknowledgement,
  // matchIndex is 0 until the next reply (src/raft/extensions/damaged_follower.rs).
  const matchIndex = (lead, id) => (lead.match[id] >= lead.snap ? lead.match[id] : null);

  // The same for nextIndex. The leader does not log it, but it is above matchIndex, and at most the last index + 1. A
  // snapshot moves it past the entries that the snapshot covers.
  function nextIndex(state, lead, id) {
    if (lead.hasLog && matchIndex(lead, id) === end(lead)) return end(lead) + 1;
    return lead.next[id] > lead.snap ? lead.next[id] : null;
  }

  const fold = { absence, empty, of, apply, clone, leader, trouble, matchIndex, nextIndex, requestedTerm, end, cell, holds, mayHold, hasLinkFault, isBlocked, isCommitted, isKnown, isLogKnown, fateOf, textOf, strings, unreachedPeers };
  Object.assign(Page, { fold });
})();
