// @ts-check
/** A Stratum pool: the next block, the workers with their shares, and the blocks found. */

import { html, panel, put, say, statistics, svg, sync, table, tableLine } from "nonsuch/dom.js";
import {
  amount,
  byName,
  count,
  difficulty,
  plural,
  rate,
  seconds,
  shortId,
  whole,
} from "nonsuch/format.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { linear, wholeTicks } from "nonsuch/scale.js";
import { bars, figures, plot } from "nonsuch/draw/plot.js";
import { rates } from "nonsuch/draw/rates.js";
import { shares } from "nonsuch/draw/shares.js";
import { fitting, node } from "nonsuch/draw/words.js";
import { latest } from "./latest.js";
import { ranking } from "./ranking.js";
import { sharing } from "./sharing.js";
import { week } from "./week.js";
import { bitcoins, shortAddress, unlisted } from "./words.js";

const MARGIN = { top: 10, right: 12, bottom: 26, left: 72 };
const HEIGHT = 200;
const BARS_MOST = 12;
const BARS_LEAST = 6; // with fewer workers, the bars do not become wider
const CHARACTER_PIXELS = 7;
const LISTED = 60;

const HASHES = 2 ** 32; // for a share of difficulty 1
const DAY = 86400;
const YEAR = 365.25 * DAY;

const WORKER = [
  "Worker",
  "#Estimated hash rate",
  "#Difficulty",
  "#Shares",
  "#Stale",
  "#Refused",
  "#Best share",
  "#Last share",
  "Next block pays",
  "Why refused",
];
const BLOCK = ["#Height", "Found", "Worker", "Outcome", "#Reward", "Pays", "Hash"];

/** @type {Record<string, [string, string]>} the outcome of a block in words, and its class */
const OUTCOMES = {
  sent: ["on the way", "wide quiet"],
  won: ["won", "wide verified"],
  lost: ["lost", "wide"],
  refused: ["refused", "wide wrong"],
};

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {import("nonsuch/views.js").Part} */
export function bitcoin(page, root) {
  const { store } = page;
  const trouble = html("p", { class: "notice", hidden: true });
  const picture = latest(page);
  const summary = figures(["Blocks won", "Shares", "Best share", "A block needs"]);
  const ranks = ranking(page);
  const speeds = rates(page);
  const best = bestShares(page);
  const workers = workerTable(page);
  const blocks = blockTable(page);
  const finders = shares(page);
  const days = week(page);
  const friends = sharing(page);
  const pair = html(
    "div",
    { class: "pair" },
    panel("Estimated hash rate by worker", speeds.root),
    panel("Best shares", best.root),
  );
  const panels = [ranks, speeds, friends, best, workers, days, blocks, finders];
  const folded = statistics(summary.root, pair, workers.root, days.root, finders.root);
  root.append(trouble, ranks.root, friends.root, blocks.root, folded);
  const slow = paced(page.ask, READABLE_SECONDS, (changes) => {
    if (changes.any("bitcoin_totals", "pool_totals")) {
      const { won, trouble: why, trouble_since: since, port_closed } = store.totals("bitcoin");
      trouble.hidden = !why;
      const miners = port_closed
        ? "The pool refuses miners until a node works, so they use their fallback pool."
        : "The miners keep their jobs.";
      const text = `No answer from the Bitcoin node since ${when(since, store)}: ${why}. ${miners}`;
      say(trouble, why ? text : "");
      finders.root.hidden = !won;
      summarise(store, summary);
    }
    for (const each of panels) each.draw(changes);
  });
  return (changes, elapsed) => {
    slow(changes);
    return picture(changes, elapsed);
  };
}

/** @param {import("nonsuch/store.js").Store} store @param {import("nonsuch/draw/plot.js").Figures} tiles */
function summarise(store, tiles) {
  const all = store.totals("bitcoin");
  const { shares: accepted = 0, stale = 0, refused = 0 } = all;
  tiles.set("Shares", amount(accepted), `${amount(stale)} stale, ${amount(refused)} refused`);
  tiles.set("Blocks won", count(all.won ?? 0), `${count(all.found ?? 0)} found`);
  tiles.set("Best share", all.best ? difficulty(all.best) : "–", "its difficulty");
  if (!all.height || !all.chain) tiles.set("A block needs", "–", "no answer yet");
  else if (all.chain === "regtest") tiles.set("A block needs", "little work", "on regtest");
  else tiles.set("A block needs", difficulty(all.difficulty), "this difficulty");
}

/** The time of day, and before today also the date.
 * @param {number | null | undefined} at @param {import("nonsuch/store.js").Store} store */
function when(at, store) {
  if (at == null) return "earlier";
  const time = moment(at, store.about);
  return store.about.virtual || day(at) === day(store.now()) ? time : `${day(at)} ${time}`;
}

/** @param {number} at */
function day(at) {
  const date = new Date(at * 1000);
  const parts = [date.getFullYear(), date.getMonth() + 1, date.getDate()];
  return parts.map((part) => String(part).padStart(2, "0")).join("-");
}

/** A long duration: "14,000 years". @param {number} value */
function lasting(value) {
  if (value < 2 * DAY) return seconds(value);
  const [unit, length] = value < 2 * YEAR ? ["days", DAY] : ["years", YEAR];
  return `${count(Number((value / Number(length)).toPrecision(2)))} ${unit}`;
}

/** The best share of each worker, and the difficulty of a block: how close they came.
 * @param {import("nonsuch/views.js").Page} page */
function bestShares(page) {
  const { store, colours } = page;
  const chart = plot(page, { height: HEIGHT, margin: MARGIN });
  const group = svg("g");
  const goal = svg("path", { class: "law" });
  chart.inner.append(group, goal);
  const caption = html("p", { class: "quiet caption" });

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    const due = changes.any("workers", "nodes", "bitcoin_totals", "pool_totals");
    if (!due && !chart.resized()) return;
    const { chain, difficulty: needed } = store.totals("bitcoin");
    const block = !chain || chain === "regtest" ? 0 : needed || 0; // there, every share is far above it
    const best = [...store.table("workers")]
      .filter(([, worker]) => worker.best > 0)
      .sort(([, left], [, right]) => right.best - left.best)
      .slice(0, BARS_MOST);
    const all = [block, ...best.map(([, worker]) => worker.best)].filter((value) => value > 0);
    const powers = all.length ? all.map(Math.log10) : [0];
    const low = Math.floor(Math.min(...powers)) - 1;
    const high = Math.ceil(Math.max(...powers)) + 0.2;
    const places = Math.max(BARS_LEAST, best.length);
    const x = linear([0, places], [MARGIN.left + 4, chart.width - MARGIN.right]);
    const y = linear([low, high], [HEIGHT - MARGIN.bottom, MARGIN.top]);
    const room = x(1) - x(0);
    bars(
      group,
      HEIGHT - MARGIN.bottom,
      room * 0.7,
      best.map(([name, worker], index) => ({
        key: name,
        hue: colours.of(name),
        left: x(index + 0.15),
        top: y(Math.log10(worker.best)),
      })),
    );
    const up = block > 0 ? y(Math.log10(block)).toFixed(1) : "";
    put(goal, { d: up && `M${MARGIN.left} ${up}H${chart.width - MARGIN.right}` });
    const marks = wholeTicks(low, high, 5);
    chart.left(marks, y, (power) => difficulty(10 ** power));
    chart.bottom(
      best.map((_, index) => index),
      (index) => x(index + 0.5),
      (index) => fitting(best[index][0], Math.floor(room / CHARACTER_PIXELS)),
    );
    say(caption, whole(outlook(store)));
    const words = best.map(([name, worker]) => `${name} ${difficulty(worker.best)}`).join(", ");
    chart.describe(`Difficulty of the best share of each worker: ${words || "none yet"}.`);
  }

  return { root: html("div", {}, chart.root, caption), draw };
}

/** What a block takes. @param {import("nonsuch/store.js").Store} store */
function outlook(store) {
  const { chain, height, difficulty: block } = store.totals("bitcoin");
  const fast = store.totals("pool").rate;
  if (!height || !chain) return "The Bitcoin node has not sent a block template yet.";
  if (chain === "regtest") return "On regtest, every share is good enough for a block, so the pool sets the pace.";
  const line = `The dashed line is a block: difficulty ${difficulty(block)}.`;
  return fast > 0
    ? `${line} At the estimated hash rate, one takes ${lasting((block * HASHES) / fast)} on average.`
    : line;
}

/** What the next block pays a worker: a part to its address if miners share it, otherwise the address.
 * @param {Row} worker @param {import("nonsuch/store.js").Store} store */
function payment({ pays, reward }, store) {
  if (!pays || !store.totals("bitcoin").share_window) return pays || "–";
  return reward == null ? "–" : `${bitcoins(reward)} to ${shortAddress(pays)}`;
}

/** @param {import("nonsuch/views.js").Page} page */
function workerTable({ store, colours }) {
  const { box, body } = table("Workers", WORKER);
  const note = html("p", { class: "quiet caption" });
  const root = panel("Workers", box, note);
  const heading = /** @type {Element} */ (box.querySelectorAll("th")[WORKER.length - 1]);

  /** @param {HTMLTableRowElement} line @param {[string, Row]} row @param {boolean} hidden */
  function update(line, [name, worker], hidden) {
    const [who, ...cells] = line.cells;
    put(who.children[0].children[0], { class: `swatch ${colours.of(name)}` });
    const there = worker.miners > 1 ? ` ${plural(worker.miners, "miner")}` : "";
    say(who.children[1], worker.miners ? there : " left");
    const fast = worker.miners && store.table("nodes").get(name)?.rate;
    /** @param {number} shares of this connection, if the pool describes it */
    const now = (shares) => (worker.difficulty ? count(shares) : "–");
    const texts = [
      fast ? rate(fast) : "–",
      worker.difficulty ? difficulty(worker.difficulty) : "–",
      now(worker.shares),
      now(worker.stale),
      now(worker.refused),
      worker.best ? difficulty(worker.best) : "–",
      worker.seen ? when(worker.seen, store) : "–",
      payment(worker, store),
      worker.why || "–",
    ];
    texts.forEach((text, index) => say(cells[index], text));
    put(cells[4], { class: worker.refused ? "number wrong" : "number" });
    put(cells[7], { class: "wide", title: worker.pays });
    put(cells[8], { class: "wide", hidden });
  }

  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("workers", "nodes", "pool_totals", "bitcoin_totals")) return;
      const rows = [...store.table("workers")].sort(([left], [right]) => byName(left, right));
      const hidden = rows.every(([, worker]) => !worker.why);
      put(heading, { hidden });
      sync(
        body,
        rows,
        ([name]) => name,
        ([name]) => tableLine(WORKER, node(colours, name), html("span", { class: "quiet" })),
        (line, row) => update(line, row, hidden),
      );
      const since = `Shares are counted since each miner connected.${unlisted(store)}`;
      const isShared = store.totals("bitcoin").share_window > 0;
      const once = isShared ? " The next block pays each address only once." : "";
      say(note, store.totals("pool").miners ? `${since}${once}` : "No miner is connected.");
    },
  };
}

/** @param {import("nonsuch/views.js").Page} page */
function blockTable({ store, colours }) {
  const { box, body } = table("Blocks found, the newest first", BLOCK);
  const none = html("p", { class: "quiet" }, "No block yet.");
  const root = panel("Blocks found", box, none);

  /** @param {Row} block */
  function make(block) {
    const line = tableLine(BLOCK);
    line.cells[2].append(node(colours, block.worker));
    put(line.cells[6], { title: block.block });
    return line;
  }

  /** @param {HTMLTableRowElement} line @param {Row} block */
  function update(line, block) {
    const [height, found, who, outcome, reward, pays, hash] = line.cells;
    const [words, kind] = OUTCOMES[block.state] ?? [block.state, "wide"];
    say(height, count(block.height));
    say(found, when(block.at, store));
    put(who.children[0].children[0], { class: `swatch ${colours.of(block.worker)}` });
    say(outcome, block.why ? `${words}: ${block.why}` : words);
    put(outcome, { class: kind });
    say(reward, block.reward == null ? "–" : bitcoins(block.reward));
    say(pays, block.pays || "–");
    put(pays, { class: "wide" });
    say(hash, shortId(block.block));
  }

  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("found_blocks", "nodes")) return;
      const rows = [...store.table("found_blocks").values()].sort(
        (left, right) => (right.at ?? 0) - (left.at ?? 0) || right.height - left.height,
      );
      sync(body, rows.slice(0, LISTED), (block) => block.block, make, update);
      box.hidden = !rows.length;
      none.hidden = rows.length > 0;
    },
  };
}
