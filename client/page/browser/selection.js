// The selected node, and the buttons next to it: Time out, Stop or Start, and Cut off or Reconnect. Stop and
// Start are offered only where the page can start a node.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { Orders, button, make, say, sentences } = Page;
  /**
   * @typedef {any} Node see fold.js
   * @typedef {'timeout' | 'stop' | 'start' | 'cut' | 'reconnect'} Action
   */
  // In pixels: the distance from the node, and the least one from the tip to a corner.
  const [GAP, TIP] = [9, 20];

  /**
   * The nodes to which Reconnect restores the links of this one. Others that were cut off themselves stay cut off,
   * unless there are only such nodes.
   * @param {Node[]} nodes
   * @param {Node} node
   */
  function peersToReconnect(nodes, node) {
    const peers = nodes.filter((peer) => peer !== node);
    return peers.some(({ isolated }) => !isolated) ? peers.filter(({ isolated }) => !isolated) : peers;
  }

  /**
   * The faults of a node, in the words of `client fault`, without those on its links to these peers.
   * @param {Node} node
   * @param {number[]} healed
   */
  function otherFaults({ cut, delay, loss, hold, timerOff }, healed) {
    const kept = (/** @type {object} */ links) => Object.entries(links).filter(([peer, value]) => value && !healed.includes(Number(peer)));
    return [
      ...kept(cut).map(([peer, way]) => `cut ${way === 'both' ? '' : `--${way} `}${peer}`), ...kept(delay).map(([peer, by]) => `delay ${peer} ${by}`),
      ...kept(loss).map(([peer, by]) => `loss ${peer} ${by}`), ...kept(hold).map(([peer]) => `hold ${peer}`), ...(timerOff ? ['timer off'] : []),
    ];
  }

  class Selection {
    /**
     * @param {HTMLElement} box it lies over the ring
     * @param {(id: number) => SVGElement} shapeOf a node in the ring
     * @param {{change: () => void, play: (action: Action, node: Node, peers: Node[]) => void}} on `change`: another
     * node is selected, or none. `play`: carries out an action in a story.
     */
    constructor(box, shapeOf, on) {
      this.on = on;
      this.box = box;
      this.shapeOf = shapeOf;
      // The selected node, or 0; and whether one has ever been.
      this.id = 0;
      this.wasUsed = false;
      // Who can start a node of a live run: 'here' (the program that serves this page), 'docker' or 'by-hand'.
      this.starter = 'by-hand';
      // The mode of the page (see main.js), and the nodes on which the buttons act (see fold.js).
      this.mode = '';
      /** @type {any} */
      this.state = null;
      this.wasUp = true;
      const [row, outcome] = [make('div', 'buttons'), make('p', 'outcome')];
      outcome.setAttribute('role', 'status');
      this.orders = new Orders(outcome);
      // `aria-disabled` and not `disabled`: the button keeps the keyboard focus.
      const offer = (/** @type {() => Action} */ action) => {
        const one = button('', () => { if (one.getAttribute('aria-disabled') !== 'true') this.act(action()); });
        return row.appendChild(one);
      };
      this.timeout = offer(() => 'timeout');
      this.power = offer(() => (this.node.up ? 'stop' : 'start'));
      this.cut = offer(() => (sentences.isCutOff(this.state, this.node) ? 'reconnect' : 'cut'));
      box.append(row, outcome);
      new ResizeObserver(() => this.place()).observe(/** @type {HTMLElement} */ (box.parentElement));
    }

    get node() { return this.state.nodes[this.id - 1]; }

    /**
     * Selects a node, or none (0). The keyboard focus goes from the node to its buttons, and back.
     * @param {number} id
     */
    select(id) {
      const focused = document.activeElement;
      if (!id && this.box.contains(focused)) this.shapeOf(this.id).focus({ preventScroll: true });
      this.id = id;
      this.box.hidden = !id || !['live', 'play'].includes(this.mode);
      this.on.change();
      if (this.box.hidden) return;
      this.wasUsed = true;
      this.box.setAttribute('aria-label', `node_${id}`);
      this.orders.say('');
      this.show(this.state, this.mode);
      this.place();
      if (focused === this.shapeOf(id)) [this.timeout, this.power, this.cut].find((one) => !one.hidden && one.ariaDisabled !== 'true')?.focus({ preventScroll: true });
    }

    // Puts the buttons on the side of the node that faces the middle of the ring: its name is on the other side.
    place() {
      if (this.box.hidden) return;
      const frame = /** @type {HTMLElement} */ (this.box.parentElement).getBoundingClientRect();
      const [disc, name] = ['.disc', '.name'].map((part) => /** @type {Element} */ (this.shapeOf(this.id).querySelector(part)).getBoundingClientRect());
      const { offsetWidth, style } = this.box;
      const middle = (disc.left + disc.right) / 2 - frame.left;
      // As near to the middle of the ring as the tip allows, which points at the node.
      const left = Math.max(middle - offsetWidth + TIP, Math.min((frame.width - offsetWidth) / 2, middle - TIP));
      const isBelow = name.top < disc.top;
      style.left = `${left}px`;
      style.setProperty('--tip', `${middle - left}px`);
      style.top = isBelow ? `${disc.bottom - frame.top + GAP}px` : '';
      style.bottom = isBelow ? '' : `${frame.bottom - disc.top + GAP}px`;
      this.box.classList.toggle('above', !isBelow);
    }

    /**
     * The buttons close afterwards, unless they have something to say.
     * @param {Action} action
     */
    async act(action) {
      const { id, node, state: { nodes } } = this;
      const peers = action === 'reconnect' ? peersToReconnect(nodes, node) : nodes.filter((/** @type {Node} */ peer) => peer !== node);
      if (this.mode === 'play') this.on.play(action, node, peers);
      else if (!await this.order(action, node, peers)) return;
      if (this.id === id) this.select(0);
    }

    /**
     * Carries out an action in a live run, and returns whether that is done.
     * @param {Action} action
     * @param {Node} node
     * @param {Node[]} peers
     */
    async order(action, node, peers) {
      const { id, returns } = node;
      const ids = peers.map((peer) => peer.id);
      if (action === 'reconnect') return this.reconnect(node, peers);
      if (action !== 'start') return this.orders.fault(id, { timeout: 'timeout', stop: 'crash', cut: `cut ${ids.join(' ')}` }[action]);
      if (!returns) return this.orders.post('admin/start', { node: String(id) });
      this.orders.say(`node_${id} restarts by itself.`);
      return false;
    }

    /**
     * Either end of a link can have the cut. `heal` removes all faults of a node, so its others are injected again.
     * @param {Node} node
     * @param {Node[]} peers
     */
    async reconnect(node, peers) {
      const others = peers.filter(({ up, cut, loss }) => up && (cut[node.id] || loss[node.id]));
      const all = this.state.nodes.map((/** @type {Node} */ { id }) => id);
      const plan = [node, ...others].map((one) => ({ id: one.id, faults: ['heal', ...otherFaults(one, one === node ? all : [node.id])] }));
      for (const { id, faults } of plan) {
        for (const fault of faults) if (!await this.orders.fault(id, fault)) return false;
      }
      return true;
    }

    /** @param {any} state @param {string} mode */
    show(state, mode) {
      Object.assign(this, { state, mode });
      if (this.id > state.nodes.length) this.select(0);
      if (this.box.hidden) return;
      const { id, up, role, returns } = this.node;
      // The command that starts the node is outdated.
      if (up && !this.wasUp) this.orders.say('');
      this.wasUp = up;
      this.power.hidden = mode !== 'play' && this.starter !== 'here';
      if (this.power.hidden && !up) {
        if (returns) this.orders.say(`node_${id} restarts by itself.`);
        else if (this.starter === 'docker') this.orders.say('To start it, type in a terminal: ', `docker container start node_${id}`);
        else this.orders.say('Restart it in the terminal where you started it.');
      }
      // In a story, a leader's timer sends a heartbeat. Running nodes of a student cannot be made to time out.
      const beats = mode === 'play' && up && role === 'LEADER';
      const offers = [
        [this.timeout, beats ? 'Heartbeat' : 'Time out', up && (mode === 'play' || (role !== 'LEADER' && !state.student))],
        [this.power, up ? 'Stop' : 'Start', true],
        [this.cut, sentences.isCutOff(state, this.node) ? 'Reconnect' : 'Cut off', up && state.nodes.length > 1],
      ];
      for (const [one, text, works] of offers) {
        say(one, text);
        if (one.getAttribute('aria-disabled') !== String(!works)) one.setAttribute('aria-disabled', String(!works));
      }
    }
  }

  Object.assign(Page, { Selection });
})();
