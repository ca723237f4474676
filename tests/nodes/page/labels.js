// Draws the faults of a split vote, a delay and a cut, for three and five nodes and with each node as the leader.
// Returns the labels of links that touch an arrow, a node or another label, or that have a number without a noun.
const { Page } = globalThis;
const svg = document.querySelector('#ring');
const ring = new Page.Ring(svg, {});
const FAULTS = [
  (lead, from, to) => ({ hold: true, loss: to === lead && '100%' }),
  (lead, from) => ({ delay: from === lead && '500ms' }),
  (lead, from) => ({ cut: from === lead && 'to' }),
];

// Returns the box of a shape on the screen. The browser's box of a text includes the font's line spacing, which differs
// between fonts. So a line counts as 1 em high here: 0.8 em above its baseline, and 0.2 em below.
function boxOf(shape) {
  const box = shape.getBoundingClientRect();
  if (shape.tagName !== 'text') return box;

  const em = parseFloat(getComputedStyle(shape).fontSize);
  const firstBaseline = shape.getStartPositionOfChar(0).y;
  const lastBaseline = shape.getStartPositionOfChar(shape.getNumberOfChars() - 1).y;
  const screenY = (y) => new DOMPoint(0, y).matrixTransform(shape.getScreenCTM()).y;
  return { left: box.left, right: box.right, top: screenY(firstBaseline - 0.8 * em), bottom: screenY(lastBaseline + 0.2 * em) };
}

// Letters and discs do not fill the corners of their boxes, so a few pixels do not count.
function touches(...shapes) {
  const [a, b] = shapes.map(boxOf);
  const slack = 3 * svg.getScreenCTM().a;
  return Math.min(a.right, b.right) - Math.max(a.left, b.left) > slack && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > slack;
}

function problems(size, lead, faults) {
  const state = Page.fold.empty(size);
  for (const node of state.nodes) {
    Object.assign(node, { known: true, heard: true, term: 1, leader: lead, role: node.id === lead ? 'LEADER' : 'FOLLOWER' });
    for (const { id } of state.nodes) {
      for (const [kind, value] of Object.entries(faults(lead, node.id, id))) node[kind] = { ...node[kind], [id]: value };
    }
  }
  ring.show(state, 0, 0, []);
  const [labels, shapes] = ['.sign', '.sign, .opinion, .disc, .name, .note'].map((selector) => [...svg.querySelectorAll(selector)]);
  const wrong = labels.filter((one) => /(%|ms)(?! ?(loss|delay))/.test(one.textContent) || shapes.some((other) => other !== one && touches(one, other)));
  return labels.length < size - 1 ? ['labels are missing'] : wrong.map((one) => `${size} nodes, leader ${lead}: ${one.textContent}`);
}

return [3, 5].flatMap((size) => FAULTS.flatMap((faults) => Array.from({ length: size }, (_, n) => problems(size, n + 1, faults)).flat())).join('\n');
