// Gives each term its colour. page.css defines the colours, as the classes `t0` to `t7`.
(() => {
  const { Page } = /** @type {any} */ (window);
  const HUE_COUNT = 7;

  /**
   * Returns the number of a term's colour. Colour 0 is grey, like a stopped node, so only term 0 gets it.
   * @param {number} term
   */
  function termColor(term) {
    return term === 0 ? 0 : 1 + ((term - 1) % HUE_COUNT);
  }

  Object.assign(Page, { termColor });
})();
