// @ts-check
/** The blocks of one run of a study: who found them, when, and which were kept secret. */

import { Colours } from "nonsuch/colours.js";
import { html, put, say, sync, table, tableLine } from "nonsuch/dom.js";
import { seconds, shortId } from "nonsuch/format.js";
import { READABLE_SECONDS, motion, paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { figures } from "nonsuch/draw/plot.js";
import { shares } from "nonsuch/draw/shares.js";
import { known, tree } from "nonsuch/draw/tree.js";
import { stateOf } from "nonsuch/draw/words.js";

const HEADS = ["#Found at", "#Height", "Block", "Parent", "Miner", "Chain", "Secret"];

/** Only miners with a strategy of their own have a colour. If there are none, all have one. */
class Sides extends Colours {
  /** @param {import("nonsuch/views.js").Page} page */
  constructor({ store, colours }) {
    super();
    this.store = store;
    this.all = colours;
  }

  /** @override @param {string | null | undefined} name */
  of(name) {
    const { plotters = [] } = this.store.table("history").get("study") ?? {};
    if (!plotters.length) return this.all.of(name);
    const place = plotters.indexOf(name);
    return place < 0 ? "hue hue-none" : `hue hue-${place + 1}`;
  }
}

/**
 * @param {import("nonsuch/views.js").Page} page
 * @param {(point: number, run: number) => Promise<boolean>} play
 */
export function history(page, play) {
  const { store } = page;
  const own = { ...page, colours: new Sides(page) };
  const forest = tree(own, { ...known(store), legend: () => legendOf(row()?.plotters ?? []) });
  say(forest.title, "Block tree");
  const found = shares(own);
  const list = blockList(store);
  const title = html("h2", { tabindex: -1 });
  const facts = html("p", { class: "quiet" });
  const results = html("div");
  const command = html("code");
  const row = () => store.table("history").get("study");
  const button = (/** @type {string} */ text, /** @type {() => void} */ click) =>
    html("button", { type: "button", click }, text);
  const before = button("Previous run", () => play(row()?.point, row()?.run - 1));
  const steps = html(
    "div",
    { class: "steps" },
    before,
    button("Next run", () => play(row()?.point, row()?.run + 1)),
    button("Previous fork", () => walk(-1)),
    button("Next fork", () => walk(1)),
  );
  const repeat = html("div", { class: "repeat quiet" }, "This command shows it again:", command);
  const blocks = html("section", { class: "panel" }, forest.root);
  const root = html(
    "div",
    { class: "history", hidden: true },
    html("section", { class: "panel" }, title, facts, steps, repeat),
    blocks,
    results,
    html("div", { class: "pair" }, found.root, element("told")),
    element("links"),
    list.root,
  );
  forest.root.after(element("replay"));
  let fork = -1; // the height of the fork that was looked at

  /** Select the first block of the next branch that was given up. @param {number} step */
  function walk(step) {
    const rows = store.table("blocks");
    const forks = [...rows.values()]
      .filter((block) => !block.best && rows.get(block.parent)?.best)
      .sort((left, right) => step * (left.height - right.height));
    const next = forks.find((block) => step * (block.height - fork) > 0) ?? forks[0];
    if (!next) return;
    fork = next.height;
    forest.select(next.id, true);
  }

  function describe() {
    const now = row();
    root.hidden = !now;
    if (!now) return;
    say(title, `The blocks behind a point: ${now.name}`);
    say(
      facts,
      `The first ${now.blocks} blocks of the run with seed ${now.seed}, simulated with the miners of nonsuch gossip.`,
    );
    put(before, { disabled: !now.run });
    say(command, now.command);
    const tiles = figures(Object.keys(now.measures));
    for (const [name, value] of Object.entries(now.measures))
      tiles.set(name, value, allRuns(name, now.point));
    results.replaceChildren(tiles.root);
  }

  /** What the point has over all runs. @param {string} name @param {number} point */
  function allRuns(name, point) {
    const one = [...store.table("panels").values()].find((each) => each.title === name);
    const mark = one?.marks.find((/** @type {any} */ each) => each.point === point);
    return mark ? `${mark.value} in all runs` : "in these blocks";
  }

  const slow = paced(page.ask, READABLE_SECONDS, (changes) => {
    found.draw(changes);
    list.draw(changes);
  });

  return {
    root,
    /** Go there, after a point was clicked. */
    show: () => {
      root.hidden = false;
      root.scrollIntoView({ behavior: motion() ? "smooth" : "auto", block: "start" });
      title.focus({ preventScroll: true });
    },
    /** @type {import("nonsuch/views.js").Draw} */
    draw: (changes, elapsed) => {
      if (changes.any("history")) describe();
      if (root.hidden) return false;
      slow(changes);
      return forest.draw(changes, elapsed);
    },
  };
}

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string[]} plotters */
function legendOf(plotters) {
  const stale = "Pale blocks are not on the best chain.";
  return plotters.length ? `Round blocks were kept secret at first. ${stale}` : stale;
}

/** The tree in words; made only while it is open. @param {import("nonsuch/store.js").Store} store */
function blockList(store) {
  const { box, body } = table("All blocks, the first one first", HEADS);
  const root = html(
    "details",
    { class: "panel", toggle: () => show() },
    html("summary", {}, "All blocks as a table"),
    box,
  );

  function show() {
    if (!root.open) return;
    const rows = [...store.table("blocks").values()].sort((left, right) => left.at - right.at);
    sync(
      body,
      rows,
      (block) => block.id,
      () => tableLine(HEADS),
      (line, block) => {
        const texts = [
          moment(block.at, store.about),
          block.height,
          shortId(block.id),
          shortId(block.parent),
          block.miner || "–",
          stateOf(block),
          block.secret
            ? "still"
            : block.sent == null
              ? ""
              : `for ${seconds(block.sent - block.at)}`,
        ];
        [...line.children].forEach((cell, index) => say(cell, String(texts[index])));
      },
    );
  }

  return {
    root,
    draw: (/** @type {import("nonsuch/store.js").Changes} */ changes) =>
      void (changes.any("blocks") && show()),
  };
}
