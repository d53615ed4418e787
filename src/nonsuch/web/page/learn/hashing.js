// @ts-check
/**
 * Hashes bytes and tries nonces, with `compress` of `sha256.js`. The server generates that script
 * from the same SHA-256 as the code of its own searches (`search/browser/javascript.py`).
 *
 * The page imports this file, and its workers load it as a plain script, because many browsers in
 * use have no module workers. So it exports nothing: its functions are in `self.hashing`.
 *
 * @typedef {import("./search.js").Puzzle} Puzzle
 */
"use strict";
{
  const { compress, initialState } = /** @type {any} */ (self);

  // Each block has words of its own: the state before it, the message, and the state after it.
  const MESSAGE = 8;
  const AFTER = 24;
  const WORDS = 32;

  const NONCE_BYTES = 8;

  /** The blocks of a message with its padding (FIPS 180-4, section 5.1.1). @param {number[]} bytes */
  function blocksOf(bytes) {
    const count = Math.ceil((bytes.length + 9) / 64);
    const view = new DataView(new ArrayBuffer(64 * count));
    bytes.forEach((byte, place) => view.setUint8(place, byte));
    view.setUint8(bytes.length, 0x80);
    view.setUint32(view.byteLength - 4, 8 * bytes.length);
    const blocks = Array.from({ length: count }, (_, block) => {
      const words = new Int32Array(WORDS);
      for (let word = 0; word < 16; word++)
        words[MESSAGE + word] = view.getInt32(64 * block + 4 * word);
      return words;
    });
    blocks[0].set(initialState);
    return blocks;
  }

  /** Hash the blocks in [from, to). @param {Int32Array[]} blocks @param {number} from @param {number} to */
  function run(blocks, from, to) {
    for (let index = from; index < to; index++) {
      const block = blocks[index];
      compress(block);
      const next = blocks[index + 1];
      if (next) for (let word = 0; word < MESSAGE; word++) next[word] = block[AFTER + word];
    }
  }

  /** @param {Int32Array[]} blocks */
  const digitsOf = (blocks) =>
    Array.from(blocks[blocks.length - 1].subarray(AFTER), (word) =>
      (word >>> 0).toString(16).padStart(8, "0"),
    ).join("");

  /** @param {number} nonce @param {number} base @returns {number[]} */
  function encode(nonce, base) {
    if (base === 10) return Array.from(String(nonce), (digit) => digit.charCodeAt(0));
    const bytes = [];
    for (let left = nonce; bytes.length < NONCE_BYTES; left = Math.floor(left / 256))
      bytes.unshift(left % 256);
    return bytes;
  }

  /** SHA-256 as 64 hex digits. @param {Iterable<number>} bytes */
  function hash(bytes) {
    const blocks = blocksOf([...bytes]);
    run(blocks, 0, blocks.length);
    return digitsOf(blocks);
  }

  /** The hash of a nonce. @param {Puzzle} puzzle @param {number} nonce */
  const hashWith = ({ prefix, base }, nonce) => hash([...prefix, ...encode(nonce, base)]);

  /**
   * The first nonce in [start, stop) with a valid hash, or Infinity.
   * @param {Puzzle} puzzle @param {number} start @param {number} stop
   */
  function scan({ prefix, base, target }, start, stop) {
    const limit = parseInt(target.slice(0, 8), 16);
    const [low, high] = base === 10 ? [48, 57] : [0, 255];
    const first = prefix.length >> 6; // the block in which the nonce begins
    for (let nonce = start; nonce < stop;) {
      // Nonces with the same number of digits have the same layout.
      const digits = encode(nonce, base);
      const blocks = blocksOf([...prefix, ...digits]);
      const end = base === 10 ? Math.min(stop, 10 ** digits.length) : stop;
      const last = blocks[blocks.length - 1];
      run(blocks, 0, first);
      for (; nonce < end; nonce++) {
        run(blocks, first, blocks.length);
        if (last[AFTER] >>> 0 <= limit && digitsOf(blocks) <= target) return nonce;
        for (let place = digits.length - 1; place >= 0; place--) {
          const wraps = digits[place] === high;
          const change = wraps ? low - high : 1;
          const byte = prefix.length + place;
          digits[place] += change;
          blocks[byte >> 6][MESSAGE + ((byte >> 2) & 15)] += change << (24 - 8 * (byte & 3));
          if (!wraps) break;
        }
      }
    }
    return Infinity;
  }

  Object.assign(self, { hashing: { hash, hashWith, scan } });
}
