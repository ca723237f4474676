// What a line means, in words: short for the ladder, long for the reader, with the section of the Raft paper (Ongaro
// and Ousterhout, extended version; "thesis": Ongaro's dissertation).
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lasted } = Page;
  const name = (id) => `node_${id}`;
  const entry = (id) => `${id.i}@${id.t}`;
  const span = (line) => (line.first.i === line.last.i ? entry(line.first) : `${entry(line.first)}..${entry(line.last)}`);
  const ROLE = { FOLLOWER: 'follower', 'PRE-CAND': 'pre-candidate', CANDIDATE: 'candidate', LEADER: 'leader' };
  const role = (one) => ROLE[one.role] || '';
  // The letter of a role: F, P, C or L. Names of CSS classes end with it.
  const letter = (one) => role(one)[0].toUpperCase();

  // The request of a client. A string alone is appended to the lab's log; `put` and `append-to` also name a key.
  const asks = ({ words }) => (words[0] === '"' ? `append ${words}` : words);

  // Does the line say how much time a voter's own election timer had left?
  const hasTimer = (line) => Number.isFinite(line.timerLeft);
  const timerLeft = (line) => (line.timerLeft < 100 ? `${line.timerLeft} ms` : lasted(line.timerLeft));

  const SHORT = {
    start: () => 'starts',
    state: (line) => `is ${line.role === 'LEADER' ? 'the' : 'a'} ${role(line)}`,
    term: (line) => `t${line.from} → t${line.term}${hasTimer(line) ? ` · timer: ${timerLeft(line)} left` : ''}`,
    voteSelf: () => 'votes for itself',
    granted: (line) => `${line.pre ? 'would vote' : 'votes'} for ${name(line.peer)}`,
    denied: (line) => `${line.pre ? 'would not vote' : 'no vote'} for ${name(line.peer)}`,
    received: (line) => `${line.pre ? 'pre-vote' : 'vote'} of ${name(line.peer)} · ${line.votes}/${line.size}`,
    refused: (line) => `refused by ${name(line.peer)}`,
    askedAgain: () => 'asks again',
    beatSent: () => 'heartbeat',
    beatHeard: (line) => `hears ${name(line.peer)}`,
    append: (line) => `+ ${span(line)} ${line.words}`,
    replicated: (line) => `${span(line)} on ${name(line.peer)} · ${line.copies}/${line.size}`,
    commit: (line) => `✓ ${span(line)} ${line.words}`,
    truncate: (line) => `✂ ${span(line)} ${line.words || ''}`.trim(),
    peer: (line) => `${name(line.peer)} ${line.state}`,
    made: (line) => `snapshot through ${entry(line.last)}`,
    installed: (line) => `takes snapshot through ${entry(line.last)}`,
    fault: (line) => `⚡ ${line.words}`,
    send: (line) => (line.state === 'asked' ? asks(line) : line.state === 'ok' ? line.why : 'not confirmed'),
    read: (line) => line.words,
    order: (line) => (line.peer ? `${name(line.peer)}: ${line.words}` : line.words),
    story: (line) => line.words,
    claim: (line) => line.words,
    webLost: (line) => `${name(line.peer)} lost`,
    webHeard: (line) => `${name(line.peer)} heard`,
    webSkipped: (line) => `${line.skipped} skipped`,
  };

  const short = (line) => line.call ?? (SHORT[line.kind] ? SHORT[line.kind](line) : line.text ?? line.raw);

  // The same out of context. The return value of a student's node, like `True` or `2`, does not say that it is a vote.
  const named = (line) => (line.kind === 'granted' || line.kind === 'denied' ? SHORT[line.kind](line) : short(line));

  // The outcomes of a client's request that a node reports in a CLIENT line.
  const OUTCOMES = [
    [/ redirected to node_\d+/, 'Only the leader accepts strings. This node sends the client there.'],
    [/ refused: no leader is known/, 'Only the leader accepts strings, and this node knows of none. The client tries again.'],
    [/ answered unknown: /, 'The node lost its leadership before the entry was committed. The next leader may keep the entry or remove it.'],
  ];

  const LONG = {
    start: () => ['The process starts and reads its disk. Term, vote and log are there as they were: what a node has promised survives a crash.', '§5.1, Figure 2 (persistent state)'],
    state: (line) => ({
      FOLLOWER: [`It goes back to being a follower: ${line.why}.`, line.section],
      'PRE-CAND': ['Its election timer ran out. Before it takes a new term it asks whether the others would vote for it, so that a node which is cut off does not disturb the rest.', 'thesis §9.6'],
      CANDIDATE: ['It starts a new term, votes for itself and asks all others for their vote.', '§5.2'],
      LEADER: ['A majority has voted for it in this term. Two majorities share a node, and a node votes once a term, so there can be no other leader of this term.', '§5.2'],
    })[line.role],
    term: (line) => (hasTimer(line)
      ? [`A candidate of a newer term asks for its vote, so it takes that term. Its own timer would have fired ${timerLeft(line)} later: each node draws its timeout at random, and the shortest one wins.`, '§5.1, §5.2']
      : [`It learns of a newer term and takes it; its vote is free again. (${line.why})`, '§5.1']),
    voteSelf: () => ['A candidate gives its own vote to itself. From here on it votes for nobody else in this term.', '§5.2'],
    granted: (line) => (line.pre
      ? [`It would vote for ${name(line.peer)}: it hears no leader, and ${name(line.peer)}'s log is at least as new as its own. This promises nothing.`, 'thesis §9.6']
      : [`It gives its only vote of t${line.term} to ${name(line.peer)}, whose log is at least as new as its own. The vote is on disk before it is sent.`, '§5.2, §5.4.1']),
    denied: (line) => [`It ${line.pre ? 'would' : 'does'} not vote for ${name(line.peer)}: ${line.why}.`, line.pre && line.section ? 'thesis §9.6' : line.section],
    received: (line) => [`${name(line.peer)} ${line.pre ? 'would vote' : 'has voted'} for it: ${line.votes} of ${line.size}.${line.votes > line.size / 2 ? ' That is a majority.' : ''}`, line.pre ? 'thesis §9.6' : '§5.2'],
    refused: (line) => [`${name(line.peer)} ${line.pre ? 'would' : 'does'} not vote for it: ${line.votes} of ${line.size} so far.`, line.pre ? 'thesis §9.6' : '§5.2, §5.4.1'],
    askedAgain: () => ['No majority has answered, so it asks again. Its term does not grow meanwhile.', 'thesis §9.6'],
    beatSent: () => ['The leader tells the others that it is alive, so that they do not start an election.', '§5.2'],
    beatHeard: (line) => [`It hears its leader, ${name(line.peer)}, and starts its election timer again. The line does not say which heartbeat it was, so no arrow leads here.`, '§5.2'],
    append: (line) => (line.source
      ? [`It writes the leader's entry to its own log. It takes it only if the entry before it is the same at both. So two logs that share an entry are equal up to it.`, '§5.3']
      : line.client
        ? ['The leader takes a client\'s string as a new entry of its log and sends it to the others. It is not committed yet.', '§5.3']
        : line.disks
          ? ['The leader notes in the log with which disk it has met a node: one that comes back with another disk has lost its votes.', '']
          : ['A new leader opens its term with an empty entry. Once that is committed, all entries before it are, too.', '§5.4.2, §8']),
    replicated: (line) => [`${name(line.peer)} has it on disk: ${line.copies} of ${line.size} copies.${line.copies > line.size / 2 ? ' That is a majority.' : ' That is no majority yet.'}`, '§5.3'],
    commit: (line) => (line.role === 'LEADER'
      ? line.last.t === line.term
        ? ['A majority has it on disk, and it is of the leader\'s own term. It can never be lost: every later leader has it.', '§5.3, §5.4.2']
        : ['It is of an older term. A leader may commit such an entry only together with a later one of its own term, which a majority has on disk.', '§5.4.2']
      : ['The leader says that it is committed, so this node applies it to its store.', '§5.3']),
    truncate: (line) => [`It removes entries that were never committed${line.words ? ` (${line.words})` : ''}: ${line.why}. A leader's log wins.`, '§5.3, Figure 7'],
    peer: (line) => [`The connection to ${name(line.peer)}: ${line.state}, ${line.why}. Raft needs only a connected majority.`, '§2'],
    made: (line) => [`It keeps the state through ${entry(line.last)} and removes the log before it.`, '§7'],
    installed: (line) => [`The leader's log does not reach back to what this node needs, so it takes the leader's snapshot through ${entry(line.last)}.`, '§7'],
    other: (line) => OUTCOMES.filter(([form]) => form.test(line.text)).map(([, words]) => [words, '§8'])[0],
    error: () => ['An error. The line says what is wrong and how to fix it.', ''],
    fault: () => ['Somebody injected or removed this fault. Nothing on the disk changes, so no fault can break the protocol.', '§2 (the failures Raft withstands)'],
    send: (line) => ({
      asked: [`A client asks for this ${line.words[0] === '"' ? 'string to be appended' : 'list to be changed'}. It finds the leader by itself, and sends it again after an election; its number makes sure that this is done once.`, '§8'],
      ok: ['A majority has it on disk: the client gets its answer.', '§8'],
      failed: [`The client got the answer: ${line.why}.`, '§8'],
    })[line.state],
    story: (line) => [/^[#?]/.test(line.words) ? 'Words of the story.' : /^goal/.test(line.words) ? 'The goal. From here on your moves count.' : 'The story did this: nothing moves by itself.', ''],
    claim: ({ words, holds, why, lines }) => [`The story claims that there is ${words.startsWith('never') ? 'no such line' : 'such a line'} above. This ${holds ? 'holds.' : `does not hold: ${why}${lines.length ? '' : '.'}`}`, ''],
    read: () => ['A client reads the strings. The leader answers once a majority has confirmed that it still leads, so the answer is never old.', 'thesis §6.4'],
    webLost: (line) => [`The web server lost ${name(line.peer)}: ${line.why}. What this page shows of it is old from here on.`, ''],
    webHeard: (line) => [`The web server hears ${name(line.peer)} and has its lines from here on.`, ''],
    webSkipped: () => ['The nodes log more entries than this page can show, so it skips lines. The log output of the nodes has all of them.', ''],
    order: () => ['Asked for on this page. The FAULT lines of the nodes say what they did.', ''],
  };

  // The same for a student's nodes, by the rules of the lab. There a node needs no disk.
  const TERM = 'A heartbeat has no term: the one shown is the newest in which the node has asked for a vote or given one.';
  const STUDENT = {
    start: () => 'The process starts with an empty memory. The lab does not ask for the old strings again.',
    printed: () => 'The node prints this.',
    silent: () => 'Its own time has passed, and it has called nobody. Has a thread ended, or does it wait for an answer without a time limit?',
    voteSelf: () => 'A node that hears no heartbeat for 6 to 10 s starts an election: it begins a new term, votes for itself, and asks the others for their vote.',
    granted: (line) => `It votes for ${name(line.peer)}. A node may vote only once in a term.`,
    denied: (line) => `It does not vote for ${name(line.peer)}. A node has one vote per term, and a candidate has given it to itself.`,
    state: () => 'Its first heartbeat since the election, or is_leader(), says that it leads. For that it needs two of the three votes, its own included.',
    beatSent: () => 'The leader calls the others every 2 s, so that none of them starts an election.',
    beatHeard: (line) => `It hears its leader, ${name(line.peer)}, and starts its election timer again. ${TERM}`,
    passes: (line) => (line.peer ? `It hears nothing from ${name(line.peer)}. Nodes may stop at any time, and the others go on.`
      : line.words ? 'The leader passes a client\'s string on to all followers that run.' : 'It calls another node.'),
    took: (line) => (!line.words ? 'It answers.'
      : line.peer ? `It ${line.yes ? 'takes' : 'does not take'} the string that ${name(line.peer)} passes on.`
        : 'The leader answers the client. True promises that a majority has the string.'),
    raised: (line) => (line.peer === undefined ? 'The node prints an exception. An uncaught exception ends its thread and all its work, such as sending heartbeats.'
      : 'The method ends with an exception, and its caller gets that in place of an answer, as an xmlrpc.client.Fault.'),
    fault: () => 'Somebody injected or removed this fault.',
    send: (line) => ({
      asked: 'A client looks for the leader with is_leader(), and gives it this string with leader_receive_log().',
      ok: 'The client is told that a majority has the string.',
      failed: `The client does not get True: ${line.why}.`,
    })[line.state],
    webLost: (line) => `${name(line.peer)} is gone: ${line.why}. So are its strings, which it had in its memory alone.`,
    order: () => 'Asked for on this page.',
  };

  // `student`: the line is of a student's node.
  function long(line, student) {
    if (student && STUDENT[line.kind]) return { means: STUDENT[line.kind](line), section: '' };
    const [means, section] = (LONG[line.kind] && LONG[line.kind](line)) || ['The line itself says what happened.', ''];
    return { means, section };
  }

  // Is the line a text of a story for its reader: words, or a question?
  const isWords = (line) => line.kind === 'story' && /^[#?]/.test(line.words);

  // A line that this page cannot read is shown as it is.
  function readable(line) {
    try {
      fold.apply(fold.empty(0), line);
      short(line);
      long(line);
      return line;
    } catch (error) {
      reportError(error);
      const { at, node, term, role, raw, mark } = line;
      return { at, node, term, role, raw, mark, kind: 'other', text: raw };
    }
  }

  // The sign of a message between nodes, and what it says. The first five forms are calls and answers of a student's
  // node.
  const MESSAGES = [
    [/^\w+\(.*\) = (False|None|0|nothing.*|\w+(Error|Exception|Fault)\b.*)$/, '✗', 'no'], [/^\w+\(.*\) = /, '✓', 'yes'], [/^request_vote\(/, '?', 'vote for me'],
    [/^\w*(heartbeat|append)\w*\((''|None)?\)$/i, '♥', 'I lead'], [/^\w*(heartbeat|append)\w*\(/i, '+', 'take this string'],
    [/^pre-vote term/, '?', 'would you vote for me?'], [/^request-vote term/, '?', 'vote for me'],
    [/reply.*granted=yes/, '✓', 'yes'], [/reply.*granted=no/, '✗', 'no'], [/entries=[1-9]/, '+', 'take these entries'],
    [/heartbeat=yes/, '♥', 'I lead'], [/entries=0/, '→', 'this is committed'], [/matched=/, '✓', 'I have them'], [/rejected=/, '✗', 'I lack what comes before'],
    [/^install-snapshot term/, '+', 'take this snapshot'], [/^install-snapshot-reply/, '✓', 'I have it so far'], [/^term-is-over/, '✗', 'your term is over'],
  ];
  // The letters of roles, and the signs of messages. `true`: a student's nodes do not have it.
  const SIGNS = [[['F', 'follower'], ['P', 'pre-candidate', true], ['C', 'candidate'], ['L', 'leader']],
    [['?', 'vote for me'], ['✓', 'yes'], ['✗', 'no'], ['+', 'entries'], ['♥', 'I lead'], ['→', 'commit', true]]];
  const message = (text) => (MESSAGES.find(([form]) => form.test(text)) || [null, '•', text]).slice(1);

  // The sign of a message, by the kind of line that its arrival causes.
  const ARRIVED = { granted: '?', denied: '?', received: '✓', refused: '✗', replicated: '✓', append: '+', truncate: '+', took: '+', commit: '→', beatHeard: '♥' };

  // The message from the node of `cause` to that of `line`, as a list that is empty if there is none. `share`: 0 at
  // the sender, 1 at the receiver.
  function flight(cause, line, share) {
    const sign = ARRIVED[line.kind];
    return sign && cause.node && line.node && cause.node !== line.node ? [{ from: cause.node, to: line.node, share, term: cause.term, sign }] : [];
  }

  // Explains the arcs in the ring, or the terms of a student's nodes.
  function timer(state) {
    if (state.held) return `Each row shows the time of its own node. ${TERM}`;
    if (state.student) return TERM;
    const node = state.nodes.find((one) => one.high > 0);
    if (!node) return '';
    const range = `${node.low / 1000} to ${node.high / 1000} s`;
    return `The arc around a follower is its election timer. It fires somewhere in the thin part, ${range} after it heard the leader: the node draws the moment at random each time, and no line says it in advance.`;
  }

  // What a node believes about the leader when it does not know yet that a newer one leads; else ''.
  function stale(state, node) {
    const lead = fold.leader(state);
    if (!node.up || !lead || lead.id === node.id) return '';
    if (node.role === 'LEADER' && node.term < lead.term) return `still leads t${node.term}, does not know of t${lead.term}`;
    if (node.role !== 'LEADER' && node.leader && node.leader !== lead.id && node.term < lead.term) return `still follows ${name(node.leader)}${state.student ? '' : ` of t${node.term}`}`;
    return '';
  }

  // Says why an entry is committed, or what it waits for.
  function entryStory(state, i, t) {
    const found = fold.copies(state, i, t);
    const whys = new Map();
    for (const row of found.rows) if (!row.has) whys.set(row.why, [...(whys.get(row.why) || []), name(row.id)]);
    const missing = [...whys].map(([why, names]) => `${names.join(', ')}: ${why}`);
    const lead = fold.leader(state);
    if (found.committed) return { found, words: `Committed. It is on ${found.count} of ${found.size} nodes, and every later leader will have it.`, missing };
    const has = `Not committed: it is on ${found.count} of ${found.size}`;
    if (found.count < found.needs) return { found, words: `${has}, and needs ${found.needs}.`, missing };
    if (lead && t < lead.term) {
      return { found, words: `${has}. Copies alone do not commit an entry of an older term: t${lead.term} must commit one of its own first (§5.4.2).`, missing };
    }
    return { found, words: `${has}, but ${lead ? 'the' : 'a'} leader has to count them first.`, missing };
  }

  const meaning = { short, named, flight, long, isWords, hasTimer, timerLeft, readable, stale, timer, entryStory, role, letter, message, SIGNS };
  Object.assign(Page, { meaning });
})();
