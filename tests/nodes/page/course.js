// Defines two functions for the open story. `Page.describeStop()` returns the text of the stop that is shown, followed
// by what the picture shows, and throws if the screen is not quiet. `Page.visitStops()` returns one such line per stop.
const { Page } = window;
const { story, step } = Page.run;

const nextFrame = () => new Promise((done) => { requestAnimationFrame(done); });
const isShown = (element) => element.getClientRects().length && element.checkVisibility({ visibilityProperty: true });
const shown = (selector) => [...document.querySelectorAll(selector)].filter(isShown);
const texts = (selector) => shown(selector).map((element) => element.innerText ?? element.textContent).join(' ');

function overlap(first, second) {
  const [a, b] = [first, second].map((element) => element.getBoundingClientRect());
  return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
}

function findProblem() {
  const hasChoices = shown('#story .buttons button, #onward').length > 0;
  if (shown('#caption, #detail').length > 0) return 'a second text';
  if (shown('.main').length !== (hasChoices ? 0 : 1)) return `the main buttons are "${texts('.main')}"`;
  if (shown('#pane-play, #ring .clock, #ladder').length > 0) return 'the controls or the events are shown';
  if (shown('#verdict.bad').length > 0 && !story.isOver()) return 'the verdict comes early';

  const footerTop = shown('footer')[0].getBoundingClientRect().top;
  const isCutOff = (element) => element.getBoundingClientRect().bottom > footerTop + 1;
  if (shown('#traffic li, #logs tr, #onward li, #onward p').some(isCutOff)) return 'a row is cut off';
  if (shown('#onward li > :not(a)').length > 0) return 'a card is not a link';

  const coversNode = (client) => shown('#ring :is(.disc, .name, .note)').some((part) => overlap(client, part));
  if (shown('.client').some(coversNode)) return 'a client covers a node';
  return '';
}

Page.describeStop = async () => {
  await nextFrame();
  await nextFrame();

  const bars = shown('.bar-before, .bar-after').filter((cell) => getComputedStyle(cell, '::after').display !== 'none');
  const description = [
    texts('#story .said'),
    texts('#story .progress'),
    `nodes: ${texts('#logs .badge')}`,
    `in flight: ${texts('.message text')}`,
    `votedFor: ${texts('td.voted')}`,
    `nextIndex: ${texts('td.next')}`,
    `columns: ${texts('#logs th[title]')}`,
    `bars: ${bars.map((cell) => cell.cellIndex)}`,
    `stored on: ${texts('td.most, td.few')}`,
    `counted entries: ${shown('td[data-entry]').map((cell) => getComputedStyle(cell, '::before').content).join(' ')}`,
    `messages: ${texts('#traffic li')}`,
    `clients: ${texts('.client')}`,
    texts('#verdict.bad b'),
    texts('#onward b'),
  ].join('; ').replace(/\s+/g, ' ');

  if (findProblem()) throw new Error(`${findProblem()}: ${description}`);
  return description;
};

Page.visitStops = async () => {
  const stops = [];
  for (;;) {
    stops.push(`${await Page.describeStop()}; button: ${texts('.main')};`);
    if (story.isOver()) return stops.join('\n');
    step(1);
  }
};
