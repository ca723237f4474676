// The tools of Play: Run, buttons that move all messages, what a click on a message does, strings to append, and a field
// for any command.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, field, fixed, fold, form, make, say } = Page;

  // The commands for a click on a message, and their buttons.
  const CLICKS = { deliver: 'Deliver', drop: 'Drop, or cut a link', duplicate: 'Duplicate' };

  class Tools {
    // `on.act(command)`: the reader wants this; `on.run()`: wants time to pass, or to stand still; `on.change()`: a
    // click does something else now.
    constructor(pane, on) {
      this.on = on;
      this.click = 'deliver';
      this.run = button('Run', on.run, 'main run');
      this.lose = button('Drop all', () => on.act('drop *->*'));
      this.heal = button('Heal all', () => on.act('heal'));
      const all = make('div', 'line');
      all.append(this.run, button('Deliver all', () => on.act('deliver')), this.lose, this.heal);
      const forms = make('div', 'forms');
      forms.append(this.appending(), this.typing(), this.list);
      pane.append(all, this.clicks(), forms);
    }

    clicks() {
      const line = make('div', 'line');
      line.setAttribute('role', 'group');
      line.setAttribute('aria-label', 'what a click on a message does');
      const names = Object.keys(CLICKS);
      const ways = names.map((name) => button(CLICKS[name], () => { this.click = name; mark(); this.on.change(); }));
      const mark = () => ways.forEach((one, n) => one.setAttribute('aria-pressed', String(names[n] === this.click)));
      line.append(make('span', 'hint', 'Click a message to:'), ...ways);
      mark();
      // Offers only what these nodes can do.
      this.offer = (can) => names.forEach((name, n) => { ways[n].hidden = !can(name); });
      return line;
    }

    appending() {
      this.text = field('the string to append', 'a string');
      this.suggested = '';
      this.node = fixed(make('select'));
      this.node.setAttribute('aria-label', 'the node that receives the request');
      // The reader's choice of a node counts for one request.
      this.node.addEventListener('change', () => { this.chosen = true; });
      this.append = make('button', '', 'Append');
      return form([this.text, 'to', this.node], this.append, async () => {
        const { value } = this.text;
        if (!value || !await this.on.act(`append ${this.node.value} "${value.replace(/["\\]/g, '\\$&')}"`)) return;
        Object.assign(this, { suggested: value, chosen: false });
        this.on.change();
      });
    }

    typing() {
      const input = field('a command, or a link', 'a command or link');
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
      return form([input], make('button', '', 'Execute'), submit);
    }

    // `commands`: {usage, does}, all that the program knows.
    explain(commands) {
      this.list.hidden = commands.length === 0;
      this.offer((command) => !commands.length || commands.some(({ usage }) => usage.startsWith(command)));
      this.commands.replaceChildren(...commands.flatMap(({ usage, does }) => [fixed(make('dt', '', usage)), make('dd', '', does)]));
    }

    // Suggests a string that the story does not have yet, unless the reader has typed one.
    suggest(story) {
      const used = new Set(story.map((line) => /"(SET \d+)"$/.exec(line)?.[1]));
      let number = 5;
      while (used.has(`SET ${number}`)) number++;
      if (this.text.value === this.suggested && this.suggested !== `SET ${number}`) this.text.value = `SET ${number}`;
      this.suggested = `SET ${number}`;
    }

    // `waiting`: how many messages are in flight.
    show(state, waiting, isRunning) {
      const { nodes } = state;
      say(this.run, isRunning ? 'Pause' : 'Run');
      this.lose.disabled = waiting === 0;
      if (this.node.options.length !== nodes.length) this.node.replaceChildren(...nodes.map(({ id }) => new Option(`node_${id}`, id)));
      nodes.forEach(({ up }, n) => { this.node.options[n].disabled = !up; });
      const target = [this.chosen && nodes[this.node.value - 1], fold.leader(state), ...nodes].find((node) => node?.up);
      if (target && this.node.value !== String(target.id)) this.node.value = target.id;
      this.append.disabled = !target;
      // No line shows the cuts of a node that is down.
      this.heal.disabled = !nodes.some((a) => !a.up || nodes.some((b) => a !== b && fold.trouble(state, a.id, b.id)));
    }
  }

  Object.assign(Page, { Tools });
})();
