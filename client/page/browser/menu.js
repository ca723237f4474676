// The menu of Play: stories, exercises, levels and bugs. It takes the place of the logs until the first move.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { levels, make } = Page;
  /** @typedef {{name: string, title: string, text: string, group: string}} Offered see client/page/play.rs */

  const GROUPS = {
    story: 'Watch a story',
    exercise: 'Key/value assignment, task 1 (five nodes)',
    level: 'Solve a level',
    bug: 'Find the bug',
  };

  /**
   * One sentence about a story. That of a level is its task, and that of a bug its question.
   * @param {Offered} story
   */
  function about({ title, text, group }) {
    const lines = text.split('\n').map((line) => line.trim());
    const words = group === 'bug' ? lines[1].slice(2) : lines[0].slice(`# ${title}: `.length);
    const all = words.split(/(?<=[.?]) /);
    return all[group === 'level' ? all.length - 1 : 0].replace(/^(?!node_)./, (char) => char.toUpperCase()).replace(/\w$/, '$&.');
  }

  /**
   * @param {Offered} story
   * @param {number} n its place in its group
   */
  function item(story, n) {
    const { name, title, group } = story;
    const link = Object.assign(make('a'), { href: `#${name}` });
    const best = group === 'level' && levels.best(name);
    link.append(make('b', '', group === 'level' ? `${n + 1}. ${title}` : title), ' ', make('span', 'right', best ? `✓ ${best} ` : ''), make('span', 'about', about(story)));
    const row = make('li');
    row.append(link);
    return row;
  }

  /**
   * @param {HTMLElement} box
   * @param {Offered[]} offered
   * @param {boolean} levelsFirst
   */
  function showMenu(box, offered, levelsFirst) {
    const groups = Object.entries(GROUPS).sort(([a], [b]) => (levelsFirst ? Number(b === 'level') - Number(a === 'level') : 0));
    box.replaceChildren(...groups.flatMap(([group, heading]) => {
      const list = make('ul');
      list.append(...offered.filter((story) => story.group === group).map(item));
      return list.firstChild ? [make('h2', '', heading), list] : [];
    }));
    box.scrollTop = 0;
  }

  Object.assign(Page, { showMenu });
})();
