// Chooses the columns that the table of the logs (logs.js) shows, and their widths. Each log index has a column.
(() => {
  const { Page } = /** @type {any} */ (window);
  /**
   * The place to which the reader has paged: `index` is the first or the last column in view.
   * @typedef {{index: number, side: 'first' | 'last'}} Anchor
   */

  /**
   * @typedef {object} Table
   * @property {number} lastIndex of the longest log
   * @property {number} room the width that the columns may take, in pixels
   * @property {number} fill the width up to which they are stretched
   * @property {(index: number) => number} widthOf the least width of a column
   */

  const MIN_COLUMNS = 2;
  const MAX_COLUMNS = 24;
  const MAX_STRETCH = 2;
  const CELL_PADDING_PX = 4;
  // The widths of the buttons for older and newer entries.
  const OLDER_PX = 54;
  const NEWER_PX = 30;

  /**
   * Returns as many columns as fit. Without an anchor, these are the newest.
   * @param {Table} table
   * @param {Anchor | null} anchor
   * @returns {{indexes: number[], widths: number[]}}
   */
  function chooseColumns(table, anchor) {
    const { lastIndex, room, fill, widthOf } = table;

    let indexes = indexesAt(anchor, Math.min(lastIndex, MAX_COLUMNS), lastIndex);
    const leastWidths = new Map(indexes.map((index) => [index, widthOf(index)]));
    const widths = () => indexes.map((index) => leastWidths.get(index) ?? 0);
    while (indexes.length > MIN_COLUMNS && sum(widths()) + margins(indexes, lastIndex) > room) {
      indexes = indexesAt(anchor, indexes.length - 1, lastIndex);
    }

    const stretch = clamp((fill - margins(indexes, lastIndex)) / sum(widths()), 1, MAX_STRETCH);
    return { indexes, widths: widths().map((width) => Math.floor(width * stretch)) };
  }

  /**
   * Returns `count` consecutive indexes at the anchor. Near an end of the log, they extend beyond the anchor.
   * @param {Anchor | null} anchor
   * @param {number} count
   * @param {number} lastIndex
   */
  function indexesAt(anchor, count, lastIndex) {
    const { index, side } = anchor ?? { index: lastIndex, side: 'last' };
    const first = clamp(side === 'first' ? index : index - count + 1, 1, lastIndex - count + 1);
    return Array.from({ length: count }, (_, offset) => first + offset);
  }

  /**
   * Returns the width of the padding and the buttons around these columns.
   * @param {number[]} indexes
   * @param {number} lastIndex
   */
  function margins(indexes, lastIndex) {
    const older = indexes.includes(1) ? 0 : OLDER_PX;
    const newer = indexes.includes(lastIndex) ? 0 : NEWER_PX;
    return older + indexes.length * CELL_PADDING_PX + newer;
  }

  /**
   * Returns the anchor for the columns after this index. It is null if the newest columns include the next index, so
   * that the table follows the log again.
   * @param {Table} table
   * @param {number} index
   * @returns {Anchor | null}
   */
  function anchorAfter(table, index) {
    const isLastPage = chooseColumns(table, null).indexes.includes(index + 1);
    return isLastPage ? null : { index: index + 1, side: 'first' };
  }

  /** @param {number[]} numbers */
  function sum(numbers) {
    return numbers.reduce((total, number) => total + number, 0);
  }

  /**
   * @param {number} value
   * @param {number} min
   * @param {number} max
   */
  function clamp(value, min, max) {
    return Math.max(min, Math.min(value, max));
  }

  Object.assign(Page, { anchorAfter, chooseColumns });
})();
