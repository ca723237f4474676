// The ring: the nodes, and the links between them, at the moment that is shown.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { fold, lasted, make, meaning, onPlainKey, plain, shape, termColor } = Page;
  const [WIDTH, HEIGHT, R] = [300, 248, 25];
  const calm = matchMedia('(prefers-reduced-motion: reduce)');
  // How long a clicked message flies, in milliseconds.
  const FLIGHT = 300;

  // These two leave an element alone if nothing changes. Else the browser computes its style again in each frame.
  const write = (element, text) => { if (element.textContent !== text) element.textContent = text; };
  const set = (element, name, value) => { if (element.getAttribute(name) !== value) element.setAttribute(name, value); };

  // A message: a disc with its sign, and a tip that points in the direction `turn`.
  const envelope = (sign, turn) => [shape('path', { d: 'M3,-8.5 L17,0 L3,8.5 z', transform: `rotate(${turn})` }), shape('circle', { class: 'dot', r: 9 }), shape('text', { y: 4 }, sign)];

  // Calls `act(false)` for a click or for Enter, and `act(true)` for the Delete key. The mouse does not take the focus:
  // the space key goes on playing and pausing.
  function pressed(shown, act) {
    shown.addEventListener('mousedown', (event) => event.preventDefault());
    shown.addEventListener('click', () => act(false));
    onPlainKey(shown, (event) => {
      if (!['Enter', ' ', 'Delete'].includes(event.key)) return;
      event.preventDefault();
      event.stopPropagation();
      act(event.key === 'Delete');
    });
  }

  // Replaces the shapes in a group. The focus stays at its button; if that is gone, the button in its place gets it, or
  // else `last`.
  function refill(group, shapes, last) {
    const held = document.activeElement;
    const place = [...group.children].indexOf(held);
    group.replaceChildren(...shapes);
    if (place < 0) return;
    const there = [...group.querySelectorAll('[role=button]')];
    const next = there.find((one) => one.dataset.key === held.dataset.key) || there[Math.min(place, there.length - 1)] || last(held);
    next.focus({ preventScroll: true });
  }

  // From a node to its first message and from there to the next one, in pixels; and the most messages that are shown
  // from one node to another.
  const [GAP, STEP, MOST] = [20, 18, 3];

  // The label of a fault on a link. Its lines are `LINE` pixels high, and a character is at most `CHAR` pixels wide.
  const label = ({ kind, words }) => (kind === 'cut' ? '✕' : words === 'held' ? words : `${words} ${kind}`);
  const [LINE, CHAR] = [11, 7];

  // The area that two boxes share. A box is [x, y, width, height], with x and y at its centre.
  const overlap = (a, b) => [0, 1].reduce((area, n) => area * Math.max(0, (a[n + 2] + b[n + 2]) / 2 - Math.abs(a[n] - b[n])), 1);

  class Ring {
    // `on.pick(id, breaks)`: a node was clicked; `breaks`: with the Delete key. `on.move(message, breaks)`: the same
    // for a message. `on.link(a, b, cut)`: the link between two nodes was clicked; `cut`: it is cut. `on.timer(id)`: the
    // clock beside a node was clicked, which only stories show.
    constructor(svg, on) {
      this.svg = svg;
      this.on = on;
      this.size = 0;
      svg.setAttribute('viewBox', `0 0 ${WIDTH} ${HEIGHT}`);
    }

    place(id) {
      const angle = -Math.PI / 2 + (id - 1) * 2 * Math.PI / this.size;
      const spread = this.size > 5 ? [168, 100] : this.size > 3 ? [118, 64] : [88, 78];
      return [WIDTH / 2 + spread[0] * Math.cos(angle), HEIGHT / 2 + 2 + (this.size === 3 ? 14 : 0) + spread[1] * Math.sin(angle)];
    }

    shapeOf(id) { return this.parts[id - 1].group; }

    build(size) {
      if (this.size === size) return;
      Object.assign(this, { size, linkKey: '', lettersKey: '', gripsKey: '' });
      const many = size > 5 ? `-62 -38 ${WIDTH + 124} ${HEIGHT + 76}` : `-28 0 ${WIDTH + 56} ${HEIGHT - 4}`;
      this.svg.setAttribute('viewBox', size > 3 ? many : `0 0 ${WIDTH} ${HEIGHT}`);
      this.svg.replaceChildren();
      this.links = shape('g', { class: 'links' });
      this.flights = shape('g', { class: 'flights' });
      this.grips = shape('g', {});
      this.letters = shape('g', {});
      this.svg.append(this.grips, this.links, this.flights);
      this.parts = [];
      for (let id = 1; id <= size; id++) {
        const [x, y] = this.place(id);
        const group = shape('g', { class: 'node', role: 'button', tabindex: 0, 'data-node': id, transform: `translate(${x},${y})` });
        const part = {
          group,
          title: shape('title', {}),
          halo: shape('circle', { class: 'halo', r: R + 10 }),
          risk: shape('circle', { class: 'risk', r: R + 7, pathLength: 100, transform: 'rotate(-90)' }),
          timer: shape('circle', { class: 'timer', r: R + 7, pathLength: 100, transform: 'rotate(-90)' }),
          disc: shape('circle', { class: 'disc', r: R }),
          inner: shape('circle', { class: 'inner', r: R - 3.5 }),
          letter: shape('text', { class: 'letter', y: 3 }),
          term: shape('text', { class: 'term', y: 16 }),
          name: shape('text', { class: 'name', y: this.nameY(id) }, `node_${id}`),
          note: shape('text', { class: 'note', y: this.nameY(id) + 13 }),
          pips: shape('g', { class: 'pips' }),
        };
        group.append(part.title, part.halo, part.risk, part.timer, part.disc, part.inner, part.letter, part.term, part.pips, part.name, part.note);
        pressed(group, (breaks) => this.on.pick(id, breaks));
        part.clock = this.clock(id);
        this.parts.push(part);
        this.svg.append(group, part.clock);
      }
      this.svg.append(this.letters);
    }

    // The button that fires a node's timer with one click. It stands on the outer side, where no messages wait.
    // With more than five nodes there is no room for it.
    clock(id) {
      const [x, y] = this.place(id);
      const group = shape('g', { role: 'button', tabindex: 0, transform: `translate(${x + (x < WIDTH / 2 - 1 ? -1 : 1) * (R + 22)},${y - (id === 1 ? 16 : 0)})` });
      group.append(shape('title', {}), shape('circle', { class: 'touch', r: 13 }), shape('circle', { class: 'dot', r: 9 }), shape('path', { d: 'M0,-5.5 V0 L4,2.5' }));
      pressed(group, () => this.on.timer(id));
      return group;
    }

    // The place of a message: near its sender, to the right of the link.
    spot(from, to, place) {
      const [[x1, y1], [x2, y2]] = [this.place(from), this.place(to)];
      const length = Math.hypot(x2 - x1, y2 - y1);
      const [ux, uy] = [(x2 - x1) / length, (y2 - y1) / length];
      const far = R + GAP + STEP * (place - 1);
      return { x: x1 + ux * far - uy * 12, y: y1 + uy * far + ux * 12, turn: Math.atan2(uy, ux) * 180 / Math.PI };
    }

    // Draws the messages under way, which wait for a click.
    drawLetters(messages) {
      const near = messages.filter((one) => one.place <= MOST + 1);
      const key = JSON.stringify(near);
      if (key === this.lettersKey) return;
      this.lettersKey = key;
      refill(this.letters, near.map((one) => (one.place > MOST ? this.more(one) : this.letter(one))), (held) => this.parts[held.dataset.to - 1].group);
    }

    letter(one) {
      const { x, y, turn } = this.spot(one.from, one.to, one.place);
      const [sign, words] = meaning.message(one.text);
      const term = Number(/term=(\d+)/.exec(one.text)?.[1] || 0);
      const name = `node_${one.from} to node_${one.to}: ${words}${term ? `, term ${term}` : ''}`;
      const group = shape('g', { class: `message t${termColor(term)}`, role: 'button', tabindex: 0, 'aria-label': name, 'data-key': one.n, 'data-to': one.to, transform: `translate(${x},${y})` });
      group.append(shape('title', {}, `${name} (${plain(one.text)})`), shape('circle', { class: 'touch', r: 13 }), ...envelope(sign, turn));
      pressed(group, (breaks) => this.on.move(one, breaks));
      return group;
    }

    // Lets a clicked message fly to its node, or fade if it is lost. Returns {done, cancel}: a promise for the end of
    // the animation, and a function that puts the message back.
    send({ n, from, to, place }, isLost) {
      const [{ x, y }, [x2, y2]] = [this.spot(from, to, place), this.place(to)];
      const start = `translate(${x}px, ${y}px)`;
      const end = isLost ? { transform: `${start} scale(.2)`, opacity: 0 } : { transform: `translate(${x2}px, ${y2}px)` };
      const duration = calm.matches ? 0 : FLIGHT;
      const animation = duration && this.letters.querySelector(`[data-key="${n}"]`)?.animate([{ transform: start }, end], { duration, easing: 'ease-in', fill: 'forwards' });
      return { done: new Promise((done) => { setTimeout(done, duration); }), cancel: () => animation && animation.cancel() };
    }

    // Says how many messages wait behind those that are shown.
    more({ from, to, of }) {
      const { x, y } = this.spot(from, to, MOST + 1);
      const text = shape('text', { class: 'more', x, y: y + 4 }, `+${of - MOST}`);
      text.append(shape('title', {}, `${of - MOST} more messages from node_${from} to node_${to}`));
      return text;
    }

    // Draws what makes links clickable: those that are cut, to heal them, and with `cuts` all others, to cut them.
    drawGrips(state, cuts) {
      const pairs = state.nodes.flatMap((a) => state.nodes.slice(a.id).map((b) => [a.id, b.id, Boolean(fold.trouble(state, a.id, b.id) || fold.trouble(state, b.id, a.id))]));
      const open = pairs.filter(([, , cut]) => cut || cuts);
      const key = open.join('|');
      if (key === this.gripsKey) return;
      this.gripsKey = key;
      refill(this.grips, open.map(([a, b, cut]) => {
        const [[x1, y1], [x2, y2]] = [this.place(a), this.place(b)];
        const grip = shape('line', { class: 'grip', role: 'button', tabindex: 0, 'aria-label': `${cut ? 'heal' : 'cut'} the link between node_${a} and node_${b}`, 'data-key': `${a}-${b}`, 'data-to': b, x1, y1, x2, y2 });
        pressed(grip, () => this.on.link(a, b, cut));
        return grip;
      }), (held) => this.parts[held.dataset.to - 1].group);
    }

    nameY(id) {
      return this.place(id)[1] < HEIGHT / 2 ? -R - 24 : R + 22;
    }

    // `now`: the time of the day by which the timers run, in milliseconds; `picked`: the selected node, or
    // 0; `flights`: see player.js.
    show(state, now, picked, flights) {
      this.build(state.nodes.length);
      this.state = state;
      state.nodes.forEach((node, n) => this.node(this.parts[n], node, state, now, picked));
      this.drawLinks(state);
      this.drawFlights(flights || []);
    }

    node(part, node, state, now, picked) {
      const paused = node.up && node.pausedUntil > now;
      const condition = !node.up ? 'down' : !node.known ? 'unknown' : !node.heard ? 'lost' : paused ? 'paused' : 'up';
      set(part.group, 'class', `node ${condition} role-${meaning.letter(node).toLowerCase()} t${termColor(node.term)}${picked === node.id ? ' picked' : ''}`);
      write(part.letter, condition === 'unknown' ? '?' : condition === 'down' ? '×' : meaning.letter(node));
      write(part.term, node.known ? `t${node.term}` : '');
      const stale = meaning.stale(state, node);
      let note = '';
      if (condition === 'unknown') note = 'not seen yet';
      else if (condition === 'down') note = fold.absence(node) + (state.held || !node.hasRun || now - node.downLine.at < 1000 ? '' : ` ${lasted(now - node.downLine.at)}`);
      else if (condition === 'lost') note = 'no connection';
      else if (paused) note = `paused, ${lasted(node.pausedUntil - now)} left`;
      else if (node.role === 'LEADER') note = stale || 'leader';
      else if (stale) note = stale;
      else if (node.leader && this.size <= 5) note = `follows node_${node.leader}`;
      else note = node.role === 'CANDIDATE' && !state.student ? `candidate, ${node.votes} vote${node.votes === 1 ? '' : 's'}` : meaning.role(node);
      if (condition === 'up' && node.timerOff) note += ' ❚❚';
      write(part.note, note);
      part.note.classList.toggle('warn', Boolean(stale));
      const why = condition === 'down' ? `, ${node.downWhy}` : '';
      const words = `node_${node.id}: ${condition === 'up' && !note.startsWith(meaning.role(node)) ? `${meaning.role(node)}, ` : ''}${note.replace(' ❚❚', ', timers paused')}, term ${node.known ? node.term : 'unknown'}${why}`;
      write(part.title, words);
      set(part.group, 'aria-label', words);
      const timer = `${node.role === 'LEADER' ? 'Heartbeat from' : 'Time out'} node_${node.id}`;
      set(part.clock, 'class', node.up && this.size <= 5 ? 'clock' : 'clock none');
      set(part.clock, 'aria-label', timer);
      write(part.clock.firstChild, timer);
      this.timer(part, node, now, condition);
      this.pips(part, node, state);
    }

    // The arc around a node is what is left of its longest election timeout. A node draws its timeout at random after
    // each heartbeat, and no line says it in advance. So the timer fires somewhere in the thin part of the arc.
    timer(part, node, now, condition) {
      const runs = condition === 'up' && node.high > 0 && node.role !== 'LEADER' && node.resetAt > 0 && !node.timerOff;
      const left = runs ? Math.max(0, 1 - Math.max(0, now - node.resetAt) / node.high) : 0;
      const risk = runs ? 1 - node.low / node.high : 0;
      const solid = Math.max(0, left - risk) * 100;
      set(part.timer, 'stroke-dasharray', `${solid} 100`);
      set(part.timer, 'stroke-dashoffset', `${-Math.min(left, risk) * 100}`);
      set(part.risk, 'stroke-dasharray', `${Math.min(left, risk) * 100} 100`);
      part.timer.classList.toggle('none', solid <= 0);
      part.risk.classList.toggle('none', left <= 0);
    }

    // A small disc for each voter of a candidate, filled for each vote that it has.
    pips(part, node, state) {
      const wants = node.up && (node.role === 'CANDIDATE' || node.role === 'PRE-CAND');
      const count = wants ? state.size || state.nodes.length : 0;
      if (part.pips.childElementCount !== count) {
        part.pips.replaceChildren(...Array.from({ length: count }, (_, n) => shape('circle', { r: 2.4, cx: (n - (count - 1) / 2) * 7, cy: -16 })));
      }
      [...part.pips.children].forEach((pip, n) => pip.setAttribute('class', n < node.votes ? 'has' : ''));
    }

    drawLinks(state) {
      const parts = [];
      for (const a of state.nodes) {
        for (const b of state.nodes) {
          if (a.id >= b.id) continue;
          const [there, back] = [fold.trouble(state, a.id, b.id), fold.trouble(state, b.id, a.id)];
          const apart = !a.up || !b.up || a.peers[b.id] === 'offline' || b.peers[a.id] === 'offline';
          // A fault that affects only one direction points in that direction. More than three nodes need narrow labels.
          const isSame = there && back && label(there) === label(back);
          const texts = isSame ? [label(there)] : [there && this.pointer(a.id, b.id) + label(there), back && this.pointer(b.id, a.id) + label(back)].filter(Boolean);
          const fault = back?.kind === 'cut' ? back : there || back;
          const kind = !fault ? (apart ? 'apart' : 'whole') : isSame && fault.kind === 'cut' ? 'cut' : `${fault.kind} one`;
          parts.push(this.link(a.id, b.id, kind, this.size > 3 ? texts.flatMap((text) => text.split(' ')) : texts));
        }
      }
      const leader = fold.leader(state);
      for (const node of state.nodes) {
        if (!node.up || !node.leader || node.leader === node.id || node.role !== 'FOLLOWER') continue;
        // An arrow from a stopped leader would look like a heartbeat.
        if (!state.nodes[node.leader - 1].up) continue;
        // A link has no room for both an arrow and words.
        const hasWords = parts.some(({ from, to, lines }) => [node.id, node.leader].every((id) => id === from || id === to) && /\w/.test(lines.join()));
        if (!hasWords) parts.push(this.opinion(node, leader));
      }
      const key = parts.map((part) => part.key).join('|');
      if (key === this.linkKey) return;
      this.linkKey = key;
      // The labels lie above all lines. They avoid the nodes with their timers and names, the arrows, and each other.
      const taken = parts.flatMap((part) => (part.box ? [part.box] : []));
      for (const { id } of state.nodes) {
        const [x, y] = this.place(id);
        taken.push([x, y, 2 * R + 16, 2 * R - 8], [x, y, 2 * R - 8, 2 * R + 16], [x, y + this.nameY(id) + 2, 112, 28]);
      }
      const labelled = parts.filter((part) => part.lines?.length).sort((a, b) => b.lines.join().length - a.lines.join().length);
      this.links.replaceChildren(...parts.map((part) => part.shape), ...labelled.map((part) => this.sign(part, taken)));
    }

    link(from, to, kind, lines) {
      const [[x1, y1], [x2, y2]] = [this.place(from), this.place(to)];
      return { key: `${from}${to}${kind}${lines}`, shape: shape('line', { class: `link ${kind}`, x1, y1, x2, y2 }), from, to, kind, lines };
    }

    // The character that points from one node to another. U+FE0E keeps it from becoming an emoji.
    pointer(from, to) {
      const [[x1, y1], [x2, y2]] = [this.place(from), this.place(to)];
      return `${'→↘↓↙←↖↑↗'.at(Math.round(Math.atan2(y2 - y1, x2 - x1) * 4 / Math.PI))}\ufe0e`;
    }

    // Puts the label of a link at the free place that is nearest to the link and to its middle. Adds its box to `taken`.
    sign({ from, to, kind, lines }, taken) {
      const [[x1, y1], [x2, y2]] = [this.place(from), this.place(to)];
      const length = Math.hypot(x2 - x1, y2 - y1);
      const [ux, uy] = [(x2 - x1) / length, (y2 - y1) / length];
      const size = [CHAR * Math.max(...lines.map((line) => line.replace('\ufe0e', '').length)) + 2, LINE * lines.length + 1];
      let best = { cost: Infinity };
      for (let along = -48; along <= 48; along += 3) {
        for (let aside = -36; aside <= 36; aside += 3) {
          const box = [(x1 + x2) / 2 + ux * along - uy * aside, (y1 + y2) / 2 + uy * along + ux * aside, ...size];
          const cost = taken.reduce((sum, other) => sum + 10 * overlap(box, other), Math.abs(along) + 4 * Math.abs(aside));
          if (cost < best.cost) best = { cost, box };
        }
      }
      taken.push(best.box);
      const [x, y] = best.box;
      const text = shape('text', { class: `sign ${kind}` });
      text.append(...lines.map((line, n) => shape('tspan', { x, y: y + LINE * (n - (lines.length - 1) / 2) + 3.5 }, line)));
      return text;
    }

    // A short arrow to a follower, from the direction of the node that it follows.
    opinion(node, leader) {
      const [[x1, y1], [x2, y2]] = [this.place(node.id), this.place(node.leader)];
      const length = Math.hypot(x2 - x1, y2 - y1);
      const [ux, uy] = [(x1 - x2) / length, (y1 - y2) / length];
      const [sx, sy] = [x1 - ux * (R + 28), y1 - uy * (R + 28)];
      const [ex, ey] = [sx + ux * 17, sy + uy * 17];
      const stale = leader && leader.id !== node.leader;
      const d = `M${sx},${sy} L${ex},${ey} M${ex},${ey} L${ex - ux * 6 - uy * 4},${ey - uy * 6 + ux * 4} M${ex},${ey} L${ex - ux * 6 + uy * 4},${ey - uy * 6 - ux * 4}`;
      return { key: `o${node.id}${node.leader}${stale}${node.term}`, shape: shape('path', { class: `opinion t${termColor(node.term)}${stale ? ' stale' : ''}`, d }), box: [(sx + ex) / 2, (sy + ey) / 2, Math.abs(ex - sx) + 8, Math.abs(ey - sy) + 8] };
    }

    // Draws messages that fly in slow motion.
    drawFlights(flights) {
      if (flights.length === 0 && this.flights.childElementCount === 0) return;
      this.flights.replaceChildren(...flights.filter((one) => one.from <= this.size && one.to <= this.size).map((one) => {
        const [[x1, y1], [x2, y2]] = [this.place(one.from), this.place(one.to)];
        const group = shape('g', { class: `flight t${termColor(one.term)}`, transform: `translate(${x1 + (x2 - x1) * one.share},${y1 + (y2 - y1) * one.share})` });
        group.append(...envelope(one.sign, Math.atan2(y2 - y1, x2 - x1) * 180 / Math.PI));
        return group;
      }));
    }
  }

  // Explains the signs of messages.
  function showSigns(box) {
    for (const [sign, words, own] of meaning.SIGNS) box.appendChild(make('span', own ? 'own' : '', ` ${words}`)).prepend(make('b', '', sign));
  }

  Object.assign(Page, { Ring, showSigns });
})();
