// @ts-check
/** What the dashboard shows and says of a Bitcoin pool. */

import { maySteer } from "nonsuch/actions.js";
import { bitcoin } from "./bitcoin.js";
import { reorganiseButton } from "./reorganise.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: (store) =>
    `Bitcoin: each block pays ${store.totals("bitcoin").share_window > 0 ? "all miners" : "its finder"}`,
  shows: [
    "The pool gets a block template from a Bitcoin node, and all miners search for its nonce.",
    "A share is a hash that meets an easier target than a block needs. It proves a miner’s work.",
    "The row of blocks is the end of the blockchain, with the miner that found each block.",
  ],
  tries: [
    [maySteer, "Click “Reorganise the chain”: the finders of the last blocks lose their rewards."],
    [maySteer, "Kill the node. The miners keep their jobs for six minutes; then the pool refuses them."],
    [maySteer, "Make a miner cheat (⋯ beside its name): the pool refuses its invalid shares, and says why."],
    "Open “Statistics”, and compare the best shares. Luck decides, but a faster miner has more tries.",
    "Compare the shares of the miners with their hash rates. At the same difficulty, twice the hash rate gives twice the shares.",
    "Find a stale share: it came after the pool had the next block.",
  ],
  draw: bitcoin,
  controls: reorganiseButton,
  servers: ["node"],
  coloured: ["workers"], // those that have left are no nodes
  connected: (store) => store.totals("pool").miners,
};
