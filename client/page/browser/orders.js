// Sends the requests of the page's buttons to the web server, and shows their outcome. An *order* is such a request:
// it asks the web server to do something to the nodes, for example to inject a fault.
(() => {
  const { Page } = /** @type {any} */ (window);
  // `say(element, text)` sets the text of an element.
  const { say } = Page;

  // The beginning of the error message for a request that got no response.
  const SILENT = 'the web server does not answer';

  /**
   * @typedef {object} Result
   * @property {boolean} ok the web server has answered with a success status
   * @property {any} said the JSON of the response. If there is no response, or if it is not JSON: `{error: text}`.
   * @property {Response} [answer] the response, if there is one
   */

  /**
   * Sends a request to the web server. A failure is reported in the result, and not thrown.
   * @param {string} path
   * @param {object} [body] with a body the request is a POST, otherwise a GET
   * @returns {Promise<Result>}
   */
  async function request(path, body) {
    try {
      const headers = { 'Content-Type': 'application/json' };
      const options = body ? { method: 'POST', headers, body: JSON.stringify(body) } : undefined;
      const response = await fetch(path, options);
      const text = await response.text();
      return { ok: response.ok, said: parseResponse(text), answer: response };
    } catch (error) {
      const { message } = /** @type {Error} */ (error);
      return { ok: false, said: { error: `${SILENT} (${message})` } };
    }
  }

  /**
   * Parses the body of a response. A text that is not JSON counts as an error message.
   * @param {string} text
   */
  function parseResponse(text) {
    if (!text) return {};

    try {
      return JSON.parse(text);
    } catch {
      return { error: text };
    }
  }

  class Orders {
    /** @param {HTMLElement} outcome the element that shows the outcome of the last order */
    constructor(outcome) {
      this.outcome = outcome;
    }

    /**
     * Injects a fault into a node, and returns whether that was done.
     * @param {number} nodeId
     * @param {string} command in the syntax of `client fault`, such as `cut 2`
     */
    fault(nodeId, command) {
      return this.post('admin/fault', { node: String(nodeId), fault: command });
    }

    /**
     * Posts an order, shows its outcome, and returns whether it was done.
     * @param {string} path
     * @param {object} body
     * @param {string} progressText is shown until the response arrives
     */
    async post(path, body, progressText = '') {
      this.say(progressText);
      const { ok, said: reply } = await request(path, body);
      if (!ok) {
        this.say(reply.error || 'the request failed');
        return false;
      }

      // The request can succeed although a node has not carried out the order.
      /** @type {{node: string, done: boolean, why: string}[]} */
      const nodeResults = reply.nodes || [];
      const failures = nodeResults.filter((result) => !result.done);
      if (failures.length > 0) {
        const messages = failures.map(({ node, why }) => `${node} did nothing: ${why}`);
        this.say(messages.join('; '));
        return false;
      }

      // Without a summary, at least replace the progress text.
      if (reply.summary || progressText) this.say(reply.summary || '');
      return true;
    }

    /**
     * Replaces the shown outcome.
     * @param {string} text
     * @param {string} [code] follows the text, formatted as code
     */
    say(text, code) {
      say(this.outcome, text, code);
    }

    /** Is called when the web server answers again. Removes the message that it does not answer. */
    answered() {
      if (this.outcome.textContent?.startsWith(SILENT)) this.say('');
    }
  }

  Object.assign(Page, { Orders, SILENT, request });
})();
