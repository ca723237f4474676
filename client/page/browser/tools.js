// The tools of Play: what a click does, buttons that move all messages, strings to append, and a field for any command.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, field, fixed, fold, form, make, say } = Page;

  // The commands for a click on a node, on a dead node and on a message; and the same in words. `student`: the words
  // for a student's nodes.
  const CLICKS = {
    'lets it happen': { up: 'timer', down: 'restart', message: 'deliver', words: 'A node: its timer fires. A message: it arrives.', student: 'A node: its time passes until it calls another one. A message: it arrives.' },
    'breaks it': { up: 'crash', down: 'restart', message: 'drop', words: 'A node crashes, a message is lost, a line between two nodes is cut.' },
    'doubles it': { up: 'timer', down: 'restart', message: 'duplicate', words: 'A message is there twice.' },
  };

  class Tools {
    // `on.act(command)`: the reader wants this; `on.change()`: a click does something else now.
    constructor(pane, on) {
      this.on = on;
      this.click = 'lets it happen';
      this.heal = button('Heal all', () => on.act('heal'));
      this.lose = button('All are lost', () => on.act('drop *->*'));
      const all = make('div', 'line');
      all.append(button('All messages arrive', () => on.act('deliver')), this.lose, button('Let it run 2 s', () => on.act('run 2s')), this.heal);
      const forms = make('div', 'forms');
      forms.append(this.appending(), this.typing(), this.list);
      pane.append(this.clicks(), this.does, all, forms);
    }

    clicks() {
      const line = make('div', 'line');
      line.setAttribute('role', 'group');
      line.setAttribute('aria-label', 'what a click does');
      this.does = make('p', 'does');
      const choose = (name) => {
        this.click = name;
        say(this.does, (this.file && CLICKS[name].student) || CLICKS[name].words);
        ways.forEach((one, n) => one.setAttribute('aria-pressed', String(names[n] === name)));
      };
      const names = Object.keys(CLICKS);
      const ways = names.map((name) => button(name, () => { choose(name); this.on.change(); }));
      line.append(make('span', 'what', 'a click'), ...ways);
      choose(this.click);
      // Offers only what these nodes can do.
      this.offer = (can) => {
        choose(this.click);
        names.forEach((name, n) => { ways[n].hidden = !can(CLICKS[name].message); });
      };
      return line;
    }

    appending() {
      const text = field('the string to append', 'a string', { maxLength: 4000, value: 'SET 5' });
      this.node = fixed(make('select'));
      this.node.setAttribute('aria-label', 'the node that a client asks');
      // The leader is chosen until the reader chooses another node.
      this.node.addEventListener('change', () => { this.chosen = true; });
      return form([text, 'at', this.node], make('button', '', 'Append'), () => { if (text.value) this.on.act(`append ${this.node.value} "${text.value.replace(/["\\]/g, '\\$&')}"`); });
    }

    typing() {
      const input = field('a command, or a link', 'a command, or a link', { maxLength: 4000 });
      this.commands = make('dl');
      this.list = make('details');
      this.list.append(make('summary', '', 'All commands'), this.commands);
      // A wrong command stays in the field, to be corrected.
      const submit = async () => {
        const line = input.value;
        if (line && await this.on.act(line) && input.value === line) input.value = '';
      };
      // Several pasted lines are a story. The field itself would join them.
      input.addEventListener('paste', (event) => {
        const text = event.clipboardData.getData('text');
        if (!text.trim().includes('\n')) return;
        event.preventDefault();
        this.on.act(text);
      });
      return form([input], make('button', '', 'Do it'), submit);
    }

    // `commands`: {usage, does}, all that the program knows. `file`: the student's file with these nodes, or null.
    explain(commands, file) {
      this.file = file;
      this.list.hidden = commands.length === 0;
      this.offer((command) => !commands.length || commands.some(({ usage }) => usage.startsWith(command)));
      this.commands.replaceChildren(...commands.flatMap(({ usage, does }) => [fixed(make('dt', '', usage)), make('dd', '', does)]));
    }

    // `waiting`: how many messages are under way.
    show(state, waiting) {
      const { nodes } = state;
      this.lose.disabled = waiting === 0;
      if (this.node.options.length !== nodes.length) {
        this.node.replaceChildren(...nodes.map(({ id }) => new Option(`node_${id}`, id)));
        this.chosen = false;
      }
      const lead = fold.leader(state);
      if (!this.chosen) this.node.value = lead ? lead.id : 1;
      this.heal.disabled = !nodes.some((a) => nodes.some((b) => a !== b && fold.trouble(state, a.id, b.id)));
    }

    clicked(breaks) { return CLICKS[breaks ? 'breaks it' : this.click]; }
  }

  Object.assign(Page, { Tools });
})();
