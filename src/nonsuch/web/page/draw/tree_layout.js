// @ts-check
/**
 * The lanes of the blocks in a tree. The best chain is lane 0, a straight line, and so are new blocks
 * on its tip. Each other branch takes the nearest lane that is free at all its heights, and keeps it
 * if possible, so that blocks do not jump.
 *
 * @typedef {import("../store.js").Row} Block
 */

const LANES = 12; // on each side; further branches share the outermost
export const LANES_MAX = 2 * LANES + 1;

/**
 * @param {Iterable<Block>} blocks
 * @param {ReadonlyMap<string, number>} before the lanes of the last time, by block
 * @returns {Map<string, number>} lanes by block: negative above the best chain
 */
export function layOut(blocks, before) {
  const sorted = [...blocks].sort(
    (left, right) => left.height - right.height || left.at - right.at,
  );
  const heirs = heirsOf(sorted);
  /** @type {Map<string, number>} */
  const lanes = new Map();
  /** @type {Map<number, number>} the height up to which a lane is taken */
  const taken = new Map();
  for (const block of sorted) {
    if (block.best) lanes.set(block.id, 0);
    else if (heirs.branch.get(block.parent) === block.id)
      lanes.set(block.id, lanes.get(block.parent) ?? 1);
    else {
      const lane = freeLane(block, taken, before.get(block.id));
      taken.set(lane, heirs.reach.get(block.id) ?? block.height);
      lanes.set(block.id, lane);
    }
  }
  return lanes;
}

/**
 * The greatest height of each branch, and the child that continues it after a stale block or the
 * best tip: the one whose branch is highest.
 * @param {Block[]} sorted by height
 */
function heirsOf(sorted) {
  const pale = new Set(sorted.filter((block) => !block.best).map((block) => block.id));
  const tip = sorted.findLast((block) => block.best)?.id;
  /** @type {Map<string, number>} */
  const reach = new Map();
  /** @type {Map<string, string>} */
  const branch = new Map();
  for (const block of sorted.toReversed()) {
    if (block.best) continue;
    const own = Math.max(block.height, reach.get(block.id) ?? 0);
    reach.set(block.id, own);
    const isOpen = pale.has(block.parent) || block.parent === tip;
    if (!isOpen || own < (reach.get(block.parent) ?? 0)) continue;
    reach.set(block.parent, own);
    branch.set(block.parent, block.id);
  }
  return { reach, branch };
}

/** @param {Block} block @param {Map<number, number>} taken @param {number | undefined} last */
function freeLane(block, taken, last) {
  const free = (/** @type {number} */ lane) => (taken.get(lane) ?? -1) < block.height - 1;
  if (last && free(last)) return last;
  for (let away = 1; away <= LANES; away += 1) {
    if (free(away)) return away;
    if (free(-away)) return -away;
  }
  return LANES;
}
