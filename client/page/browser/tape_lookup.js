// Looks up what comes before and after a log line. The *tape* (tape.js) has the log lines of all nodes in their order.
// It computes the *state* of the cluster at any position from the lines up to there.
//
// If the nodes restart with empty disks, a new cluster begins on the same tape, and its terms and indexes start again
// at 1. So `linesBefore` and `linesAfter` never reach into another cluster's lines: `tape.sameCluster` cuts them off.
(() => {
  const { Page } = /** @type {any} */ (window);
  /**
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Tape} Tape
   */

  /**
   * Returns the lines before this one that are at most `distance` positions away.
   * @param {Tape} tape
   * @param {Line} line
   * @param {number} distance
   */
  function linesBefore(tape, line, distance) {
    const pos = tape.posOf(line);
    return tape.sameCluster(pos, pos - distance, pos);
  }

  /**
   * Returns the lines after this one that are less than `distance` positions away.
   * @param {Tape} tape
   * @param {Line} line
   * @param {number} distance
   */
  function linesAfter(tape, line, distance) {
    const pos = tape.posOf(line);
    return tape.sameCluster(pos, pos + 1, pos + distance);
  }

  /**
   * If the tape has dropped this line because of its age, returns the oldest state that the tape has.
   * @param {Tape} tape
   * @param {Line} line
   */
  function stateBefore(tape, line) {
    // The position of a dropped line is -1.
    return tape.stateAt(Math.max(0, tape.posOf(line)));
  }

  /**
   * @param {Tape} tape
   * @param {Line} line
   */
  function stateAfter(tape, line) {
    return tape.stateAt(tape.posOf(line) + 1);
  }

  Object.assign(Page, { linesAfter, linesBefore, stateAfter, stateBefore });
})();
