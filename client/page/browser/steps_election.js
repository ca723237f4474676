// Picks the log lines that explain an election, so that the page can replay them as *steps* (steps.js sorts them). The
// events are: a node wins, nobody has won yet, or a pre-vote is denied.
//
// In a line, `n` is its number, `at` its time, `peer` the other node, and `pre` marks a pre-vote. The kinds of lines:
//
//   state, askedAgain     a node changes its role; a pre-candidate asks for pre-votes again
//   voteSelf              a candidate starts an election
//   granted, denied       a voter answers
//   received              the candidate counts a vote
//   beatSent, beatHeard   a leader sends a heartbeat; a follower receives it
(() => {
  const { Page } = /** @type {any} */ (window);
  const {
    candidates, entrySteps, fold, lineKinds, meaning, phrases, rivalsOf, stateAfter, stateBefore, stepSearch,
  } = Page;
  const { isLeaderAppend, replicationLines } = entrySteps;
  const { requestedTerm } = fold;
  const { isElected } = lineKinds;
  const { hasTimer: reportsTimeLeft } = meaning;
  const { REACTION_MS, TOGETHER_MS, firstOfEachNode, lastDisturbances } = stepSearch;
  /**
   * @typedef {import('./types.js').Finding} Finding a line, `{line, words}` with its own sentence, or undefined
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').State} State
   * @typedef {import('./types.js').Surroundings} Surroundings the event's line, and those before and after it
   * @typedef {import('./types.js').Tape} Tape all log lines in their order
   */

  // The most granted and denied votes that are shown of one term.
  const MAX_VOTES = 12;

  // --- A won election

  /**
   * Shows an election from the loss of the old leader to the first commit of the new one.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function wonElectionSteps(surroundings) {
    const { tape, line: elected, before } = surroundings;
    const previousWin = before.filter((line) => isElected(line) && line.term < elected.term).at(-1);
    const lines = sinceLastHeartbeat(skipPast(before, previousWin), elected);

    // Of the elections that failed before this one, only the last is shown.
    const failedAttempt = lines.filter((line) => line.kind === 'voteSelf' && line.term < elected.term).at(-1);
    const failedElection = failedAttempt ? failedElectionSteps(tape, lines, failedAttempt.term) : [];

    // When a voter enters the term, it logs how much time its own election timer had left.
    const timerReports = lines.filter((line) => reportsTimeLeft(line) && line.term === elected.term);
    const winnerLines = lines.filter((line) => line.node === elected.node);
    const decidingVote = winnerLines.filter((line) => line.kind === 'received' && line.term === elected.term).at(-1);

    return [
      ...outdatedRivalLines(surroundings),
      ...lastDisturbances(tape, lines),
      ...failedElection,
      ...preVoteLines(lines, winnerLines),
      ...timerReports,
      ...voteLines(tape, lines, elected.term),
      decidingVote,
      elected,
      ...firstEntryLines(surroundings),
      ...firstHeartbeatsOfStudent(surroundings),
    ];
  }

  /**
   * For each other node that was denied a vote because of its log, returns its timeout and that denial.
   * @param {Surroundings} surroundings
   */
  function outdatedRivalLines({ tape, line: elected, before }) {
    const lines = [];
    for (const { timeoutLine, logDenial } of rivalsOf(stateBefore(tape, elected), elected.node)) {
      if (logDenial) lines.push(timeoutLine, logDenial);
    }
    return lines.filter((line) => before.includes(line));
  }

  /**
   * Returns the winner's last request for pre-votes, and the pre-votes that were granted before it became a candidate.
   * @param {Line[]} lines
   * @param {Line[]} winnerLines the winner's own among them
   */
  function preVoteLines(lines, winnerLines) {
    const request = winnerLines.filter((line) => line.role === 'PRE-CAND' && isRoleChangeOrRetry(line)).at(-1);
    if (!request) return [];

    const electionStart = winnerLines.filter((line) => line.kind === 'voteSelf').at(-1);
    if (!electionStart) return [request];

    const preVotes = lines
      .filter((line) => line.kind === 'granted' && line.pre && line.peer === request.node)
      .filter((line) => line.term === request.term && request.n < line.n && line.n < electionStart.n);
    return [request, ...preVotes];
  }

  /**
   * Returns the line in which the new leader appends its first entry. If the leader commits that entry, also returns
   * the lines of its replication, up to that commit.
   * @param {Surroundings} surroundings
   */
  function firstEntryLines({ tape, line: elected, after }) {
    const leaderLines = after.filter((line) => line.node === elected.node && line.term === elected.term);
    const appended = leaderLines.find(isLeaderAppend);
    if (!appended) return [];

    /** @type {Line[]} */
    const replication = replicationLines(tape, appended, skipPast(after, appended));
    const committed = replication.find((line) => line.kind === 'commit' && line.node === elected.node);
    if (!committed) return [appended];
    return [appended, ...replication.filter((line) => line.n <= committed.n)];
  }

  /**
   * If the nodes run a student's program, the leader shows no first entry. Its first heartbeats end the election
   * instead. Returns no lines for other nodes.
   * @param {Surroundings} surroundings
   * @returns {Line[]}
   */
  function firstHeartbeatsOfStudent({ tape, line: elected, after }) {
    if (!tape.head.student) return [];
    return firstOfEachNode(after.filter((line) => isHeartbeat(line) && line.at - elected.at < TOGETHER_MS));
  }

  // --- An election without a winner

  /**
   * Shows an election that has begun, and for which no winner is known.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function openElectionSteps({ tape, line: electionStart, before, after }) {
    const previousWin = before.filter(isElected).at(-1);
    const lines = sinceLastHeartbeat(skipPast(before, previousWin), electionStart);
    const reactions = after.filter((line) => line.at - electionStart.at < REACTION_MS);

    return [
      ...lastDisturbances(tape, lines),
      ...failedElectionSteps(tape, [...lines, electionStart, ...reactions], electionStart.term),
    ];
  }

  /**
   * Shows the candidates and the votes of a term, and then says that nobody has won it, if that is so.
   * @param {Tape} tape
   * @param {Line[]} lines at least one of them starts an election in `term`
   * @param {number} term
   * @returns {Finding[]}
   */
  function failedElectionSteps(tape, lines, term) {
    const votes = voteLines(tape, lines, term);

    // The candidates of one term deny each other their votes. One denial for each reason is enough.
    const denials = votes.filter((line) => line.kind === 'denied');
    /** @param {Line} denial */
    const isFirstWithReason = (denial) => denial === denials.find((line) => line.reason?.type === denial.reason?.type);
    const shownVotes = votes.filter((line) => line.kind !== 'denied' || isFirstWithReason(line));

    const finalState = stateAfter(tape, lines[lines.length - 1]);
    const outcome = describeFailure(finalState, term, votes);
    if (!outcome) return shownVotes;

    const [latestVote] = [...votes].sort((a, b) => b.n - a.n);
    return [...shownVotes, { line: latestVote, words: outcome }];
  }

  /**
   * Says that no candidate has won this term, and which nodes have not voted. Returns '' if one has won.
   * @param {State} state
   * @param {number} term
   * @param {Line[]} votes the `voteLines` of the term
   */
  function describeFailure(state, term, votes) {
    const hasWinner = state.candidacies.some((candidacy) => candidacy.term === term && candidacy.won);
    if (hasWinner) return '';

    const candidateIds = votes.filter((line) => line.kind === 'voteSelf').map((line) => line.node);
    const result = candidates.isSplitVote(state, term)
      ? `A split vote in term ${term}: no candidate has a majority.`
      : `${phrases.listIds(candidateIds)} ${phrases.hasOrHave(candidateIds)} not won term ${term}.`;
    return phrases.join(result, candidates.describeNonVoters(state, term));
  }

  // --- A denied pre-vote

  /**
   * Shows the last request of the pre-candidate `denial.peer`, and the denials that followed it.
   * @param {Surroundings} surroundings
   * @returns {Finding[]}
   */
  function denialSteps({ line: denial, before }) {
    const request = before.filter((line) => line.node === denial.peer && isRoleChangeOrRetry(line)).at(-1);
    if (!request) return [denial];

    const sinceRequest = skipPast(before, request);
    const earlierDenials = sinceRequest.filter((line) => line.kind === 'denied' && line.peer === denial.peer);
    return [request, ...earlierDenials, denial];
  }

  // --- Selecting lines

  /**
   * Returns the lines in which nodes start an election in this term, and then those that grant or deny them a vote.
   * @param {Tape} tape
   * @param {Line[]} lines
   * @param {number} term
   */
  function voteLines(tape, lines, term) {
    const electionStarts = lines.filter((line) => line.kind === 'voteSelf' && line.term === term);
    if (electionStarts.length === 0) return [];

    // A voter that runs a student's program shows the term of its last vote, not that of the request. So its votes
    // count up to the start of a later election, whatever their terms are.
    const { student: isStudent } = tape.head;
    const votes = [];
    for (const line of skipPast(lines, electionStarts[0])) {
      if (isStudent && line.kind === 'voteSelf' && line.term > term) break;

      const isVote = (line.kind === 'granted' || line.kind === 'denied') && !line.pre;
      if (isVote && (isStudent || requestedTerm(line) === term)) votes.push(line);
    }
    return [...electionStarts, ...votes.slice(0, MAX_VOTES)];
  }

  /**
   * Leaves out the time in which the old leader still worked: the lines up to the last heartbeat of an earlier term
   * that the candidate received, or sent itself. The cut is where that heartbeat was sent, because the leader may
   * crash before it arrives, and that crash is to be shown.
   * @param {Line[]} lines
   * @param {Line} candidateLine a line of the candidate, in its new term
   */
  function sinceLastHeartbeat(lines, { node: candidateId, term }) {
    const heartbeat = lines.filter((line) => line.node === candidateId && isHeartbeat(line) && line.term < term).at(-1);
    if (!heartbeat) return lines;

    const sent = lines.filter((line) => line.kind === 'beatSent' && line.n <= heartbeat.n).at(-1);
    return skipPast(lines, sent);
  }

  /**
   * Returns the lines after `boundary`, which is one of them. Without a boundary, returns all lines.
   * @param {Line[]} lines
   * @param {Line | undefined} boundary
   */
  function skipPast(lines, boundary) {
    return boundary ? lines.slice(lines.indexOf(boundary) + 1) : lines;
  }

  /** @param {Line} line */
  function isHeartbeat(line) {
    return line.kind === 'beatSent' || line.kind === 'beatHeard';
  }

  /**
   * Returns true for a change of role or a repeated pre-vote. A pre-candidate asks for pre-votes in both.
   * @param {Line} line
   */
  function isRoleChangeOrRetry(line) {
    return line.kind === 'state' || line.kind === 'askedAgain';
  }

  const electionSteps = { denialSteps, openElectionSteps, wonElectionSteps };
  Object.assign(Page, { electionSteps });
})();
