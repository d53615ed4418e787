// @ts-check
/** What the dashboard shows and says of a coordinator. */

import { maySteer } from "nonsuch/actions.js";
import { coordinator } from "./coordinator.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Coordinator: sends headers, receives answers",
  shows: [
    "A coordinator sends the header of the next block to all agents.",
    "Each agent searches for its nonce, and the first correct answer ends the round.",
    "A stale answer meets the target, but came after the first one.",
  ],
  tries: [
    [maySteer, "Kill an agent. The rounds go on without it."],
    [maySteer, "Freeze an agent (⋯ beside its name), and resume it after some rounds. What becomes of its answer?"],
    [maySteer, "Kill the coordinator, and restart it: it continues with the chain that it had."],
    "Compare the times of the rounds. Most are short, and few are very long: that is luck.",
    "Open “Statistics”, and find the agent with the most accepted answers. Is it the fastest one, too?",
    "Count the stale answers. With shorter rounds, more answers come too late.",
  ],
  draw: coordinator,
  connected: (store) => store.totals("round").agents,
};
