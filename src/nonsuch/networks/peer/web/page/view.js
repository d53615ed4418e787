// @ts-check
/** What the dashboard shows and says of peers. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { chain } from "nonsuch/draw/chain.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Peers: a blockchain with transactions",
  shows: [
    "Peers relay transactions, keep them in their mempools, and mine blocks that contain them.",
    "The circles in the block tree show the tip of each peer: the last block of its chain.",
    "Two blocks with the same parent are a fork. The nodes reach consensus by the longest-chain rule: the branch with the most work wins, and the other is stale.",
  ],
  tries: [
    [mayAct, "Send some transactions. The peers mine a block as soon as their mempool has five."],
    [maySteer, "Cut a peer off (⋯ beside its name), and reconnect it some blocks later. Which branch wins after this partition?"],
    [maySteer, "Kill a peer, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its confirmations, and how many peers know it.",
    "Find a pale block in the tree. It is stale: the miners built on another block.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw: (page, root) => chain(page, root, { hasTransactions: true }),
};
