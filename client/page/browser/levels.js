// Levels: stories with a goal that the reader reaches with as few moves as possible. The browser keeps the results.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, keep, make, say } = Page;
  const HINT = 'You control the timeouts and the network. Reach the goal of each puzzle in as few moves as you can.';
  const KEPT = 'levels';

  /**
   * `moves`: those so far. `reached`: how many moves the goal took; null: it is not reached.
   * @typedef {{level: string | null, moves: number, reached: number | null, fewest: number | null,
   *   lesson: string | null}} Goal
   */

  const count = (/** @type {number} */ moves) => `${moves} move${moves === 1 ? '' : 's'}`;

  /**
   * The fewest moves with which the reader has reached each level, by its name.
   * @returns {Record<string, number>}
   */
  function done() {
    // A page from the disk may have no storage.
    try { return Object(JSON.parse(localStorage.getItem(KEPT) || '{}')); } catch { return {}; }
  }

  /**
   * Keeps the result of a level if it is the best so far.
   * @param {Goal | null} goal
   */
  function remember(goal) {
    if (!goal || !goal.level || goal.reached === null) return;
    const all = done();
    if (all[goal.level] <= goal.reached) return;
    all[goal.level] = goal.reached;
    try { localStorage.setItem(KEPT, JSON.stringify(all)); } catch { /* as above */ }
  }

  /**
   * The best result in this level, like `3 moves`; '' if it is not solved.
   * @param {string} name
   */
  const best = (name) => (done()[name] ? count(done()[name]) : '');

  /**
   * Says that the page shows an earlier moment than the last one. `on.now()` goes to the last one.
   * @param {{now: () => void}} on
   */
  const earlier = (on) => [make('span', 'not', 'This is an earlier moment. Your next move continues from here. '), button('Go to the end', on.now)];

  /**
   * How far the reader has come to the goal, and the ways back. `on.undo(all)` takes back a move, or all.
   * @param {Goal} goal
   * @param {boolean} end the page shows the last moment
   * @param {{now: () => void, undo: (all: boolean) => void}} on
   */
  function score({ moves, reached, fewest }, end, on) {
    if (!end) return earlier(on);
    const back = moves ? [button('Undo', () => on.undo(false)), ' ', button('Start again', () => on.undo(true))] : [];
    if (reached === null) return moves ? [`${count(moves)} so far. `, ...back] : [];
    const best = fewest === null ? '' : reached <= fewest ? ' That is the minimum.' : ` The minimum is ${fewest}.`;
    const copied = make('span');
    const copy = button('Copy the link', async () => {
      const { href } = location;
      if (await keep.copy(href)) say(copied, ' Copied.'); else say(copied, ' ', href);
    });
    return [make('span', 'right', `Solved in ${count(reached)}.${best} `), copy, ' ', ...back, copied];
  }

  const levels = { HINT, best, earlier, remember, score };
  Object.assign(Page, { levels });
})();
