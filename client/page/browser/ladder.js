// The ladder: time runs down, each node has a lane, and clients and faults share one more. An arrow leads from a line
// to one that it caused. Only the rows in sight are in the document; on paper all rows are, with the words of the log.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { aims, arrowPath, clock, fold, heading, laneOf, lasted, make, meaning, onPlainKey, phrases, plain, shape, termColor } = Page;
  const ROW = 24;
  const SPARE = 12;
  // The most rows on paper.
  const MAX_PRINTED = 20000;
  // An arrow over more rows than this is only a short piece at its end.
  const MAX_SPAN = 45;
  const RAIL = 13;
  // A ladder that is narrower than this, in pixels, shows shorter times.
  const NARROW = 560;

  // Does the row show the words of one line, and not a summary?
  const isLine = (row) => row.kind === 'line' || (row.a === row.b && !['beats', 'setup', 'script'].includes(row.kind));

  class Ladder {
    // `on.focus(line)`: the reader chooses this line; `on.expand(row)`: wants to see the lines in this fold;
    // `on.change()`: the ladder is to be shown again.
    constructor(box, tape, on) {
      this.box = box;
      this.tape = tape;
      this.on = on;
      this.table = make('table');
      this.table.createCaption().textContent = 'What each node logged, oldest first. A column for each node.';
      this.headRow = this.table.createTHead().insertRow();
      this.body = this.table.createTBody();
      this.svg = shape('svg', { class: 'arrows', 'aria-hidden': 'true' });
      box.append(this.table, this.svg);
      // The empty rows that stand for those out of sight.
      [this.above, this.below] = [make('tr', 'space'), make('tr', 'space')];
      this.follow = true;
      this.aimed = aims(box, on.change);
      this.lanes = 0;
      // A line to scroll to.
      this.sought = null;
      box.addEventListener('scroll', () => {
        if (this.own) this.own = false;
        else this.follow = box.scrollTop + box.clientHeight >= box.scrollHeight - ROW * 1.5;
        on.change();
      }, { passive: true });
      // Sizes are read here and not in each frame, since reading them makes the browser lay out the page at once.
      new ResizeObserver(() => {
        this.measure();
        // The explanation below takes room when a line is chosen, which must not hide that line.
        if (this.view?.focus) this.sought = this.revealed;
        on.change();
      }).observe(box);
      for (const [event, printed] of [['beforeprint', true], ['afterprint', false]]) {
        addEventListener(event, () => {
          this.printed = printed;
          if (this.lanes) this.draw();
        });
      }
      this.drawn = new Map();
      this.body.addEventListener('click', (event) => {
        const row = event.target.closest('tr');
        if (!row || row.dataset.row === undefined) return;
        const found = this.tape.rows[Number(row.dataset.row)];
        if (!found) return;
        if (event.target.closest('button')) this.on.expand(found);
        else this.choose(this.tape.lines[isLine(found) ? found.a : found.b]);
      });
      // Enter does the same as a click, on the line that the arrow keys have reached.
      onPlainKey(document, ({ key, target }) => {
        if (key === 'Enter' && (target === box || target === document.body) && this.view?.focus) this.choose(this.view.focus);
      });
    }

    // Whoever chooses a claim wants to see the lines that decide it.
    choose(line) {
      this.on.focus(line);
      if (line.kind === 'claim' && line.causes.length) this.reveal(line.causes[0]);
    }

    head(size) {
      if (this.lanes === size && this.hasClientLane === this.tape.hasClientLane) return;
      this.lanes = size;
      this.hasClientLane = this.tape.hasClientLane;
      // With the column of the times.
      this.columnCount = size + (this.hasClientLane ? 2 : 1);
      this.table.classList.toggle('nodes', !this.hasClientLane);
      this.headRow.replaceChildren();
      this.headRow.append(heading('col', 'time', 'time'));
      // The style hides this in a story, which has a clock of its own.
      this.headRow.firstChild.append(make('span', 'utc', ' (UTC)'));
      for (let id = 1; id <= size; id++) this.headRow.append(heading('col', 'lane'));
      this.headRow.append(heading('col', 'lane web', 'clients, faults'));
      // A row that spans the former columns would distort the measurement.
      for (const cell of this.body.querySelectorAll('.space td')) cell.colSpan = this.columnCount;
      this.table.setAttribute('aria-colcount', this.columnCount);
      this.measure();
    }

    measure() {
      if (this.lanes === 0) return;
      this.width = this.box.clientWidth;
      this.table.classList.toggle('narrow', this.width < NARROW);
      this.timeWidth = this.headRow.firstChild.offsetWidth;
      const narrow = (this.width - this.timeWidth) / (this.lanes + 2) < 60;
      for (let id = 1; id <= this.lanes; id++) this.headRow.children[id].textContent = narrow ? id : `node_${id}`;
      this.top = this.headRow.offsetHeight;
      this.height = Math.max(ROW, this.box.clientHeight - this.top);
      // The distance of each lane's rail from the left, in pixels. Lane 0 is that of clients and faults.
      this.rails = Array.from({ length: this.lanes + 1 }, (_, lane) => this.headRow.children[lane === 0 ? this.lanes + 1 : lane].offsetLeft + RAIL);
      this.drawn.clear();
    }

    // `size`: the number of nodes. `view`: see main.js, with `live`: new lines are shown as they come; `focusPos`: the
    // position of `focus`; `broken`: the texts of lines that break a property; `silent`: since when no news comes, or
    // ''; `request(line, peer)`: see story.js; `endsAtFocus`: the chosen line is the lowest in sight, so that all other
    // rows show what has led to it.
    show(size, view) {
      this.view = view;
      this.head(size);
      if (this.sought) this.seek(this.tape.posOf(this.sought));
      this.sought = null;
      this.draw();
    }

    // Scrolls to this line when the ladder is shown next.
    reveal(line) {
      this.sought = this.revealed = line;
      this.follow = false;
    }

    seek(pos) {
      if (pos < 0) return;
      const top = this.tape.rowOf(pos) * ROW;
      const { height } = this;
      const { endsAtFocus } = this.view;
      if (endsAtFocus || top < this.box.scrollTop || top > this.box.scrollTop + height - 2 * ROW) {
        this.own = true;
        // The box scrolls only as far as its rows reach, and the newest ones are not drawn yet: an empty row stands for
        // them.
        const missing = this.tape.rows.length * ROW - this.body.offsetHeight;
        if (missing > 0) this.body.append(this.space(missing));
        this.box.scrollTop = Math.max(0, endsAtFocus ? top + ROW - height : top - height / 2);
      }
    }

    draw() {
      const { tape, box, view } = this;
      const rows = tape.rows;
      const { height } = this;
      const follows = this.follow && view.live && !this.aimed();
      const bottom = Math.max(0, (rows.length + (view.silent ? 1 : 0)) * ROW - height + 16);
      const top = follows ? bottom : box.scrollTop;
      const from = this.printed ? 0 : Math.max(0, Math.min(rows.length, Math.floor(top / ROW)) - SPARE);
      const to = Math.min(rows.length, this.printed ? MAX_PRINTED : Math.ceil((top + height) / ROW) + SPARE);
      this.table.setAttribute('aria-rowcount', rows.length + 1);
      const fragment = [];
      if (from > 0) fragment.push(this.space(from * ROW, this.above));
      const before = this.drawn;
      this.drawn = new Map();
      let state = fold.clone(tape.stateAt(from < rows.length ? rows[from].a : tape.lines.length));
      this.at = new Map();
      // For each row that starts an election: the nodes that the candidate could not reach.
      this.unreached = new Map();
      for (let number = from; number < to; number++) {
        const row = rows[number];
        // Folded lines change no role and no term, so the last ones of a row are enough.
        for (let pos = Math.max(row.a, row.b - 60); pos <= row.b; pos++) {
          const line = tape.lines[pos];
          fold.apply(state, line);
          this.at.set(line, number);
        }
        const { kind, node } = tape.lines[row.a];
        if (kind === 'voteSelf') this.unreached.set(number, fold.unreachedPeers(state, fold.of(state, node)));
        // A row that looks as it did in the last frame is used again.
        const key = this.look(number, row, state);
        const known = before.get(row);
        const element = known && known.key === key ? known.element : this.row(number, row, state);
        this.drawn.set(row, { key, element });
        fragment.push(element);
      }
      if (to < rows.length) fragment.push(this.space((rows.length - to) * ROW, this.below));
      else if (view.silent) fragment.push(this.silence());
      this.place(fragment);
      if (follows && Math.abs(box.scrollTop - bottom) > 1) {
        this.own = true;
        box.scrollTop = bottom;
      }
      if (!this.printed) this.arrows(from, to);
    }

    // Makes these the rows of the table, and does not touch those that stay.
    place(wanted) {
      const stays = new Set(wanted);
      const focused = this.body.contains(document.activeElement) && document.activeElement.closest('tr').dataset.row;
      for (const row of [...this.body.children]) if (!stays.has(row)) row.remove();
      let at = this.body.firstChild;
      for (const row of wanted) {
        if (row === at) at = at.nextSibling;
        else this.body.insertBefore(row, at);
      }
      // If the row with the focus was replaced, the new one gets the focus.
      if (focused === false || this.body.contains(document.activeElement)) return;
      const again = this.body.querySelector(`[data-row="${focused}"] button`);
      if (again) again.focus({ preventScroll: true });
    }

    // Everything that the look of a row depends on, as one text.
    look(number, row, state) {
      const { tape, view } = this;
      const first = tape.lines[row.a];
      const bands = state.nodes.map((node) => (node.known ? this.band(node, state) : ''));
      const focused = view.focus && row.a <= view.focusPos && view.focusPos <= row.b;
      return [number, row.a, row.b, row.kind, tape.gap(row.a), row.a >= view.pos, focused, this.lit(first), view.broken.has(first.raw), this.lanes, this.printed, ...bands].join();
    }

    // The CSS classes of a line that led to the chosen one. Lines that decide a claim may stand far above it, so they
    // are marked more clearly.
    lit(line) {
      const { lit, focus } = this.view;
      if (!lit || !lit.has(line) || line === focus) return [];
      return focus.kind === 'claim' ? ['lit', 'decides'] : ['lit'];
    }

    // An empty row of this height. If `row` is given, it is used again: a new row makes the browser lay out the table.
    space(height, row = make('tr', 'space')) {
      row.ariaHidden ??= 'true';
      const cell = row.firstChild || row.insertCell();
      if (cell.colSpan !== this.columnCount) cell.colSpan = this.columnCount;
      cell.style.height = `${height}px`;
      return row;
    }

    row(number, row, state) {
      const { tape, view } = this;
      const first = tape.lines[row.a];
      const last = tape.lines[row.b];
      const element = make('tr');
      element.dataset.row = number;
      element.setAttribute('aria-rowindex', number + 2);
      if (row.a >= view.pos) element.classList.add('later');
      if (view.focus && row.a <= view.focusPos && view.focusPos <= row.b) {
        element.classList.add('focus');
        element.setAttribute('aria-current', 'true');
      }
      if (isLine(row)) element.classList.add(...this.lit(first));
      if (isLine(row) && view.broken.has(first.raw)) element.classList.add('broken');
      const time = heading('row', 'time');
      const small = this.width < NARROW;
      time.append(make('span', 'clock', small ? clock(first.at).slice(3, 10) : clock(first.at)));
      const gap = tape.gap(row.a);
      if (gap >= 500) element.classList.add('after-gap');
      element.append(time);
      const size = this.lanes;
      for (let lane = 1; lane <= size + 1; lane++) {
        const cell = make('td');
        const node = state.nodes[lane - 1];
        if (lane > size) cell.className = 'web';
        else if (node && node.known) cell.className = `lane ${this.band(node, state)}`;
        else cell.className = 'lane unknown';
        if (isLine(row) && lane === (laneOf(first) || size + 1)) cell.append(this.label(first, lane, size));
        element.append(cell);
      }
      if (isLine(row)) return element;
      // Heartbeats stand in the lane of their sender. Folded rows can be long, so only their last lines are searched.
      const beats = row.kind === 'beats' ? tape.lines.slice(Math.max(row.a, row.b - 60), row.b + 1).filter(({ kind }) => kind.startsWith('beat')) : [];
      const senders = [...new Set(beats.map((line) => (line.kind === 'beatSent' ? line.node : line.peer)))];
      const lane = row.kind === 'offline' ? first.peer : row.kind === 'script' && row.a === row.b ? first.node : Math.min(size, ...(senders.length ? senders : [1]));
      const label = element.children[lane].appendChild(this.folded(row, first, last, senders));
      label.classList.toggle('left', this.standsLeft(lane));
      return element;
    }

    // The last row while no news comes: nobody knows what the nodes do.
    silence() {
      const row = make('tr', 'silence');
      const lanes = Array.from({ length: this.lanes }, () => make('td', 'lane'));
      lanes[0].append(make('span', 'fold', `no connection since ${this.view.silent}`));
      row.append(heading('row', 'time', 'now'), ...lanes, make('td', 'web'));
      return row;
    }

    band(node, state) {
      const role = !node.up ? 'down' : !node.heard ? 'lost' : node.pausedUntil > state.at ? 'paused' : meaning.letter(node).toLowerCase();
      return `role-${role} t${termColor(node.term)}`;
    }

    label(line, lane, size) {
      const label = make('span', `label k-${line.kind}`);
      const hole = line.hole ? '(lines are missing) ' : '';
      // On paper the whole line is shown, but not its time and its node: they stand beside it.
      const whole = () => (line.node
        ? line.raw.replace(/^(?:\S+ +){4}(\S+) +/, `${meaning.letter(line)} t${line.term} $1 `)
        : line.raw.replace(/^\S+ (web|story) /, ''));
      const text = make('span', 'text', hole + (this.printed ? whole() : meaning.short(line)));
      const dot = make('span', 'dot');
      if (line.kind === 'claim') {
        // The text of a claim stands to the left of its mark, where the row is free: the column of the clients is
        // narrow.
        label.classList.add('left');
        label.classList.toggle('fails', !line.holds);
        Object.assign(dot, { textContent: line.holds ? '✓' : '✗', role: 'img', ariaLabel: line.holds ? 'holds' : 'does not hold' });
      }
      label.append(dot, text);
      label.title = plain(line.raw);
      if (lane > size) return label;
      const room = this.roomFrom(lane);
      const left = this.standsLeft(lane);
      label.classList.toggle('left', left);
      const free = left ? this.width - this.timeWidth - room : room;
      text.style.maxWidth = `${Math.max(60, Math.min(330, free - 34))}px`;
      return label;
    }

    // The pixels from the beginning of this lane to the right edge.
    roomFrom(lane) { return this.width - this.rails[lane] + RAIL; }

    // In the last lanes of a narrow screen the words stand to the left of the dot.
    standsLeft(lane) { return lane > 1 && this.roomFrom(lane) < Math.min(190, this.rails[lane] - this.timeWidth); }

    folded(row, first, last, senders) {
      const lines = row.b - row.a + 1;
      let words;
      if (row.kind === 'beats') {
        const beats = row.sent || lines;
        words = `${beats} heartbeat${beats === 1 ? '' : 's'}${senders.length > 1 ? ` of ${senders.length} leaders` : ''}`;
      } else if (row.kind === 'offline') {
        // A cut link also ends connections, although the node keeps running.
        const reports = this.tape.lines.slice(row.a, row.b + 1).filter((line) => line.peer);
        const isOffline = reports.some((line) => line.down || line.kind === 'webLost');
        words = isOffline ? `node_${first.peer} offline` : `disconnected from ${phrases.listIds(reports.map((line) => line.node))}`;
      } else {
        words = { setup: 'the nodes start', online: 'nodes connect', script: '⚡ control of timers and message delivery' }[row.kind] || `${lines} lines folded`;
      }
      if (row.skipped) words += `, ${row.skipped} skipped`;
      if (last.at - first.at >= 500 && row.kind !== 'offline') words += `, ${lasted(last.at - first.at)}`;
      const label = make('span', 'fold');
      label.append(make('span', '', words));
      const button = make('button', 'expand', 'show');
      button.type = 'button';
      button.setAttribute('aria-label', `show these ${lines} lines one by one`);
      label.append(button);
      return label;
    }

    arrows(from, to) {
      const { tape, view, rails } = this;
      this.paths = [];
      const y = (number) => (number - from) * ROW + ROW / 2;
      this.dots = tape.rows.slice(from, to).flatMap((row, n) => (isLine(row) ? [{ x: rails[laneOf(tape.lines[row.a])], y: y(from + n) }] : []));
      for (let number = from; number < to; number++) {
        const row = tape.rows[number];
        if (!isLine(row)) continue;
        const line = tape.lines[row.a];
        for (const cause of line.causes) this.arrow(line, number, cause, rails, y);
        this.stubs(line, number, rails, y);
      }
      this.svg.classList.toggle('dim', Boolean(view.focus && view.lit && view.lit.size > 1));
      const key = `${this.width} ${from} ${to} ${this.paths.flat().join()}`;
      if (key === this.arrowsKey) return;
      this.arrowsKey = key;
      this.svg.setAttribute('width', this.width);
      this.svg.setAttribute('height', (to - from) * ROW);
      this.svg.style.top = `${this.top + from * ROW}px`;
      this.svg.replaceChildren(...this.paths.map(([name, d]) => shape('path', { class: name, d })));
    }

    arrow(line, number, cause, rails, y) {
      const { view } = this;
      if (laneOf(cause) === laneOf(line)) return;
      const at = this.at.has(cause) ? this.at.get(cause) : this.tape.rowOf(Math.max(0, this.tape.posOf(cause)));
      const lit = view.lit && view.lit.has(line) && view.lit.has(cause);
      const late = line.at < cause.at;
      const name = `arrow a-${line.kind}${lit ? ' lit' : ''}${late ? ' skew' : ''}${this.tape.posOf(line) >= view.pos ? ' later' : ''}`;
      const [x1, x2] = [rails[laneOf(cause)], rails[laneOf(line)]];
      if (Math.abs(number - at) > MAX_SPAN && !lit) {
        this.paths.push([`${name} far`, `M${x2 + Math.sign(x1 - x2) * 26},${y(number) - 14} L${x2 + Math.sign(x1 - x2) * 6},${y(number) - 3}`]);
        return;
      }
      this.paths.push([name, arrowPath({ x: x1, y: y(at) }, { x: x2, y: y(number) }, this.dots)]);
    }

    // Short arrows for requests that have had no effect. They get a cross if the message is gone, or could not arrive.
    // A candidate always sends its requests, but only a message shows that a leader has sent an entry.
    stubs(line, number, rails, y) {
      // A message of a student's node may still wait for a click.
      const asks = (line.kind === 'voteSelf' && !this.tape.head.held) || (line.kind === 'append' && line.role === 'LEADER');
      if (!asks || this.tape.posOf(line) >= this.view.pos) return;
      for (let peer = 1; peer <= this.lanes; peer++) {
        if (peer === line.node || line.hit & (1 << peer)) continue;
        const request = this.view.request(line, peer);
        if (!request && !this.unreached.get(number)?.[peer]) continue;
        const sign = Math.sign(rails[peer] - rails[line.node]);
        const [x, top] = [rails[line.node] + sign * 5, y(number) + 2];
        const [x2, y2] = [x + sign * 22, top + 7 + 2 * Math.abs(peer - line.node)];
        const stub = `M${x},${top} L${x2},${y2}`;
        this.paths.push(request === 'in flight' ? ['arrow waiting', stub] : ['arrow stub', `${stub} M${x2 - 3},${y2 - 3} l6,6 m0,-6 l-6,6`]);
      }
    }
  }

  Object.assign(Page, { Ladder });
})();
