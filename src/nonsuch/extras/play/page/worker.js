// @ts-check
/**
 * Downloads Python, and runs `play/tab.py` in it. `python.js` is the other end.
 *
 * The large files are packed with gzip and unpacked here. So they are small on any file server, and
 * the types that it gives them do not matter.
 *
 * @typedef {{name: string, bytes: number}} Packed
 */

const PACKAGES = "/lib/python/";
const PRINTED_CHARACTERS_MAX = 20_000;
const STALLED_SECONDS = 60;
const UNABLE = "This browser cannot run Python: update it, allow WebAssembly, or use another browser.";

/** Python counts as busy if it has not let this worker run for so long. */
const BUSY_MS = 300;
/** Pyodide asks for an interrupt very often, and the clock is slow: only every so many asks read it. */
const ASKS = 500;

/** @param {Record<string, Packed>} files @returns {Promise<Record<string, ArrayBuffer>>} */
async function download(files) {
  const total = Object.values(files).reduce((sum, { bytes }) => sum + bytes, 0);
  let loaded = 0;
  const stalled = () => fail(`its download has stood still for ${STALLED_SECONDS} s`);
  let timer = setTimeout(stalled, STALLED_SECONDS * 1000);
  const counted = () =>
    new TransformStream({
      transform(chunk, onward) {
        loaded += chunk.length;
        postMessage({ loaded: loaded / total });
        clearTimeout(timer);
        timer = setTimeout(stalled, STALLED_SECONDS * 1000);
        onward.enqueue(chunk);
      },
    });
  const all = Object.entries(files).map(async ([key, { name }]) => {
    const { ok, status, body } = await fetch(name);
    if (!ok || !body) throw new Error(`the server answers ${status} for ${name}`);
    const unpacked = body.pipeThrough(counted()).pipeThrough(new DecompressionStream("gzip"));
    const bytes = await new Response(unpacked).arrayBuffer().catch(() => null);
    if (!bytes) throw new Error(`${name} is incomplete or damaged`);
    return [key, bytes];
  });
  return Object.fromEntries(await Promise.all(all).finally(() => clearTimeout(timer)));
}

/** @param {ArrayBuffer} script */
const imported = (script) => import(URL.createObjectURL(new Blob([script], { type: "text/javascript" })));

/** Write the files of an archive: a line of JSON with their names and sizes, then their bytes.
 * @param {any} system Emscripten's @param {ArrayBuffer} buffer */
function unpack(system, buffer) {
  const archive = new Uint8Array(buffer);
  let at = archive.indexOf("\n".charCodeAt(0)) + 1;
  const sizes = JSON.parse(new TextDecoder().decode(archive.subarray(0, at)));
  for (const [name, size] of Object.entries(sizes)) {
    system.mkdirTree(PACKAGES + name.replace(/[^/]*$/, ""));
    system.writeFile(PACKAGES + name, archive.subarray(at, (at += size)), { canOwn: true });
  }
}

/** @param {Record<string, Packed>} files */
async function load(files) {
  const fetched = await download(files);
  // Pyodide fetches two of the files by itself, and has no option that takes their bytes.
  const network = fetch;
  globalThis.fetch = (url) => {
    const bytes = fetched[String(url).replace(/.*\//, "")];
    return Promise.resolve(new Response(bytes, { headers: { "content-type": "application/wasm" } }));
  };
  // If the browser refuses the code, Pyodide only writes a warning and waits for ever.
  const instantiate = WebAssembly.instantiateStreaming;
  WebAssembly.instantiateStreaming = (...all) => {
    const made = instantiate(...all);
    made.catch((error) => (error instanceof WebAssembly.CompileError ? refuse() : fail(error)));
    return made;
  };
  const { loadPyodide } = await imported(fetched["pyodide.mjs"]);
  const pyodide = await loadPyodide({
    indexURL: new URL(".", location.href).href,
    createPyodideModule: (await imported(fetched["pyodide.asm.mjs"])).default,
    lockFileContents: decoder.decode(fetched["pyodide-lock.json"]),
    env: { PYTHONPATH: PACKAGES, PYTHONUNBUFFERED: "1" },
    fsInit: (/** @type {unknown} */ system) => unpack(system, fetched.packages),
    stdin: () => null,
  });
  globalThis.fetch = network;
  pyodide.setStdout({ write: print });
  pyodide.setStderr({ write: print });
  const send = (/** @type {string} */ event) => postMessage({ event });
  const ended = (/** @type {string} */ answer) => postMessage({ ended: JSON.parse(answer) });
  const module = pyodide.pyimport("nonsuch.extras.play.tab");
  module.take_interrupts();
  return { pyodide, tab: module.Tab(send, ended) };
}

const decoder = new TextDecoder();
let printed = "";

/** A loop that prints must not flood the page, so the text is sent now and then. @param {Uint8Array} bytes */
function print(bytes) {
  printed = (printed + decoder.decode(bytes, { stream: true })).slice(-PRINTED_CHARACTERS_MAX);
  return bytes.length;
}

/** When this worker has last run anything but Python. */
let free = performance.now();
let seconds = 0;

/** @param {number} busy seconds for which Python has not returned */
function report(busy) {
  if (printed || busy !== seconds) postMessage({ busy, printed });
  [printed, seconds] = ["", busy];
}

setInterval(() => {
  free = performance.now();
  report(0);
}, BUSY_MS / 3);

/** Whether the page has not yet revoked the address of this blob. @param {string} address */
function exists(address) {
  try {
    const request = new XMLHttpRequest();
    request.open("GET", address, false);
    request.send();
    return request.status === 200;
  } catch {
    return false;
  }
}

/**
 * What Pyodide reads to learn of an interrupt. A busy worker gets no message, and memory that it shares
 * with the page would need headers from the server. But it can ask whether a blob still exists.
 * @param {string} permit the address of a blob, which the page revokes to stop Python
 */
function interrupts(permit) {
  const SIGINT = 2;
  let [asks, asked] = [0, 0];
  return {
    get 0() {
      if (++asks % ASKS) return 0;
      const now = performance.now();
      if (now - Math.max(free, asked) < BUSY_MS) return 0;
      asked = now;
      report(Math.floor((now - free) / 1000));
      return exists(permit) ? 0 : SIGINT;
    },
    set 0(_value) {
      // Pyodide clears what it has read
    },
  };
}

/** @type {Awaited<ReturnType<typeof load>>} */
let python;

/** @param {{files?: Record<string, Packed>, id?: number, call: string, values?: string[], permit?: string}} order */
async function obey({ files, id, call, values = [], permit }) {
  if (files) {
    if (!globalThis.WebAssembly || !globalThis.DecompressionStream) return refuse();
    python = await load(files);
    return postMessage({ id, answer: { status: 200 } });
  }
  if (call === "start") {
    printed = "";
    postMessage({ begun: true });
  }
  if (permit) python.pyodide.setInterruptBuffer(exists(permit) ? interrupts(permit) : undefined);
  const answer = await python.tab[call](...values);
  if (id) postMessage({ id, answer: JSON.parse(answer) });
}

/** @param {unknown} error */
const fail = (error) => postMessage({ failed: `Python has failed (${error}). Try it again.` });
const refuse = () => postMessage({ failed: UNABLE });

onmessage = ({ data }) => obey(data).catch(fail);
// Pyodide cannot go on after some errors, such as an overflow of the browser's stack.
onunhandledrejection = ({ reason }) => reason?.pyodide_fatal_error && fail(reason);
addEventListener("error", (event) => {
  event.preventDefault();
  if (event.error?.pyodide_fatal_error) fail(event.error);
});
