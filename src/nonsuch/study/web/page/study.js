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
  root.append(state, graphs, note, blocks.root);
  // The nodes of a study only matter beside their blocks.
  const aside = document.querySelector("aside");
  if (aside) aside.hidden = true;
  /** @type {Map<string, ReturnType<typeof graph>>} */
  const drawn = new Map();

  /** @param {number} point @param {number} run */
  async function play(point, run) {
    say(note, "The miners play this run …");
    const good = await act("/api/play", { point, run }, true);
    explain();
    return good;
  }

  /** @param {number} point */
  async function open(point) {
    if (await play(point, 0)) blocks.show();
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
    return blocks.draw(changes, elapsed);
  };
}
