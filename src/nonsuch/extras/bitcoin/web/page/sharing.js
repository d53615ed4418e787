// @ts-check
/**
 * How miners share the next block. The upper edge is the window with the last work of the pool, and
 * the lower edge is the reward. Each address has a band from its work to its part of the reward.
 */

import { html, panel, put, say, svg, sync } from "nonsuch/dom.js";
import { byName, percent } from "nonsuch/format.js";
import { linear } from "nonsuch/scale.js";
import { fillLegend, legend, plot } from "nonsuch/draw/plot.js";
import { bitcoins, shortAddress } from "./words.js";

const MARGIN = { top: 8, right: 12, bottom: 8, left: 84 };
const HEIGHT = 120;
const EDGE = 24; // height of the work, and of the reward
const RAISED = "⁰¹²³⁴⁵⁶⁷⁸⁹";

/** @typedef {{address: string, hue: string, part: number, reward: number}} Share */

/** @param {import("nonsuch/views.js").Page} page */
export function sharing(page) {
  const { store } = page;
  const chart = plot(page, { height: HEIGHT, margin: MARGIN });
  const frame = svg("path", { class: "law ground" });
  const bands = svg("g", { class: "apart" });
  chart.inner.append(frame, bands);
  const names = legend();
  const caption = html("p", { class: "quiet caption" });
  const root = panel("How the next block is shared", chart.root, names, caption);
  root.hidden = true;

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("shared_parts", "bitcoin_totals", "workers") && !chart.resized()) return;
    const { share_window: hashes = 0, share_filled: filled = 0 } = store.totals("bitcoin");
    const list = parts(page);
    root.hidden = !hashes || !list.length;
    if (root.hidden) return;
    const x = linear([0, 1], [MARGIN.left, chart.width - MARGIN.right]);
    const reward = list.reduce((sum, each) => sum + each.reward, 0) || 1;
    const [top, bottom] = [MARGIN.top, HEIGHT - MARGIN.bottom];
    put(frame, { d: `M${x(0)} ${top}H${x(1)}V${top + EDGE}H${x(0)}Z` });
    let [work, paid] = [0, 0];
    const shapes = new Map(
      list.map((each) => {
        const upper = [work * filled, (work + each.part) * filled].map(x);
        const lower = [paid, paid + each.reward / reward].map(x);
        work += each.part;
        paid += each.reward / reward;
        return [each.address, band(upper, lower, top, bottom)];
      }),
    );
    sync(
      bands,
      list,
      (each) => each.address,
      () => svg("path"),
      (path, each) => put(path, { class: `layer ${each.hue}`, d: shapes.get(each.address) ?? "" }),
    );
    chart.left([top + EDGE / 2, bottom - EDGE / 2], Number, (at) =>
      at < HEIGHT / 2 ? "Recent work" : "Next block",
    );
    fillLegend(
      names,
      list.map(({ address, hue, part, reward: own }) => ({
        key: address,
        hue,
        text: `${shortAddress(address)}: ${part < 0.0005 ? "under 0.1 %" : percent(part)} of the work, ${bitcoins(own)}`,
      })),
    );
    say(caption, rule(hashes, filled, list));
    const words = list.map(({ address, part }) => `${shortAddress(address)} ${percent(part)}`).join(", ");
    chart.describe(`Parts of the next block: ${words}.`);
  }

  return { root, draw };
}

/** The addresses in a fixed order, each with the colour of one of its workers.
 * @param {import("nonsuch/views.js").Page} page @returns {Share[]} */
function parts({ store, colours }) {
  const workers = [...store.table("workers")];
  return [...store.table("shared_parts")]
    .sort(([left], [right]) => byName(left, right))
    .map(([address, { part, reward }]) => {
      const worker = workers.find(([, row]) => row.pays === address);
      return { address, hue: colours.of(worker?.[0] ?? ""), part, reward };
    });
}

/** @param {number[]} upper @param {number[]} lower @param {number} top @param {number} bottom */
function band(upper, lower, top, bottom) {
  const [a, b, c, d] = [...upper, ...lower].map((at) => at.toFixed(1));
  const [from, to] = [top + EDGE, bottom - EDGE];
  return `M${a} ${top}H${b}V${from}L${d} ${to}V${bottom}H${c}V${to}L${a} ${from}Z`;
}

/** @param {number} hashes @param {number} filled @param {Share[]} list */
function rule(hashes, filled, list) {
  const [digits, power] = hashes.toExponential().split("e+");
  const raised = [...power].map((digit) => RAISED[Number(digit)]).join("");
  const length = `${digits === "1" ? "" : `${digits} × `}10${raised}`;
  const parts = [
    `Whichever miner finds the next block, it pays each address for its part of the last ${length} hashes.`,
    "A found block does not reset this window (PPLNS).",
    filled < 1 && `The window is ${percent(filled)} full; until it is full, early work earns more.`,
    list.some(({ reward }) => !reward) &&
      "Addresses with small parts draw lots, and get on average what they have earned.",
  ];
  return parts.filter(Boolean).join(" ");
}
