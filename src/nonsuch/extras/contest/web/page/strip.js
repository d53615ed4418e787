// @ts-check
/** The last blocks with their finders' names, the branches that have lost, and the news of an attack. */

import { html, put, say, sync } from "nonsuch/dom.js";
import { known, tree } from "nonsuch/draw/tree.js";
import { plural } from "nonsuch/format.js";
import { nameOf } from "./people.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

const NEWS_SECONDS = 8;

/** One column for each height: the block of the chain, and below it one that has lost.
 * @param {import("nonsuch/views.js").Page} page */
export function strip({ store, colours }) {
  const root = html("ol", { class: "strip", "aria-label": "The last blocks, the newest first" });

  /** @param {Row} block @param {boolean} isFirst of its branch */
  function make({ best, height, undecided }, isFirst) {
    const label = best ? String(height) : `${isFirst ? "↳ " : ""}${undecided ? "undecided" : "stale"}`;
    return html(best ? "p" : "del", {}, html("span", {}, label), html("b"));
  }

  function draw() {
    const lost = store.table("lost_blocks");
    const beside = new Map([...lost.values()].map((block) => [block.height, block]));
    const { task, finished } = store.totals("contest");
    put(root, { class: `strip${task === "attack" ? " forked" : ""}`, hidden: Boolean(finished) });
    sync(
      root,
      [...store.table("blocks").values()].sort((left, right) => right.height - left.height),
      ({ id }) => id,
      () => html("li"),
      (item, block) =>
        sync(
          item,
          beside.has(block.height) ? [block, /** @type {Row} */ (beside.get(block.height))] : [block],
          ({ id, undecided }) => `${id} ${undecided}`,
          (each) => make(each, !lost.has(each.parent)),
          (box, { miner }) => {
            put(box, { class: colours.of(miner) });
            say(box.children[1], nameOf(store, miner));
          },
        ),
    );
  }

  return { root, draw };
}

/** The same blocks as the page's large picture. @param {import("nonsuch/views.js").Page} page */
export function largeChain(page) {
  const { store } = page;
  const tables = ["blocks", "lost_blocks"];
  const chain = tree(page, {
    ...known(store),
    tables,
    isLarge: true,
    blocks: () => new Map(tables.flatMap((name) => [...store.table(name)])),
    words: ({ height, miner }) => `Block ${height}, found by ${nameOf(store, miner)}.`,
  });
  say(chain.title, "Each block on the chain gives points to the player that has found it");
  page.hero.append(chain.root);
  return chain;
}

/** Says for some seconds who has replaced blocks. It lies over the page's first line, so nothing moves.
 * @param {import("nonsuch/views.js").Page} page */
export function attackNews({ store }) {
  const root = html("p", { class: "attack-news", role: "status", hidden: true });

  function draw() {
    const [attack] = store.table("attacks").values();
    root.hidden = !attack || store.now() - attack.at > NEWS_SECONDS * (store.about.speed ?? 1);
    if (root.hidden) return;
    say(root, `Attack! ${nameOf(store, attack.word)} has replaced ${plural(attack.blocks, "block")}.`);
  }

  return { root, draw };
}
