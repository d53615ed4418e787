// @ts-check
/** What the dashboard shows and says of peers. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { chain } from "nonsuch/draw/chain.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Peers: a chain with transactions",
  shows: [
    "Peers pass transactions on, put them into blocks, and mine these.",
    "The circles in the block tree show which block each peer has as its last one.",
    "If two blocks follow the same one, the branch with more work wins, and the other is stale.",
  ],
  tries: [
    [mayAct, "Send some transactions. The peers mine a block as soon as five wait."],
    [maySteer, "Cut a peer off (⋯ beside its name) for some blocks. Which branch wins then?"],
    [maySteer, "Kill a peer, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its time, and how many peers know it.",
    "Find a pale block in the tree. It is stale: the others went on behind another one.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw: (page, root) => chain(page, root, { hasTransactions: true }),
};
