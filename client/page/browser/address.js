// The address of the page names a moment of the run, or a story. Browsers refuse more than 100 changes in 30 s, so some
// changes are left out, but never the last one.
(() => {
  const { Page } = /** @type {any} */ (window);
  const PAUSE = 500;
  // The story with a new cluster and the menu: `HOME_STORY` in client/stories/mod.rs.
  const HOME = 'three-nodes';
  let wanted = null;
  let timer = 0;

  // Some programs percent-encode a link: `%3A` for `:`.
  const hash = () => location.hash.replace(/%(26|2D|2E|3A|3D|5F)/gi, decodeURIComponent);

  // Does the address name a story? If not, it names a moment of the run, or nothing.
  const isStory = () => hash().length > 1 && !hash().startsWith('#t=');

  // Changes the address. False: the browser has refused, with an exception or silently.
  function done(change, state, url) {
    try {
      history[change](state, '', url);
      return url === undefined || new URL(url, location.href).href === location.href;
    } catch {
      return false;
    }
  }

  function write() {
    clearTimeout(timer);
    timer = 0;
    if (!wanted) return;
    if (done('replaceState', wanted.state, wanted.url)) wanted = null;
    timer = setTimeout(write, wanted ? 10 * PAUSE : PAUSE);
  }

  // Replaces the address by that of what the page shows now. Without `url` only the place in the story (`state`) has
  // changed.
  function stay(state, url = wanted?.url) {
    wanted = { state, url };
    if (!timer) write();
  }

  // Goes on to another address. The browser's Back button returns to `place`.
  function go(place, state, url) {
    if (done('replaceState', place, wanted?.url) && done('pushState', state, url)) wanted = null;
    else stay(state, url);
  }

  // A change that still waits must be made before the reader reloads the page, or follows a link.
  addEventListener('beforeunload', write);
  addEventListener('click', ({ target }) => { if (target.closest('a')) write(); });

  // The reader has used the browser's Back or Forward button.
  addEventListener('popstate', () => { wanted = null; });

  const address = { HOME, hash, isStory, stay, go };
  Object.assign(Page, { address });
})();
