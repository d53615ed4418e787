// @ts-check
/** What the dashboard shows and says of a contest. */

import { maySteer } from "nonsuch/actions.js";
import { contest } from "./contest.js";

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Contest: a class mines, in any language",
  shows: [
    "Programs search for blocks: texts whose hashes begin with many zero bits.",
    "Each person has one row. “By luck” says how many blocks more or fewer luck explains.",
    "The coloured blocks are the end of the blockchain, with the people who found them. Stale blocks are below it.",
  ],
  tries: [
    [maySteer, "Kill the contest, and restart it: all points are still there."],
    [({ join }) => Boolean(join), "Type the command beside the table in a terminal, and then HELP."],
    "Click your name: your row stays on top.",
    "Compare two people: is the difference of their blocks larger than what luck explains?",
    "Watch the column “By luck”. Does it grow as fast as the number of blocks?",
  ],
  draw: contest,
  servers: ["pool"], // The role of the contest on its own page.
  coloured: ["people"],
};
