// Reads the messages between simulated nodes. Their texts are in the wire format (client/docs/protocol.md), and a long
// one is cut off after its header:
//
//   append-entries term=1 prev=1@1 commit=1 heartbeat=no entries=1 2@1 append "x"
//   append-entries-reply term=1 matched=2
//   install-snapshot term=4 last=5@2 …
(() => {
  const { Page } = /** @type {any} */ (window);
  /** @typedef {import('./types.js').Message} Message */

  /**
   * Returns the first word of the message, such as 'request-vote'.
   * @param {Message} message
   */
  function typeOf({ text }) {
    return text.split(' ')[0];
  }

  /**
   * Returns the number in the first field with this name, or NaN. For an entry such as `5@2`, that is its index.
   * @param {Message} message
   * @param {string} name
   */
  function field({ text }, name) {
    const found = new RegExp(` ${name}=(\\d+)`).exec(text);
    return Number(found?.[1]);
  }

  /** @param {Message} message */
  function termOf(message) {
    return field(message, 'term');
  }

  /**
   * Returns true if the message has the sender's entry at this index, or a part of a snapshot that covers it.
   * @param {Message} message
   * @param {number} index
   */
  function carriesEntry(message, index) {
    if (typeOf(message) === 'install-snapshot') return index <= field(message, 'last');
    if (typeOf(message) !== 'append-entries') return false;

    const prevIndex = field(message, 'prev');
    return prevIndex < index && index <= prevIndex + field(message, 'entries');
  }

  /**
   * @param {Message} message
   * @param {number} index
   */
  function acknowledgesEntry(message, index) {
    return typeOf(message) === 'append-entries-reply' && field(message, 'matched') >= index;
  }

  const messages = { acknowledgesEntry, carriesEntry, termOf, typeOf };
  Object.assign(Page, { messages });
})();
