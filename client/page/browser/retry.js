// If the script or the style sheet does not load, this says so and requests it again. The web server puts this file
// into the markup, so it needs no request of its own. After a change, update `RETRY_HASH` in client/page/browser.rs.
(() => {
  const NOTICE = 'The page has not loaded completely. It tries again.';
  const MAX_PAUSE = 32000;

  /** @param {number} pause milliseconds until the next check. It doubles, so a slow download can finish. */
  function check(pause) {
    const hasStyle = getComputedStyle(document.documentElement).getPropertyValue('--ink') !== '';
    const hasScript = 'Page' in window;
    const notice = document.getElementById('loading');
    if (notice) notice.textContent = hasStyle && hasScript ? '' : NOTICE;
    if (hasStyle && hasScript) return;
    // With a new address the browser does not wait for the earlier request.
    const again = `?${Date.now()}`;
    let missing = Number(!hasStyle) + Number(!hasScript);
    const onload = () => { if (--missing === 0) notice?.replaceChildren(); };
    if (!hasStyle) {
      const link = Object.assign(document.createElement('link'), { rel: 'stylesheet', href: `page/page.css${again}`, onload });
      document.querySelector('link[rel=stylesheet]')?.replaceWith(link);
    }
    if (!hasScript) document.head.append(Object.assign(document.createElement('script'), { src: `page/page.js${again}`, onload }));
    setTimeout(check, pause, Math.min(2 * pause, MAX_PAUSE));
  }

  setTimeout(check, 2000, 2000);
})();
