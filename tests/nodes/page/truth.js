// Checks what the page says about Raft against the real states of the nodes, and against the rest of the run: see
// truth.rs. Unlike why.js, it reads the page after every line, and checks only the table, and the kinds in CLAIMS.
const { Page } = globalThis;
const { RaftHistory, holders, holds, key, wrongCell } = globalThis.oracle;

const leaders = (nodes) => nodes.filter(({ role }) => role === 'leader');
const lastEntry = (node) => node.log.at(-1) ?? { i: 0, t: 0 };
const isBehind = (a, b) => (lastEntry(a).t - lastEntry(b).t || lastEntry(a).i - lastEntry(b).i) < 0;
const idsIn = (text) => [...text.matchAll(/node_(\d)/g)].map(([, id]) => Number(id));

// The run that is checked: see history.js.
let history;

// Returns the RequestVotes of this term that have been delivered to this node.
function requestsReceived(id, term, step = Infinity) {
  return history.messages.filter(({ to, text, gone }) => to === id && text.startsWith(`request-vote term=${term} `)
    && gone && gone <= step && history.commands[gone - 1].startsWith('deliver'));
}

// Were these nodes not asked, and were they down or cut off whenever a candidate of the term began?
function areUnasked({ term, step }, list) {
  const beginnings = history.states[0]
    .map(({ id }) => ({ id, step: 1 + history.states.findIndex((nodes) => nodes[id - 1].term === term && nodes[id - 1].vote === id) }))
    .filter((beginning) => beginning.step > 0 && beginning.step <= step);
  return idsIn(list).every((id) => requestsReceived(id, term, step).length === 0)
    && idsIn(list).every((id) => beginnings.every((one) => isCut(one, one.id, id) || !history.nodesAt(one.step)[id - 1].up));
}

function isSplitVote({ nodes }, term) {
  const wasAskedInVain = ({ id }) => requestsReceived(id, term).some(({ from }) => !history.votersOf(term, from).has(id));
  if (!nodes.some(wasAskedInVain)) return false;

  const tallies = nodes.map(({ id }) => history.votersOf(term, id).size);
  const total = tallies.reduce((sum, tally) => sum + tally);
  return total >= history.majority && tallies.every((tally) => tally < history.majority);
}

// Is the next node that wins an election with these logs in the list?
function isNextWinnerAmong({ nodes, step }, list) {
  const logsOf = (state) => JSON.stringify(state.map(({ log }) => log));
  const next = history.statesFrom(step).find((state) => logsOf(state) !== logsOf(nodes)) ?? [];
  return leaders(next).every(({ id }) => nodes[id - 1].role === 'leader' || idsIn(list).includes(id));
}

// Was the log with which the candidate asked in this term at least as up-to-date as the voter's?
function wasCandidateUpToDate({ line, nodes, step }) {
  const past = history.states.slice(0, step).map((state) => state[line.peer - 1]);
  return past.some((candidate) => candidate.term === line.term && !isBehind(candidate, nodes[line.node - 1]));
}

function hasKeptVote({ nodes }, id) {
  const { term, vote } = nodes[id - 1];
  return vote > 0 || !history.states.some((state) => state[id - 1].term === term && state[id - 1].vote > 0);
}

// Returns the ids that have this reason, in a list like `node_1 and node_2 (down), node_3 (link cut)`.
function idsWith(reason, list) {
  const groups = [...list.matchAll(/([^()]*)\((.*?)\)/g)];
  return groups.filter(([, , own]) => own === reason).flatMap(([, names]) => idsIn(names));
}

// An AppendEntries lists each of its entries, like `2@1 append "x"`.
const carries = ({ text }, { i, t }) => text.startsWith('append-entries ') && text.includes(` ${i}@${t} `);
const isOnItsWay = (entry, to, step) => history.inFlightAt(step).some((one) => one.to === to && carries(one, entry));
const sentBy = (line) => history.messages.filter(({ from, sent }) => from === line.node && sent === line.step);

function isInFlight(step, from, to, fits) {
  return history.inFlightAt(step).some((one) => one.from === from && one.to === to && fits(one.text));
}

function areVoteMessagesInFlight({ candidate, nodes, step }, list) {
  const { role, term } = nodes[candidate - 1];
  const [type, name] = role === 'candidate' ? ['request-vote', 'RequestVote'] : ['pre-vote', 'PreVote'];
  const isRequest = (text) => text.startsWith(`${type} term=${term} `);
  const isReply = (text) => text.startsWith(`${type}-reply term=${term} `);
  return idsWith(`${name} in flight`, list).every((id) => isInFlight(step, candidate, id, isRequest))
    && idsWith('reply in flight', list).every((id) => isInFlight(step, id, candidate, isReply));
}

const isCut = ({ step }, from, to) => history.cutsAt(step).has(`${from}>${to}`);
const areAllCut = (moment, senders, receivers) => senders.every((from) => receivers.every((to) => from === to || isCut(moment, from, to)));
const running = ({ nodes }) => nodes.filter(({ up }) => up).map(({ id }) => id);

function isCutOff(moment, id) {
  return areAllCut(moment, running(moment), [id]) && (!moment.nodes[id - 1].up || areAllCut(moment, [id], running(moment)));
}

// The pairs of nodes with a cut link from a running node.
function countCutLinks(moment) {
  const links = [...history.cutsAt(moment.step)].map((link) => link.split('>').map(Number));
  return new Set(links.filter(([from]) => running(moment).includes(from)).map((link) => link.sort().join())).size;
}

// A command changes the links at once, but logs one line for each node. Until the last one, the page knows only a part.
const afterCommand = (isTrue) => (moment, ...groups) => !endsCommand(moment.line) || isTrue(moment, ...groups);

// --- The claims. Each has a pattern, and says when a sentence with this pattern is true. It gets the moment and the
// groups of the pattern. A moment has the `line` and its `step`, the real `nodes`, and the `entry`, `candidate` and
// `term` that the text names.

const CLAIMS = {
  'committed is not "on a majority"': [
    [/(?:is not|was never) committed/, ({ entry, step }) => !history.isCommitted(entry, step)],
    [/\) (?:is|was) committed/, ({ entry, step }) => entry.knownAt <= step],
    [/node_(\d)(?:, the leader of term \d+,)? has not committed it/, ({ entry, nodes }, id) => nodes[id - 1].commit < entry.i],
    // Copies count only for a leader of the entry's term.
    [/nodes, and needs \d/, ({ entry, nodes }) => leaders(nodes).some(({ term }) => term === entry.t)],
    [/(?:is|was) committed: it is on/, ({ entry }) => entry.knownInTerm === entry.t],
    [/replicas.*: a majority/, ({ line }) => line.last.t === line.term],
    [/not committed: .* overwrote it/, ({ entry }) => entry.knownAt === Infinity],
    [/(?:is|was) committed, .* overwrote it/, () => history.hasBug],
  ],

  'a node knows only its own view': [
    [/only (.*) had it/, ({ entry, step }, list) => {
      const pastHolders = history.states.slice(0, step).flatMap((state) => holders(state, entry));
      return pastHolders.every(({ id }) => idsIn(list).includes(id));
    }],
    [/ is on (\d) of \d nodes/, ({ entry, nodes }, count) => holders(nodes, entry).length === Number(count)],
    [/^(\d) of \d nodes have the entry/, ({ entry, nodes }, count) => holders(nodes, entry).length === Number(count)],
    [/knows of (\d) of \d replicas/, ({ line, nodes }, count) => {
      const matching = Object.values(nodes[line.node - 1].match).filter((index) => index >= line.last.i);
      return matching.length + 1 === Number(count);
    }],
    [/node_(\d) stepped down/, ({ step }, id) => history.states.slice(0, step).some((nodes) => nodes[id - 1].role === 'leader')],
    [/Term (\d+) has no leader/, (_, term) => history.winnersOf(term).size === 0],
    [/^(.*) ha(?:s|ve) not won term (\d+)/, ({ step }, list, term) => {
      const pastLeaders = history.states.slice(0, step).flatMap(leaders);
      return !pastLeaders.some((node) => node.term === Number(term) && idsIn(list).includes(node.id));
    }],
    [/node_(\d) .* has not learned of term (\d+)/, ({ nodes }, id, term) => nodes[id - 1].term < term],
  ],

  // These may be false in a sentence with "may" or "must".
  'a rule is stated as a rule': [
    [/at least as up-to-date/, wasCandidateUpToDate],
    [/votes of a majority/, ({ line }) => history.votersOf(line.term, line.node).size >= history.majority],
    [/node_(\d) was elected leader of term (\d+) by (.*)/, (_, id, term, list) => idsIn(list).every((voter) => history.votersOf(term, id).has(voter))],
    [/no other leader|two leaders/, ({ line }) => history.winnersOf(line.term).size === 1],
    [/its one vote|once per term|vote for another/, ({ line, nodes }) => nodes.filter(({ id }) => history.votersOf(line.term, id).has(line.node)).length < 2],
    [/(?:reads?|keeps?) currentTerm, votedFor|not change the disk/, (moment) => hasKeptVote(moment, moment.node ?? moment.line.node)],
    [/logs .* identical/, ({ entry }) => [...history.entries.values()].filter(({ i, t }) => i === entry.i && t === entry.t).length === 1],
    [/later leader \w+ have/, ({ entry, step }) => history.statesFrom(step).flatMap(leaders).every((node) => node.term <= entry.t || holds(node, entry))],
    [/pre-vote changes neither/, ({ line }) => history.nodesAt(line.step - 1)[line.node - 1].term === line.term],
    // votedFor plays no part in a pre-vote.
    [/pre-vote request: .* already voted/, () => false],
  ],

  'a prediction holds': [
    [/was never committed/, ({ entry }) => history.hasBug || entry.committedAt === Infinity],
    [/only (.*) can win/, isNextWinnerAmong],
  ],

  'two candidates are not yet a split vote': [
    [/[Ss]plit vote in term (\d+)/, isSplitVote],
    [/In term (\d+), .* split the vote/, isSplitVote],
    [/The requests to (.*) were lost/, areUnasked],
    [/(.*) ha(?:s|ve) not voted/, ({ term, step, line }, list) => history.states.slice(0, line.role === 'CANDIDATE' ? line.step : step).flat()
      .every((node) => !idsIn(list).includes(node.id) || node.term !== term || !node.vote)],
  ],

  'a message shows what was sent or learned': [
    [/Missing on (.* in flight.*)/, ({ entry, step }, list) => idsWith('AppendEntries in flight', list).every((id) => isOnItsWay(entry, id, step))],
    [/node_(\d) lacks the leader's entry (\d+) \(AppendEntries in flight/, ({ nodes, step }, id, index) => leaders(nodes).map(lastEntry)
      .some((entry) => entry.i === Number(index) && isOnItsWay(entry, Number(id), step))],
    [/node_(\d) has not committed it: it has no acknowledgement from (.*)/, ({ entry, step }, leader, list) => {
      const acknowledges = (text) => text.includes(` term=${entry.t} `) && /matched=(\d+)/.exec(text)?.[1] >= entry.i;
      return idsWith('reply in flight', list).every((id) => isInFlight(step, id, Number(leader), acknowledges));
    }],
    [/No reply has arrived from (.* in flight.*)/, areVoteMessagesInFlight],
    [/sen(?:t|ds) (?:AppendEntries|it to)/, ({ line }) => sentBy(line).some((one) => carries(one, line.last))],
    [/sen(?:t|ds) RequestVote/, ({ line }) => sentBy(line).some(({ text }) => text.startsWith('request-vote '))],
    [/node_(\d)'s commitIndex .*: (since its start, )?the node has not learned .*entry (\d+)/, ({ step }, id, since, index) => {
      const states = history.states.slice(since ? step - 1 : 0, step);
      return !states.some((nodes) => nodes[id - 1].commit >= index);
    }],
    [/\d learned that .* committed/, ({ line, nodes }) => nodes[line.node - 1].commit >= line.last.i],
  ],

  'a link has two directions': [
    [/(.*) (?:is|are) cut off from the others/, (moment, list) => idsIn(list).every((id) => isCutOff(moment, id))],
    [/All links are cut/, (moment) => moment.nodes.every(({ id }) => isCutOff(moment, id))],
    [/All links (?:between running nodes )?work/, afterCommand((moment) => countCutLinks(moment) === 0)],
    [/The link between (.*) is cut/, (moment, list) => areAllCut(moment, idsIn(list), idsIn(list))],
    [/The links? from (.*) to (.*) cut/, (moment, from, to) => areAllCut(moment, idsIn(from), idsIn(to))],
    [/(\d+) links are cut in at least one direction/, afterCommand((moment, count) => countCutLinks(moment) === Number(count))],
    [/(.*) no heartbeats from node_(\d) \(links? cut/, (moment, list, id) => areAllCut(moment, [Number(id)], idsIn(list))],
    [/o node can exchange messages with a majority/, (moment) => running(moment).every((a) => {
      const partners = running(moment).filter((b) => !isCut(moment, a, b) && !isCut(moment, b, a));
      return partners.length < history.majority;
    })],
  ],

  'a vote belongs to one term': [
    [/((?:node_\d(?:, | and )?)+) (?:had already )?vote[sd] for (node_\d|itself) in term (\d+)/, (_, list, name, term) => idsIn(list)
      .every((id) => history.votersOf(term, idsIn(name)[0] ?? id).has(id))],
    // The slow replay of an open election shows no vote of another term.
    [/\d voted for node_\d in term (\d+)/, ({ event }, term) => event?.kind !== 'candidates' || event.line.term === Number(term)],
  ],
};
const [, , RULE, PREDICTION, SPLIT, MESSAGE, LINK, VOTE] = Object.keys(CLAIMS);

// A sentence with these words must match a claim of this kind, so that a new wording does not go unchecked.
const KEYWORDS = {
  [PREDICTION]: /(?<!whether .*)\b(will|can(?! exchange)|cannot|never|next step|so each timeout|stays in term)\b/,
  [SPLIT]: /\bsplit (the )?vote\b/i,
  [MESSAGE]: /in flight|\bsen(t|ds) (?!a heartbeat|a request|its string)|\blearn(ed)? (?!of term)/,
  [LINK]: /(?<!that )\b(is|are) cut\b/,
  [VOTE]: /\bvote[sd] for node|votes remain/,
};

// How many sentences each kind has checked. For rules, only those count that are about a broken rule.
const counts = Object.fromEntries(Object.keys(CLAIMS).map((kind) => [kind, 0]));
// The first false sentence of each claim.
const failures = new Map();

// Most sentences occur many times, so each is matched against the patterns only once.
const parsed = new Map();

function claimsIn(sentence) {
  if (parsed.has(sentence)) return parsed.get(sentence);

  const found = [];
  for (const [kind, claims] of Object.entries(CLAIMS)) {
    const matching = claims.filter(([pattern]) => pattern.test(sentence));
    for (const [pattern, isTrue] of matching) {
      found.push({ kind, isTrue, groups: pattern.exec(sentence).slice(1), error: `${pattern} is false` });
    }
    if (!matching.length && KEYWORDS[kind]?.test(sentence)) {
      found.push({ kind, isTrue: () => false, groups: [], error: 'no claim checks this' });
    }
  }
  parsed.set(sentence, found);
  return found;
}

// `moments()`: what the sentence may refer to. It must be true of one of them.
function checkSentence(sentence, moments, fail) {
  for (const { kind, isTrue, groups, error } of claimsIn(sentence)) {
    const isFalse = !moments().some((moment) => isTrue(moment, ...groups));
    const isRule = kind === RULE && /\b(may|must)\b/.test(sentence);
    if (isFalse && !isRule) fail(`${kind}: ${error}`);
    if (isFalse || !isRule) counts[kind]++;
  }
}

// The entries that a text may mean, where it has been read up to the end of `text`. Several no-ops can share an index.
function entriesOf(text, about) {
  if (about.entry) return [history.entry(about.entry)];

  const all = [...history.entries.values()];
  const named = /^.*[Ee]ntry (?<i>\d+) \((?<w>".*?"|no-op)\)/.exec(text) ?? /committed (?<w>".*?") at index (?<i>\d+)/.exec(text);
  if (named) return all.filter(({ i, w }) => i === Number(named.groups.i) && w === named.groups.w);

  const { last } = about.event?.line ?? about.line;
  return last?.i ? all.filter(({ i, t }) => i === last.i && t === last.t) : [undefined];
}

// --- The page

// Returns each text that the page can show after this line, with what it is about.
function textsAfter(line) {
  const { tape, view, story } = Page.run;
  view.pos = line.n + 1;
  const replay = tape.stateAt(view.pos);
  if (!replay.nodes.every(({ known }) => known)) return [];

  const texts = [{ where: 'line', text: Page.meaning.long(line).means, line }];
  const cells = replay.nodes.flatMap(({ cells, first }) => cells.map(({ t, w }, n) => ({ i: first + n, t, w })));
  const entries = new Map([...cells, ...replay.fates].map((entry) => [key(entry), entry]));
  // A replay knows neither the messages in flight nor that the nodes have a bug.
  for (const [mode, state] of Object.entries({ Play: story.scene(replay), replay })) {
    const add = (where, text, about) => texts.push({ where: `${where} (${mode})`, text, line, ...about });
    const event = Page.lastEvent(tape, view.pos, state);
    add('headline', Page.headline(state, event, null));
    add('headline of the line', Page.headline(state, event, line));
    for (const node of state.nodes) add('node', Page.why.ofNode(state, node), { node: node.id });
    for (const entry of entries.values()) add('entry', Page.entries.explain(state, entry), { entry });

    // The steps depend only on the event, so they are read once, at its line.
    if (mode === 'replay' && event?.line === line) {
      for (const step of Page.stepsOf(tape, event)) add('slow replay', step.words, { line: step.line, event });
    }
  }
  return texts;
}

const endsCommand = (line) => Page.run.tape.lines[line.n + 1]?.step !== line.step;

function report(why, { where, text, line }, commands, name) {
  if (failures.has(why)) return;
  failures.set(why, `${why}\n${where}: ${text}\nat: ${line.raw}\n${name}, command ${line.step} of: ${commands.join('; ')}`);
}

// Play must show each real value. A replay may show `?` where the lines do not tell.
function checkTable(line, commands, name) {
  const { tape, story } = Page.run;
  const replay = { ...tape.stateAt(line.n + 1), factsOnly: history.hasBug };
  const nodes = history.nodesAt(line.step);

  const results = {
    Play: wrongCell(story.scene(replay), nodes, []),
    replay: wrongCell(replay, nodes, history.hasBug ? ['voted', 'match', 'next'] : ['next']),
  };
  for (const [where, text] of Object.entries(results)) {
    if (text) report(`the table has the real values (${where})`, { where, text, line }, commands, name);
  }
}

function checkText(about, commands, name) {
  const { text, line } = about;
  // A command changes at most one node. Before its last line, the page may show that node's old or new state.
  const steps = endsCommand(line) ? [line.step] : [line.step - 1, line.step];
  const fail = (why) => report(why, about, commands, name);

  let read = '';
  for (const sentence of text.split(/(?<=\.) /)) {
    read += sentence;
    const moments = () => {
      const candidate = Number(/node_(\d) is a (?:pre-)?candidate/.exec(read)?.[1]);
      const term = Number(/.*term (\d+)/.exec(read)?.[1]);
      return entriesOf(read, about).flatMap((entry) => steps.map((step) => ({ ...about, candidate, term, entry, step, nodes: history.nodesAt(step) })));
    };
    checkSentence(sentence, moments, fail);
  }
}

globalThis.checkTruth = async ({ story, states }, name) => {
  const { tape, story: { play } } = Page.run;
  const commands = story.split('\n');
  if (!await play.next(() => play.change(commands, true))) return 'the story does not play';

  history = new RaftHistory(states, play.messages, commands);
  for (const line of tape.lines) {
    for (const about of textsAfter(line)) checkText(about, commands, name);
    if (endsCommand(line)) checkTable(line, commands, name);
  }
  return '';
};

globalThis.falseSentences = () => [...failures.values()].join('\n\n');
globalThis.uncheckedKinds = () => Object.keys(counts).filter((kind) => !counts[kind]).join(', ');
