// @ts-check
/** A study: a plot for each measure while it grows, and the blocks behind a point. */

import { html, put, say, sync } from "nonsuch/dom.js";
import { graph } from "./graph.js";
import { history } from "./history.js";

const CLICK =
  "Click a point to see the blocks of one of its runs. By keyboard, go there with the arrow keys, and press Enter.";

/** @type {import("nonsuch/views.js").Part} */
export function study(page, root) {
  const { store, act } = page;
  const state = html("p", { class: "quiet" });
  const graphs = html("div", { class: "pair graphs" });
  const note = html("p", { class: "quiet" });
  const blocks = history(page, play);
  const playing = html("p", { class: "playing", role: "status" });
  root.append(state, note, graphs, blocks.root, playing);
  // The nodes of a study only matter beside their blocks.
  const aside = document.querySelector("aside");
  if (aside) aside.hidden = true;
  /** @type {Map<string, ReturnType<typeof graph>>} */
  const drawn = new Map();
  let isAwaited = false; // the blocks of a point that was clicked on this page

  /** @param {number} point @param {number} run */
  async function play(point, run) {
    say(playing, "This run is being simulated …");
    const good = await act("/api/play", { point, run }, true);
    say(playing, "");
    return good;
  }

  /** @param {number} point */
  async function open(point) {
    isAwaited = true;
    if (!(await play(point, 0))) isAwaited = false;
  }

  function explain() {
    const { why_not: whyNot } = store.table("study").get("study") ?? {};
    say(note, whyNot ? `${whyNot}.` : store.table("panels").size ? CLICK : "");
  }

  /** @param {string} name */
  function make(name) {
    const one = graph(page, open);
    drawn.set(name, one);
    return one.root;
  }

  return (changes, elapsed) => {
    const { state: words = "" } = store.table("study").get("study") ?? {};
    if (changes.any("study")) {
      say(state, words);
      put(state, { hidden: !words });
    }
    if (changes.any("study", "panels")) {
      if (changes.reset || changes.any("panels"))
        sync(graphs, store.table("panels").keys(), String, make);
      explain();
    }
    const chosen = store.table("history").get("study")?.point;
    for (const [name, one] of drawn) {
      const row = store.table("panels").get(name);
      if (row) one.draw(row, changes.any("panels", "history"), chosen);
    }
    const moves = blocks.draw(changes, elapsed);
    // Only now: the answer may come before the blocks, and an empty history is too short to scroll to.
    if (isAwaited && changes.reset && chosen !== undefined) {
      isAwaited = false;
      blocks.show();
    }
    return moves;
  };
}
