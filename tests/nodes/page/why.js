// Checks the sentences of the page against the real nodes of a story: see why.rs. Each part of a sentence must match a
// claim below, so the page can say nothing that is not checked.
const { Page } = globalThis;
const { RaftHistory, wrongCell } = globalThis.oracle;

// The moment that is checked. `nodes`: their real states, by id. `past`: the same after each earlier command, and now.
// `cuts`: the cut links, like `1>2`. `messages`: those in flight. `committed`: all entries that a node has committed.
// `output`: the log output so far. `history`: see history.js, which also knows the commits that no node knows of.
let nodes, past, cuts, messages, committed, output, history;

const all = () => nodes.slice(1);
const up = () => all().filter((node) => node.up);
const majority = () => Math.floor(all().length / 2) + 1;
const named = (text) => (text.match(/node_\d/g) || []).map((name) => nodes[name[5]]);
const same = (a, b) => a.length === b.length && a.every((one) => b.includes(one));
const isCut = (from, to) => cuts.has(`${from.id}>${to.id}`);
const reach = (node) => up().filter((peer) => peer === node || !(isCut(node, peer) || isCut(peer, node)));
const cutLinks = (among) => among.flatMap((a) => among.filter((b) => a.id < b.id && (isCut(a, b) || isCut(b, a)))).length;
const last = (node) => node.log.at(-1) || node.base;
const isBehind = (a, b) => (last(a).t - last(b).t || last(a).i - last(b).i) < 0;
const votes = (node) => Object.values(node.ballots).filter(Boolean).length;
const leads = (node, term = node.term) => node.up && node.role === 'leader' && node.term === +term;
const leader = () => up().find((node) => leads(node) && all().filter(({ term }) => term <= node.term).length >= majority()
  && !up().some((other) => leads(other) && other.term > node.term));
const cutOffPreCandidates = () => up().filter((node) => node.role === 'pre-candidate' && isCut(leader(), node));
const key = ({ i, t }) => `${i}@${t}`;
const holds = (node, entry) => (entry.i <= node.base.i ? committed.has(key(entry)) : node.log.some((own) => key(own) === key(entry)));
const holders = (entry) => all().filter((node) => holds(node, entry));
const ever = (node, fits) => past.some((then) => fits(then[node.id]));
// What begins and ends within one command is only in the log output.
const hasLed = (node, term = '\\d+') => new RegExp(`node_${node.id} t${term} +LEADER +STATE`).test(output);
const flies = (from, to, form) => messages.some((one) => one.from === from.id && one.to === to.id && form.test(one.text));

// What the current sentence has named so far: entries with this index and text, a candidate, a node, an election.
let entry, candidate, subject, election;

// Reads an election from the log output. `rivals`: the other nodes that have timed out since the previous election,
// and heard no leader since. `earlier`: those that did so before the winner.
function electionOf(winner, term) {
  const end = output.search(new RegExp(`node_${winner.id} t${term} +LEADER +STATE`));
  const lines = output.slice(0, end).split(/LEADER +STATE/).at(-1).split('\n');
  const timeout = ({ id }) => {
    const own = lines.map((line) => (line.startsWith(`node_${id}`, 13) ? line : ''));
    const heard = own.findLastIndex((line) => line.includes(' from leader '));
    return own.findIndex((line, n) => n > heard && /-> (pre-)?candidate|asked again|VOTE +voted for/.test(line));
  };
  const rivals = all().filter((one) => one !== winner && timeout(one) >= 0);
  return end >= 0 && { winner, rivals, earlier: rivals.filter((one) => timeout(one) < timeout(winner)) };
}

// Checks a list like `node_1 and node_2 (down), node_3`. `senders`: the nodes at the other end of the link.
function explains(list, expected, senders, inbound) {
  const why = {
    down: (node) => !node.up,
    'link cut': (node) => senders.every((other) => (inbound === true ? isCut(node, other) : isCut(other, node) || (inbound === 'both' && isCut(node, other)))),
    'AppendEntries in flight': (node) => senders.some((other) => flies(other, node, /^append-entries .*entries=[1-9]/)),
    'InstallSnapshot in flight': (node) => senders.some((other) => flies(other, node, /^install-snapshot /)),
    'RequestVote in flight': (node) => flies(senders[0], node, new RegExp(`^request-vote term=${senders[0].term} `)),
    'PreVote in flight': (node) => flies(senders[0], node, new RegExp(`^pre-vote term=${senders[0].term} `)),
    'reply in flight': (node) => flies(node, senders[0], new RegExp(`^\\S+-reply term=${senders[0].term} `)),
  };
  return same(named(list), expected) && [...list.matchAll(/([^()]*)\((.*?)\)/g)].every(([, names, reason]) => named(names).every(why[reason]));
}

const N = '(node_\\d)';
const LIST = '((?:node_\\d(?: \\([\\w ]+\\))?(?:, | and )?)+)';
const DENIED = `${N} denied ${N}'s (?:pre-)?vote request: `;
// In a pattern that begins with `DENIED`, the name of the voter.
const VOTER = '\\1';
const node = (name) => named(name)[0];

// Each pattern, and when its words are true. `true` marks a general rule of Raft, or a link between two claims.
const CLAIMS = [
  // No majority
  ['No node is up\\.', () => up().length === 0],
  ['Only (\\d) of (\\d) nodes (?:is|are) up\\.', (count, size) => +count === up().length && +size === all().length && count < majority()],
  ['An election needs (\\d) votes\\.', (count) => +count === majority()],
  [`${N} is still the leader, but a commit needs (\\d) nodes\\.`, (name, count) => leads(node(name)) && +count === majority()],
  [`${N} has (\\d) (pre-)?votes? and needs (\\d) in total\\.?`, (name, count, pre, needs) => (candidate = node(name)).role === `${pre || ''}candidate` && votes(candidate) === +count && +needs === majority()],
  ['While there is no leader, each election timeout starts a new term\\.', () => !nodes.preVote],
  ['Without a majority, it must not start an election or increment its term\\.', () => candidate.role === 'pre-candidate'],
  ['No node can exchange messages with a majority, because links are cut\\.', () => up().every((one) => reach(one).length < majority())],
  [`${N} is the leader of term (\\d+), but has no majority without ${LIST}\\.`, (name, term, list) => leads(node(name), term) && reach(node(name)).length < majority()
    && explains(list, all().filter((one) => !reach(node(name)).includes(one)), [node(name)], 'both')],

  // Elections
  ['There is no leader\\.', () => !up().some((one) => leads(one))],
  ['A follower may start an election when its election timeout expires\\.', () => up().every(({ role }) => !role.endsWith('candidate'))],
  [`${N} is a candidate in term (\\d+)\\.`, (name, term) => (candidate = node(name)).role === 'candidate' && candidate.term === +term],
  [`${N} is a pre-candidate: it asks whether it could win term (\\d+)\\.`, (name, term) => (candidate = node(name)).role === 'pre-candidate' && candidate.term === term - 1],
  [`No reply has arrived from ${LIST}\\.`, (list) => explains(list, all().filter((one) => !(one.id in candidate.ballots)
    // A denial counts as a reply, even if it has not arrived.
    && (named(list).includes(one) || !new RegExp(`node_${one.id} t.*denied to node_${candidate.id}`).test(output))), [candidate], 'both')],
  ['(Split vote|Several candidates) in term (\\d+): (.*?), and a candidate needs (\\d)\\.', (kind, term, list, needs) => +needs === majority()
    && same(named(list), up().filter((one) => one.role === 'candidate' && one.term === +term)) && named(list).length > 1
    && [...list.matchAll(/(.*?) ha(?:s|ve) (\d)/g)].every(([, names, count]) => named(names).every((one) => votes(one) === +count))
    && (kind === 'Split vote' ? history.winnersOf(term).size === 0 : !hasEndedInSplitVote(term))],
  ['A node may vote only once per term\\.', () => true],
  [`(?:The requests to )?${LIST} (?:were lost|ha(?:s|ve) not voted)\\.`, (list) => {
    const term = Math.max(...up().filter(({ role }) => role === 'candidate').map((one) => one.term));
    return named(list).every(({ id }) => !new RegExp(`node_${id} t${term} +\\S+ +VOTE +(granted|voted)`).test(output));
  }],
  [`${DENIED}${VOTER} had already voted for (itself|node_\\d) in term (\\d+)\\.`, (voter, asker, other, term) => other !== asker && node(asker).term >= term
    && (node(voter).term > term || node(voter).vote === node(other === 'itself' ? voter : other).id)],
  [`${DENIED}${VOTER}'s log was more up-to-date \\(last index (\\d+) versus (\\d+), both in term (\\d+); §5\\.4\\.1\\)\\.`, (voter, asker, own, other, term) => +own > other
    && ever(candidate = node(asker), (then) => key(last(then)) === `${other}@${term}`) && !isBehind(node(voter), { log: [{ i: +own, t: +term }] })],
  [`${DENIED}${VOTER}'s log was more up-to-date \\(last term (\\d+) versus (\\d+); §5\\.4\\.1\\)\\.`, (voter, asker, own, other) => +own > other
    && ever(candidate = node(asker), (then) => last(then).t === +other) && last(node(voter)).t >= own],
  [`${DENIED}the request had the stale term (\\d+), and ${VOTER} was in term (\\d+)\\.`, (voter, asker, asked, own) => node(asker).term === +asked && +own > asked && node(voter).term >= own],
  [`${DENIED}${VOTER} had heard from the leader, ${N}, [\\d.]+ m?s earlier\\.`, (voter, asker, lead) => nodes.preVote && ever(node(voter), (then) => then.leader === node(lead).id)],
  [`${DENIED}${VOTER} was the leader of term (\\d+)\\.`, (voter, asker, term) => hasLed(node(voter), term)],
  [`${N} receives no heartbeats from ${N} \\((down|link cut)\\)\\.`, (name, lead, why) => (candidate = node(name)).up && hasLed(node(lead)) && (why === 'down' ? !node(lead).up : isCut(node(lead), candidate))],
  [`${N} has timed out, and asks for pre-votes\\.`, (name) => same([node(name)], cutOffPreCandidates())],
  [`${LIST} receive no heartbeats from ${N} \\(links cut\\), and ask for pre-votes\\.`, (list, lead) => node(lead) === leader() && same(named(list), cutOffPreCandidates())],
  [`${LIST} denied ${N}'s pre-vote request, because the leader was still active\\.`, (list, name) => node(name) === candidate && candidate.role === 'pre-candidate'
    && named(list).every(({ id }) => new RegExp(`node_${id} t${leader().term} .*denied to node_${candidate.id}: .*(leads|was heard)`).test(output))],
  [`${N} stepped down: no majority had replied for [\\d.]+ s\\.`, (name) => nodes.preVote && (subject = node(name)).up && !leads(subject) && hasLed(subject)],
  [`${N} stepped down: a message from ${N} had the newer term (\\d+)\\.`, (name, other, term) => (subject = node(name)).up && !leads(subject) && hasLed(subject) && subject.term >= term && node(other).term >= term],
  [`${N} still acts as the leader of term (\\d+), but too many nodes are in a later term\\.`, (name, term) => leads(node(name), term) && !leader()],
  [`${N} is the leader of term (\\d+)\\.`, (name, term) => leads(subject = node(name), term)],

  // Entries. Several may have had this index and this text, so each claim narrows them down.
  ['Entry (\\d+) \\((.*?)\\)', (i, w) => (entry = [...output.matchAll(new RegExp(`LEADER +APPEND +${i}@(\\d+) ${w}`, 'g'))].map(([, t]) => ({ i: +i, t: +t, w }))).length],
  ['was committed', () => narrow((one) => committed.has(key(one)))],
  ['(?:is not|was never) committed\\.?', () => narrow((one) => !committed.has(key(one)) && !(history.entry(one)?.committedAt <= past.length))],
  ['is not known to be committed', () => narrow((one) => !committed.has(key(one)))],
  ['from term (\\d+)', (term) => narrow((one) => one.t === +term)],
  ['(?:: it |, and )?is on (\\d) of (\\d) nodes\\.?', (count, size) => +size === all().length && narrow((one) => holders(one).length === +count)],
  [', and needs (\\d) in total\\.', (count) => +count === majority() && narrow((one) => holders(one).length < count && one.t === leader()?.term)],
  [`Missing on ${LIST}\\.`, (list) => narrow((one) => explains(list, all().filter((other) => !holds(other, one)), holders(one).includes(leader()) ? [leader()] : holders(one).filter((other) => other.up)))],
  [`, but ${N} has not committed it: it has no acknowledgement from ${LIST}\\.`, (name, list) => leads(node(name)) && narrow((one) => holds(node(name), one) && node(name).commit < one.i
    && explains(list, holders(one).filter(({ id }) => node(name).match[id] < one.i), [node(name)], true))],
  [`${N}, the leader of term (\\d+), has not committed it\\.`, (name, term) => leads(node(name), term) && narrow((one) => one.t < term && node(name).commit < one.i)],
  ['A leader may commit an earlier term\'s entry only together with one from its own term \\(§5\\.4\\.2\\)\\.', () => true],
  [`: it is on ${LIST}, but not on the leader, ${N}\\.`, (list, name) => node(name) === leader() && narrow((one) => same(named(list), holders(one)) && !holds(node(name), one))],
  [`(: only|, although) ${LIST} had it\\. ${N}, the leader of term (\\d+), overwrote it\\.`, (only, list, name, term) => hasLed(node(name), term)
    && narrow((one) => one.t !== +term && !holders(one).length && (only !== ': only' || all().every((other) => named(list).includes(other) || !ever(other, (then) => then.log.some((own) => key(own) === key(one))))))],
  [`${N}, the leader of term (\\d+), overwrote it on node_\\d(?:, but it remains on ${LIST})?\\.`, (name, term, list = '') => hasLed(node(name), term) && narrow((one) => same(named(list), holders(one)) && one.t !== +term)],
  ['The same string was (committed|appended again) at index (\\d+)\\.', (verb, i) => all().some(({ log }) => log.some((one) => one.i === +i && one.w === entry[0].w && committed.has(key(one)) === (verb === 'committed')))],
  ['The client must send it again\\.', () => all().every(({ log }) => log.every(({ w }) => w !== entry[0].w))],

  // One node
  [`${N} is down\\. Its disk must keep currentTerm, votedFor and the log\\.`, (name) => !node(name).up],
  [`${N} is a follower(?: of node_(\\d))? in term (\\d+)\\.`, (name, lead, term) => (subject = node(name)).role === 'follower' && subject.term === +term && (!lead || subject.leader === +lead)],
  [`${N} still acts as the leader of term (\\d+): it has not learned of term (\\d+)\\.`, (name, term, newer) => leads(node(name), term) && newer > +term && all().some((one) => one.term === +newer)],
  [`(?:Its|${N}'s) commitIndex is (\\d+)\\.?`, (name, index) => (name ? node(name) === subject : leads(subject)) && subject.commit === +index],
  [': since its start, the node has not learned that entry (\\d+) is committed\\.', (index) => subject.commit < index && subject.log.some((one) => one.i === +index && committed.has(key(one)))],
  [`${N} lacks the leader's entry (\\d+)( \\([\\w ]+\\))?\\.`, (name, index, why = '') => node(name) === subject && last(leader()).i === +index && !holds(subject, last(leader())) && explains(`node_${subject.id}${why}`, [subject], [leader()])],
  [`The arc shows ${N}'s election timeout: random in 6–10 s, and reset by each heartbeat\\.`, (name) => node(name) === subject],

  // The last event
  [`${N} was elected leader of term (\\d+): it counted (\\d) of (\\d) votes, from itself(?:,| and) ${LIST}\\.`, (name, term, count, size, list) => (election = electionOf(node(name), term)) && +count === majority() && +size === all().length
    && named(list).length === count - 1 && named(list).every((one) => one.term > term || one.vote === node(name).id)],
  [`${N}'s random election timeout expired first; ${N} had 1\\.0 s left\\.`, (name) => node(name) === election.winner && election.rivals.length === 0],
  [`In term (\\d+), ${LIST} had split the vote\\.`, (term, list) => named(list).length > 1 && !all().some((one) => hasLed(one, term))
    && same(named(list), all().filter(({ id }) => new RegExp(`node_${id} t${term} +CANDIDATE`).test(output)))],
  [`${LIST} timed out earlier, but did not win\\.`, (list) => named(list).every((one) => election.earlier.includes(one))],
  [`${N} first timed out while ${N} was still the leader of term (\\d+)\\.`, (winner, name, term) => node(winner) === election.winner && hasLed(node(name), term)],
  [`${N}, the leader of term (\\d+), committed (".*?") at index (\\d+): the entry is on (\\d) of \\d nodes\\.`, (name, t, w, i, count) => hasLed(node(name), t) && committed.has(`${i}@${t}`) && holders({ i: +i, t: +t }).length === +count],
  [`${N} (?:timed out, )?started an election in term (\\d+), and voted for itself\\.`, (name, term) => node(name).term > term || node(name).vote === node(name).id],
  [`(?:The leader, )?${N},? stopped\\.`, (name) => !node(name).up],
  [`${LIST} (?:is|are) also down\\.`, (list) => named(list).every((one) => !one.up)],
  [`${LIST} (?:re)?started( with its log| with their logs)?\\.`, (list, log) => named(list).every((one) => one.up && (!log || last(one).i > 0))],
  [`${N} did not store (".*?"): \\1 was not the leader, and (?:redirected the client to ${N}|knew of no leader)\\.`, (name, w) => all().every(({ log }) => log.every((one) => one.w !== w))],
  ['All links (between running nodes )?work\\.', (running) => (running ? cutLinks(up()) : cuts.size) === 0],
  [`${LIST} (?:is|are) cut off from the others\\.`, (list) => named(list).every((one) => !one.up || reach(one).length === 1)],
  [`The link between ${N} and ${N} is cut\\.`, (a, b) => isCut(node(a), node(b)) && isCut(node(b), node(a))],
  [`The links? from ${LIST} to ${LIST} (?:is|are) cut\\.`, (from, to) => named(from).every((a) => named(to).every((b) => isCut(a, b) && !(b.up && isCut(b, a))))],
  ['(\\d+) links are cut in at least one direction\\.', (count) => cutLinks(up()) <= count && count <= cutLinks(all())],
].map(([pattern, isTrue]) => ({ form: new RegExp(`^${pattern} ?`), isTrue, isUsed: false }));

function narrow(fits) {
  entry = entry.filter(fits);
  return entry.length > 0;
}

// Has a majority voted in this term, without a majority for one candidate? A node must have denied a request because it
// had voted, and no request may be left in flight.
function hasEndedInSplitVote(term) {
  if (messages.some(({ text }) => text.startsWith(`request-vote term=${term} `))) return false;
  if (!new RegExp(` t${term} .*denied to .*already voted`).test(output)) return false;

  const ballots = [...output.matchAll(new RegExp(` t${term} +\\S+ +VOTE +(?:voted for|granted to) node_(\\d)`, 'g'))];
  const votesFor = ({ id }) => ballots.filter(([, chosen]) => Number(chosen) === id).length;
  return ballots.length >= majority() && all().every((one) => votesFor(one) < majority());
}

// Returns the part of the sentence that is false or unknown, or ''.
function falsePart(sentence) {
  for (let rest = sentence; rest;) {
    const claim = CLAIMS.find(({ form }) => form.test(rest));
    if (!claim) return `unknown claim: ${rest}`;
    const [words, ...values] = claim.form.exec(rest);
    if (!claim.isTrue(...values)) return `false: ${words}`;
    claim.isUsed = true;
    rest = rest.slice(words.length);
  }
  return sentence ? '' : 'no sentence';
}

// A reason must be given whenever there is one.
function missingPart(sentence) {
  if (sentence.includes(' stopped.') && up().length && all().some((one) => !one.up && !named(sentence).includes(one))) return 'it does not name each stopped node';
  if (up().length < majority()) return /Only \d of|No node is up/.test(sentence) ? '' : 'it does not say that a majority is down';
  if (!leader()) return /no leader|candidate|denied|with a majority|later term/.test(sentence) ? '' : 'it does not say why there is no leader';
  const waits = leader().log.some((one) => !committed.has(key(one)));
  return !waits || /not committed/.test(sentence) ? '' : 'it does not name the waiting entry';
}

// Plays the story on the page. After each command, checks the table, and the sentences about the cluster, each node and
// each entry.
globalThis.checkStory = async ({ story, states }) => {
  const { tape, view, story: page } = Page.run;
  const commands = story.split('\n');
  await page.play.next(() => page.play.change(commands, true));
  // Only real nodes log the time left on their timers. Without it, the page never says whose timeout expired first.
  for (const line of tape.lines) if (line.kind === 'term') line.timerLeft = 1000;
  const unnamed = tape.lines.map((line) => Page.meaning.long(line).means).find((words) => /^It\b.*node_\d/.test(words));
  if (unnamed) return `"It" could be either node: ${unnamed}`;
  history = new RaftHistory(states, page.play.messages, commands);
  [past, committed] = [[], new Set()];
  for (let step = 1; step <= commands.length; step++) {
    nodes = Object.assign([null, ...states[step - 1]], { preVote: commands[0].endsWith('on') });
    past.push(nodes);
    cuts = history.cutsAt(step);
    for (const one of up()) one.log.filter(({ i }) => i <= one.commit).forEach((own) => committed.add(key(own)));
    view.pos = tape.lines.findLastIndex((line) => line.step === step) + 1;
    output = tape.lines.slice(0, view.pos).map(({ raw }) => raw).join('\n');
    const state = page.scene(Page.run.state());
    messages = history.inFlightAt(step);
    const cell = wrongCell(state, all(), []) || wrongCell(Page.run.state(), all(), ['match', 'next']);
    if (cell) return `${cell}\nafter: ${commands.slice(0, step).join('; ')}`;
    const headline = Page.headline(state, Page.lastEvent(tape, view.pos, state), null);
    const ids = [...all().flatMap(({ log }) => log), ...state.fates];
    const sentences = [headline, ...state.nodes.map((one) => Page.why.ofNode(state, one)), ...ids.map((id) => Page.entries.explain(state, id))];
    for (const sentence of new Set(sentences)) {
      const wrong = falsePart(sentence) || (sentence === headline && missingPart(sentence));
      if (wrong) return `${wrong}\nin: ${sentence}\nafter: ${commands.slice(0, step).join('; ')}`;
    }
  }
  return '';
};

globalThis.unusedClaims = () => CLAIMS.filter(({ isUsed }) => !isUsed).map(({ form }) => form.source).join('\n');
