// The node that the reader has selected in the drawing of the cluster (the *ring*), and the popup next to it with three
// buttons: Time out, Stop or Start, and Cut off or Reconnect.
//
// The buttons work in two modes of the page. In the mode 'live' they send requests to the web server, which acts on
// real nodes. In the mode 'play' they add a command to a simulation.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `make(tag, className)` creates an element, and `say(element, text)` sets its text. `Orders` sends requests to the
  // web server, and shows their outcome.
  const { Orders, button, cluster, make, say } = Page;
  /**
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {'timeout' | 'stop' | 'start' | 'cut' | 'reconnect'} Action
   */

  // The distance between the node and the popup.
  const GAP_PX = 9;
  // The popup has a tip that points at the node. This is the least distance from the tip to a corner of the popup.
  const TIP_MARGIN_PX = 20;

  class Selection {
    /**
     * @param {HTMLElement} popup lies over the ring
     * @param {(id: number) => SVGElement} shapeOf returns the element of a node in the ring
     * @param {object} page
     * @param {() => void} page.change is called when another node is selected, or none
     * @param {(action: Action, node: Node, peers: Node[]) => void} page.play carries out an action in the simulation
     */
    constructor(popup, shapeOf, page) {
      this.popup = popup;
      this.ringArea = /** @type {HTMLElement} */ (popup.parentElement);
      this.shapeOf = shapeOf;
      this.page = page;

      // The id of the selected node, or 0.
      this.id = 0;
      // Whether the popup has ever been open.
      this.wasUsed = false;
      // Who can start a node of a live run: 'here' (the program that serves this page), 'docker' or 'by-hand'.
      this.starter = 'by-hand';

      // What `show` has last seen.
      this.mode = '';
      /** @type {any} */
      this.state = null;
      this.wasUp = true;

      const outcome = make('p', 'outcome');
      outcome.setAttribute('role', 'status');
      this.orders = new Orders(outcome);

      this.timeoutButton = this.makeButton(() => 'timeout');
      this.powerButton = this.makeButton(() => (this.node.up ? 'stop' : 'start'));
      this.linkButton = this.makeButton(() => (this.isCutOff() ? 'reconnect' : 'cut'));
      const buttonRow = make('div', 'buttons');
      buttonRow.append(this.timeoutButton, this.powerButton, this.linkButton);

      popup.append(buttonRow, outcome);
      new ResizeObserver(() => this.placePopup()).observe(this.ringArea);
    }

    /**
     * @param {() => Action} chooseAction is called on each click
     * @returns {HTMLButtonElement}
     */
    makeButton(chooseAction) {
      const element = button('', () => {
        if (isEnabled(element)) this.act(chooseAction());
      });
      return element;
    }

    /** @returns {Node} the selected node */
    get node() {
      return this.state.nodes[this.id - 1];
    }

    isCutOff() {
      return cluster.isCutOff(this.state, this.node);
    }

    // --- Showing the popup

    /**
     * Selects a node, or none (0). The keyboard focus moves from the node to its buttons, and back.
     * @param {number} id
     */
    select(id) {
      const focused = document.activeElement;
      if (!id && this.popup.contains(focused)) this.shapeOf(this.id).focus({ preventScroll: true });

      this.id = id;
      const canAct = this.mode === 'live' || this.mode === 'play';
      this.popup.hidden = !id || !canAct;
      this.page.change();
      if (this.popup.hidden) return;

      this.wasUsed = true;
      this.popup.setAttribute('aria-label', `node_${id}`);
      this.orders.say('');
      this.show(this.state, this.mode);
      this.placePopup();
      if (focused === this.shapeOf(id)) this.focusFirstButton();
    }

    focusFirstButton() {
      const buttons = [this.timeoutButton, this.powerButton, this.linkButton];
      const firstUsable = buttons.find((element) => !element.hidden && isEnabled(element));
      firstUsable?.focus({ preventScroll: true });
    }

    /** Puts the popup on the side of the node that faces the middle of the ring. The node's name is on the other. */
    placePopup() {
      if (this.popup.hidden) return;

      const area = this.ringArea.getBoundingClientRect();
      const disc = this.boundsOfNodePart('.disc');
      const name = this.boundsOfNodePart('.name');
      const { offsetWidth: width, style } = this.popup;

      // The tip stays at the node. Move the popup as near to the middle of the ring as that allows.
      const tipX = (disc.left + disc.right) / 2 - area.left;
      const centredLeft = (area.width - width) / 2;
      const minLeft = tipX - width + TIP_MARGIN_PX;
      const maxLeft = tipX - TIP_MARGIN_PX;
      const left = Math.max(minLeft, Math.min(centredLeft, maxLeft));
      style.left = `${left}px`;
      style.setProperty('--tip', `${tipX - left}px`);

      const isNameAbove = name.top < disc.top;
      if (isNameAbove) {
        style.top = `${disc.bottom - area.top + GAP_PX}px`;
        style.bottom = '';
      } else {
        style.top = '';
        style.bottom = `${area.bottom - disc.top + GAP_PX}px`;
      }
      this.popup.classList.toggle('above', !isNameAbove);
    }

    /** @param {string} selector finds a part of the selected node's drawing */
    boundsOfNodePart(selector) {
      const part = /** @type {Element} */ (this.shapeOf(this.id).querySelector(selector));
      return part.getBoundingClientRect();
    }

    /**
     * Updates the popup.
     * @param {State} state
     * @param {string} mode the mode of the page: see main.js
     */
    show(state, mode) {
      this.state = state;
      this.mode = mode;
      if (this.id > state.nodes.length) this.select(0);
      if (this.popup.hidden) return;

      // Once the node is up again, the hint on how to start it is outdated.
      const { up } = this.node;
      if (up && !this.wasUp) this.orders.say('');
      this.wasUp = up;

      // Stop and Start are offered only where the page can start a node.
      const canStart = mode === 'play' || this.starter === 'here';
      this.powerButton.hidden = !canStart;
      if (!canStart && !up) this.showHowToStart();

      this.updateButtons();
    }

    showHowToStart() {
      const { id, returns: restartsByItself } = this.node;
      if (restartsByItself) {
        this.orders.say(`node_${id} restarts by itself.`);
      } else if (this.starter === 'docker') {
        this.orders.say('To start it, type in a terminal: ', `docker container start node_${id}`);
      } else {
        this.orders.say('Restart it in the terminal where you started it.');
      }
    }

    updateButtons() {
      const { up, role } = this.node;
      const isSimulated = this.mode === 'play';
      const isLeader = role === 'LEADER';

      // In a simulation, a leader's timer sends a heartbeat. Live nodes that run a student's program cannot be made to
      // time out.
      const sendsHeartbeat = isSimulated && up && isLeader;
      const canFireTimer = isSimulated || (!isLeader && !this.state.student);
      say(this.timeoutButton, sendsHeartbeat ? 'Heartbeat' : 'Time out');
      setEnabled(this.timeoutButton, up && canFireTimer);

      say(this.powerButton, up ? 'Stop' : 'Start');
      setEnabled(this.powerButton, true);

      const hasPeers = this.state.nodes.length > 1;
      say(this.linkButton, this.isCutOff() ? 'Reconnect' : 'Cut off');
      setEnabled(this.linkButton, up && hasPeers);
    }

    // --- Acting on the node

    /**
     * Carries out an action, and closes the popup. If the action is not done, the popup stays open to show why.
     * @param {Action} action
     */
    async act(action) {
      const { id, node } = this;
      const peers = affectedPeers(this.state, node, action);

      if (this.mode === 'play') {
        this.page.play(action, node, peers);
      } else {
        const isDone = await this.actOnLiveNode(action, node, peers);
        if (!isDone) return;
      }

      // The reader may have selected another node meanwhile.
      if (this.id === id) this.select(0);
    }

    /**
     * @param {Action} action
     * @param {Node} node
     * @param {Node[]} peers
     * @returns {Promise<boolean>} whether the action is done
     */
    async actOnLiveNode(action, node, peers) {
      const peerIds = peers.map((peer) => peer.id);
      switch (action) {
        case 'timeout': return this.orders.fault(node.id, 'timeout');
        case 'stop': return this.orders.fault(node.id, 'crash');
        case 'start': return this.startLiveNode(node);
        case 'cut': return this.orders.fault(node.id, `cut ${peerIds.join(' ')}`);
        case 'reconnect': return this.reconnectLiveNode(node, peers);
      }
    }

    /**
     * @param {Node} node
     * @returns {Promise<boolean>} whether the node was started
     */
    async startLiveNode({ id, returns: restartsByItself }) {
      if (restartsByItself) {
        this.orders.say(`node_${id} restarts by itself.`);
        return false;
      }
      return this.orders.post('admin/start', { node: String(id) });
    }

    /**
     * Heals the node, and each peer that cuts or drops messages on its link to the node.
     * @param {Node} node
     * @param {Node[]} peers
     * @returns {Promise<boolean>} whether all requests have succeeded
     */
    async reconnectLiveNode(node, peers) {
      // The page's state changes with each request, so plan all commands before sending the first.
      const plan = [{ id: node.id, commands: commandsToHealLinks(node, this.state.nodes) }];
      for (const peer of peers) {
        const blocksLink = peer.up && (peer.cut[node.id] || peer.loss[node.id]);
        if (blocksLink) plan.push({ id: peer.id, commands: commandsToHealLinks(peer, [node]) });
      }

      for (const { id, commands } of plan) {
        for (const command of commands) {
          const isDone = await this.orders.fault(id, command);
          if (!isDone) return false;
        }
      }
      return true;
    }
  }

  /**
   * Returns the nodes at the other ends of the links that the action affects. Reconnect leaves out the peers that were
   * cut off themselves (`isolated`), so that they stay cut off. If that would leave no peer, it takes all.
   * @param {State} state
   * @param {Node} node
   * @param {Action} action
   */
  function affectedPeers(state, node, action) {
    const peers = state.nodes.filter((peer) => peer !== node);
    if (action !== 'reconnect') return peers;

    const connectedPeers = peers.filter((peer) => !peer.isolated);
    return connectedPeers.length > 0 ? connectedPeers : peers;
  }

  /**
   * Returns the commands, in the syntax of `client fault`, that remove a node's faults on its links to these peers.
   * `heal` removes all faults of a node, so the further commands inject the other ones again. For example, a node with
   * `cut: {2: 'both', 3: 'to'}` heals its link to node_2 with `heal` and `cut --to 3`.
   * @param {Node} node
   * @param {Node[]} healedPeers
   */
  function commandsToHealLinks(node, healedPeers) {
    const healedIds = healedPeers.map((peer) => String(peer.id));
    /** @param {object} faultsByPeer */
    function remaining(faultsByPeer) {
      return Object.entries(faultsByPeer).filter(([peerId, fault]) => fault && !healedIds.includes(peerId));
    }

    const commands = ['heal'];
    for (const [peerId, direction] of remaining(node.cut)) {
      commands.push(direction === 'both' ? `cut ${peerId}` : `cut --${direction} ${peerId}`);
    }
    for (const [peerId, delay] of remaining(node.delay)) commands.push(`delay ${peerId} ${delay}`);
    for (const [peerId, rate] of remaining(node.loss)) commands.push(`loss ${peerId} ${rate}`);
    for (const [peerId] of remaining(node.hold)) commands.push(`hold ${peerId}`);
    if (node.timerOff) commands.push('timer off');
    return commands;
  }

  /**
   * Uses `aria-disabled` and not `disabled`, so that the button keeps the keyboard focus.
   * @param {HTMLElement} element
   * @param {boolean} enabled
   */
  function setEnabled(element, enabled) {
    const ariaDisabled = String(!enabled);
    if (element.getAttribute('aria-disabled') !== ariaDisabled) element.setAttribute('aria-disabled', ariaDisabled);
  }

  /** @param {HTMLElement} element */
  function isEnabled(element) {
    return element.getAttribute('aria-disabled') !== 'true';
  }

  Object.assign(Page, { Selection });
})();
