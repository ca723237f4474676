// The alert at the top of the page: no news comes from the web server, or a script has failed. The page goes on.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { say } = Page;

  class Alert {
    /**
     * @param {HTMLElement} box
     * @param {() => void} change the alert has another text now, or none
     */
    constructor(box, change) {
      this.box = box;
      this.change = change;
      this.silence = '';
      this.failure = '';
      addEventListener('error', ({ error }) => { if (error) this.fail(error.message); });
      addEventListener('unhandledrejection', ({ reason }) => this.fail(reason && reason.message ? reason.message : reason));
    }

    /**
     * No news comes.
     * @param {string} since the time of the last line, or ''
     */
    miss(since) { this.set('silence', `Connection to the cluster lost${since && ` after ${since}`}. Reconnecting…`); }

    /** @param {string} why */
    fail(why) { this.set('failure', `Part of the page may be missing because of an error: ${why}. Reload the page.`); }

    /**
     * If there are both, the silence is shown.
     * @param {'silence' | 'failure'} kind
     * @param {string} words '' if it is over
     */
    set(kind, words) {
      if (this[kind] === words) return;
      this[kind] = words;
      const shown = this.silence || this.failure;
      say(this.box, shown);
      this.box.hidden = !shown;
      this.change();
    }
  }

  Object.assign(Page, { Alert });
})();
