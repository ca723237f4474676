// The timeline at the foot of the page: a band with the colour of each term, marks for elections, appends, faults and
// crashes, and a slider over them.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { MARK, termColor } = Page;

  /** @typedef {{top: number, flags: number}} Row */

  class Timeline {
    /**
     * @param {HTMLCanvasElement} canvas
     * @param {HTMLInputElement} slider
     * @param {(row: Row) => void} look the slider was moved to this row of the ladder
     */
    constructor(canvas, slider, look) {
      this.canvas = canvas;
      this.slider = slider;
      /** @type {Row[]} */
      this.rows = [];
      this.timer = 0;
      let held = false;
      slider.addEventListener('input', () => {
        held = true;
        const row = this.rows[Number(slider.value)];
        if (row) look(row);
      });
      slider.addEventListener('change', () => { held = false; });
      this.isHeld = () => held && document.activeElement === slider;
    }

    /**
     * @param {Row[]} rows
     * @param {number} at the row that is shown
     * @param {string} words the same for a screen reader
     */
    show(rows, at, words) {
      this.rows = rows;
      this.slider.max = String(Math.max(0, rows.length - 1));
      if (!this.isHeld()) this.slider.value = String(at);
      this.slider.setAttribute('aria-valuetext', words);
      if (!this.timer) this.timer = window.setTimeout(() => { this.timer = 0; this.paint(); }, 200);
    }

    paint() {
      const { canvas, rows } = this;
      const [width, height] = [canvas.clientWidth, canvas.clientHeight];
      if (!width) return;
      const scale = devicePixelRatio || 1;
      canvas.width = width * scale;
      canvas.height = height * scale;
      const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
      pen.scale(scale, scale);
      const style = getComputedStyle(document.documentElement);
      const color = (/** @type {string} */ name) => style.getPropertyValue(name).trim();
      const bands = Array.from({ length: 8 }, (_, n) => color(`--band${n}`));
      const per = rows.length / width;
      /** @type {(x: number, name: string, top: number, high: number) => void} */
      const mark = (x, name, top, high) => { pen.fillStyle = color(name); pen.fillRect(x, top, Math.max(1.5, 1 / per), high); };
      for (let x = 0; x < width; x++) {
        const from = Math.floor(x * per);
        const to = Math.max(from + 1, Math.floor((x + 1) * per));
        if (from >= rows.length) break;
        const part = rows.slice(from, to);
        const { top } = part[part.length - 1];
        pen.fillStyle = top ? bands[termColor(top)] : color('--line');
        pen.fillRect(x, 8, 1.2, height - 16);
        // If a row is wider than a pixel, only its first pixel gets the marks.
        if (per < 1 && x > 0 && Math.floor((x - 1) * per) === from) continue;
        const flags = part.reduce((all, row) => all | row.flags, 0);
        if (flags & MARK.append) mark(x, '--ink', height - 8, 4);
        if (flags & MARK.election) mark(x, '--warn', 2, 6);
        if (flags & MARK.leader) mark(x, '--ink', 0, 8);
        if (flags & (MARK.fault | MARK.crash)) mark(x, '--bad', height - 8, 8);
      }
    }
  }

  Object.assign(Page, { Timeline });
})();
