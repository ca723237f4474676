// Reads the committed strings that the log lines do not show: those from before a restart, from before the page's first
// line, and of skipped lines. Each node is asked for its own strings (client/server/log_reads.rs), and only for columns
// that are in view. A read omits no-ops and writes to keys, so those entries stay unknown.
//
// A node's data may be replaced while it is stopped. So what was read applies only to one process of that node.
(() => {
  const { Page } = /** @type {any} */ (window);
  const { cluster, fold, request } = Page;
  /**
   * @typedef {import('./types.js').Entry} Entry
   * @typedef {import('./types.js').Line} Line
   * @typedef {import('./types.js').Node} Node
   * @typedef {import('./types.js').State} State
   * @typedef {import('./types.js').Tape} Tape
   */

  // The most indexes that are kept of one read, and of one process.
  const MAX_INDEXES_PER_READ = 1000;
  const MAX_INDEXES = 20000;
  const RETRY_MS = 1000;

  /** What has been read from one process of a node. */
  class ReadCache {
    /** @param {Line['reads']} [saved] */
    constructor(saved) {
      /** @type {Map<number, Entry | null>} by index; null if that entry has added no string */
      this.entries = new Map(saved?.entries);
      /** @type {number | null} the last index that the node knew to be committed; null until it has answered */
      this.committed = saved?.committed ?? null;
      // The `oldestKnownEntry` in the newest state of the process.
      this.oldestKnownEntry = '';
      this.isReading = false;
      // Describes the last read, so that the same one is not made again.
      this.lastAttempt = '';
    }

    /**
     * @param {number} from
     * @param {{entries: Entry[], next: number, committed: number}} page
     */
    add(from, { entries, next, committed }) {
      if (this.entries.size > MAX_INDEXES) this.entries.clear();

      const entriesByIndex = new Map(entries.map((entry) => [entry.i, entry]));
      const end = Math.min(next, from + MAX_INDEXES_PER_READ);
      for (let index = from; index < end; index++) this.entries.set(index, entriesByIndex.get(index) ?? null);
      this.committed = committed;
    }
  }

  class OldStrings {
    /**
     * @param {Tape} tape
     * @param {() => void} onChange is called when a read has ended
     */
    constructor(tape, onChange) {
      this.tape = tape;
      this.onChange = onChange;
      /** @type {WeakMap<Line, ReadCache>} by the `firstLine` of a process */
      this.caches = new WeakMap();
    }

    /** @param {Node} node */
    cacheOf({ firstLine }) {
      if (!firstLine) return new ReadCache();

      const cache = this.caches.get(firstLine) ?? new ReadCache(firstLine.reads);
      this.caches.set(firstLine, cache);
      return cache;
    }

    // --- Reading

    /**
     * Starts a read for each node whose row lacks a text in these columns.
     * @param {State} state at the moment that the page shows
     * @param {number[]} indexes the columns in view
     */
    readMissing(state, indexes) {
      for (const node of state.nodes) {
        const cache = this.cacheOf(node);
        const nodeNow = this.tape.head.nodes[node.id - 1];
        if (cache.isReading || nodeNow.firstLine !== node.firstLine) continue;

        if (!cluster.isObserved(nodeNow) || cluster.whyAbsent(this.tape.head, nodeNow)) {
          cache.lastAttempt = '';
          continue;
        }

        // A node that has refused a read, or had not committed the entries, is asked again after it has made progress.
        const from = firstIndexToRead(node, cache, indexes);
        const attempt = [from, nodeNow.commit, nodeNow.leader].join();
        if (from === null || attempt === cache.lastAttempt) continue;

        cache.lastAttempt = attempt;
        this.read(node, cache, from);
      }
    }

    /**
     * @param {Node} node
     * @param {ReadCache} cache
     * @param {number} from
     */
    async read(node, cache, from) {
      cache.isReading = true;
      const { ok, said: page, answer: response } = await request(`page/log/${node.id}/${from}`);
      if (ok && node.firstLine) {
        cache.add(from, page);
        // A saved page has no node to ask, but it has the lines.
        node.firstLine.reads = { entries: [...cache.entries], committed: page.committed };
      }

      // Chromium aborts its requests whenever a container starts or stops.
      if (!response) {
        await new Promise((done) => { setTimeout(done, RETRY_MS); });
        cache.lastAttempt = '';
      }

      cache.isReading = false;
      this.onChange();
    }

    // --- Using what was read

    /**
     * Returns a copy of the state in which `fold.cell` also finds the strings that were read.
     * @param {State} state at the moment that the page shows
     * @returns {State}
     */
    addTo(state) {
      for (const node of this.tape.head.nodes) this.cacheOf(node).oldestKnownEntry = oldestKnownEntry(node);

      const nodes = state.nodes.map((node) => this.addToNode(state, node));
      return { ...state, nodes: state.factsOnly ? nodes : nodes.map((node) => withEntriesOfEqualLogs(node, nodes)) };
    }

    /**
     * @param {State} state
     * @param {Node} node
     * @returns {Node}
     */
    addToNode(state, node) {
      const cache = this.cacheOf(node);
      const { entries, committed } = cache;
      if (committed === null) return node;

      // If the process has kept that entry, it has also kept all earlier ones (the Log Matching Property).
      const isUnchanged = oldestKnownEntry(node) === cache.oldestKnownEntry;
      // A read shows that its entries are committed now, but not since when.
      const isPresent = node === this.tape.head.nodes[node.id - 1];

      // If no line has shown the log, it has at least the committed entries. `commit` makes their cells solid, while
      // the table's commitIndex stays unknown (`hasCommit`).
      const copy = !node.hasLog && isUnchanged ? { ...node, first: committed + 1, commit: committed } : { ...node };

      copy.readEntry = (index) => {
        const entry = entries.get(index);
        if (!entry) return undefined;

        // At an earlier moment, the node may have had another entry at this index, which was then overwritten.
        const isSameEntry = index < copy.first
          ? index <= node.commit || isUnchanged
          : fold.cell(node, index)?.t === entry.t;
        if (!isSameEntry) return undefined;

        // A line has the exact command: a read cannot tell an `append` from an `append-to` with one string.
        const text = fold.textOf(state, index, entry.t) || entry.w;
        return { t: entry.t, w: text, isCommitted: isPresent };
      };
      return copy;
    }
  }

  /**
   * Returns the first of these indexes that has not been read, or null if the node's row needs no read.
   * @param {Node} node
   * @param {ReadCache} cache
   * @param {number[]} indexes
   */
  function firstIndexToRead(node, cache, indexes) {
    // Without a line about the log, only a read can show how long it is.
    const lastIndex = node.hasLog ? fold.end(node) : cache.committed;
    if (lastIndex === null) return indexes[0] ?? 1;

    const unread = indexes.filter((index) => index <= lastIndex && !cache.entries.has(index));
    const lacksText = unread.some((index) => !fold.cell(node, index)?.w);
    return lacksText ? unread[0] : null;
  }

  /**
   * Returns the index and term of the first entry that the node's lines show, such as `9@2`.
   * @param {Node} node
   */
  function oldestKnownEntry({ first, cells }) {
    return `${first}@${cells[0]?.t ?? '?'}`;
  }

  /**
   * Completes the old entries of a node from the nodes that have the same ones. A stopped node answers no read.
   * @param {Node} node
   * @param {Node[]} nodes
   * @returns {Node}
   */
  function withEntriesOfEqualLogs(node, nodes) {
    const peers = nodes.filter((peer) => haveSameOldEntries(node, peer));

    /** @param {number} index */
    const readEntry = (index) => {
      const isOldLogEntry = node.snap < index && index < node.first;
      const sources = isOldLogEntry ? [node, ...peers] : [node];
      return sources.map((source) => fold.cell(source, index)).find(Boolean);
    };
    return { ...node, readEntry };
  }

  /**
   * Returns true if both nodes have committed the same entry after their unknown ones. By the Log Matching Property,
   * their logs are identical up to that entry.
   * @param {Node} a
   * @param {Node} b
   */
  function haveSameOldEntries(a, b) {
    const index = Math.max(a.first, b.first);
    const term = fold.cell(a, index)?.t;
    return a.commit >= index && b.commit >= index && term !== undefined && term === fold.cell(b, index)?.t;
  }

  Object.assign(Page, { OldStrings });
})();
