// Makes the elements of the page, and the texts in them. The strings of clients and the names of nodes are isolated
// from the words around them: a string that reads from right to left leaves those in their places, and no translator
// changes it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const STRING = /"(?:[^"\\]|\\.)*"?/g;
  const ISOLATED = new RegExp(`(${STRING.source}|\\bnode_\\d+\\b)`);

  /**
   * Marks an element that must not be translated: log lines, names, code. Some translators read the attribute, others
   * the class.
   * @template {HTMLElement} T
   * @param {T} element
   */
  function fixed(element) {
    element.translate = false;
    element.classList.add('notranslate');
    return element;
  }

  /**
   * Splits a text into the parts of an element, with strings and names of nodes isolated.
   * @param {string | number} text
   */
  function parts(text) {
    const isolate = (/** @type {string} */ part) => fixed(Object.assign(document.createElement('bdi'), { textContent: part }));
    return String(text).split(ISOLATED).map((part, n) => (n % 2 ? isolate(part) : part));
  }

  // The same for a title or a label, which can hold no elements: invisible characters isolate its strings. They do no
  // harm, because nobody copies such a text.
  const plain = (/** @type {string} */ text) => text.replace(STRING, '\u2068$&\u2069');

  /**
   * @param {string} tag
   * @param {string} [name] its classes
   * @param {string | number} [text]
   * @returns {any} the element
   */
  function make(tag, name, text) {
    const element = document.createElement(tag);
    if (name) element.className = name;
    if (text !== undefined) element.append(...parts(text));
    return element;
  }

  /**
   * The cell at the head of a column or a row.
   * @param {'col' | 'row'} scope
   * @param {string} name
   * @param {string | number} text
   */
  const heading = (scope, name, text) => Object.assign(make('th', name, text), { scope });

  /**
   * @param {string} text
   * @param {(event: MouseEvent) => void} act
   * @param {string} name its classes
   */
  function button(text, act, name = '') {
    const element = make('button', name, text);
    element.type = 'button';
    element.addEventListener('click', act);
    return element;
  }

  /**
   * A field for a line of text.
   * @param {string} label
   * @param {string} placeholder
   * @param {object} [more] other properties
   */
  function field(label, placeholder, more) {
    const input = Object.assign(make('input'), { type: 'text', dir: 'auto', placeholder, autocomplete: 'off', spellcheck: false }, more);
    input.setAttribute('aria-label', label);
    return input;
  }

  /**
   * A form of one line.
   * @param {HTMLElement[]} parts
   * @param {HTMLButtonElement} send submits it
   * @param {() => void} submit
   */
  function form(parts, send, submit) {
    const line = make('form', 'line');
    send.type = 'submit';
    line.append(...parts, send);
    line.addEventListener('submit', (/** @type {Event} */ event) => { event.preventDefault(); submit(); });
    return line;
  }

  /**
   * A shape in a drawing.
   * @param {string} tag
   * @param {Record<string, string | number>} attributes
   */
  function shape(tag, attributes, text = '') {
    const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
    if (text) element.append(text);
    return element;
  }

  /**
   * Puts a text into an element, with code at its end. The same text is not put there again: a translator may have
   * changed it.
   * @param {any} element
   * @param {string} text
   */
  function say(element, text, code = '') {
    if (element.said === text + code) return;
    element.said = text + code;
    element.replaceChildren(...parts(text), ...(code ? [fixed(make('code', '', code))] : []));
  }

  // Returns a function that tells whether somebody aims at something in this box: for `AIM` milliseconds after each
  // move of the pointer, nothing in it may move. `over()` is called after that.
  const AIM = 1000;
  /**
   * @param {HTMLElement} box
   * @param {() => void} over
   */
  function aims(box, over) {
    let timer = 0;
    const end = () => { clearTimeout(timer); timer = 0; over(); };
    const aim = () => { clearTimeout(timer); timer = window.setTimeout(end, AIM); };
    for (const event of ['pointermove', 'pointerdown']) box.addEventListener(event, aim, { passive: true });
    for (const event of ['click', 'pointerleave']) box.addEventListener(event, end);
    return () => timer !== 0;
  }

  /**
   * Calls `act` when a key is pressed, unless Ctrl, Alt or Meta is held: the browser and the system use those shortcuts.
   * @param {EventTarget} target
   * @param {(event: KeyboardEvent) => void} act
   * @param {AddEventListenerOptions} [options]
   */
  function onPlainKey(target, act, options) {
    target.addEventListener('keydown', (/** @type {KeyboardEvent} */ event) => {
      if (!event.ctrlKey && !event.altKey && !event.metaKey) act(event);
    }, options);
  }

  Object.assign(Page, { aims, button, field, fixed, form, heading, make, onPlainKey, plain, say, shape });
})();
