// The buttons of the tabs Requests and Faults, which ask something of the nodes. Each click is a POST, and the lines show what
// came of it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { Orders, button, field, fixed, fold, form, lasted, make, request } = Page;

  class Buttons {
    constructor(panes) {
      this.picked = 1;
      this.sides = new Set();
      this.broken = panes.broken;
      this.orders = new Orders(panes.outcome);
      this.buildDo(panes.act);
    }

    // --- Requests

    buildDo(pane) {
      const input = field('the string to append', 'a string, like SET 5');
      const appends = form([input], make('button', 'main', 'Append'), async () => {
        const text = input.value;
        if (!text) return;
        input.value = '';
        input.focus();
        // If the string could not be sent, the field gets it back.
        if (!await this.append(text) && !input.value) input.value = text;
      });
      this.sends = make('ul', 'sends own');
      this.sends.setAttribute('aria-label', 'what was sent');
      const key = field('the key', 'key');
      const value = field('the string to put', 'string');
      // One request at a time: each may wait for a leader, and needs a connection of the browser meanwhile.
      let asked = false;
      const ask = async (act) => {
        if (asked) return;
        asked = true;
        // A browser removes the segments `.` and `..` from a path.
        const wrong = !key.value ? 'Enter a key.' : /^\.\.?$/.test(key.value) ? `A browser cannot send the key "${key.value}". Use client put and client get.` : '';
        this.orders.say(wrong || '…');
        if (!wrong) this.orders.say(await act(`keys/${encodeURIComponent(key.value)}`));
        asked = false;
      };
      const keys = form([key, value], make('button', '', 'Put'), () => ask((path) => this.put(path, value.value)));
      keys.classList.add('keys', 'own');
      keys.append(button('Get', () => ask((path) => this.get(path, key.value))));
      // The list grows, so it stands below all that is clicked.
      pane.append(appends, keys, this.sends);
    }

    append(text) { return this.orders.post('page/append', { text }); }

    async put(path, value) {
      const { ok, said, answer } = await request(path, { type: 'PUT', value: [value] });
      return ok ? `put: ok ${answer.headers.get('Raft-Entry') || ''}` : said.error;
    }

    async get(path, key) {
      const { ok, said } = await request(path);
      return ok ? `${JSON.stringify(key)} = ${JSON.stringify(said)}` : said.error;
    }

    showSends(state) {
      const most = state.nodes.filter((node) => node.up).length > state.nodes.length / 2;
      const key = JSON.stringify([state.sends.slice(-3), Boolean(fold.leader(state)), most]);
      if (key === this.sendsKey) return;
      this.sendsKey = key;
      this.sends.replaceChildren(...state.sends.slice(-3).reverse().map((send) => {
        const item = make('li', send.state);
        const lead = fold.leader(state);
        const how = {
          asked: lead ? (most ? 'waiting for the commit' : 'waiting for a majority; retrying') : 'waiting for a leader; retrying',
          ok: `ok ${send.id} after ${send.took < 1000 ? `${send.took} ms` : lasted(send.took)}`,
          failed: send.why,
        }[send.state];
        item.append(make('span', 'words', send.words), make('span', 'how', how));
        return item;
      }));
    }

    // --- Faults

    fault(node, words) { return this.orders.fault(node, words); }
    partition(parts) { return this.orders.post('admin/partition', { parts }); }
    heal() { return this.orders.post('admin/heal', {}); }
    splitVote() { return this.orders.post('admin/split-vote', {}, 'Cutting off the leader, and making the followers time out together…'); }

    pick(id) {
      this.picked = id;
      this.mark();
    }

    // `state`: the newest one. The buttons of Faults are built once the nodes are known.
    show(state) {
      this.showSends(state);
      const size = state.nodes.length;
      const wanted = `${size}${state.faults}`;
      if (size === 0 || this.built === wanted) return;
      this.built = wanted;
      const off = !state.faults && state.nodes.some((node) => node.low > 0);
      if (off) {
        const note = make('p', 'note');
        note.append('Faults are off at these nodes. Start them with ', fixed(make('code', '', 'FAULTS=on')), ' or ', fixed(make('code', '', '--faults on')), ' (docker compose and client cluster do that) to cut links, and to pause and crash nodes from here.');
        this.broken.replaceChildren(note);
        return;
      }
      this.buildBreak(size);
    }

    choice(label, ids, chosen, act) {
      const group = make('span', 'segments');
      group.setAttribute('role', 'group');
      group.setAttribute('aria-label', label);
      for (const id of ids) {
        const one = button(`${id}`, () => { act(id); this.mark(); });
        one.dataset.id = id;
        one.setAttribute('aria-label', `node_${id}`);
        group.append(one);
      }
      group.chosen = chosen;
      return group;
    }

    buildBreak(size) {
      const ids = Array.from({ length: size }, (_, n) => n + 1);
      const row = (name, ...parts) => {
        const line = make('div', 'line');
        line.append(make('span', 'what', name), ...parts);
        return line;
      };
      this.nodes = this.choice('the node', ids, (id) => id === this.picked, (id) => { this.picked = id; });
      this.to = this.choice('the other node', ids, (id) => id === this.other, (id) => { this.other = id; });
      this.side = this.choice('the nodes of one group', ids, (id) => this.sides.has(id), (id) => { if (!this.sides.delete(id)) this.sides.add(id); });
      this.other = size > 1 ? 2 : 1;
      const pair = (words) => () => {
        if (this.other === this.picked) return this.orders.say('Choose two different nodes.');
        return this.fault(this.picked, words(this.other));
      };
      const split = button('Partition', () => {
        const one = [...this.sides].sort();
        if (one.length === 0 || one.length === size) return this.orders.say('Choose the nodes of one group. The rest form the other group.');
        return this.partition(one.join(','));
      });
      const faults = make('span', 'buttons');
      faults.append(button('Pause for 5 s', () => this.fault(this.picked, 'pause 5s')), button('Crash for 15 s', () => this.fault(this.picked, 'crash --for 15s'), 'own'));
      this.broken.replaceChildren(
        row('Node', this.nodes, faults),
        row('Link to', this.to, button('Cut', pair((id) => `cut ${id}`)), button('Cut one way', pair((id) => `cut --to ${id}`)), button('Delay', pair((id) => `delay ${id} 500ms`)),
          button('Drop 30%', pair((id) => `loss ${id} 30%`), 'own')),
        row('Group', this.side, split, button('Split vote', () => this.splitVote()), button('Heal all', () => this.heal(), 'main')),
      );
      this.mark();
    }

    mark() {
      for (const group of [this.nodes, this.to, this.side]) {
        if (!group) continue;
        for (const one of group.children) one.setAttribute('aria-pressed', String(group.chosen(Number(one.dataset.id))));
      }
    }
  }

  Object.assign(Page, { Buttons });
})();
