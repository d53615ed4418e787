// @ts-check
/** The dashboard's words for the tiny chain. Without `draw`, the page draws the tree of blocks. */

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Tiny: a chain in a hundred lines",
  shows: ["Each miner searches for the next block, and sends it to its neighbours."],
  tries: ["Click a block to see its finder."],
};
