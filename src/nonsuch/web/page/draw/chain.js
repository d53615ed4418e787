// @ts-check
/** A network with a chain: the block tree, the spread and finders of blocks, reorganisations. */

import { mayAct, maySteer } from "../actions.js";
import { html, panel, say, statistics, sync, table, tableLine } from "../dom.js";
import { count, median, percent, plural, seconds, shortId, whole } from "../format.js";
import { READABLE_SECONDS, paced } from "../frames.js";
import { moment } from "../moment.js";
import { figures } from "./plot.js";
import { propagation, travelled } from "./propagation.js";
import { shares } from "./shares.js";
import { transaction } from "./transaction.js";
import { byTip, tree } from "./tree.js";
import { stateOf } from "./words.js";

/** @type {import("../views.js").View} for a network without a drawing of its own */
export const PLAIN = {
  headline: ({ about }) => `${about.network}: a blockchain`,
  shows: [
    "Nodes search for blocks, and send them to each other.",
    "The block tree has all blocks. Each one contains the hash of its parent, the block before it.",
    "Two blocks with the same parent are a fork. The nodes reach consensus on one branch, and the other is stale.",
  ],
  tries: [
    [maySteer, "Cut a node off (⋯ beside its name), and reconnect it some blocks later. Which branch wins after this partition?"],
    [maySteer, "Kill a node, and restart it later. Does it get the blocks that it has missed?"],
    "Click a block to see its hash, its parent and its content.",
    "Find a dashed block in the tree. It is stale: the miners built on another block.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw: chain,
};

/**
 * @param {import("../views.js").Page} page @param {HTMLElement} root
 * @param {{hasTransactions?: boolean, remark?: string, forest?: ReturnType<typeof tree>}} [more] a form
 *   for transactions, a sentence below the finders of blocks, and a tree that the caller has made
 * @returns {import("../views.js").Draw}
 */
export function chain(page, root, { hasTransactions = false, remark = "", forest = tree(page) } = {}) {
  const { store } = page;
  // One node alone does not know how fast blocks travel, or which node found them.
  const alone = Boolean(store.about.reporter);
  const summary = figures([
    "Stale blocks",
    ...(alone ? ["Found here"] : ["Reach 50 %", "Reach 90 %"]),
  ]);
  const ask = transaction(page);
  const travel = propagation(page);
  const found = shares(page, remark);
  const undone = reorgList(page);
  const listed = blockList(page, alone);
  const pair = html(
    "div",
    { class: "pair" },
    panel("Block propagation time", travel.root),
    found.root,
  );
  page.hero.append(forest.root);
  if (hasTransactions) root.append(ask);
  root.append(listed.root, statistics(summary.root, pair, undone.root));
  const slow = paced(page.ask, READABLE_SECONDS, (changes) => {
    if (changes.any("about")) ask.hidden = !mayAct(store.about);
    if (changes.any("blocks", "nodes", "block_totals")) summarise(store, summary);
    listed.root.hidden = !store.table("blocks").size;
    pair.hidden = alone || listed.root.hidden;
    if (!alone) {
      travel.draw(changes);
      found.draw(changes);
    }
    undone.draw(changes);
    listed.draw(changes);
  });
  return (changes, elapsed) => {
    slow(changes);
    if (changes.any("nodes", "blocks", "block_totals")) {
      const { split } = store.totals("block");
      say(forest.title, whole(`Block tree${agreement(store)}${split ? `. ${split}` : ""}`));
    }
    return forest.draw(changes, elapsed);
  };
}

const BEHIND_LEAST = 3; // a node that lacks fewer blocks may just be getting them

/** How many nodes have the same tip, and which one is far behind.
 * @param {import("../store.js").Store} store */
function agreement(store) {
  const groups = [...byTip(store).values()];
  if (!groups.length || !store.table("blocks").size) return "";
  const all = groups.flat();
  const [most] = groups.sort((a, b) => b.length - a.length || b[0].height - a[0].height);
  const block = `block ${count(most[0].height)}`;
  if (all.length === 1) return `: ${all[0].name} is at ${block}`;
  if (groups.length === 1) return `: all ${plural(all.length, "node")} agree on ${block}`;
  if (most.length === 1) return `: no two nodes have the same tip`;
  const last = all.reduce((lowest, node) => (node.height < lowest.height ? node : lowest));
  const isBehind = !store.totals("block").split && most[0].height - last.height >= BEHIND_LEAST;
  const behind = isBehind ? `, and ${last.name} is at ${count(last.height)}` : "";
  return `: ${count(most.length)} of ${count(all.length)} nodes agree on ${block}${behind}`;
}

/** @param {import("../store.js").Store} store @param {import("./plot.js").Figures} tiles */
function summarise(store, tiles) {
  const { blocks = 0, stale = 0, undecided = 0 } = store.totals("block");
  tiles.set(
    "Stale blocks",
    blocks ? percent(stale / blocks) : "–",
    `${count(stale)} of ${count(blocks)}${undecided ? `, ${count(undecided)} undecided` : ""}`,
  );
  const self = store.table("nodes").get(store.about.reporter);
  if (self) {
    tiles.set("Found here", count(self.mined), `${count(self.kept)} on the best chain`);
    return;
  }
  const recent = travelled(store);
  const reached = recent.filter((block) => block.t90 != null);
  tiles.set(
    "Reach 50 %",
    seconds(median(recent.map((block) => block.t50))),
    "after a block is found",
  );
  tiles.set(
    "Reach 90 %",
    seconds(median(reached.map((block) => block.t90))),
    `median of ${recent.length}`,
  );
}

/** @param {import("../views.js").Page} page */
function reorgList({ store }) {
  const { box, body } = table("Reorganisations, the newest first", [
    "Time",
    "Node",
    "#Fork at",
    "#Blocks removed",
    "#Blocks added",
    "#New height",
  ]);
  const root = panel("Reorganisations", box);
  return {
    root,
    /** @param {import("../store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("reorgs")) return;
      const rows = [...store.table("reorgs")].reverse();
      root.hidden = !rows.length;
      sync(
        body,
        rows,
        ([key]) => key,
        ([, row]) => {
          const whole = [row.joined, row.height].map((value) => value + (row.further ?? 0));
          const numbers = [row.fork_height, row.left, ...whole].map((value) =>
            html("td", { class: "number" }, String(value)),
          );
          return html(
            "tr",
            {},
            html("td", {}, moment(row.at, store.about)),
            html("td", {}, row.node),
            ...numbers,
          );
        },
      );
    },
  };
}

const LISTED = 25;

/**
 * The newest part of the tree, as a table.
 * @param {import("../views.js").Page} page @param {boolean} alone
 */
function blockList(page, alone) {
  const { store } = page;
  const heads = ["#Height", "Block", "Parent", "Miner", "Chain", "#Seen by", "#Reach 50 %", "#Reach 90 %"];
  const shown = heads.slice(0, alone ? 5 : heads.length);
  const { box, body } = table("The newest blocks", shown);
  const root = panel("Blocks", box);
  root.classList.add("block-list");

  function show() {
    const rows = [...store.table("blocks").values()].sort(
      (left, right) => right.height - left.height || right.at - left.at,
    );
    sync(
      body,
      rows.slice(0, LISTED),
      (block) => block.id,
      () => tableLine(shown),
      (row, block) => {
        const texts = [
          block.height,
          shortId(block.id),
          shortId(block.parent),
          block.miner || "–",
          stateOf(block),
          block.seen,
          seconds(block.t50),
          seconds(block.t90),
        ];
        [...row.children].forEach((cell, index) => say(cell, String(texts[index])));
      },
    );
  }

  return {
    root,
    draw: (/** @type {import("../store.js").Changes} */ changes) =>
      void (changes.any("blocks") && show()),
  };
}
