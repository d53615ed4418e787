// @ts-check
/** What the dashboard shows and says of miners that gossip. */

import { maySteer } from "nonsuch/actions.js";
import { chain } from "nonsuch/draw/chain.js";
import { known, tree } from "nonsuch/draw/tree.js";
import { lossSlider } from "./loss.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Gossip: a blockchain over UDP",
  shows: [
    "Miners search for blocks, and send each block that they find to the others.",
    "The block tree has all blocks. Each one contains the hash of its parent, the block before it.",
    "Two blocks with the same parent are a fork. The nodes reach consensus by the longest-chain rule: the branch with the most work wins, and the other is stale.",
  ],
  tries: [
    [maySteer, "Cut a miner off (⋯ beside its name), and reconnect it some blocks later. Which branch wins after this partition?"],
    [maySteer, "Set “Packet loss” to 50 %. Do more blocks become stale?"],
    [maySteer, "Kill a miner, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its miner and its confirmations.",
    "Find a dashed block in the tree. It is stale: the miners built on another block.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw: (page, root) => {
    const who = page.store.about.reporter ? "a miner that was started with the word “genesis”" : "node-1";
    const empty = () => `No block yet. Only ${who} mines the genesis block. All others wait for it.`;
    const forest = tree(page, { ...known(page.store), empty });
    return chain(page, root, { forest, remark: "Block 0 does not count: only one node searches it." });
  },
  note: ({ own, state, searching, tip, lies }) =>
    own && ["up", "cut"].includes(state) && !searching && !tip && !lies ? "It waits for the genesis block." : "",
  controls: lossSlider,
};
