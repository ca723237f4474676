// The logs of all nodes side by side: a column for each index, a row for each node.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { aims, entries, fixed, fold, heading, make, meaning, plain, variablesOf, termColor } = Page;
  // Widths in pixels: the least for a cell without a string and with one, the most for any cell, and the padding around
  // it.
  const [CELL, STRING, WIDEST, PADDING] = [38, 62, 124, 4];
  // The same for the names of the nodes with the padding of the box, for their numbers, and for the cell that stands
  // for all older entries.
  const [LABEL, NUMBERS, OLD] = [122, 164, 50];
  // In a box that is narrower than this, the cells may take the room of the numbers. The reader then scrolls to those.
  const NARROW = 500;
  const MAX_COLUMNS = 24;
  // From this width on, the cells have a larger font, and are wider by `ZOOM`.
  const [WIDE, ZOOM] = [1000, 1.4];
  // The variables of Figure 2 that stand beside each log.
  const VARIABLES = [
    ['voted', 'For', 'the candidate for which this node has voted in its current term'],
    ['commit', 'Index', 'the highest entry that this node knows to be committed, and has applied'],
    ['match', 'Index', 'the highest entry that the leader knows to be stored on this node'],
    ['next', 'Index', 'the next entry that the leader will send to this node'],
  ];
  const LOOKS = { solid: 'committed', dashed: 'not known to be committed', skipped: 'committed, but not applied', lost: 'overwritten' };

  // Splits the text of an entry into the key, if it has one, and the value that its cell shows. `+` stands for append-to.
  function keyAndValue(w) {
    const [, kind, rest] = /^(?:(put|append-to) )?(.*)$/s.exec(w);
    const strings = [...rest.matchAll(/"((?:[^"\\]|\\.)*)"/gs)].map(([, string]) => string.replace(/\\(["\\])/g, '$1') || '""');
    if (!strings.length) return ['', w];
    // The line of a long string has only its beginning, and that of a long write only its key and size.
    const size = /\d+ bytes$/.exec(w)?.[0];
    if (!kind) return ['', strings[0] + (size ? '…' : '')];
    return [strings[0], (kind === 'put' ? '' : '+') + (size || strings.slice(1).join(', ') || '[]')];
  }

  class Logs {
    // `on.pick({i, t, w})`: the reader chooses an entry; `on.change()`: the logs are to be shown again.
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
        const button = event.target.closest('button');
        if (button) on.pick(button.entry);
      });
    }

    // `picked`: the chosen entry, {i, t}. `isNewest`: the logs change by themselves.
    show(state, picked, isNewest) {
      const last = Math.max(0, ...state.nodes.map(fold.end));
      // With a shorter log, the columns that did not fit before may fit now.
      if (last < this.last) this.fewer = 0;
      this.last = last;
      const widths = this.widths(state, last);
      const room = widths.length;
      const key = JSON.stringify([widths, picked, state.fates.length, state.fates.at(-1)?.i, state.nodes.map((node) => [
        node.first, node.cells.length, node.commit, node.snap, node.term, node.role, node.up, node.known, node.hasLog, node.heard, variablesOf(state, node),
        node.cells.slice(-room).map((cell) => [cell.t, cell.w]),
      ])]);
      if (key === this.box.said || (isNewest && this.aimed())) return;
      this.box.said = key;
      const from = Math.max(1, last - room + 1);
      const columns = widths.map((_, n) => from + n);
      const table = fixed(make('table', state.nodes.length > 5 ? 'most-nodes' : state.nodes.length > 3 ? 'many' : ''));
      table.createCaption().textContent = 'The log of each node.';
      table.append(this.heads(columns, from, widths));
      const body = table.createTBody();
      for (const node of state.nodes) body.append(this.row(node, columns, from, picked, state));
      table.append(this.foot(state, columns, from, picked));
      this.draw(table);
      if (this.box.scrollWidth > this.width && this.width >= NARROW && room > 2) {
        this.fewer++;
        this.show(state, picked, isNewest);
      }
    }

    // The widths of the newest columns that fit. A column with a string is wider.
    widths(state, last) {
      const free = this.width - LABEL - (this.width < NARROW ? 0 : NUMBERS);
      const hasString = (i) => state.nodes.some((node) => fold.cell(node, i)?.w.includes('"')) || state.fates.some((fate) => fate.i === i);
      const count = Math.min(last, MAX_COLUMNS);
      const widths = Array.from({ length: count }, (_, n) => (hasString(last - count + 1 + n) ? STRING : CELL) * (this.width < WIDE ? 1 : ZOOM));
      const room = () => free - (widths.length < last ? OLD : 0) - PADDING * widths.length;
      const sum = () => widths.reduce((a, b) => a + b, 0);
      while (widths.length > 2 && sum() > room()) widths.shift();
      widths.splice(0, Math.max(0, Math.min(this.fewer, widths.length - 2)));
      // Free room makes the cells wider, unless the table has been too wide before.
      const spare = room() - (this.width < NARROW ? NUMBERS : 0);
      const scale = this.fewer ? 1 : Math.max(1, Math.min(WIDEST / STRING, spare / sum()));
      return widths.map((width) => Math.floor(width * scale));
    }

    draw(table) {
      const focused = document.activeElement && document.activeElement.dataset && this.box.contains(document.activeElement) ? document.activeElement.dataset.key : null;
      this.box.replaceChildren(table, make('p', 'legend', 'Solid: committed. Dashed: not known to be committed on this node. t2: term 2. 3@2: index 3, term 2.'));
      if (focused) {
        const again = this.box.querySelector(`[data-key="${focused}"]`);
        if (again) again.focus();
      }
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
      for (const [name, rest, title] of VARIABLES) row.appendChild(Object.assign(heading('col', name, name), { title })).append(make('div', '', rest));
      return heads;
    }

    row(node, columns, from, picked, state) {
      const row = make('tr', node.up && node.known ? '' : 'down');
      const name = heading('row', 'name');
      const letter = !node.up ? '×' : node.known ? meaning.letter(node) : '?';
      name.append(make('span', `badge t${termColor(node.term)}`, node.known ? `${letter} t${node.term}` : letter), make('span', '', `node_${node.id}`));
      row.append(name);
      if (from > 1) {
        const old = make('td', 'old');
        const through = Math.min(from - 1, fold.end(node));
        old.append(make('span', node.snap >= through && node.snap > 0 ? 'long snap' : 'long', through > 1 ? `1–${through}` : through > 0 ? '1' : ''));
        row.append(old);
      }
      const variables = variablesOf(state, node);
      for (const i of columns) row.append(this.cell(node, i, variables.next.text === String(i), picked, state));
      for (const [name] of VARIABLES) row.append(Object.assign(make('td', name, variables[name].text), { title: variables[name].tooltip }));
      return row;
    }

    cell(node, i, isNext, picked, state) {
      const td = make('td', 'at');
      const entry = i < node.first ? null : fold.cell(node, i);
      if (i < node.first && i <= fold.end(node) && i <= Math.max(node.snap, node.first - 1) && node.known) {
        td.append(Object.assign(make('span', 'long', node.snap >= i ? '▪' : '·'), { title: node.snap >= i ? 'in the snapshot' : 'the page has no line about this entry' }));
        return td;
      }
      if (!entry && !fold.isLogKnown(node)) {
        td.append(Object.assign(make('span', 'long', '?'), { title: `the page has no line that shows whether node_${node.id} has this entry` }));
        return td;
      }
      if (!entry) {
        td.append(make('span', isNext && node.up ? 'void next' : 'void', ''));
        return td;
      }
      const look = fold.fateOf(state, i, entry.t)?.skipped ? 'skipped' : i <= node.commit ? 'solid' : 'dashed';
      td.append(this.button({ i, t: entry.t, w: entry.w || fold.textOf(state, i, entry.t) }, `node_${node.id}`, look, picked));
      return td;
    }

    // `place`: the row of the entry, in words.
    button(entry, place, look, picked) {
      const { i, t, w } = entry;
      const button = make('button', `cell t${termColor(t)} ${look}${picked?.i === i && picked.t === t ? ' picked' : ''}`, look === 'skipped' ? look : look === 'lost' && w.includes('"') ? '' : `t${t}`);
      const [key, text] = keyAndValue(w);
      if (key) button.append(Object.assign(make('bdi', 'key'), { textContent: key }));
      button.append(Object.assign(make('span', w.includes('"') ? 'string' : 'empty'), { dir: 'auto', textContent: text }));
      Object.assign(button, { type: 'button', entry, title: plain(`${i}@${t} ${w}`) });
      button.dataset.key = `${place}.${i}.${t}`;
      button.setAttribute('aria-label', `${place}, ${button.title}: ${LOOKS[look]}`);
      return button;
    }

    // How many nodes store each entry, and the entries that were overwritten.
    foot(state, columns, from, picked) {
      const foot = make('tfoot');
      const addRow = (name, cells) => foot.insertRow().append(heading('row', 'corner', name), ...(from > 1 ? [make('td')] : []), ...cells);
      const lead = fold.leader(state);
      addRow('stored on', columns.map((i) => {
        // Counts the copies of the leader's entry. If it has none there, the entry that most nodes have counts.
        const terms = (lead && fold.cell(lead, i) ? [lead] : state.nodes).flatMap((node) => fold.cell(node, i)?.t ?? []);
        const [holders, t] = terms.map((term) => [entries.holdersOf(state, { i, t: term }), term]).sort((a, b) => b[0].length - a[0].length)[0] || [];
        return make('td', fold.isCommitted(state, i, t) ? 'most' : 'few', holders ? entries.copies(state, holders, '≥') : '');
      }));
      const lost = columns.map((i) => state.fates.findLast((fate) => fate.line && fate.i === i));
      if (lost.some(Boolean)) {
        addRow('overwritten', lost.map((fate) => {
          const td = make('td');
          if (fate) td.append(this.button({ i: fate.i, t: fate.t, w: fate.w }, 'before', 'lost', picked));
          return td;
        }));
      }
      return foot;
    }
  }

  Object.assign(Page, { Logs });
})();
