// @ts-check
/**
 * The student mines a changed chain again, block by block: one search, and what all have achieved.
 *
 * @typedef {import("./blocks.js").Link} Link
 * @typedef {import("./chain.js").State} State
 * @typedef {{id: string, parent: string, hashes: number}} Found a block that the student has mined
 */

import { linked, validCount } from "./blocks.js";
import { search } from "./search.js";

/** Mine one block, even if its parent is invalid: the student should see why that does not help.
 * @param {import("./lesson.js").Lesson<State>} lesson @param {number} place */
export function mineBlock(lesson, place) {
  const { blocks, zeros, found, spent } = lesson.state;
  lesson.run(async (signal, tell, show) => {
    const nonce = await search(linked(blocks, zeros)[place].puzzle, 0, signal, tell);
    if (nonce === null) return;
    const mined = blocks.with(place, { ...blocks[place], nonce });
    const { id, parent } = linked(mined, zeros)[place];
    const hashes = nonce + 1;
    show({
      blocks: mined,
      found: found.with(place, { id, parent, hashes }),
      spent: spent + hashes,
      last: place,
    });
  });
}

/** What became of the student's work on a block. @param {Found | null} found @param {Link} link */
export function outcomeOf(found, link) {
  if (link.isValid) return found?.id === link.id ? "useful" : null;
  if (link.hasProof) return "early";
  return found && found.parent !== link.parent ? "lost" : null;
}

/** The student's hashes that are in no valid block. @param {State} state @param {Link[]} links */
export const wastedOf = ({ found, spent }, links) =>
  found.reduce(
    (rest, each, at) => (each && outcomeOf(each, links[at]) === "useful" ? rest - each.hashes : rest),
    spent,
  );

/** The name of the sentence that says what to do next. @param {State} state @param {Link[]} links */
export function adviceOn({ found, last }, links) {
  const valid = validCount(links);
  if (valid === links.length) return last === null ? "allValid" : "repaired";
  if (last === null) return valid < links.length - 1 ? "broken" : "brokenLast";
  if (last > valid) return "early";
  return outcomeOf(found[valid], links[valid]) === "lost" ? "again" : "next";
}
