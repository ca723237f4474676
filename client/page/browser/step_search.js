// Helps to search the log lines for the *steps* of an event: the few lines that explain it (steps.js). These functions
// serve all kinds of events. A *disturbance* is a crash, a start, a pause, or a link's fault or its removal. In a line,
// `at` is its time.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { lineKinds, sentences, stateAfter, stateBefore } = Page;
  const { cutsLink, isNetworkFault, isPause, stoppedNodeId } = lineKinds;
  /**
   * @typedef {import('./types.js').Finding} Finding a line, or `{line, words}` for a line with its own sentence
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Tape} Tape all log lines in their order
   */

  // Lines within this many milliseconds belong together: the faults of one partition, for example.
  const TOGETHER_MS = 500;
  // How many milliseconds after a line are searched for the reactions of the other nodes.
  const REACTION_MS = 2000;
  // The most disturbances that one search returns.
  const MAX_DISTURBANCES = 6;
  // The most lines that are examined for them. There are more lines than results, because several report one crash.
  const MAX_DISTURBANCE_LINES = 10 * MAX_DISTURBANCES;

  /**
   * Returns the first line of each node.
   * @param {Line[]} lines
   */
  function firstOfEachNode(lines) {
    const firstLines = new Map();
    for (const line of lines) {
      if (!firstLines.has(line.node)) firstLines.set(line.node, line);
    }
    return [...firstLines.values()];
  }

  /**
   * Returns the last disturbances among these lines, with only one finding for each crash or partition.
   * @param {Tape} tape
   * @param {Line[]} lines
   * @returns {Finding[]}
   */
  function lastDisturbances(tape, lines) {
    const bursts = burstsByLastLine(lines.filter(isNetworkFault));
    const disturbances = lines.filter(
      (line) => line.kind === 'start' || stoppedNodeId(line) || isPause(line) || bursts.has(line),
    );

    const findings = [];
    for (const line of disturbances.slice(-MAX_DISTURBANCE_LINES)) {
      if (stoppedNodeId(line)) {
        findings.push(crashStep(tape, line));
      } else if (bursts.get(line)?.some(cutsLink)) {
        // The cut matters most, even if the last line is about another fault.
        findings.push({ line, words: sentences.describeNetwork(stateAfter(tape, line)) });
      } else {
        findings.push(line);
      }
    }
    return findings.filter(Boolean).slice(-MAX_DISTURBANCES);
  }

  /**
   * Groups the lines that follow each other within `TOGETHER_MS`. So a partition, which has a fault line for each node,
   * becomes a single step.
   * @param {Line[]} lines
   * @returns {Map<Line, Line[]>}
   */
  function burstsByLastLine(lines) {
    const bursts = new Map();
    let start = 0;
    for (const [index, line] of lines.entries()) {
      const next = lines[index + 1];
      if (next && next.at - line.at <= TOGETHER_MS) continue;

      bursts.set(line, lines.slice(start, index + 1));
      start = index + 1;
    }
    return bursts;
  }

  /**
   * Returns the step for a line that reports a crash, or undefined if an earlier line has already reported it.
   * @param {Tape} tape
   * @param {Line} line
   */
  function crashStep(tape, line) {
    const state = stateBefore(tape, line);
    const wasUp = state.nodes[stoppedNodeId(line) - 1].up;
    return wasUp ? { line, words: sentences.describeCrash(line, state) } : undefined;
  }

  const stepSearch = { REACTION_MS, TOGETHER_MS, firstOfEachNode, lastDisturbances };
  Object.assign(Page, { stepSearch });
})();
