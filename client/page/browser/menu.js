// The menu of the simulation. It lists the built-in *stories*, which are scripts for a simulated cluster, in four
// groups. A *level* is a story that poses a puzzle. The menu takes the place of the logs until the reader's first move.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `make(tag, className, text)` creates an element.
  const { levels, make } = Page;
  /** @typedef {{name: string, title: string, text: string, group: string}} Story see client/page/play.rs */

  /** @type {Record<string, string>} */
  const GROUP_HEADINGS = {
    story: 'Watch a story',
    exercise: 'Key/value assignment, task 1 (five nodes)',
    level: 'Solve a level',
    bug: 'Find the bug',
  };

  // Matches the space between two sentences.
  const SENTENCE_BREAK = /(?<=[.?]) /;

  /**
   * @param {HTMLElement} box gets the menu
   * @param {Story[]} stories
   * @param {boolean} levelsFirst
   */
  function showMenu(box, stories, levelsFirst) {
    let groups = Object.keys(GROUP_HEADINGS);
    if (levelsFirst) groups = ['level', ...groups.filter((group) => group !== 'level')];

    const elements = [];
    for (const group of groups) {
      const members = stories.filter((story) => story.group === group);
      if (members.length === 0) continue;

      const list = make('ul');
      list.append(...members.map(makeItem));
      elements.push(make('h2', '', GROUP_HEADINGS[group]), list);
    }

    box.replaceChildren(...elements);
    box.scrollTop = 0;
  }

  /**
   * Makes the link to a story. A level also gets a number, and the reader's best result if it has been solved.
   * @param {Story} story
   * @param {number} indexInGroup
   */
  function makeItem(story, indexInGroup) {
    let title = story.title;
    let result = '';
    if (story.group === 'level') {
      title = `${indexInGroup + 1}. ${story.title}`;
      const bestResult = levels.best(story.name);
      if (bestResult) result = `✓ ${bestResult} `;
    }

    const link = make('a');
    link.href = `#${story.name}`;
    link.append(make('b', '', title), ' ', make('span', 'right', result), make('span', 'about', summaryOf(story)));

    const item = make('li');
    item.append(link);
    return item;
  }

  /**
   * Returns one sentence about a story: for a level its task, for a bug its question, and otherwise its first sentence.
   * @param {Story} story
   */
  function summaryOf(story) {
    const sentences = introductionOf(story).split(SENTENCE_BREAK);
    const sentence = story.group === 'level' ? sentences[sentences.length - 1] : sentences[0];
    return asFullSentence(sentence);
  }

  /**
   * A story begins with the line `# TITLE: INTRODUCTION`. A story with a bug is introduced by its second line instead,
   * which is `? QUESTION`.
   * @param {Story} story
   */
  function introductionOf({ title, text, group }) {
    const [firstLine, secondLine] = text.split('\n').map((line) => line.trim());
    if (group === 'bug') return secondLine.slice('? '.length);
    return firstLine.slice(`# ${title}: `.length);
  }

  /**
   * Capitalises the text, unless it begins with the name of a node, and adds a full stop if it ends with a word.
   * @param {string} text
   */
  function asFullSentence(text) {
    const capitalised = text.startsWith('node_') ? text : text.charAt(0).toUpperCase() + text.slice(1);
    const endsWithWord = /\w$/.test(capitalised);
    return endsWithWord ? `${capitalised}.` : capitalised;
  }

  Object.assign(Page, { showMenu });
})();
