// What happened in a story, from the real states of its nodes (recorded_story.rs). The expected values use nothing
// that the page has computed.
const key = ({ i, t, w }) => `${i}@${t} ${w}`;
const holds = (node, entry) => node.log.some((own) => own.i === entry.i && key(own) === key(entry));
const holders = (nodes, entry) => nodes.filter((node) => holds(node, entry));

function addTo(map, name, member) {
  if (!map.has(name)) map.set(name, new Set());
  map.get(name).add(member);
}

// Returns the cut links, like `1>2`, after each command.
function followCuts(commands, ids) {
  const ends = (end) => (end === '*' ? ids : [Number(end)]);
  const cuts = new Set();
  return commands.map((command) => {
    if (command === 'heal') cuts.clear();
    for (const [, from, to] of command.startsWith('cut') ? command.matchAll(/(\S)->(\S)/g) : []) {
      for (const a of ends(from)) for (const b of ends(to)) if (a !== b) cuts.add(`${a}>${b}`);
    }
    return new Set(cuts);
  });
}

// A whole run. A step is the number of a command, from 1.
class RaftHistory {
  constructor(states, messages, commands) {
    this.states = states;
    this.messages = messages;
    this.commands = commands;
    this.cuts = followCuts(commands, states[0].map(({ id }) => id));
    this.hasBug = commands[0].includes('bug=');
    this.majority = Math.floor(states[0].length / 2) + 1;
    // For each entry, `committedAt`: the step from which it is committed by §5.3. `knownAt`: the step from which a
    // node's commitIndex covers it. `knownInTerm`: that node's term. `storedBy`: who stored it during its own term.
    this.entries = new Map();
    this.votes = new Map();
    this.winners = new Map();

    states.forEach((nodes, n) => nodes.forEach((node) => this.record(node, n + 1)));
    // A node that votes twice has only its first vote in votedFor.
    for (const { from, to, text } of messages) {
      const vote = /^request-vote-reply term=(\d+) granted=yes/.exec(text);
      if (vote) addTo(this.votes, `${vote[1]} ${to}`, from);
    }
  }

  record(node, step) {
    if (node.vote) addTo(this.votes, `${node.term} ${node.vote}`, node.id);
    if (node.role === 'leader') addTo(this.winners, node.term, node.id);

    // From the end of the log, because an entry commits all entries before it.
    let isCommitted = false;
    for (const own of [...node.log].reverse()) {
      const entry = this.entry(own) ?? { ...own, storedBy: new Set(), committedAt: Infinity, knownAt: Infinity };
      this.entries.set(key(own), entry);

      if (entry.t === node.term) entry.storedBy.add(node.id);
      if (entry.storedBy.size >= this.majority) isCommitted = true;
      if (isCommitted) entry.committedAt = Math.min(entry.committedAt, step);
      if (entry.i <= node.commit && step < entry.knownAt) Object.assign(entry, { knownAt: step, knownInTerm: node.term });
    }
  }

  entry(id) { return this.entries.get(key(id)); }
  nodesAt(step) { return this.states[Math.max(1, step) - 1]; }
  cutsAt(step) { return this.cuts[Math.max(1, step) - 1]; }
  statesFrom(step) { return this.states.slice(step - 1); }
  votersOf(term, id) { return this.votes.get(`${term} ${id}`) ?? new Set(); }
  winnersOf(term) { return this.winners.get(Number(term)) ?? new Set(); }
  inFlightAt(step) { return this.messages.filter(({ sent, gone }) => sent <= step && (gone ?? Infinity) > step); }

  isCommitted(entry, step) {
    if (entry.knownAt <= step) return true;

    // A bug can remove an entry from the majority before any node has committed it.
    const isLost = this.hasBug && holders(this.nodesAt(step), entry).length < this.majority;
    return entry.committedAt <= step && !isLost;
  }
}

// Compares the table's four columns with the real nodes. Returns the first wrong cell, or ''. `mayBeUnknown`: the
// columns in which `?` is right too.
function wrongCell(state, nodes, mayBeUnknown) {
  const [leader] = nodes.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term);
  for (const { id, vote, commit } of nodes) {
    const cells = globalThis.Page.variablesOf(state, state.nodes[id - 1]);
    const real = { voted: vote || undefined, commit, match: leader?.match[id], next: leader?.next[id] };
    for (const [column, value = '–'] of Object.entries(real)) {
      const { text, tooltip } = cells[column];
      if (text === '?' && tooltip && mayBeUnknown.includes(column)) continue;
      if (text !== String(value)) return `node_${id} has ${text} in the column "${column}", and not ${value}`;
    }
  }
  return '';
}

globalThis.oracle = { RaftHistory, holders, holds, key, wrongCell };
