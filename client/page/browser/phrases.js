// The building blocks of the page's explanations: lists of nodes, shortened strings, and joined sentences.
(() => {
  const { Page } = /** @type {any} */ (window);
  /**
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   */

  // The most characters of a client's string that a sentence quotes.
  const MAX_STRING_LENGTH = 40;

  /**
   * Joins sentences with spaces, and leaves out the empty ones.
   * @param {string[]} sentences
   */
  function join(...sentences) {
    return sentences.filter(Boolean).join(' ');
  }

  /**
   * Returns a list such as `node_1, node_2 and node_3`, sorted and without duplicates.
   * @param {number[]} ids
   */
  function listIds(ids) {
    return listWords([...new Set(ids)].sort().map((id) => `node_${id}`));
  }

  /**
   * Returns a list such as `a, b and c`.
   * @param {string[]} words
   */
  function listWords(words) {
    if (words.length <= 1) return words.join('');
    return `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
  }

  /**
   * Like `listIds`, for objects that have an id.
   * @param {{id: number}[]} nodes
   */
  function listNodes(nodes) {
    return listIds(nodes.map((node) => node.id));
  }

  /**
   * Returns a list such as `node_1 and node_3 (down), node_2 (link cut) and node_4`. The nodes without a reason come
   * last, so that no reason seems to apply to them.
   * @param {Node[]} nodes
   * @param {(node: Node) => string} reasonOf returns '' if no reason is known
   */
  function listWithReasons(nodes, reasonOf) {
    const reasons = nodes.map(reasonOf);

    const groups = [];
    for (const reason of new Set(reasons.filter(Boolean))) {
      const members = nodes.filter((_, index) => reasons[index] === reason);
      groups.push(`${listNodes(members)} (${reason})`);
    }

    const others = nodes.filter((_, index) => !reasons[index]);
    for (const { id } of others) groups.push(`node_${id}`);
    return listWords(groups);
  }

  /**
   * Returns the verb for a sentence with these subjects.
   * @param {unknown[]} subjects
   */
  function isOrAre(subjects) {
    return subjects.length > 1 ? 'are' : 'is';
  }

  /** @param {unknown[]} subjects */
  function hasOrHave(subjects) {
    return subjects.length > 1 ? 'have' : 'has';
  }

  /**
   * Cuts off a long text, and ends it with `…"`.
   * @param {string} text a string in quotes, or what is written to a key
   */
  function shorten(text) {
    const characters = [...text];
    if (characters.length <= MAX_STRING_LENGTH) return text;

    const ending = '…"';
    const beginning = characters.slice(0, MAX_STRING_LENGTH - ending.length).join('');
    // Remove trailing backslashes, because the cut may have split an escape sequence.
    return beginning.replace(/\\+$/, '') + ending;
  }

  /**
   * Returns a sentence that states a rule of Raft, or '' if the page must stick to the facts. That is the case if the
   * nodes may have a bug, or if the reader is to find out the rule.
   * @param {State} state
   * @param {string} sentence
   */
  function ifRulesAreShown(state, sentence) {
    return state.factsOnly ? '' : sentence;
  }

  const phrases = { hasOrHave, ifRulesAreShown, isOrAre, join, listIds, listNodes, listWithReasons, shorten };
  Object.assign(Page, { phrases });
})();
