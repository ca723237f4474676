// Plays stories without a web server. The page then holds the program `client`, compiled to WebAssembly: it reads a
// story from its standard input, and writes the run, as the server would answer, to its standard output. Only
// `.ci/playground` puts this into a page.
(() => {
  const { Page } = /** @type {any} */ (window);
  // Runs the program to its end, and returns what it wrote. The program asks for things by WASI, preview 1. It gets its
  // arguments, its input and output, and random numbers, but no files, no network and no clock. This function runs in a
  // worker, which knows nothing else of this file.
  function run({ program, words, input }) {
    const [NO_SUCH_FILE, NOT_HERE] = [8, 52];
    const coder = new TextEncoder();
    const given = words.map((word) => coder.encode(`${word}\0`));
    const written = { 1: '', 2: '' };
    const readers = { 1: new TextDecoder(), 2: new TextDecoder() };
    const ended = new Error('ended');
    let left = coder.encode(input);
    let memory = null;
    const length = (parts) => parts.reduce((sum, part) => sum + part.length, 0);
    const put = (at, number) => new DataView(memory.buffer).setUint32(at, number, true);
    const get = (at) => new DataView(memory.buffer).getUint32(at, true);
    // The parts of the program's memory that a WASI call names: a list of addresses, each with a length.
    const places = (at, count) => Array.from({ length: count }, (_, n) => new Uint8Array(memory.buffer, get(at + 8 * n), get(at + 8 * n + 4)));
    // Each call returns an error code. `undefined` becomes 0, which means success.
    const calls = {
      args_sizes_get(count, size) { put(count, given.length); put(size, length(given)); },
      args_get(list, at) { for (const word of given) { put(list, at); new Uint8Array(memory.buffer).set(word, at); list += 4; at += word.length; } },
      environ_sizes_get(count, size) { put(count, 0); put(size, 0); },
      fd_prestat_get: () => NO_SUCH_FILE,
      fd_read(file, at, count, size) {
        const before = left.length;
        for (const place of places(at, count)) { place.set(left.subarray(0, place.length)); left = left.subarray(place.length); }
        put(size, before - left.length);
      },
      fd_write(file, at, count, size) {
        const parts = places(at, count);
        for (const part of parts) written[file] += readers[file].decode(part, { stream: true });
        put(size, length(parts));
      },
      random_get(at, count) { crypto.getRandomValues(new Uint8Array(memory.buffer, at, count)); },
      proc_exit() { throw ended; },
    };
    const system = new Proxy(calls, { get: (_, name) => calls[name] || (() => NOT_HERE) });
    // Some compilers also import calls for threads, from `env`.
    const { exports } = new WebAssembly.Instance(program, { wasi_snapshot_preview1: system, env: system });
    memory = exports.memory;
    try { exports._start(); } catch (bug) { if (bug !== ended) return { wrong: written[2].trim() || bug.message }; }
    return { printed: written[1], wrong: written[2].trim() };
  }

  async function unpack() {
    if (!globalThis.WebAssembly || !globalThis.DecompressionStream) throw new Error('this page needs a browser from 2024 or later');
    const packed = Uint8Array.from(atob(document.getElementById('core').textContent), (char) => char.charCodeAt(0));
    const unpacked = new Blob([packed]).stream().pipeThrough(new DecompressionStream('gzip'));
    return WebAssembly.compile(await new Response(unpacked).arrayBuffer());
  }

  // How long a story may take, in milliseconds.
  const PATIENCE = 30000;

  // Runs a job in a worker of its own, which cannot stop the page and ends when its time is over.
  async function apart(job) {
    const place = URL.createObjectURL(new Blob([`onmessage = ({ data }) => postMessage((${run})(data));`], { type: 'text/javascript' }));
    const worker = new Worker(place);
    try {
      return await new Promise((done, failed) => {
        worker.onmessage = ({ data }) => done(data);
        worker.onerror = ({ message }) => failed(new Error(message || 'this browser cannot start a web worker'));
        setTimeout(() => failed(new Error(`the story takes longer than ${PATIENCE / 1000} s`)), PATIENCE);
        worker.postMessage(job);
      });
    } finally {
      worker.terminate();
      URL.revokeObjectURL(place);
    }
  }

  let program = null;

  // Returns what `client` prints for these arguments and this input.
  async function core(words, input) {
    if (!program) program = unpack();
    const { printed, wrong } = await apart({ program: await program, words, input });
    if (!printed) throw new Error(`the program in this file has failed: ${wrong}`);
    return printed;
  }

  Object.assign(Page, { core });
})();
