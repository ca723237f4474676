// The news of a run: the lines that are new on the web server. The page asks for them again and again.
(() => {
  const { Page } = /** @type {any} */ (window);
  // The pause between an answer and the next request, and how long an answer may take to begin, in milliseconds.
  const PAUSE = 200;
  const PATIENCE = 5000;

  // What is new after `place`, where the last answer ended; null if no answer comes. The server answers at once, and
  // keeps no connection open: a browser has six of them for all its pages of one server.
  /** @returns {Promise<any>} */
  async function askNews(place = '') {
    const end = new AbortController();
    let limit = setTimeout(() => end.abort(), PATIENCE);
    try {
      const answer = await fetch('page/news', { headers: { 'Last-Event-ID': place }, signal: end.signal });
      clearTimeout(limit);
      // Much news takes its time on a slow link.
      limit = setTimeout(() => end.abort(), 12 * PATIENCE);
      return answer.ok ? await answer.json() : null;
    } catch {
      return null;
    } finally {
      clearTimeout(limit);
    }
  }

  /**
   * Asks again and again. A replay ends with its last line.
   * @param {(news: any) => void} hear called with each answer
   * @param {() => void} miss called after each question without one
   */
  async function followNews(hear, miss) {
    let news = null;
    let place = '';
    while (!news || news.source === 'live' || news.more) {
      news = await askNews(place);
      if (news) {
        place = news.place;
        try { hear(news); } catch (error) { reportError(error); }
      } else {
        miss();
      }
      const pause = !news ? 1000 : news.more ? 0 : PAUSE;
      await new Promise((done) => { setTimeout(done, pause); });
    }
  }

  Object.assign(Page, { askNews, followNews });
})();
