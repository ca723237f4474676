// Steps through the open story with a wrong answer to each question. Returns the first stop at which the sentence, a
// button or a log is not fully on the screen. Returns '' if there is none.
//
// A lesson must also fit after a click on an entry, which adds an explanation. Other stories may then need scrolling,
// because they can have five logs, or a report of a violation.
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
  return shown('#logs .badge').length === window.Page.run.state().nodes.length ? '' : 'a log is missing';
}

async function checkStop() {
  await nextFrame();
  const problem = findCutOff();
  const [cell] = shown('#logs .cell');
  const isLesson = shown('#story .progress').length > 0;
  if (problem || !cell || !isLesson) return problem;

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
