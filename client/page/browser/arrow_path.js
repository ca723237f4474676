// Shapes an arrow of the ladder (ladder.js). A straight arrow may run through the dot of a third node, and then looks
// like two arrows: as if that node had passed a message on. Such an arrow is bent up or down.
(() => {
  const { Page } = /** @type {any} */ (window);
  /** @typedef {{x: number, y: number}} Point */

  // How far the middle of an arrow may be moved, in the order of preference.
  const BENDS_PX = [0, 6, -6, 12, -12, 18, -18, 24, -24, 36, -36, 48, -48];
  // The wanted distance from the centre of another dot.
  const CLEARANCE_PX = 14;
  const DOT_RADIUS_PX = 6;
  const HEAD_LENGTH_PX = 7;

  /**
   * Returns the SVG path of an arrow between two dots. It is a parabola, drawn as a quadratic Bézier curve.
   * @param {Point} from
   * @param {Point} to
   * @param {Point[]} dots of all lines in view
   */
  function arrowPath(from, to, dots) {
    // The middle of such a curve moves half as far as its control point.
    const control = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 + 2 * chooseBend(from, to, dots) };
    const start = moveTowards(from, control, DOT_RADIUS_PX);
    const tip = moveTowards(to, control, DOT_RADIUS_PX);
    const shaft = `M${start.x},${start.y} Q${control.x},${control.y} ${tip.x},${tip.y}`;

    const base = moveTowards(tip, control, HEAD_LENGTH_PX);
    const wing = { x: (tip.y - base.y) / 2, y: (base.x - tip.x) / 2 };
    const head = `M${base.x + wing.x},${base.y + wing.y} L${tip.x},${tip.y} L${base.x - wing.x},${base.y - wing.y}`;
    return `${shaft} ${head}`;
  }

  /**
   * Returns the smallest bend that keeps the wanted distance from all dots, or else the one that keeps the most.
   * @param {Point} from
   * @param {Point} to
   * @param {Point[]} dots
   */
  function chooseBend(from, to, dots) {
    const dotsBetween = dots.filter(({ x }) => Math.min(from.x, to.x) < x && x < Math.max(from.x, to.x));
    const clearances = BENDS_PX.map((bend) => {
      const distances = dotsBetween.map((dot) => distanceToArrow(dot, from, to, bend));
      return Math.min(CLEARANCE_PX, ...distances);
    });
    return BENDS_PX[clearances.indexOf(Math.max(...clearances))];
  }

  /**
   * Estimates the distance, from the point at which the arrow crosses the dot's lane.
   * @param {Point} dot
   * @param {Point} from
   * @param {Point} to
   * @param {number} bend
   */
  function distanceToArrow(dot, from, to, bend) {
    const progress = (dot.x - from.x) / (to.x - from.x);
    const crossingY = from.y + (to.y - from.y) * progress + 4 * bend * progress * (1 - progress);
    const slope = (to.y - from.y) / (to.x - from.x);
    return Math.abs(crossingY - dot.y) / Math.hypot(1, slope);
  }

  /**
   * @param {Point} point
   * @param {Point} target
   * @param {number} distance
   */
  function moveTowards(point, target, distance) {
    const angle = Math.atan2(target.y - point.y, target.x - point.x);
    return { x: point.x + distance * Math.cos(angle), y: point.y + distance * Math.sin(angle) };
  }

  Object.assign(Page, { arrowPath });
})();
