// @ts-check
/**
 * Finds the first valid nonce, with all processors of the device. Each worker tries a short range,
 * and then takes the next one. So the answer is the same as that of `nonsuch solve`.
 *
 * @typedef {object} Puzzle
 * @property {Uint8Array} prefix the bytes before the nonce
 * @property {10 | 256} base how the nonce is written: in decimal digits, or in eight bytes
 * @property {string} target the highest valid hash
 */

import "./sha256.js";
import "./hashing.js";

/** @type {{hash: (bytes: Iterable<number>) => string, hashWith: (puzzle: Puzzle, nonce: number) => string,
 *   scan: (puzzle: Puzzle, start: number, stop: number) => number}} */
export const { hash, hashWith, scan } = /** @type {any} */ (self).hashing;

const RANGE = 2 ** 14; // some hundredths of a second, after which a search can stop
const WORKERS_MAX = 16;

// They start with the page, so that it also works if the server ends.
let workers = startAll();
/** @type {Promise<unknown>} */
let last = Promise.resolve();

/**
 * The first nonce from `start` on with a valid hash, or null if the search was stopped. Rejects if
 * the workers cannot start.
 * @param {Puzzle} puzzle @param {number} start @param {AbortSignal} signal
 * @param {(tried: number) => void} tell how many hashes were tried since the last call
 * @returns {Promise<number | null>}
 */
export function search(puzzle, start, signal, tell) {
  const found = last.then(() => searchAll(puzzle, start, signal, tell));
  last = found.catch(() => {}); // the workers do one search at a time
  return found;
}

/** @type {typeof search} */
async function searchAll(puzzle, start, signal, tell) {
  let next = start;
  let best = Infinity;

  /** @param {Worker} worker */
  async function work(worker) {
    while (next < best && !signal.aborted) {
      const from = next;
      next += RANGE;
      const found = await ask(worker, { puzzle, start: from, stop: from + RANGE });
      best = Math.min(best, found);
      tell(Math.min(RANGE, found + 1 - from));
    }
  }

  try {
    await Promise.all((await workers).map(work));
  } catch (error) {
    workers = startAll();
    throw error;
  }
  return signal.aborted ? null : best;
}

function startAll() {
  const count = Math.min(WORKERS_MAX, navigator.hardwareConcurrency || 2);
  const all = Promise.all(Array.from({ length: count }, start));
  all.catch(() => {}); // the next search tells it
  return all;
}

/** @returns {Promise<Worker>} */
function start() {
  return new Promise((resolve, reject) => {
    const worker = new Worker("learn/worker.js");
    worker.onmessage = () => resolve(worker);
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error("no worker starts"));
    };
  });
}

/** @param {Worker} worker @param {{puzzle: Puzzle, start: number, stop: number}} range @returns {Promise<number>} */
const ask = (worker, range) =>
  new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = (event) => reject(new Error(event.message));
    worker.postMessage(range);
  });
