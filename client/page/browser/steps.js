// Breaks an event (events.js), such as an election or a crash, into *steps*: the few log lines that explain it, each
// with a sentence. A step is `{line, words}`. walkthrough.js shows the steps one by one.
//
// For each kind of event, a function searches the lines around the event. It returns *findings* in any order: lines,
// or steps for the lines that need a sentence of their own, or undefined for a line that was not found. The *tape*
// (tape.js) has all lines. In a line, `n` is its number and `at` its time in milliseconds.
(() => {
  const { Page } = /** @type {any} */ (window);
  const {
    electionSteps, entrySteps, lineKinds, linesAfter, linesBefore, sentences, stateAfter, stepSearch, why,
  } = Page;
  const { isElected, isNetworkFault, lastEntryOf, stoppedNodeId } = lineKinds;
  const { actionOf, describeLine } = sentences;
  const { REACTION_MS, TOGETHER_MS, firstOfEachNode, lastDisturbances } = stepSearch;
  /**
   * @typedef {import('./types.js').Finding} Finding
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Step} Step
   * @typedef {import('./types.js').Surroundings} Surroundings
   * @typedef {import('./types.js').Tape} Tape
   * @typedef {{line: Line, words?: string}} Draft a step that may not have its sentence yet
   */

  // How many lines before and after an event are searched.
  const SEARCH_RANGE = 20000;
  // How many lines before the last fault line of a partition are searched for the first one.
  const MAX_PARTITION_LINES = 100;

  /**
   * The search for each kind of event.
   * @type {Record<string, (surroundings: Surroundings) => Finding[]>}
   */
  const SEARCHES = {
    election: electionSteps.wonElectionSteps,
    candidates: electionSteps.openElectionSteps,
    denial: electionSteps.denialSteps,
    string: entrySteps.stringSteps,
    truncate: entrySteps.truncationSteps,
    crash: crashSteps,
    start: startSteps,
    fault: faultSteps,
    rejection: ({ line }) => [line],
  };

  /**
   * Returns the steps in the order of their lines. The first one shows the moment before the event, if there is
   * something to say about it.
   * @param {Tape} tape
   * @param {{kind: string, line: Line}} event
   * @returns {Step[]}
   */
  function stepsOf(tape, { kind, line }) {
    const before = linesBefore(tape, line, SEARCH_RANGE);
    const after = linesAfter(tape, line, SEARCH_RANGE);
    const findings = SEARCHES[kind]({ tape, line, before, after });

    const drafts = sortedDrafts(findings);
    const steps = addSentences(tape, drafts);
    const introduction = introductoryStep(tape, drafts[0].line);
    return introduction ? [introduction, ...steps] : steps;
  }

  /**
   * Drops the duplicates and the lines that were not found, and sorts the rest by line.
   * @param {Finding[]} findings
   * @returns {Draft[]}
   */
  function sortedDrafts(findings) {
    const drafts = [];
    for (const finding of new Set(findings)) {
      if (!finding) continue;
      drafts.push('line' in finding ? finding : { line: finding });
    }
    return drafts.sort((a, b) => a.line.n - b.line.n);
  }

  /**
   * Gives each draft its sentence, and drops those that have none. Nodes that do the same one after the other share a
   * step: "node_2 and node_3 voted for node_1 in term 1."
   * @param {Tape} tape
   * @param {Draft[]} drafts
   * @returns {Step[]}
   */
  function addSentences(tape, drafts) {
    const steps = [];
    // The nodes of the drafts that share the next step.
    let nodeIds = [];
    for (const [index, draft] of drafts.entries()) {
      const { line } = draft;
      nodeIds.push(line.node);

      const next = drafts[index + 1];
      if (next && canShareStep(draft, next)) continue;

      const words = draft.words ?? describeLine(line, stateAfter(tape, line), nodeIds);
      if (words) steps.push({ line, words });
      nodeIds = [];
    }
    return steps;
  }

  /**
   * Returns true if both lines get their usual sentence, and it is the same but for its subject.
   * @param {Draft} a
   * @param {Draft} b
   */
  function canShareStep(a, b) {
    if (a.words || b.words) return false;

    const action = actionOf(a.line);
    return action !== '' && action === actionOf(b.line);
  }

  /**
   * Returns a step such as "Before: node_1 is the leader of term 1.", or null if there is nothing to say.
   * @param {Tape} tape
   * @param {Line} firstLine the first line that was found for the event
   * @returns {Step | null}
   */
  function introductoryStep(tape, firstLine) {
    const startPos = tape.posOf(beginningOf(tape, firstLine));
    // The step needs an earlier line to show.
    if (startPos <= 0) return null;

    const status = why.status(tape.stateAt(startPos));
    if (!status) return null;

    const lowerCaseStatus = status[0].toLowerCase() + status.slice(1);
    return { line: tape.lines[startPos - 1], words: `Before: ${lowerCaseStatus}` };
  }

  /**
   * Returns the first line of the change that `lastLine` completes, so that "Before" shows no part of that change. A
   * partition has a fault line for each node. A candidate logs its new role, and then its vote.
   * @param {Tape} tape
   * @param {Line} lastLine
   */
  function beginningOf(tape, lastLine) {
    /** @type {Line[]} */
    const precedingLines = linesBefore(tape, lastLine, MAX_PARTITION_LINES);

    let firstLine;
    if (isNetworkFault(lastLine)) {
      firstLine = precedingLines.find((line) => isNetworkFault(line) && lastLine.at - line.at <= TOGETHER_MS);
    } else if (lastLine.kind === 'voteSelf') {
      firstLine = precedingLines.find((line) => line.role === 'CANDIDATE' && line.term === lastLine.term);
    }
    return firstLine ?? lastLine;
  }

  // --- The searches for crashes, starts and faults

  /**
   * Shows the crash, how the other nodes notice it, and what it means for the cluster.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function crashSteps({ tape, line: crash, after }) {
    const crashedId = stoppedNodeId(crash);
    const reactions = after.filter((line) => line.at - crash.at < REACTION_MS);
    const lostConnections = firstOfEachNode(
      reactions.filter((line) => line.kind === 'peer' && line.peer === crashedId && line.state !== 'connected'),
    );
    // `lastDisturbances` gives the crash its sentence, unless the node already counted as down.
    const findings = [...lastDisturbances(tape, [crash]), ...lostConnections];

    // The status is unknown if there is no leader, and the page does not receive the lines of a running node.
    const lastLine = lostConnections.at(-1) ?? crash;
    const status = why.status(stateAfter(tape, lastLine));
    if (!status) return findings.length > 0 ? findings : [crash];
    return [...findings, { line: lastLine, words: status }];
  }

  /**
   * Shows how a node starts, hears from the leader, and catches up. The search ends when it restarts or is elected.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function startSteps({ line: start, after }) {
    const ownLines = after.filter((line) => line.node === start.node);
    const end = ownLines.find((line) => line.kind === 'start' || isElected(line));
    const followerLines = end ? ownLines.slice(0, ownLines.indexOf(end)) : ownLines;

    // Show how far the node has caught up shortly after its first heartbeat.
    const heartbeat = followerLines.find((line) => line.kind === 'beatHeard');
    if (!heartbeat) return [start];

    const catchUpLines = followerLines.filter((line) => line.at - heartbeat.at < TOGETHER_MS);
    const termChange = catchUpLines.filter((line) => line.kind === 'term').at(-1);
    const lastAppend = catchUpLines.filter((line) => line.kind === 'append').at(-1);
    const lastCommit = catchUpLines.filter((line) => line.kind === 'commit').at(-1);

    /** @type {Finding[]} */
    const findings = [start, heartbeat, termChange];
    if (lastAppend) {
      const { i: index } = lastEntryOf(lastAppend);
      const words = `node_${start.node} received the entries up to index ${index}.`;
      findings.push({ line: lastAppend, words });
    }
    if (lastCommit) {
      const { i: index } = lastEntryOf(lastCommit);
      const words = `node_${start.node} learned that the entries up to index ${index} are committed.`;
      findings.push({ line: lastCommit, words });
    }
    return findings;
  }

  /**
   * Shows the fault, and then the status of the cluster if it is known.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function faultSteps({ tape, line, before }) {
    const fault = lastDisturbances(tape, [...before.slice(-MAX_PARTITION_LINES), line]).at(-1);
    const status = why.status(stateAfter(tape, line));
    return status ? [fault, { line, words: status }] : [fault];
  }

  Object.assign(Page, { stepsOf });
})();
