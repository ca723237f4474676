// What a line means, in words: short for the ladder, long for the reader, with the section of the Raft paper (Ongaro
// and Ousterhout, extended version; "thesis": Ongaro's dissertation).
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lasted } = Page;
  const name = (id) => `node_${id}`;
  const entry = (id) => `${id.i}@${id.t}`;
  const span = (line) => (line.first.i === line.last.i ? entry(line.first) : `${entry(line.first)}..${entry(line.last)}`);
  // One entry with its text, or only the indexes of several.
  const entriesOf = (line) => (line.first.i === line.last.i ? `${entry(line.first)} ${line.words}` : `${line.first.i} to ${line.last.i}`);
  const ROLE = { FOLLOWER: 'follower', 'PRE-CAND': 'pre-candidate', CANDIDATE: 'candidate', LEADER: 'leader' };
  const role = (one) => ROLE[one.role] || '';
  // The letter of a role: F, P, C or L. Names of CSS classes end with it.
  const letter = (one) => role(one)[0].toUpperCase();

  // The request of a client. A string alone is appended to the lab's log; `put` and `append-to` also name a key.
  const asks = ({ words }) => (words[0] === '"' ? `append ${words}` : words);

  // Does the line say how much time a voter's own election timer had left?
  const hasTimer = (line) => Number.isFinite(line.timerLeft);
  const brief = (ms) => (ms < 100 ? `${ms} ms` : lasted(ms));
  const timerLeft = (line) => brief(line.timerLeft);
  const vote = (line) => (line.pre ? 'pre-vote' : 'vote');
  const request = (id, line) => `${name(id)}'s ${vote(line)} request`;

  // Whether this line denies a vote because the voter's log is more up-to-date (§5.4.1). A node with a bug may also
  // deny it to a log that is up-to-date.
  const hasNewerLog = ({ reason }) => reason?.type === 'shorterLog' && (reason.own.t - reason.last.t || reason.own.i - reason.last.i) > 0;

  function logsCompared({ last, own }, line) {
    if (!hasNewerLog(line)) return `${name(line.node)}'s log ended at ${entry(own)}, and the candidate's at ${entry(last)}`;
    const ends = own.t > last.t ? `last term ${own.t} versus ${last.t}` : `last index ${own.i} versus ${last.i}, both in term ${own.t}`;
    return `${name(line.node)}'s log was more up-to-date (${ends}; §5.4.1)`;
  }

  // The reasons in log lines (client/page/details.rs), in the words of the paper. They follow a clause with two nodes,
  // or with several subjects, so they name the node that they mean.
  const REASONS = {
    shorterLog: logsCompared,
    lacksEntry: ({ id }) => `the candidate's log lacked the committed entry ${entry(id)}`,
    voted: ({ node }, line) => `${name(line.node)} had already voted for ${node === line.node ? 'itself' : name(node)} in term ${line.term}`,
    staleTerm: ({ term, own }, line) => `the request had the stale term ${term}, and ${name(line.node)} was in term ${own}`,
    heardLeader: ({ node, ms }, line) => `${name(line.node)} had heard from the leader, ${name(node)}, ${brief(ms)} earlier`,
    leads: ({ node, term }) => `${name(node)} was the leader of term ${term}`,
    newerTerm: ({ node, term }) => `a message from ${name(node)} had the newer term ${term}`,
    noMajority: ({ ms }) => `no majority had replied for ${lasted(ms)}`,
  };

  const reason = (line) => REASONS[line.reason?.type]?.(line.reason, line) ?? line.why?.replaceAll('this node', name(line.node));

  // What a story's client was told, if that is not "ok".
  const refusal = ({ notice }) => (!notice ? 'not confirmed' : notice.leader ? `redirected to ${name(notice.leader)}` : 'no leader');

  const SHORT = {
    start: () => 'starts',
    state: (line) => `becomes ${role(line)}`,
    term: (line) => `term ${line.from} → ${line.term}${hasTimer(line) ? ` · timeout in ${timerLeft(line)}` : ''}`,
    voteSelf: () => 'votes for itself',
    granted: (line) => `${line.pre ? 'would vote' : 'votes'} for ${name(line.peer)}`,
    denied: (line) => `denies ${vote(line)} to ${name(line.peer)}`,
    received: (line) => `${vote(line)} from ${name(line.peer)} (${line.votes} of ${line.size})`,
    refused: (line) => `denied by ${name(line.peer)}`,
    askedAgain: () => 'retries pre-vote',
    beatSent: () => 'sends heartbeat',
    beatHeard: (line) => `heartbeat from ${name(line.peer)}`,
    append: (line) => `appends ${entriesOf(line)}`,
    replicated: (line) => `${name(line.peer)} acknowledged ${entry(line.last)} (${line.copies} of ${line.size})`,
    commit: (line) => `commits ${entriesOf(line)}`,
    truncate: (line) => `deletes ${span(line)} ${line.words || ''}`.trim(),
    peer: (line) => ({ connected: `connected to ${name(line.peer)}`, lost: `connection to ${name(line.peer)} lost` })[line.state] || `cannot connect to ${name(line.peer)}`,
    made: (line) => `snapshot through ${entry(line.last)}`,
    installed: (line) => `installs snapshot through ${entry(line.last)}`,
    fault: (line) => `⚡ ${line.words}`,
    send: (line) => (line.state === 'asked' ? asks(line) : line.state === 'ok' ? line.why : refusal(line)),
    read: (line) => line.words,
    order: (line) => (line.peer ? `${name(line.peer)}: ${line.words}` : line.words),
    story: (line) => line.words,
    claim: (line) => line.words,
    webLost: (line) => `${name(line.peer)} offline`,
    webHeard: (line) => `${name(line.peer)} online`,
    webSkipped: (line) => `${line.skipped} skipped`,
  };

  const short = (line) => line.call ?? (SHORT[line.kind] ? SHORT[line.kind](line) : line.text ?? line.raw);

  // The same out of context. The return value of a student's node, like `True` or `2`, does not say that it is a vote.
  const named = (line) => (line.kind === 'granted' || line.kind === 'denied' ? SHORT[line.kind](line) : short(line));

  // The outcomes of a client's request that a node reports in a CLIENT line.
  const OUTCOMES = {
    redirected: 'Only the leader accepts strings. This node redirects the client to the leader.',
    noLeader: 'Only the leader accepts strings, and this node knows of no leader.',
    leadershipLost: 'The node lost its leadership before it had committed the entry. It does not know whether a later leader will commit or overwrite the entry.',
  };
  const RETRY = 'The client sent its request again. The node applies a request only once.';

  const LONG = {
    start: () => ['The process starts, and must read currentTerm, votedFor and the log from disk. commitIndex is volatile.', '§5.1, Figure 2 (persistent state)'],
    state: (line) => ({
      FOLLOWER: [`${name(line.node)} becomes a follower: ${reason(line)}.`, line.section],
      'PRE-CAND': ['Its election timeout has expired. Before it increments its term, it asks whether the others would vote for it (pre-vote). This is meant to keep a node that is cut off from incrementing its term again and again.', 'thesis §9.6'],
      CANDIDATE: ['A new candidate must increment currentTerm, vote for itself, and send RequestVote to all other nodes.', '§5.2'],
      LEADER: ['The candidate becomes the leader. It may do so only with the votes of a majority. Any two majorities overlap, and a node may vote only once per term, so no term may have two leaders.', '§5.2'],
    })[line.role],
    term: (line) => (hasTimer(line)
      ? [`A RequestVote has a newer term, so ${name(line.node)} updates currentTerm. Its own election timeout would have expired ${timerLeft(line)} later: timeouts are random, so one node is usually first.`, '§5.1, §5.2']
      : [`${name(line.node)} updates currentTerm and clears votedFor: ${reason(line)}.`, '§5.1']),
    voteSelf: () => ['A candidate votes for itself. It must not vote for another node in this term.', '§5.2'],
    granted: (line) => (line.pre
      ? [`${name(line.node)} would vote for ${name(line.peer)}, but does not set votedFor. A node may grant a pre-vote only if it knows of no active leader, and the candidate's log is at least as up-to-date as its own.`, 'thesis §9.6']
      : [`${name(line.node)} votes for ${name(line.peer)} in term ${line.term}. A node may vote only once per term, and only if the candidate's log is at least as up-to-date as its own. It must write votedFor to disk before it replies.`, '§5.2, §5.4.1']),
    denied: (line) => [`${name(line.node)} denied ${request(line.peer, line)}: ${reason(line)}.`, line.pre && line.section ? 'thesis §9.6' : line.section],
    received: (line) => [`${name(line.node)} counts ${name(line.peer)}'s ${vote(line)}, which makes ${line.votes} of ${line.size}.${line.votes > line.size / 2 ? ' That is a majority.' : ''}`, line.pre ? 'thesis §9.6' : '§5.2'],
    refused(line) {
      const denial = line.causes?.find(({ kind }) => kind === 'denied');
      return [`${name(line.peer)} denied ${request(line.node, line)}${denial ? `: ${reason(denial)}` : ''}. ${name(line.node)} has ${line.votes} of ${line.size} ${vote(line)}s.`, line.pre ? 'thesis §9.6' : '§5.2, §5.4.1'];
    },
    askedAgain: () => ['The node has no majority of pre-votes, so it asks again. Its term stays the same.', 'thesis §9.6'],
    beatSent: () => ['The leader sends a heartbeat (an AppendEntries), so that no follower starts an election.', '§5.2'],
    beatHeard: (line) => [`${name(line.node)} receives a heartbeat from the leader, ${name(line.peer)}, and resets its election timeout.`, '§5.2'],
    append: (line) => (line.source
      ? ['The follower appends the entry. It may do so only if its log has the leader\'s preceding entry. So two logs with an entry of the same index and term must be identical up to it.', '§5.3']
      : line.client
        ? ['The leader appends the client\'s command to its log.', '§5.3']
        : line.disks
          ? ['The leader records the ids of the nodes\' disks. A node that returns with another disk has lost its votes.', '']
          : ['A new leader appends a no-op, an entry without a command. Committing it also commits all earlier entries.', '§5.4.2, §8']),
    replicated: (line) => [`${name(line.peer)} has stored the entry, so the leader advances matchIndex for that node. The leader now knows of ${line.copies} of ${line.size} replicas. It may commit an entry of its own term once it knows that a majority has it.`, '§5.3, §5.4.2'],
    commit: (line) => (line.role === 'LEADER'
      ? line.last.t === line.term
        ? ['A majority has stored the entry, and it is from the leader\'s current term. So the leader advances commitIndex. Every later leader must have the entry.', '§5.3, §5.4.2']
        : ['The leader commits an entry from an earlier term. It may do so only together with a later entry from its current term.', '§5.4.2']
      : ['AppendEntries carries the leader\'s commitIndex. This node advances its own, and applies the entry to its state machine.', '§5.3']),
    truncate: (line) => [`An entry conflicts with the leader's log (${line.why}), so ${name(line.node)} deletes that entry and all that follow it.`, '§5.3, Figure 7'],
    peer: (line) => [`The connection to ${name(line.peer)}: ${line.state}, ${line.why}. Raft needs only a connected majority.`, '§2'],
    made: (line) => [`It writes a snapshot of its state up to ${entry(line.last)}, and discards the log up to that entry.`, '§7'],
    installed: (line) => [`The leader has discarded entries that ${name(line.node)} lacks, so the leader sent its snapshot up to ${entry(line.last)} (InstallSnapshot).`, '§7'],
    other({ notice }) {
      const words = notice?.retry ? RETRY : OUTCOMES[notice?.type];
      return words && [words, '§8'];
    },
    fault: () => ['A fault was injected or removed. Raft must stay safe when nodes stop, and when messages are lost or delayed.', '§2 (the failures that Raft tolerates)'],
    send: (line) => ({
      asked: [`A client sends a request to ${line.words[0] === '"' ? 'append this string' : 'change this list'}. Only a leader may accept it, and must commit the entry before it confirms the request.`, '§8'],
      ok: ['The leader has committed and applied the entry, so it replies to the client.', '§8'],
      failed: [`The client got no confirmation: ${line.why}.`, '§8'],
    })[line.state],
    story: (line) => [/^[#?]/.test(line.words) ? 'The narration of the story.' : /^goal/.test(line.words) ? 'The goal. Your moves count from here.' : 'A command of the story, or one of your moves.', ''],
    claim: ({ words, holds, why, lines }) => [`The story claims that there is ${words.startsWith('never') ? 'no such line' : 'such a line'} above. This ${holds ? 'holds.' : `does not hold: ${why}${lines.length ? '' : '.'}`}`, ''],
    read: () => ['A client reads the strings. To avoid a stale reply, a leader may reply only after it has committed an entry of its own term, and a majority has confirmed its leadership since the read arrived.', 'thesis §6.4'],
    webLost: (line) => [`The web server has no connection to ${name(line.peer)}: ${line.why}. This node's state may be out of date.`, ''],
    webHeard: (line) => [`The web server is connected to ${name(line.peer)}, and receives its log output.`, ''],
    webSkipped: () => ['This page has skipped lines, because they came too fast or while it was not connected to a node.', ''],
    order: () => ['Requested on this page.', ''],
  };

  // The same for a student's nodes, by the rules of the lab. There a node needs no disk.
  const TERM = 'A heartbeat has no term, so the page shows the last term in which the node requested or granted a vote.';
  const STUDENT = {
    start: () => 'The process starts with empty memory. The assignment does not require it to recover its strings.',
    printed: () => 'The node prints this.',
    silent: () => 'Its clock has run, but it has called no other node. Has a thread ended, or is it waiting for a reply without a timeout?',
    voteSelf: () => 'The node requests votes. After 6 to 10 s without a heartbeat, a node must increment its term, vote for itself, and request votes.',
    granted: (line) => `${name(line.node)} votes for ${name(line.peer)}. A node may vote only once in a term.`,
    denied: (line) => `${name(line.node)} denies ${request(line.peer, line)}. A node may vote only once in a term, and a candidate must vote for itself.`,
    state: () => 'Its first heartbeat after the election, or is_leader(), shows that it acts as the leader. A leader must have two of three votes, including its own.',
    beatSent: () => 'The leader sends a heartbeat. It must do that every 2 s, so that no follower starts an election.',
    beatHeard: (line) => `${name(line.node)} receives a heartbeat from the leader, ${name(line.peer)}, and must reset its election timeout. ${TERM}`,
    passes: (line) => (line.peer ? `${name(line.node)} gets no reply from ${name(line.peer)}. A node may stop at any time, and the others must continue.`
      : line.words ? 'The node sends a client\'s string. A leader must replicate it to all running followers.' : 'It calls another node.'),
    took: (line) => (!line.words ? 'It replies.'
      : line.peer ? `${name(line.node)} ${line.yes ? 'accepts' : 'rejects'} the string from ${name(line.peer)}.`
        : 'The node replies to the client. It may return True only if a majority has the string.'),
    raised: (line) => (line.peer === undefined ? 'The node prints an exception. An uncaught exception ends its thread and all its work, such as sending heartbeats.'
      : 'The method raises an exception. Its caller gets an xmlrpc.client.Fault instead of a reply.'),
    fault: () => 'A fault was injected or removed.',
    send: (line) => ({
      asked: 'A client finds the leader with is_leader(), and sends it this string with leader_receive_log().',
      ok: 'The client is told that a majority has the string.',
      failed: `The client does not get True: ${line.why}.`,
    })[line.state],
    webLost: (line) => `${name(line.peer)} has stopped: ${line.why}.`,
  };

  // `student`: the line is of a student's node.
  function long(line, student) {
    if (student && STUDENT[line.kind]) return { means: STUDENT[line.kind](line), section: '' };
    const [means, section] = (LONG[line.kind] && LONG[line.kind](line)) || ['', ''];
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
    [/^\w+\(.*\) = (False|None|0|nothing.*|\w+(Error|Exception|Fault)\b.*)$/, '✗', 'negative reply'], [/^\w+\(.*\) = /, '✓', 'positive reply'], [/^request_vote\(/, '?', 'RequestVote'],
    [/^\w*(heartbeat|append)\w*\((''|None)?\)$/i, '♥', 'heartbeat'], [/^\w*(heartbeat|append)\w*\(/i, '+', 'AppendEntries'],
    [/^pre-vote term/, '?', 'PreVote'], [/^request-vote term/, '?', 'RequestVote'],
    [/^\S*reply.*granted=yes/, '✓', 'vote granted'], [/^\S*reply.*granted=no/, '✗', 'vote denied'], [/^[^"]*entries=[1-9]/, '+', 'AppendEntries'],
    [/heartbeat=yes/, '♥', 'heartbeat'], [/entries=0/, '→', 'AppendEntries without entries'], [/matched=/, '✓', 'acknowledgement'], [/rejected=/, '✗', 'the previous entry does not match'],
    [/^install-snapshot term/, '+', 'InstallSnapshot'], [/^install-snapshot-reply/, '✓', 'snapshot chunk received'], [/^term-is-over/, '✗', 'stale term'],
  ];
  // The signs of messages. `true`: a student's nodes do not have it.
  const SIGNS = [['?', 'RequestVote'], ['+', 'AppendEntries'], ['♥', 'heartbeat'], ['→', 'no entries', true], ['✓ ✗', 'replies']];
  const message = (text) => (MESSAGES.find(([form]) => form.test(text)) || [null, '•', text]).slice(1);

  // The sign of a message, by the kind of line that its arrival causes.
  const ARRIVED = { granted: '?', denied: '?', received: '✓', refused: '✗', replicated: '✓', append: '+', truncate: '+', took: '+', commit: '→', beatHeard: '♥' };

  // The message from the node of `cause` to that of `line`, as a list that is empty if there is none. `share`: 0 at
  // the sender, 1 at the receiver.
  function flight(cause, line, share) {
    const sign = ARRIVED[line.kind];
    return sign && cause.node && line.node && cause.node !== line.node ? [{ from: cause.node, to: line.node, share, term: cause.term, sign }] : [];
  }

  // Explains the clocks and terms of a student's nodes; '' for other nodes.
  const studentHint = (state) => (state.student ? `${state.held ? 'Each row shows the time of its own node. ' : ''}${TERM}` : '');

  // What a node believes about the leader when it does not know yet that a newer one leads; else ''.
  function stale(state, node) {
    const lead = fold.leader(state);
    if (!node.up || !lead || !node.leader || node.leader === lead.id || node.term >= lead.term) return '';
    return node.role === 'LEADER' ? 'stale leader' : `still follows ${name(node.leader)}`;
  }

  const meaning = { short, named, flight, long, isWords, hasNewerLog, hasTimer, timerLeft, readable, reason, request, stale, studentHint, role, letter, message, SIGNS };
  Object.assign(Page, { meaning });
})();
