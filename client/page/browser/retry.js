// If the page's script or style sheet does not load, this shows a notice and requests the file again. The web server
// puts this file into the markup, so it needs no request of its own. The Content-Security-Policy allows this inline
// script by its hash: after a change, update `RETRY_HASH` in client/page/browser.rs, or the browser will not run it.
(() => {
  const NOTICE = 'The page has not loaded completely. It tries again.';
  // The pause between two checks doubles up to a limit, so that a slow download can finish.
  const FIRST_PAUSE_MS = 2000;
  const MAX_PAUSE_MS = 32000;

  /** @param {number} pauseMs the time until the next check, if one is needed */
  function retryUntilLoaded(pauseMs) {
    // The style sheet defines the variable `--ink`, and the script defines the global object `Page`.
    const hasStyle = getComputedStyle(document.documentElement).getPropertyValue('--ink') !== '';
    const hasScript = 'Page' in window;
    if (hasStyle && hasScript) {
      showNotice('');
      return;
    }

    showNotice(NOTICE);
    const downloads = [];
    if (!hasStyle) downloads.push(requestStyle());
    if (!hasScript) downloads.push(requestScript());
    // Clear the notice as soon as the files arrive. Check again in any case, because a download may fail or hang.
    Promise.all(downloads).then(() => showNotice(''));

    const nextPauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
    setTimeout(() => retryUntilLoaded(nextPauseMs), pauseMs);
  }

  /** @param {string} text */
  function showNotice(text) {
    const notice = document.getElementById('loading');
    if (notice) notice.textContent = text;
  }

  function requestStyle() {
    const link = document.createElement('link');
    link.rel = 'stylesheet';
    link.href = withNewQuery('page/page.css');
    document.querySelector('link[rel=stylesheet]')?.replaceWith(link);
    return whenLoaded(link);
  }

  function requestScript() {
    const script = document.createElement('script');
    script.src = withNewQuery('page/page.js');
    document.head.append(script);
    return whenLoaded(script);
  }

  /**
   * With a new address, the browser does not wait for the earlier request.
   * @param {string} path
   */
  function withNewQuery(path) {
    return `${path}?${Date.now()}`;
  }

  /**
   * Returns a promise that resolves when the element has loaded its file. If that fails, the promise stays pending.
   * @param {HTMLElement} element
   */
  function whenLoaded(element) {
    return new Promise((resolve) => {
      element.onload = resolve;
    });
  }

  setTimeout(() => retryUntilLoaded(FIRST_PAUSE_MS), FIRST_PAUSE_MS);
})();
