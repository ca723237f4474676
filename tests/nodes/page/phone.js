// Steps through the open lesson with a wrong answer to each question. Returns the first stop at which the sentence, a
// button or a log is not fully on the screen, also after a click on an entry. Returns '' if there is none.
const { story, step } = window.Page.run;

const nextFrame = () => new Promise((done) => { requestAnimationFrame(done); });
const shown = (selector) => [...document.querySelectorAll(selector)].filter((element) => element.checkVisibility());
const box = (element) => element.getBoundingClientRect();

function findCutOff() {
  const top = box(document.querySelector('header')).bottom;
  const bottom = box(document.querySelector('footer')).top;
  const isOutside = (at) => at.top < top || at.bottom > bottom || at.left < 0 || at.right > innerWidth;

  const parts = shown('#story :is(p, a, button), #ring .disc, #logs :is(.badge, .cell), .chosen #caption, :not(.chosen) > main #onward h2');
  const cutOff = parts.find((part) => isOutside(box(part)));
  if (cutOff) return `"${cutOff.textContent}" is off the screen`;

  const words = document.querySelector('#story .middle');
  if (words.scrollHeight > words.clientHeight) return 'the sentence scrolls';
  return shown('#logs .badge').length === 3 ? '' : 'a log is missing';
}

async function checkStop() {
  await nextFrame();
  const problem = findCutOff();
  const [cell] = shown('#logs .cell');
  if (problem || !cell) return problem;

  cell.click();
  await nextFrame();
  return findCutOff();
}

return (async () => {
  for (;;) {
    const problem = await checkStop();
    if (problem) return `${problem} at: ${document.querySelector('#story .said').innerText}`;
    if (story.isOver()) return '';

    const question = story.words.at(story.page.at());
    if (question.answers.length > 0) [, question.answer] = question.answers;
    step(1);
  }
})();
