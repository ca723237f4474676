// Draws what the sentence of a built-in story is about: the messages since the previous stop, and the clients.
// client/page/narration.rs chooses them.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `make(tag, className, text)` creates an HTML element, and `shape(tag, attributes)` an SVG element.
  const { fixed, make, shape, termColor } = Page;
  /**
   * @typedef {{from: number[], to: number[], symbol: string, kind: string, term: number, state: string,
   *   fields: {name: string, value: string}[]}} Row
   * @typedef {{to: number, request: string, state: string, answer: string}} Client
   * @typedef {{messages: Row[], omitted: number, clients: Client[]}} Step
   * @typedef {{svg: SVGSVGElement, place: (id: number) => number[]}} Ring the drawing of the nodes: see ring.js
   */

  // In the units of the drawing of the nodes.
  const TOP_NODE_WIDTH = 92;
  const INSET = 8;
  const NODE_RADIUS = 33;

  class Narration {
    /** @param {HTMLElement} box gets the list of messages */
    constructor(box) {
      this.box = box;
      this.clientLayer = shape('g', { id: 'clients' });
      /** @type {Step | undefined} */
      this.shown = undefined;
    }

    /**
     * @param {{variables: string[], steps: Step[]} | undefined} narration exists only for a built-in story
     * @param {number} stepNumber the last line of the story whose effects are to be shown, counted from 1
     * @param {Ring} ring
     */
    show(narration, stepNumber, ring) {
      const step = narration?.steps[Math.max(0, stepNumber - 1)];
      if (!step || step === this.shown) return;
      this.shown = step;

      // page.css hides the columns of the other variables.
      document.body.dataset.variables = narration.variables.join(' ');

      const list = make('ol');
      list.append(...step.messages.map(makeRow));
      const heading = make('h2', '', 'Messages in this step ');
      if (step.omitted > 0) heading.append(make('span', 'hint', `(${step.omitted} more not shown)`));
      this.box.replaceChildren(heading, fixed(list));

      this.clientLayer.replaceChildren(...drawClients(step.clients, ring, 'left'), ...drawClients(step.clients, ring, 'right'));
      ring.svg.prepend(this.clientLayer);
    }

    /**
     * During an animation, the list of messages lags behind the picture. page.css then dims it, and hides its states.
     * @param {boolean} isOutdated
     */
    setOutdated(isOutdated) {
      this.box.ariaBusy = String(isOutdated);
    }
  }

  /** @param {Row} row */
  function makeRow({ from, to, symbol, kind, term, fields, state }) {
    const values = make('span', 'fields');
    for (const { name, value } of [{ name: 'term', value: term }, ...fields]) {
      const field = make('span', '', `${name} `);
      field.append(make('b', '', value));
      values.append(field, ' ');
    }

    const item = make('li', `t${termColor(term)}`);
    item.dataset.state = state;
    item.append(
      make('span', 'route', `node_${from.sort().join(', ')} to node_${to.sort().join(', ')}`),
      make('span', 'symbol', symbol),
      make('b', 'kind', kind),
      values,
      make('span', 'state', state),
    );
    return item;
  }

  /**
   * Draws the clients of the nodes on one side, in the upper corner of that side. A line leads to each of these nodes.
   * @param {Client[]} clients
   * @param {Ring} ring
   * @param {'left' | 'right'} side
   */
  function drawClients(clients, ring, side) {
    const { x: left, width, height } = ring.svg.viewBox.baseVal;
    const isLeft = side === 'left';
    const cardWidth = (width - TOP_NODE_WIDTH) / 2;
    const x = isLeft ? left : left + width - cardWidth;
    const lineX = isLeft ? x + INSET : x + cardWidth - INSET;

    const lines = [];
    const corner = shape('foreignObject', { x, width: cardWidth, height });
    for (const [index, { to, request, state, answer }] of clients.entries()) {
      // node_1 is at the top, between both corners.
      const [nodeX, nodeY] = ring.place(to);
      const belongsLeft = to === 1 ? index === 0 : nodeX < left + width / 2;
      if (belongsLeft !== isLeft) continue;

      // The line to another node runs along the edge, where it crosses nothing.
      const endX = isLeft ? nodeX - NODE_RADIUS : nodeX + NODE_RADIUS;
      const path = to === 1 ? `M${x + cardWidth / 2},${INSET} L${endX},${nodeY - INSET}` : `M${lineX},${INSET} V${nodeY} H${endX}`;
      lines.push(shape('path', { d: path }));

      const card = make('p', `client ${state}`, `client of node_${to}`);
      card.append(make('span', '', request), make('b', 'answer', answer));
      corner.append(card);
    }
    return [...lines, corner];
  }

  Object.assign(Page, { Narration });
})();
