// Writes the *headline*, the text at the top of the page. It has up to two parts:
//
//   node_3 stopped.   node_1 is the leader of term 1.
//   (the opening)     (the reason)
//
// The *opening* says what has happened: the log line that the reader has chosen, or else the last event (events.js),
// such as a crash or an election. The *reason* explains the state of the cluster after it (why.js).
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, lineKinds, phrases, sentences, why } = Page;
  const { whyAbsent } = cluster;
  const { isPause, stoppedNodeId } = lineKinds;
  const { isOrAre, join, listNodes } = phrases;
  const { describeLine } = sentences;
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Reason} Reason
   * @typedef {import('./types.js').State} State
   * @typedef {{summary: string, details?: string}} Description
   * @typedef {{kind: string, line: Line, describe: (state: State) => Description}} RunEvent
   * @typedef {Description & {line: Line}} Opening
   */

  // If the headline would have more characters than this, it leaves out the details of the opening.
  const MAX_HEADLINE_LENGTH = 190;

  /**
   * The first case that applies decides:
   * 1. The chosen line counts a majority, or commits an entry: only the opening. A reason could say "…, but node_1 has
   *    not committed it", although the node does that in the same step, and prints it in its next line.
   *      "node_1 counted 2 of 3 replicas of entry 2: a majority."
   * 2. The chosen line is of a candidate, and the reason describes that candidate: only the reason. A line in which the
   *    candidate denies its own vote to another node is an exception, because the reason does not cover it.
   *      "node_1 is a candidate in term 2. node_1 has 1 vote and needs 2 in total. …"
   * 3. The cluster is *blocked*, which means that why.js has a blocking reason, even if that is only an entry under
   *    way: the opening, if any, and that reason.
   *      "node_2 stopped. node_3 is also down. Only 1 of 3 nodes is up. …"
   * 4. Otherwise: the opening, and perhaps a remark (see `chooseRemark`).
   * @param {State} state
   * @param {RunEvent | null} event the last event
   * @param {Line | null} chosenLine
   * @returns {string}
   */
  function headline(state, event, chosenLine) {
    const standsAlone = chosenLine && (countsMajority(chosenLine) || chosenLine.kind === 'commit');
    if (standsAlone) return describeLine(chosenLine, state);

    const blockingReason = why.blockingReason(state);
    const isLineOfCandidate = chosenLine && chosenLine.node === blockingReason?.candidateId;
    if (isLineOfCandidate && chosenLine.kind !== 'denied') return join(...blockingReason.sentences);

    const opening = chooseOpening(state, event, chosenLine, Boolean(blockingReason));
    const recentState = opening ? withoutEventsBefore(opening.line, state) : state;
    const reason = why.blockingReason(recentState) ?? chooseRemark(recentState, event, chosenLine, opening);
    return opening ? combine(state, opening, reason) : join(...reason.sentences);
  }

  /**
   * Returns a copy of the state without the step-downs and denied votes that precede the opening. In a sentence after
   * the opening, they would read as its result. An opening about a denied vote keeps them, because they explain it.
   * @param {Line} opening
   * @param {State} state
   * @returns {State}
   */
  function withoutEventsBefore(opening, state) {
    if (opening.kind === 'denied' || opening.kind === 'refused') return state;

    /** @param {Line | boolean | null} value */
    const isOldLine = (value) => typeof value === 'object' && value !== null && value.n < opening.n;

    const nodes = state.nodes.map((node) => {
      const steppedDown = isOldLine(node.steppedDown) ? null : node.steppedDown;
      const denials = Object.entries(node.denials).filter(([, line]) => !isOldLine(line));
      // `false` is a denied vote without its line.
      const ballots = Object.entries(node.ballots).map(([id, ballot]) => [id, isOldLine(ballot) ? false : ballot]);
      return { ...node, steppedDown, denials: Object.fromEntries(denials), ballots: Object.fromEntries(ballots) };
    });
    return { ...state, nodes };
  }

  /**
   * Returns true if a candidate counts a majority of votes in this line, or a leader a majority of replicas.
   * @param {Line} line
   */
  function countsMajority({ kind, votes, copies, size: clusterSize }) {
    if (kind === 'received') return votes > clusterSize / 2;
    if (kind === 'replicated') return copies > clusterSize / 2;
    return false;
  }

  /**
   * Describes the chosen line if there is a sentence for it, or else the last event. In a blocked cluster, the only
   * events that are important enough to precede the reason are a crash, a restart and a rejected request.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosenLine
   * @param {boolean} isBlocked
   * @returns {Opening | null}
   */
  function chooseOpening(state, event, chosenLine, isBlocked) {
    if (chosenLine) {
      const summary = describeLine(chosenLine, state);
      if (summary) return { line: chosenLine, summary };
    }
    if (!event) return null;

    // A node starts for the first time in term 0.
    const isRestart = event.kind === 'start' && event.line.term > 0;
    const isImportant = isRestart || event.kind === 'crash' || event.kind === 'rejection';
    if (isBlocked && !isImportant) return null;
    return { line: event.line, ...event.describe(state) };
  }

  /**
   * Returns the first of these that applies:
   * 1. a side note on something unusual, such as a denied vote or an overwritten entry;
   * 2. the status, "node_1 is the leader of term 1.", if there is no opening; or if no line is chosen and the last
   *    event is a crash, a fault or a start, which leaves the reader wondering who leads now;
   * 3. no sentence.
   * @param {State} state
   * @param {RunEvent | null} event
   * @param {Line | null} chosenLine
   * @param {Opening | null} opening
   * @returns {Reason}
   */
  function chooseRemark(state, event, chosenLine, opening) {
    const sideNote = why.sideNote(state);
    if (sideNote) return sideNote;

    const isAboutDisturbance = !chosenLine && event && ['crash', 'fault', 'start'].includes(event.kind);
    if (!opening || isAboutDisturbance) return { sentences: [why.status(state)] };
    return { sentences: [] };
  }

  /**
   * Puts the headline together, without saying anything twice.
   * @param {State} state
   * @param {Opening} opening
   * @param {Reason} reason
   */
  function combine(state, { line, summary, details = '' }, reason) {
    const reasonText = join(...reason.sentences);
    const otherAbsences = describeOtherAbsences(line, state);

    // If both parts report a denied vote, one of them is enough.
    const bothReportDenial = line.kind === 'denied' && reason.reportsDenial;
    if (bothReportDenial || reason.sentences.includes(summary)) return join(otherAbsences, reasonText);

    const isTooLong = join(summary, details).length + reasonText.length > MAX_HEADLINE_LENGTH;
    if (reasonText && isTooLong) return join(summary, otherAbsences, reasonText);
    return join(summary, details, otherAbsences, reasonText);
  }

  /**
   * If this line stops or pauses a node, names the other nodes that do not work either: "node_2 is also down."
   * Returns '' for other lines. Also returns '' if all nodes are down, which the reason says anyway.
   * @param {Line} line
   * @param {State} state
   */
  function describeOtherAbsences(line, state) {
    const affectedId = isPause(line) ? line.node : stoppedNodeId(line);
    const affected = state.nodes.find((node) => node.id === affectedId);
    const isAnyNodeUp = state.nodes.some((node) => node.up);
    if (!affected || !isAnyNodeUp) return '';

    // `whyAbsent` returns 'down', 'unreachable' or 'paused'; or '' for a node that works.
    const absentOthers = state.nodes.filter((node) => node !== affected && whyAbsent(state, node));
    const conditions = new Set(absentOthers.map((node) => whyAbsent(state, node)));

    const statements = [];
    for (const condition of conditions) {
      const nodes = absentOthers.filter((node) => whyAbsent(state, node) === condition);
      const also = condition === whyAbsent(state, affected) ? 'also ' : '';
      statements.push(`${listNodes(nodes)} ${isOrAre(nodes)} ${also}${condition}.`);
    }
    return join(...statements);
  }

  Object.assign(Page, { headline });
})();
