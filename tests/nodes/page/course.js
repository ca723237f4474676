// Visits each stop of the open story, and returns one line per stop: its text, followed by what the picture shows.
// Throws if the screen is not quiet at a stop.
const { Page } = window;
const { story, tape, view, lookAt } = Page.run;

const nextFrame = () => new Promise((done) => { requestAnimationFrame(done); });
const isShown = (element) => element.getClientRects().length && element.checkVisibility({ visibilityProperty: true });
const shown = (selector) => [...document.querySelectorAll(selector)].filter(isShown);
const texts = (selector) => shown(selector).map((element) => element.textContent).join(' ');

function wholeRows() {
  const top = shown('#ladder thead th')[0].getBoundingClientRect().bottom;
  const { bottom } = shown('#ladder')[0].getBoundingClientRect();
  return shown('#ladder [data-row]').filter((row) => {
    const box = row.getBoundingClientRect();
    return box.top >= top - 2 && box.bottom <= bottom + 2;
  });
}

function findProblem() {
  const hasChoices = shown('#story .buttons button').length > 0;
  if (shown('#caption, #detail').length > 0) return 'a second text';
  if (shown('.main').length !== (hasChoices ? 0 : 1)) return `the main buttons are "${texts('.main')}"`;
  if (shown('#pane-play, #ring .clock').length > 0 !== story.isOver()) return 'the controls belong to the last stop';
  if (shown('#verdict.bad').length > 0 && !story.isOver()) return 'the verdict comes early';
  if (wholeRows().length < (tape.head.nodes.length === 3 ? 5 : 3)) return `${wholeRows().length} rows of events`;
  return '';
}

function describeStop() {
  const barColumn = shown('#logs tbody tr:nth-child(3) .bar-before')[0]?.cellIndex;
  return [
    texts('#story .said'),
    `messages: ${texts('.message text')}`,
    `votedFor: ${texts('td.voted')}`,
    `nextIndex: ${texts('td.next')}`,
    `bar of node_3: ${barColumn}`,
    `stored on: ${texts('td.most, td.few')}`,
    `button: ${texts('.main')}`,
    texts('#verdict.bad b'),
    ...wholeRows().map((row) => row.querySelector('.text')?.textContent),
  ].join('; ');
}

async function visitStops() {
  const stops = [];
  for (;;) {
    // The list of events scrolls one frame after its size has changed.
    await nextFrame();
    await nextFrame();
    if (findProblem()) throw new Error(`${findProblem()}: ${describeStop()}`);

    stops.push(describeStop());
    if (story.isOver()) return stops.join('\n');

    story.goesOn();
    lookAt(tape.lines.slice(view.pos).find(Page.meaning.isWords));
  }
}

return visitStops();
