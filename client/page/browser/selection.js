// The buttons next to the selected node of a live run: Stop, Start, and Cut off.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { Orders, button, make, say, sentences } = Page;
  // In pixels: the distance from the node, and the least one from the tip to a corner.
  const [GAP, TIP] = [9, 20];

  class Selection {
    /**
     * @param {HTMLElement} box it lies over the ring
     * @param {(id: number) => SVGElement} shapeOf a node in the ring
     * @param {() => void} change another node is selected, or none
     */
    constructor(box, shapeOf, change) {
      this.change = change;
      this.box = box;
      this.shapeOf = shapeOf;
      // The selected node, or 0; and whether one has ever been.
      this.id = 0;
      this.wasUsed = false;
      // Who can start a node: 'here' (the program that serves this page), 'docker' or 'by-hand'.
      this.starter = 'by-hand';
      /** @type {any} the newest state: see fold.js */
      this.state = null;
      this.wasUp = true;
      const [row, outcome] = [make('div', 'buttons'), make('p', 'outcome')];
      outcome.setAttribute('role', 'status');
      this.orders = new Orders(outcome);
      // `aria-disabled` and not `disabled`: the button keeps the keyboard focus.
      const offer = (/** @type {string} */ text, /** @type {() => void} */ act) => {
        const one = button(text, () => { if (one.getAttribute('aria-disabled') !== 'true') act(); });
        return row.appendChild(one);
      };
      this.stop = offer('Stop', () => this.orders.fault(this.id, 'crash'));
      this.start = offer('Start', () => this.startNode());
      this.cut = offer('Cut off', () => (sentences.isCutOff(this.state, this.node) ? this.reconnect() : this.cutOff()));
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
      this.box.hidden = !id;
      this.change();
      if (!id) return;
      this.wasUsed = true;
      this.box.setAttribute('aria-label', `node_${id}`);
      this.orders.say('');
      this.show(this.state);
      this.place();
      if (focused === this.shapeOf(id)) (this.node.up ? this.stop : this.start).focus({ preventScroll: true });
    }

    // Puts the buttons on the side of the node that faces the middle of the ring: its name is on the other side.
    place() {
      if (!this.id) return;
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

    startNode() {
      const { id, returns } = this.node;
      if (returns) this.orders.say(`node_${id} starts by itself`);
      else if (this.starter === 'here') this.orders.post('admin/start', { node: String(id) });
      else if (this.starter === 'docker') this.orders.say('Type in a terminal: ', `docker container start node_${id}`);
      else this.orders.say('Type where the cluster runs: ', `start ${id}`);
    }

    cutOff() {
      const peers = this.state.nodes.map((/** @type {any} */ { id }) => id).filter((/** @type {number} */ id) => id !== this.id);
      this.orders.fault(this.id, `cut ${peers.join(' ')}`);
    }

    // After a partition both ends of a link have a cut, so the peers are healed, too.
    async reconnect() {
      const own = this.id;
      for (const { id, up, cut, loss } of this.state.nodes) {
        if (up && (id === own || cut[own] || loss[own]) && !await this.orders.fault(id, 'heal')) return;
      }
    }

    /** @param {any} state the newest one */
    show(state) {
      this.state = state;
      if (!this.id) return;
      const { up } = this.node;
      // The command that starts the node is outdated.
      if (up && !this.wasUp) this.orders.say('');
      this.wasUp = up;
      say(this.cut, sentences.isCutOff(state, this.node) ? 'Reconnect' : 'Cut off');
      for (const [one, works] of [[this.stop, up], [this.start, !up], [this.cut, up && state.nodes.length > 1]]) {
        if (one.getAttribute('aria-disabled') !== String(!works)) one.setAttribute('aria-disabled', String(!works));
      }
    }
  }

  Object.assign(Page, { Selection });
})();
