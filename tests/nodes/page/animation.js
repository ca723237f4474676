// Defines `Page.watchAnimation()`, which plays the open story up to its next stop, and returns what each frame shows.
// It replaces the browser's clock and frames meanwhile, so the result does not depend on the speed of the machine.
const { Page } = window;
const FRAME_MS = 100;

const all = (selector) => [...document.querySelectorAll(selector)];

// The percentage of a full circle.
function arcOf(node) {
  const parts = [...node.querySelectorAll('.timer, .risk')];
  return Math.round(parts.reduce((sum, part) => sum + parseFloat(part.getAttribute('stroke-dasharray')), 0));
}

function describeList() {
  const isDimmed = getComputedStyle(all('#traffic ol')[0]).opacity < 1;
  const hasStates = all('#traffic .state').some((state) => state.checkVisibility({ visibilityProperty: true }));
  return `${isDimmed ? 'dimmed' : ''}${hasStates ? 'with states' : ''}`;
}

Page.watchAnimation = async () => {
  await new Promise((done) => { requestAnimationFrame(done); });

  const { requestAnimationFrame: requestFrame, cancelAnimationFrame: cancelFrame } = window;
  const { drawFlights } = Page.Ring.prototype;
  const callbacks = new Set();
  let now = 0;
  let flights = [];
  performance.now = () => now;
  window.requestAnimationFrame = (callback) => { callbacks.add(callback); return callback; };
  window.cancelAnimationFrame = (callback) => callbacks.delete(callback);
  Page.Ring.prototype.drawFlights = function recordFlights(drawn) {
    flights = drawn;
    drawFlights.call(this, drawn);
  };

  const frames = [];
  document.querySelector('#story .ways button').click();
  while (callbacks.size > 0) {
    now += FRAME_MS;
    // The second round draws what the player has changed in the first.
    for (let round = 0; round < 2; round++) {
      for (const callback of [...callbacks]) {
        if (callbacks.delete(callback)) callback();
      }
    }

    frames.push({
      arc: arcOf(all('#ring .node')[0]),
      roles: all('#ring .node .letter').map((letter) => letter.textContent).join(''),
      waiting: all('.message text').map((symbol) => symbol.textContent).join(''),
      flying: flights.map(({ from, to, sign }) => `${from}${sign}${to}`).join(' '),
      list: describeList(),
    });
  }

  delete performance.now;
  Object.assign(window, { requestAnimationFrame: requestFrame, cancelAnimationFrame: cancelFrame });
  Page.Ring.prototype.drawFlights = drawFlights;
  return frames;
};
