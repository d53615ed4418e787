// @ts-check
/** What the dashboard shows and says of a study. */

import { study } from "./study.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Study: measured, with theory beside it",
  shows: [
    "Each point is the result of many simulated runs, with its 95 % confidence interval.",
    "The lines are the theory. By chance, about one interval in twenty misses an exact theory.",
    "Behind each point are the blocks of its runs.",
  ],
  tries: [
    "Click a point: the page shows the blocks of one of its runs.",
    "Click “Next fork” there, and see which branch became stale.",
    "Copy the command below the blocks. It shows the same run again.",
  ],
  draw: study,
  isLinked: (store) => store.table("links").size > 0,
};
