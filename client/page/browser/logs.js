// The logs of all nodes side by side: a column for each index, a row for each node.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { aims, fixed, fold, heading, make, meaning, plain } = Page;
  // Widths in pixels: the least for a cell without a string and with one, the most for any cell, and the padding around
  // it.
  const [CELL, STRING, WIDEST, PADDING] = [36, 56, 110, 4];
  // The same for the names of the nodes with the padding of the box, for their numbers, and for the cell that stands
  // for all older entries.
  const [LABEL, NUMBERS, OLD] = [122, 124, 50];
  // In a box that is narrower than this, the cells may take the room of the numbers. The reader then scrolls to those.
  const NARROW = 500;
  const MAX_COLUMNS = 24;
  // If an entry waits longer than this, in milliseconds, a text says what for.
  const PATIENCE = 400;

  class Logs {
    // `on.pick(index, term)`: the reader chooses an entry; `on.change()`: the logs are to be shown again.
    constructor(box, on) {
      this.box = box;
      this.on = on;
      this.width = box.clientWidth;
      this.aimed = aims(box, on.change);
      // How many cells to leave out, because the table was still too wide with those that should fit.
      this.fewer = 0;
      new ResizeObserver(() => {
        if (this.width === box.clientWidth) return;
        Object.assign(this, { width: box.clientWidth, fewer: 0 });
        on.change();
      }).observe(box);
      box.addEventListener('click', (event) => {
        const button = event.target.closest('button[data-i]');
        if (button) on.pick(Number(button.dataset.i), Number(button.dataset.t));
      });
    }

    // `picked`: the chosen entry, {i, t}. `now`: the time of the day that is shown, in milliseconds; Infinity for a
    // moment in the past.
    show(state, picked, now) {
      const waits = this.waits(state, now);
      const last = Math.max(0, ...state.nodes.map(fold.end));
      const widths = this.widths(state, last);
      const room = widths.length;
      const key = JSON.stringify([widths, picked, waits, state.nodes.map((node) => [
        node.first, node.cells.length, node.commit, node.snap, node.term, node.role, node.up, node.known, node.heard, node.match, node.cut,
        node.cells.slice(-room).map((cell) => [cell.t, cell.w]),
      ])]);
      if (key === this.box.said || (now !== Infinity && this.aimed())) return;
      this.box.said = key;
      const from = Math.max(1, last - room + 1);
      const columns = widths.map((_, n) => from + n);
      const lead = fold.leader(state);
      const table = fixed(make('table', state.nodes.length > 3 ? 'many' : ''));
      table.createCaption().textContent = 'The log of each node. A solid cell is committed there, a dashed one is on its disk only.';
      table.append(this.heads(columns, from, widths));
      const body = table.createTBody();
      for (const node of state.nodes) body.append(this.row(node, columns, from, lead, picked, state));
      table.append(this.foot(state, columns, from));
      this.draw(table, waits);
      if (this.box.scrollWidth > this.width && this.width >= NARROW && room > 2) {
        this.fewer++;
        this.show(state, picked, now);
      }
    }

    // The widths of the newest columns that fit. A column with a string is wider.
    widths(state, last) {
      const free = this.width - LABEL - (this.width < NARROW ? 0 : NUMBERS);
      const hasString = (i) => state.nodes.some((node) => fold.cell(node, i)?.w.includes('"'));
      const count = Math.min(last, MAX_COLUMNS);
      const widths = Array.from({ length: count }, (_, n) => (hasString(last - count + 1 + n) ? STRING : CELL));
      const room = () => free - (widths.length < last ? OLD : 0) - PADDING * widths.length;
      const sum = () => widths.reduce((a, b) => a + b, 0);
      while (widths.length > 2 && sum() > room()) widths.shift();
      widths.splice(0, Math.max(0, Math.min(this.fewer, widths.length - 2)));
      // Free room makes the cells wider, unless the table has been too wide before.
      const spare = room() - (this.width < NARROW ? NUMBERS : 0);
      const scale = this.fewer ? 1 : Math.max(1, Math.min(WIDEST / STRING, spare / sum()));
      return widths.map((width) => Math.floor(width * scale));
    }

    draw(table, waits) {
      const focused = document.activeElement && document.activeElement.dataset && this.box.contains(document.activeElement) ? document.activeElement.dataset.key : null;
      this.box.replaceChildren(table, waits ? make('p', 'waits', waits) : this.legend());
      if (focused) {
        const again = this.box.querySelector(`[data-key="${focused}"]`);
        if (again) again.focus();
      }
    }

    // What the first uncommitted entry waits for, or ''. Most entries are committed at once.
    waits(state, now) {
      const entry = fold.waiting(state);
      if (!entry || now - entry.at < PATIENCE) return '';
      const { words, missing } = meaning.entryStory(state, entry.i, entry.t);
      const lead = fold.leader(state) ? [] : ['No leader'];
      return `${entry.i}@${entry.t}: ${words} ${[...lead, ...missing].join('; ')}`;
    }

    legend() {
      const line = make('p', 'bars');
      line.append(
        make('span', 'bar agreed', ''), 'committed',
        make('span', 'bar done', ''), 'applied here',
        make('span', 'bar known', ''), 'match (leader\'s view)',
      );
      return line;
    }

    heads(columns, from, widths) {
      const heads = make('thead');
      const row = heads.insertRow();
      row.append(heading('col', 'corner', 'index'));
      if (from > 1) row.append(make('th', 'old', ''));
      columns.forEach((i, n) => {
        const index = make('div', '', i);
        index.style.minWidth = `${widths[n]}px`;
        row.appendChild(heading('col', '')).append(index);
      });
      for (const [name, title] of [
        ['commit', 'committed and applied here through this index: a COMMIT line says both'],
        ['match', 'match_index: the leader knows that this node has everything through this index'],
        ['next', 'next_index: the leader sends this node this entry next; those between match and next are in flight'],
      ]) row.append(Object.assign(heading('col', name, name), { title }));
      return heads;
    }

    row(node, columns, from, lead, picked, state) {
      const row = make('tr', node.up && node.known ? '' : 'down');
      const name = heading('row', 'name');
      const letter = !node.up ? '×' : node.known ? meaning.letter(node) : '?';
      name.append(make('span', `badge t${node.term % 8}`, node.known ? `${letter} t${node.term}` : letter), make('span', '', `node_${node.id}`));
      row.append(name);
      if (from > 1) {
        const old = make('td', `old${this.bars(state, node, lead, from - 1)}`);
        const through = Math.min(from - 1, fold.end(node));
        old.append(make('span', node.snap >= through && node.snap > 0 ? 'long snap' : 'long', through > 1 ? `1–${through}` : through > 0 ? '1' : ''));
        row.append(old);
      }
      for (const i of columns) row.append(this.cell(node, i, lead, picked, state));
      row.append(make('td', 'commit', String(node.commit || '–')));
      const follows = lead && lead.id !== node.id;
      row.append(make('td', 'match', follows ? String(lead.match[node.id] || 0) : '–'));
      row.append(make('td', 'next', follows ? String(fold.nextIndex(state, lead, node.id)) : '–'));
      return row;
    }

    // The classes for the bars under the entry at this index: see `legend`.
    bars(state, node, lead, i) {
      const known = lead && lead.id !== node.id && (lead.match[node.id] || 0) >= i;
      return `${fold.agreed(state, node, i) ? ' agreed' : ''}${node.known && node.commit >= i ? ' done' : ''}${known ? ' known' : ''}`;
    }

    cell(node, i, lead, picked, state) {
      const td = make('td', `at${this.bars(state, node, lead, i)}`);
      const entry = i < node.first ? null : fold.cell(node, i);
      if (i < node.first && i <= fold.end(node) && i <= Math.max(node.snap, node.first - 1) && node.known) {
        td.append(make('span', 'long', node.snap >= i ? '▪' : '·'));
        return td;
      }
      if (!entry) {
        const next = lead && lead.id !== node.id && fold.nextIndex(state, lead, node.id) === i;
        td.append(make('span', next && node.up ? 'void next' : 'void', ''));
        return td;
      }
      const committed = i <= node.commit;
      const button = make('button', `cell t${entry.t % 8} ${committed ? 'solid' : 'dashed'}${picked && picked.i === i && picked.t === entry.t ? ' picked' : ''}`, `t${entry.t}`);
      button.append(Object.assign(make('span', entry.w.includes('"') ? 'string' : 'empty'), { dir: 'auto', textContent: entry.w.replace(/^"(.*)"$/s, '$1') }));
      button.type = 'button';
      button.dataset.i = i;
      button.dataset.t = entry.t;
      button.dataset.key = `${node.id}.${i}`;
      const words = `${i}@${entry.t} ${entry.w}`;
      button.title = plain(words);
      button.setAttribute('aria-label', `node_${node.id}, ${plain(words)}: ${committed ? 'committed here' : 'on its disk only'}`);
      td.append(button);
      return td;
    }

    foot(state, columns, from) {
      const foot = make('tfoot');
      const row = foot.insertRow();
      row.append(heading('row', 'corner', 'copies'));
      if (from > 1) row.append(make('td'));
      const size = state.size || state.nodes.length;
      const lead = fold.leader(state);
      for (const i of columns) {
        const terms = state.nodes.map((node) => (i < node.first ? (i <= fold.end(node) && node.known ? -1 : 0) : (fold.cell(node, i) || { t: 0 }).t)).filter((t) => t !== 0);
        // Counts the copies of the leader's entry. If it has none there, the entry that most nodes have counts.
        const copies = (one) => terms.filter((t) => t === one || t === -1).length;
        const own = lead && i >= lead.first && fold.cell(lead, i);
        const count = own ? copies(own.t) : Math.max(0, ...terms.map(copies));
        row.append(make('td', count > size / 2 ? 'most' : 'few', `${count}/${size}`));
      }
      row.append(make('td'), make('td'), make('td'));
      return foot;
    }
  }

  Object.assign(Page, { Logs });
})();
