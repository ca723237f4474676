// The logs of all nodes side by side: a column for each index, a row for each node.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { aims, anchorAfter, chooseColumns, entries, fixed, fold, heading, make, meaning, plain, variablesOf, termColor } = Page;
  // Widths in pixels: the least for a cell, and the most that a string can claim.
  const [CELL, STRING] = [40, 104];
  // The same for the names of the nodes with the padding of the box, and for their numbers.
  const [LABEL, NUMBERS] = [122, 164];
  // In a box that is narrower than this, the cells may take the room of the numbers. The reader then scrolls to those.
  const NARROW = 500;
  // From this width of the window on, the font of the cells grows with it: see page.css.
  const WIDE = 1500;
  // The variables of Figure 2 that stand beside each log.
  const VARIABLES = [
    ['voted', 'For', 'the candidate for which this node has voted in its current term'],
    ['commit', 'Index', 'the highest entry that this node knows to be committed, and has applied'],
    ['match', 'Index', 'the highest entry that the leader knows to be stored on this node'],
    ['next', 'Index', 'the next entry that the leader will send to this node'],
  ];
  const LOOKS = { solid: 'committed', dashed: 'not known to be committed', skipped: 'committed, but not applied', lost: 'overwritten', snap: 'in the snapshot' };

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
    // `on.pick({i, t, w})`: the reader chooses an entry; `on.page(anchor)`: wants other columns (log_columns.js);
    // `on.change()`: the logs are to be shown again.
    constructor(box, on) {
      this.box = box;
      this.on = on;
      this.width = box.clientWidth;
      this.aimed = aims(box, on.change);
      // The indexes that are in view.
      this.columns = [];
      // The anchor with which they were chosen.
      this.anchor = null;
      // Measures the strings.
      this.pen = make('canvas').getContext('2d');
      // How many pixels to leave free, because the table was still too wide with the cells that should fit.
      this.excess = 0;
      new ResizeObserver(() => {
        if (this.width === box.clientWidth) return;
        Object.assign(this, { width: box.clientWidth, excess: 0 });
        on.change();
      }).observe(box);
      box.addEventListener('click', (event) => {
        const button = event.target.closest('button');
        if (button?.entry) on.pick(button.entry);
        else if (button) on.page(button.anchor);
      });
    }

    // `view`: see main.js.
    show(state, view) {
      const { entry: picked, anchor } = view;
      const last = Math.max(0, ...state.nodes.map(fold.end));
      // With a shorter log, the columns that did not fit before may fit now.
      if (last < this.last) this.excess = 0;
      this.last = last;
      this.box.classList.toggle('no-entries', last === 0);
      const sizes = this.sizes(state, last);
      const { indexes: columns, widths } = chooseColumns(sizes, anchor);
      this.columns = columns;
      const [from = 1, to = 0] = [columns[0], columns.at(-1)];
      const key = JSON.stringify([from, widths, this.excess, picked, state.fates.length, state.fates.at(-1)?.i, state.nodes.map((node) => [
        node.first, node.cells.length, node.commit, node.snap, node.term, node.role, node.up, node.known, node.hasLog, node.heard, variablesOf(state, node),
        columns.map((i) => fold.cell(node, i)),
      ])]);
      const movesByItself = view.pos === null && !anchor && !this.anchor;
      this.anchor = anchor;
      if (key === this.box.said || (movesByItself && this.aimed())) return;
      this.box.said = key;
      const table = fixed(make('table', state.nodes.length > 5 ? 'most-nodes' : state.nodes.length > 3 ? 'many' : ''));
      table.createCaption().textContent = 'The log of each node.';
      table.append(this.heads(columns, from, widths));
      const body = table.createTBody();
      for (const node of state.nodes) body.append(this.row(node, columns, from, picked, state));
      table.append(this.foot(state, columns, from, picked));
      if (to < last) this.addNewer(table, anchorAfter(sizes, to));
      this.draw(table);
      if (this.box.scrollWidth > this.width && this.width >= NARROW && columns.length > 2) {
        this.excess += this.box.scrollWidth - this.width;
        this.show(state, view);
      }
    }

    // The `Table` of log_columns.js. A column is as wide as its longest string.
    sizes(state, lastIndex) {
      this.pen.font = `600 13.5px ${getComputedStyle(this.box).fontFamily}`;
      const zoom = Math.max(1, innerWidth / WIDE);
      const widthOf = (i) => {
        const all = [...state.nodes.map((node) => fold.cell(node, i)), ...state.fates.filter((fate) => fate.i === i)];
        const texts = all.filter((one) => one?.w.includes('"')).flatMap(({ t, w, skipped }) => {
          const [key, value] = keyAndValue(w);
          return [skipped ? 'skipped' : `t${t} ${key}`, value];
        });
        return zoom * Math.min(STRING, Math.max(CELL, ...texts.map((text) => this.pen.measureText(text).width + 8)));
      };
      const fill = this.width - LABEL - NUMBERS - this.excess;
      return { lastIndex, widthOf, fill, room: this.width < NARROW ? fill + NUMBERS : fill };
    }

    draw(table) {
      const focused = this.box.contains(document.activeElement) ? document.activeElement.dataset.key : null;
      this.box.replaceChildren(table, make('p', 'legend', 'Solid: committed. Dashed: not known to be committed on this node. t2: term 2. 3@2: index 3, term 2.'));
      this.box.lastChild.append(make('span', 'bar', ' Bar: the leader\'s nextIndex.'));
      if (!focused) return;
      // At an end of the log, the button that led there is gone.
      const again = this.box.querySelector(`[data-key="${focused}"]`) || this.box.querySelector('button.cell');
      again?.focus({ preventScroll: true });
    }

    // A button that shows other columns. Of those in the rows of the nodes, only the first is a stop for the Tab key.
    pager(text, title, anchor, rowNumber = 0) {
      const button = Object.assign(make('button', 'pager', text), { type: 'button', title, anchor, tabIndex: rowNumber ? -1 : 0 });
      button.dataset.key = `${title}.${rowNumber}`;
      button.setAttribute('aria-label', title);
      return button;
    }

    // Adds the column that stands for all newer entries.
    addNewer(table, anchor) {
      const [head, ...rows] = table.querySelectorAll('.voted');
      head.before(make('th', 'newer'));
      head.previousSibling.append(this.pager('»', 'last entry', null));
      rows.forEach((voted, n) => {
        voted.before(make('td', 'newer'));
        voted.previousSibling.append(this.pager('›', 'newer entries', anchor, n));
      });
    }

    heads(columns, from, widths) {
      const heads = make('thead');
      const row = heads.insertRow();
      row.append(heading('col', 'corner', 'index'));
      if (from > 1) row.appendChild(make('th', 'old')).append(this.pager('«', 'first entry', { index: 1, side: 'first' }));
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
        const range = through > 1 ? ` 1–${through}` : through > 0 ? ' 1' : '';
        old.append(this.pager(`‹${range}`, 'older entries', { index: from - 1, side: 'last' }, node.id - 1));
        old.firstChild.classList.toggle('snap', node.snap >= through && node.snap > 0);
        row.append(old);
      }
      const variables = variablesOf(state, node);
      for (const i of columns) row.append(this.cell(node, i, picked, state));
      for (const [name] of VARIABLES) row.append(Object.assign(make('td', name, variables[name].text), { title: variables[name].tooltip }));
      // A bar marks nextIndex: it stands before that entry, or after the last column.
      const cells = row.querySelectorAll('.at');
      const next = Number(variables.next.text) - from;
      if (cells[next]) cells[next].classList.add('bar-before');
      else cells[next - 1]?.classList.add('bar-after');
      return row;
    }

    cell(node, i, picked, state) {
      const td = make('td', 'at');
      // An entry of which nothing is known has term 0.
      const entry = fold.cell(node, i) ?? (i < node.first ? { t: 0, w: '' } : null);
      if (!entry && !fold.isLogKnown(node)) {
        td.append(Object.assign(make('span', 'long', '?'), { title: `the page has no line that shows whether node_${node.id} has this entry` }));
        return td;
      }
      if (!entry) {
        td.append(make('span', 'void', ''));
        return td;
      }
      const look = fold.fateOf(state, i, entry.t)?.skipped ? 'skipped' : i <= node.commit ? 'solid' : 'dashed';
      td.append(this.button({ i, t: entry.t, w: entry.w || fold.textOf(state, i, entry.t) }, `node_${node.id}`, i <= node.snap ? 'snap' : look, picked));
      return td;
    }

    // `place`: the row of the entry, in words.
    button(entry, place, look, picked) {
      const { i, t, w } = entry;
      const button = make('button', `cell t${termColor(t)} ${look}${picked?.i === i && picked.t === t ? ' picked' : ''}`, look === 'skipped' ? look : look === 'lost' && w.includes('"') ? '' : `t${t || '?'}`);
      const [key, text] = keyAndValue(w || (look === 'snap' ? '▪' : look === 'lost' ? '' : 'stored'));
      if (key) button.append(Object.assign(make('bdi', 'key'), { textContent: key }));
      button.append(Object.assign(make('span', w.includes('"') ? 'string' : 'empty'), { dir: 'auto', textContent: text }));
      Object.assign(button, { type: 'button', entry, title: plain(`${i}@${t || '?'} ${w}`.trim()) });
      button.dataset.key = `${place}.${i}.${t}`;
      button.setAttribute('aria-label', `${place}, ${button.title}: ${LOOKS[look]}`);
      if (look === 'snap') button.title += `, ${LOOKS.snap}`;
      return button;
    }

    // How many nodes store each entry, and the entries that were overwritten.
    foot(state, columns, from, picked) {
      const foot = make('tfoot');
      const addRow = (name, cells) => foot.insertRow().append(heading('row', 'corner', name), ...(from > 1 ? [make('td')] : []), ...cells);
      // A bug can give the newest term several leaders.
      const leaderTerm = fold.leader(state)?.term;
      const leaders = state.nodes.filter((node) => node.up && node.role === 'LEADER' && node.term === leaderTerm);
      addRow('stored on', columns.map((i) => {
        // Counts the copies of the leader's entry. If it has none there, the entry that most nodes have counts.
        const sources = leaders.some((node) => fold.cell(node, i)) ? leaders : state.nodes;
        const cells = sources.flatMap((node) => fold.cell(node, i) ?? []);
        if (!cells.length) {
          // The entry is unknown, but all nodes that have committed this index have the same one.
          const sure = state.nodes.filter((node) => node.commit >= i);
          return make('td', 'most', sure.length ? entries.copies(state, { i, t: 0 }, sure, '≥') : '');
        }
        const [holders, t] = cells.map((cell) => [entries.holdersOf(state, { ...cell, i }), cell.t]).sort((a, b) => b[0].length - a[0].length)[0];
        const count = make('td', fold.isCommitted(state, i, t) ? 'most' : 'few', entries.copies(state, { i, t }, holders, '≥'));
        // If the logs conflict here, a story says which of the entries is counted.
        const hasConflict = state.nodes.some((node) => fold.cell(node, i) && fold.cell(node, i).t !== t);
        if (hasConflict) count.dataset.entry = `${i}@${t}`;
        return count;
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
