// @ts-check
/**
 * The rules of the last page. All peers mine, each side with its part of the speed, and slowly enough
 * to follow. The others believe the valid chain with the most work, and of equal ones that which they
 * saw first, as `chain/tree.py` does.
 *
 * @typedef {import("./blocks.js").Block} Block
 * @typedef {object} State
 * @property {number} zeros
 * @property {number} share of the speed that the third peer has, in per cent
 * @property {Block[]} ours the chain of the two honest peers
 * @property {Block[]} theirs the chain of the third one
 * @property {boolean} [hasWon] whether the others have taken the chain of the third one
 * @property {number} [raced] the share with which the last block was mined
 * @property {boolean} [isEasier] whether the page before has more zeros than a race can have
 */

import { linked, validCount, workOf } from "./blocks.js";
import { writeBlock } from "./chain.js";
import { scan } from "./search.js";

export const BLOCKS_MAX = 50;
export const RACE_ZEROS_MAX = 4; // 164,000 hashes a second; a link with more zeros gets slower blocks
const BEHIND_MAX = 10; // blocks, after which the third peer gives up
const STEP_MS = 50;
const BLOCK_MS = 400; // mean time until any peer finds a block

/** Mine until the race is over or stopped. @param {() => State} now the present state
 * @param {string} data of new blocks @param {AbortSignal} signal @param {(changes: Partial<State>) => void} show */
export async function race(now, data, signal, show) {
  const { zeros } = now();
  const hashes = (workOf(Math.min(zeros, RACE_ZEROS_MAX)) * STEP_MS) / BLOCK_MS;
  const [mineOurs, mineTheirs] = [miner(data, zeros), miner(data, zeros)];
  while (!signal.aborted && !situation(now()).isOver) {
    const { share, ours, theirs } = now();
    // Rounded at random: with one zero, a step has only two hashes.
    const part = Math.floor((hashes * share) / 100 + Math.random());
    const mined = { ours: mineOurs(ours, hashes - part), theirs: mineTheirs(theirs, part) };
    if (mined.ours !== ours || mined.theirs !== theirs)
      show(agreed({ ...now(), ...mined, raced: share }));
    await new Promise((done) => setTimeout(done, STEP_MS));
  }
}

/** Where to begin. From 0 on, each race would go like the one before it. */
const anyNonce = () => Math.floor(Math.random() * 2 ** 32);

/**
 * A miner for one chain. It finds a nonce for the first invalid block, and then adds new ones.
 * @param {string} data @param {number} zeros
 * @returns {(blocks: Block[], hashes: number) => Block[]} try so many nonces more
 */
export function miner(data, zeros) {
  let next = anyNonce();
  return (blocks, hashes) => {
    while (hashes > 0) {
      const place = validCount(linked(blocks, zeros));
      const wanted = place < blocks.length ? blocks : [...blocks, { data, nonce: 0 }];
      const nonce = scan(linked(wanted, zeros)[place].puzzle, next, next + hashes);
      if (nonce === Infinity) {
        next += hashes;
        break;
      }
      hashes -= nonce + 1 - next;
      next = anyNonce();
      blocks = wanted.map((block, at) => (at === place ? { ...block, nonce } : block));
    }
    return blocks;
  };
}

/** The chains after the peers have heard of each other's. @param {State} state @returns {State} */
export function agreed(state) {
  const { zeros, ours, theirs } = state;
  const valid = validCount(linked(theirs, zeros));
  if (valid > validCount(linked(ours, zeros)))
    return { ...state, ours: theirs.slice(0, valid), hasWon: true };
  // The third peer goes on from a longer chain only if its own blocks are in it.
  const isIncluded = theirs.every(
    (block, place) => ours[place] && writeBlock(block) === writeBlock(ours[place]),
  );
  return isIncluded ? { ...state, theirs: ours } : state;
}

/** How many blocks the third peer must still mine to have as many as the others. @param {State} state */
export const behindOf = ({ zeros, ours, theirs }) =>
  ours.length - validCount(linked(theirs, zeros));

/**
 * Whether anything is still open, and the name of the sentence that says whom the others believe.
 * @param {State} state @returns {{name: string, isOver: boolean}}
 */
export function situation(state) {
  const { ours, theirs, share, raced = share, hasWon } = state;
  const behind = behindOf(state);
  const isSame =
    ours.length === theirs.length && ours.every((block, place) => block === theirs[place]);
  if (isSame) return { name: hasWon ? "won" : "same", isOver: true };
  if (behind >= BEHIND_MAX || ours.length >= BLOCKS_MAX)
    return { name: raced < 50 ? "lost" : "unlucky", isOver: true };
  const isValid = validCount(linked(theirs, state.zeros)) === theirs.length;
  return { name: !isValid ? "invalid" : behind ? "less" : "equal", isOver: false };
}

/**
 * The probability that a chain which is `behind` ever becomes the longer one, if its miner has this
 * `share` of the speed (Nakamoto 2008, section 11).
 * @param {number} share @param {number} behind in blocks
 */
export const chanceOf = (share, behind) =>
  share > 0.5 ? 1 : Math.min(1, (share / (1 - share)) ** (behind + 1));
