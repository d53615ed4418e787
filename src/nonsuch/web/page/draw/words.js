// @ts-check
/** Short texts that several views share. */

import { html } from "../dom.js";
import { badge, isGone, plural, seconds, zeroBits, zeroDigits } from "../format.js";

/** A hash with its leading zeros highlighted, and its leading zero bits. @param {string} digits */
export function hash(digits, withBits = true) {
  const zeros = zeroDigits(digits);
  return html(
    "span",
    { class: "hash" },
    html("code", {}, html("span", { class: "zeros" }, digits.slice(0, zeros)), digits.slice(zeros)),
    withBits ? html("span", { class: "quiet" }, `${zeroBits(digits).toFixed(1)} bits`) : "",
  );
}

/** A node with its colour. @param {import("../colours.js").Colours} colours @param {string | null | undefined} name */
export const node = (colours, name) =>
  html(
    "span",
    { class: "node" },
    html("span", { class: `swatch ${colours.of(name)}`, "aria-hidden": "true" }),
    name || "–",
  );

/** A name in at most this many characters. Of "ADDRESS.garage", only the last part counts.
 * @param {string} name @param {number} characters */
export function fitting(name, characters) {
  if (name.length <= characters) return name;
  const last = /\.(\D[^.]*)$/.exec(name)?.[1] ?? name;
  if (last.length <= characters) return last;
  const isShort = characters < 5 || /\d$/.test(last); // "miner-1" is 1, since "mine…" is any miner
  return isShort ? badge(last) : `${last.slice(0, characters - 1)}…`;
}

/** A planned duration: "2 s", not "2.00 s". @param {number} value */
export const round = (value) => seconds(value).replace(/\.0+ /, " ");

/** The height of the best chain; -1 without one. @param {Iterable<import("../store.js").Row>} blocks */
export const bestHeight = (blocks) =>
  [...blocks].reduce((most, block) => (block.best ? Math.max(most, block.height) : most), -1);

/** A block beside the best chain is stale only if that has more work than the block's branch.
 * @param {import("../store.js").Row} block */
export const stateOf = (block) => (block.best ? "best" : block.undecided ? "undecided" : "stale");

/** The confirmations of a block at the running nodes, if these are on different branches.
 * @param {import("../store.js").Row} block @param {import("../store.js").Store} store */
export function sidesOf(block, store) {
  if (!store.totals("block").split) return "";
  const blocks = store.table("blocks");
  /** @param {import("../store.js").Row} node @returns {number | null} null if an ancestor is unknown */
  function confirmations(node) {
    let id = node.tip;
    for (let height = node.height; height > block.height; height -= 1) {
      const row = blocks.get(id);
      if (!row?.parent || row.height !== height) return null;
      id = row.parent;
    }
    return id === block.id ? node.height - block.height + 1 : 0;
  }
  const nodes = [...store.table("nodes").values()].filter((node) => node.tip && !node.lies && !isGone(node));
  const sides = [...Map.groupBy(nodes, confirmations)].flatMap(([number, [first, ...others]]) => {
    const more = others.length ? ` and ${others.length > 1 ? plural(others.length, "other") : others[0].name}` : "";
    return number === null ? [] : `${plural(number, "confirmation")} at ${first.name}${more}`;
  });
  return sides.length ? ` It has ${sides.join("; ")}.` : "";
}

/** What to wait for while there is no block. @param {import("../store.js").Row} about */
export function noBlock(about) {
  if (!about.block_seconds) return "No block yet.";
  const usual = round(about.block_seconds);
  return about.virtual
    ? `No block yet. On average, one takes ${usual} of the simulation.`
    : `No block yet. Estimate: one every ${usual}, if this machine is not busy.`;
}
