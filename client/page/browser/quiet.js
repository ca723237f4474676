// Keeps the screen quiet while a story narrates: the reader sees one text and one main button. It sets these classes
// of the body, on which page.css acts:
//
// - `foldable`: a move would replace the rest of the story, so the controls of Play are behind one button.
// - `folded`: these controls are hidden.
// - `narrating`: they are hidden in a built-in story, which then shows its messages in place of the list of events.
// - `finished`: the reader has reached the end of the last lesson, and is offered what to do next.
// - `quiet`: the page explains a node, an entry or a line only when the reader has chosen it.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { button, make, onPlainKey, say } = Page;

  const WARNING = 'A move replaces the rest of the story. The browser\'s Back button restores it.';

  class QuietScreen {
    /**
     * @param {HTMLElement} box gets the button that shows the controls
     * @param {() => void} onChange
     * @param {() => void} goOn advances the story
     */
    constructor(box, onChange, goOn) {
      this.wantsControls = false;
      this.isFolded = false;
      this.isQuiet = false;
      // The reader has used the mouse since the last press of Tab.
      this.hasClicked = false;

      this.warning = make('span', 'hint');
      this.toggle = button('', () => {
        this.wantsControls = !this.wantsControls;
        onChange();
      });
      box.append(this.toggle, this.warning);

      // Each story opens with folded controls. The reader's own moves change the address without this event.
      addEventListener('hashchange', () => { this.wantsControls = false; });

      addEventListener('pointerdown', () => { this.hasClicked = true; });
      onPlainKey(window, (/** @type {KeyboardEvent} */ event) => this.onKey(event, goOn), { capture: true });
    }

    /**
     * After a click, the space key advances the story, instead of pressing the control that has the focus. Only a text
     * field keeps that key, and a control that was reached with Tab.
     * @param {KeyboardEvent} event
     * @param {() => void} goOn
     */
    onKey(event, goOn) {
      if (event.key === 'Tab') this.hasClicked = false;

      const focused = /** @type {HTMLInputElement} */ (event.target);
      if (event.key !== ' ' || !this.isQuiet || !this.hasClicked || focused.type === 'text') return;

      focused.blur();
      event.preventDefault();
      event.stopPropagation();
      goOn();
    }

    /**
     * @param {object} story
     * @param {boolean} story.isNarrated it has several texts, and is not a level
     * @param {boolean} story.isBuiltIn it is a built-in story for raft-lab's own nodes, and is not modified
     * @param {boolean} story.isLastLesson
     * @param {boolean} story.isOver the page shows its last line
     * @param {boolean} story.isAtText the last line that the page shows is one of its texts
     */
    update({ isNarrated, isBuiltIn, isLastLesson, isOver, isAtText }) {
      const canFold = isNarrated && (isBuiltIn || !isOver);
      this.isFolded = canFold && !this.wantsControls;
      this.isQuiet = canFold || (isNarrated && isAtText);
      document.body.classList.toggle('foldable', canFold);
      document.body.classList.toggle('folded', this.isFolded);
      document.body.classList.toggle('narrating', this.isFolded && isBuiltIn);
      document.body.classList.toggle('finished', this.isFolded && isLastLesson && isOver);
      document.body.classList.toggle('quiet', this.isQuiet);

      say(this.toggle, this.isFolded ? 'Show the controls' : 'Hide the controls');
      say(this.warning, this.isFolded ? '' : WARNING);
    }
  }

  Object.assign(Page, { QuietScreen });
})();
