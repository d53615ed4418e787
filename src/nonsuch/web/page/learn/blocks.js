// @ts-check
/**
 * The rules of the lesson, which are those of the commands. A block is one of the gossip network: its
 * hash is that of its data, its parent's hash and eight bytes of nonce (`networks/gossip`).
 *
 * @typedef {import("./search.js").Puzzle} Puzzle
 * @typedef {{data: string, nonce: number}} Block
 * @typedef {{id: string, parent: string, hasProof: boolean, isValid: boolean, puzzle: Puzzle}} Link
 *   a block in its chain; `hasProof` says that its own hash meets the target
 */

import { hashWith, search } from "./search.js";

export const ROOT = "0".repeat(64); // the parent of the first block

const encoder = new TextEncoder();

/** The bytes of a text. @param {string} text */
export const bytesOf = (text) => encoder.encode(text);

/** The highest hash that begins with so many zeros. @param {number} zeros */
const target = (zeros) => "0".repeat(zeros) + "f".repeat(64 - zeros);

/** The expected number of hashes for a nonce. @param {number} zeros */
export const workOf = (zeros) => 16 ** zeros;

/** A text, and behind it the nonce in decimal digits. @param {string} text @param {number} zeros @returns {Puzzle} */
export const textPuzzle = (text, zeros) => ({
  prefix: bytesOf(text),
  base: 10,
  target: target(zeros),
});

/** @param {string} data @param {string} parent @param {number} zeros @returns {Puzzle} */
function blockPuzzle(data, parent, zeros) {
  const pairs = parent.match(/../g) ?? [];
  const prefix = Uint8Array.from([...bytesOf(data), ...pairs.map((pair) => parseInt(pair, 16))]);
  return { prefix, base: 256, target: target(zeros) };
}

/**
 * Blocks as a chain. Each block names the hash of the one before it, and is valid if its own hash is
 * low enough and its parent is valid.
 * @param {Block[]} blocks @param {number} zeros @returns {Link[]}
 */
export function linked(blocks, zeros) {
  let parent = ROOT;
  let isValid = true;
  return blocks.map(({ data, nonce }) => {
    const puzzle = blockPuzzle(data, parent, zeros);
    const id = hashWith(puzzle, nonce);
    const hasProof = id <= puzzle.target;
    isValid &&= hasProof;
    const link = { id, parent, hasProof, isValid, puzzle };
    parent = id;
    return link;
  });
}

/** How many blocks from the first on are valid. @param {Link[]} links */
export const validCount = (links) => links.filter(({ isValid }) => isValid).length;

/**
 * Find a nonce for each invalid block, the first one first.
 * @param {Block[]} blocks @param {number} zeros @param {AbortSignal} signal
 * @param {(tried: number) => void} tell @param {(blocks: Block[]) => void} show after each block
 */
export async function mine(blocks, zeros, signal, tell, show) {
  for (let index = 0; index < blocks.length; index++) {
    const link = linked(blocks, zeros)[index];
    if (link.isValid) continue;
    const nonce = await search(link.puzzle, 0, signal, tell);
    if (nonce === null) return;
    blocks = blocks.with(index, { ...blocks[index], nonce });
    show(blocks);
  }
}
