// The tabs Requests (`do`), Faults (`break`), Play and Save (`keep`). Each has a pane, and one pane is open.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { onPlainKey } = Page;
  const NAMES = ['do', 'break', 'play', 'keep'];
  const tab = (/** @type {string} */ name) => /** @type {HTMLElement} */ (document.getElementById(`tab-${name}`));
  const pane = (/** @type {string} */ name) => /** @type {HTMLElement} */ (document.getElementById(`pane-${name}`));

  /** @param {string} chosen */
  function choose(chosen) {
    for (const name of NAMES) {
      const on = name === chosen;
      tab(name).setAttribute('aria-selected', String(on));
      tab(name).tabIndex = on ? 0 : -1;
      pane(name).hidden = !on;
    }
  }

  /**
   * Shows these tabs alone. If the open one is not among them, the first of them opens.
   * @param {string[]} names
   */
  function offer(names) {
    for (const name of NAMES) tab(name).hidden = !names.includes(name);
    if (!names.some((name) => tab(name).getAttribute('aria-selected') === 'true')) choose(names[0]);
  }

  for (const name of NAMES) {
    tab(name).addEventListener('click', () => choose(name));
    onPlainKey(tab(name), (event) => {
      const by = ['ArrowLeft', '', 'ArrowRight'].indexOf(event.key) - 1;
      if (by < -1 || !by) return;
      event.preventDefault();
      event.stopPropagation();
      const offered = NAMES.filter((one) => !tab(one).hidden);
      const next = offered[(offered.indexOf(name) + by + offered.length) % offered.length];
      choose(next);
      tab(next).focus();
    });
  }

  const tabs = { offer };
  Object.assign(Page, { tabs });
})();
