// The menu of the simulation. It lists the built-in *stories*, which are scripts for a simulated cluster. The lessons
// come first, and then the other stories of the guide, under its headings. A *level* is a story that poses a puzzle.
// The menu takes the place of the logs until the reader's first move.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `make(tag, className, text)` creates an element.
  const { levels, make } = Page;
  /**
   * See client/page/play.rs.
   * @typedef {{name: string, title: string, text: string, group: string, section: string | null}} Story
   */

  const GUIDE_NOTE = 'These follow the guide How Raft works (client/docs/raft.md).';

  // Matches the space between two sentences.
  const SENTENCE_BREAK = /(?<=[.?]) /;

  /**
   * @param {HTMLElement} box gets the menu
   * @param {Story[]} stories
   * @param {string[]} path the names of the lessons, in their order
   * @param {boolean} levelsFirst
   */
  function showMenu(box, stories, path, levelsFirst) {
    const lessons = path.flatMap((name) => stories.filter((story) => story.name === name));
    const guideStories = stories.filter((story) => story.section && !lessons.includes(story));
    const otherStories = stories.filter((story) => story.group === 'story' && !story.section);
    const storyGroups = [
      ...makeGroup('Learn Raft', lessons, 'ol'),
      ...makeGuideGroup(guideStories),
      ...makeGroup(guideStories.length > 0 ? 'Other stories' : 'Watch a story', otherStories, 'ul'),
    ];
    const levelGroup = makeGroup('Solve a puzzle', stories.filter((story) => story.group === 'level'), 'ol');

    if (levelsFirst) {
      box.replaceChildren(...levelGroup, ...storyGroups);
    } else {
      box.replaceChildren(...storyGroups, ...levelGroup);
    }
    box.scrollTop = 0;
  }

  /** @param {Story[]} stories */
  function makeGuideGroup(stories) {
    if (stories.length === 0) return [];

    const elements = [make('h2', '', 'More stories'), make('p', 'hint', GUIDE_NOTE)];
    for (const heading of new Set(stories.map((story) => story.section))) {
      const members = stories.filter((story) => story.section === heading);
      elements.push(make('h3', '', heading), makeList(members, 'ul'));
    }
    return elements;
  }

  /**
   * @param {string} heading
   * @param {Story[]} stories
   * @param {'ol' | 'ul'} tag
   */
  function makeGroup(heading, stories, tag) {
    if (stories.length === 0) return [];
    return [make('h2', '', heading), makeList(stories, tag)];
  }

  /**
   * @param {Story[]} stories
   * @param {'ol' | 'ul'} tag an `ol` numbers the titles
   */
  function makeList(stories, tag) {
    const list = make(tag);
    list.append(...stories.map((story, index) => makeItem(story, tag === 'ol' ? `${index + 1}. ${story.title}` : story.title)));
    return list;
  }

  /**
   * Makes the link to a story. A level that has been solved also gets the reader's best result.
   * @param {Story} story
   * @param {string} title
   */
  function makeItem(story, title) {
    const bestResult = levels.best(story.name);
    const result = bestResult ? `✓ ${bestResult} ` : '';

    const link = make('a');
    link.href = `#${story.name}`;
    link.append(make('b', '', title), ' ', make('span', 'right', result), make('span', 'about', summaryOf(story)));

    const item = make('li');
    item.append(link);
    return item;
  }

  /**
   * Returns one sentence about a story: for a level its task, and otherwise its first sentence.
   * @param {Story} story
   */
  function summaryOf(story) {
    const sentences = introductionOf(story).split(SENTENCE_BREAK);
    const sentence = story.group === 'level' ? sentences[sentences.length - 1] : sentences[0];
    return asFullSentence(sentence);
  }

  /**
   * A story begins with the line `# TITLE: INTRODUCTION`.
   * @param {Story} story
   */
  function introductionOf({ title, text }) {
    const firstLine = text.split('\n')[0].trim();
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
