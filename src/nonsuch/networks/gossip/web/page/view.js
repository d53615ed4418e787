// @ts-check
/** What the dashboard shows and says of miners that gossip. */

import { maySteer } from "nonsuch/actions.js";
import { chain } from "nonsuch/draw/chain.js";
import { lossSlider } from "./loss.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Gossip: a chain by datagrams",
  shows: [
    "Miners search for blocks, and send each block that they find to the others.",
    "The block tree has all blocks. Each one names the block before it.",
    "If two blocks follow the same one, the branch with more work wins, and the other is stale.",
  ],
  tries: [
    [maySteer, "Cut a miner off (⋯ beside its name) for some blocks. Which branch wins then?"],
    [maySteer, "Set “Messages lost” to 50 %. Do more blocks become stale?"],
    [maySteer, "Kill a miner, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its time and its finder.",
    "Find a pale block in the tree. It is stale: the others went on behind another one.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw: (page, root) =>
    chain(page, root, { remark: "Block 0 does not count: only one node searches it." }),
  controls: lossSlider,
};
