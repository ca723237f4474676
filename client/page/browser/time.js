// Times in words. This script comes first, so it also makes `Page`: the one global, in which the scripts hand their
// parts to those below them in the list in client/page/browser.rs.
(() => {
  const Page = /** @type {any} */ (window).Page = {};

  // The time of day, in milliseconds since midnight. `at` goes on counting when a run passes midnight.
  const ofDay = (at) => ((at % 86400000) + 86400000) % 86400000;

  // `12:00:07.412`
  function clock(at) {
    const day = ofDay(at);
    const two = (value) => String(Math.floor(value)).padStart(2, '0');
    return `${two(day / 3600000)}:${two(day / 60000 % 60)}:${two(day / 1000 % 60)}.${String(Math.floor(day % 1000)).padStart(3, '0')}`;
  }

  // `6.0 s`, `12 s`, `3 min`
  function lasted(ms) {
    if (ms < 10000) return `${(ms / 1000).toFixed(1)} s`;
    if (ms < 120000) return `${Math.round(ms / 1000)} s`;
    if (ms < 7200000) return `${Math.round(ms / 60000)} min`;
    return `${Math.round(ms / 3600000)} h`;
  }

  Object.assign(Page, { clock, lasted, ofDay });
})();
