// @ts-check
/** What the dashboard shows and says of a race. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { race } from "./race.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Race: many nodes, one winner",
  shows: [
    "All nodes get the same text, and each searches for its nonce. The first one wins.",
    "The winner writes the race into the ledger, which all nodes share.",
    "The others stop as soon as they see that entry: their bars turn pale.",
  ],
  tries: [
    [mayAct, "Send a transaction: a new race begins."],
    [maySteer, "Kill a node during a race. Another one wins."],
    [maySteer, "Freeze a node (⋯ beside its name), and resume it after a race. Does it know the winner?"],
    "Compare the shortest and the longest search in the ledger. The difference is luck.",
    "Count the wins of each node. Equally fast nodes win about equally often.",
    "Find two races for the same text. The nonce is the same, but not always the winner.",
  ],
  draw: race,
  middle: "ledger",
};
