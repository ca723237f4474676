// Sends the requests of the buttons to the web server, and shows what went wrong.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { say } = Page;
  const SILENT = 'the web server does not answer';

  /**
   * @param {string} path
   * @param {object} [body] with a body the request is a POST
   * @returns {Promise<{ok: boolean, said: any, answer?: Response}>} `said`: the JSON of the answer, or {error}
   */
  async function request(path, body) {
    try {
      const answer = await fetch(path, body && { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
      const text = await answer.text();
      let said = {};
      try { said = text ? JSON.parse(text) : {}; } catch { said = { error: text }; }
      return { ok: answer.ok, said, answer };
    } catch (error) {
      return { ok: false, said: { error: `${SILENT} (${/** @type {Error} */ (error).message})` } };
    }
  }

  class Orders {
    /** @param {HTMLElement} outcome shows the result */
    constructor(outcome) { this.outcome = outcome; }

    /** @param {string} text @param {string} [code] */
    say(text, code) { say(this.outcome, text, code); }

    // The web server answers again: removes the message that it does not.
    answered() { if (this.outcome.textContent?.startsWith(SILENT)) this.say(''); }

    /**
     * Posts an order, and returns whether it was done.
     * @param {string} path
     * @param {object} body
     * @param {string} meanwhile the text until the answer comes
     */
    async post(path, body, meanwhile = '') {
      this.say(meanwhile);
      const { ok, said } = await request(path, body);
      /** @type {{node: string, done: boolean, why: string}[]} */
      const nodes = said.nodes || [];
      const failed = nodes.filter((row) => !row.done).map((row) => `${row.node} did nothing: ${row.why}`);
      if (!ok) this.say(said.error || 'the request failed');
      else if (failed.length) this.say(failed.join('; '));
      else if (said.output || meanwhile) this.say(said.summary || said.output || '');
      return ok && !failed.length;
    }

    /** @param {number} node @param {string} words as in `client fault` */
    fault(node, words) { return this.post('admin/fault', { node: String(node), fault: words }); }
  }

  Object.assign(Page, { Orders, SILENT, request });
})();
