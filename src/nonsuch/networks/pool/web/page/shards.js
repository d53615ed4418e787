// @ts-check
/**
 * The range of a job, written in lines like a text, with each shard in the colour of its miner. All
 * shards that look the same are one path, so that thousands can be drawn quickly.
 */

import { html, put, say, svg, sync } from "nonsuch/dom.js";
import { count, percent, plural } from "nonsuch/format.js";
import { clamp } from "nonsuch/scale.js";
import { fitting } from "nonsuch/draw/words.js";
import { isOpen, mappedOf } from "./words.js";

const LINES = 4;
const LINE_GAP_EM = 0.2;
const LETTER_EM = 0.52; // the width of a letter on a shard
const PINS_MAX = 32; // more shards have only their frame
const PIN_EM = 1.4;

/** @type {Record<string, string>} */
const STATES = {
  done: "searched",
  audited: "audited",
  leased: "being searched",
  returned: "back in the queue",
  redone: "to be searched again",
  failed: "failed an audit",
  free: "free",
  unneeded: "not searched",
};
const KEY = ["done", "leased", "audited", "free"];
const COLOURED = ["done", "audited", "leased"];

/** The reasons for which the pool takes shards from miners. */
const LOSSES = [
  { kind: "lied", sign: "✕", words: (/** @type {string} */ names) => `${names} cheated: shards searched again` },
  { kind: "gone", sign: "↺", words: (/** @type {string} */ names) => `shards of ${names} went back` },
];

/**
 * Nonces above 2^53 are rounded here, which is invisible in the drawing.
 * @typedef {import("nonsuch/store.js").Row} Row
 * @typedef {{x: number, y: number, width: number, height: number}} Box
 * @typedef {{kind: string, sign: string, x: number, y: number}} Pin
 * @typedef {{first: number, perLine: number, width: number, pitch: number, em: number}} Sheet
 */

/** @param {import("nonsuch/views.js").Page} page */
export function shards(page) {
  const { store, colours } = page;
  const ground = svg("path", { class: "shards free" });
  const hatching = svg("path", { class: "shards leased" });
  const audits = svg("path", { class: "shards audited" });
  const frames = LOSSES.map(({ kind }) => svg("path", { class: `shards frame ${kind}` }));
  const [owners, numbers, pins] = [svg("g"), svg("g", { class: "numbers" }), svg("g")];
  const layers = [ground, owners, hatching, audits, ...frames, numbers, pins];
  const drawing = svg("svg", { role: "img" }, stripes(), ...layers);
  const root = html("div", { class: "range" }, drawing);
  const pointed = html("p", { class: "pointed" });
  const losses = html("p", { class: "losses" }, ...LOSSES.map(({ kind }) => html("span", { class: kind })));
  const key = html("ul", { class: "key" }, ...KEY.map(keyItem));
  const foot = html("div", { class: "range-foot" }, losses, pointed, key);
  /** @type {Row[]} */
  let rows = [];
  /** @type {Sheet} */
  let sheet = { first: 0, perLine: 1, width: 0, pitch: 0, em: 0 };
  let size = { width: 0, height: 0, em: 0 };
  let isResized = false;

  new ResizeObserver(([{ contentRect }]) => {
    const em = parseFloat(getComputedStyle(root).fontSize);
    size = { width: contentRect.width, height: contentRect.height, em };
    isResized = true;
    page.ask();
  }).observe(root);
  drawing.addEventListener("pointermove", (event) => say(pointed, pointedAt(event)));
  drawing.addEventListener("pointerleave", () => say(pointed, ""));

  /** @param {PointerEvent} event */
  function pointedAt({ offsetX, offsetY }) {
    if (!rows.length) return "";
    const lines = Math.floor(offsetY / sheet.pitch) + offsetX / sheet.width;
    const nonce = Math.floor(sheet.first + lines * sheet.perLine);
    const row = rows.find((one) => one.start <= nonce && nonce < one.stop);
    if (!row) return `${count(nonce)}: free`;
    const whose = COLOURED.includes(row.state) && row.node ? `, ${row.node}` : "";
    const before = row.lost_by ? `; taken from ${row.lost_by}` : "";
    return `${count(row.start)} to ${count(row.stop - 1)}: ${STATES[row.state]}${whose}${before}`;
  }

  /** @param {import("nonsuch/store.js").Changes} changes @param {Row | undefined} job */
  function draw(changes, job) {
    if (!changes.any("shards", "jobs") && !isResized) return;
    isResized = false;
    const first = Number(job?.first ?? 0);
    const total = Math.max(1, job ? mappedOf(job) : 0);
    const pitch = (size.height + LINE_GAP_EM * size.em) / LINES;
    sheet = { ...size, first, perLine: total / LINES, pitch };
    rows = job ? shardsOf(store, job) : [];
    const isWhole = job?.state === "done" && Number(job.done) >= Number(job.total);
    const all = outline([{ start: first, stop: first + total }], sheet);
    put(ground, { d: all, class: isWhole ? "shards done" : "shards free" });
    drawShards();
    drawLosses(job);
    const rest = isWhole ? "done" : job && isOpen(job) ? "free" : "unneeded";
    const last = total < Number(job?.total) ? first + total - 1 : job?.last;
    const range = job && `The range ${count(job.first)} to ${count(last)} of the job`;
    put(drawing, { "aria-label": job ? `${range}: ${parts(rows, total, rest)}.` : "No range yet" });
  }

  function drawShards() {
    const coloured = rows.filter((row) => COLOURED.includes(row.state));
    sync(
      owners,
      Map.groupBy(coloured, (row) => colours.of(row.node)),
      ([hue]) => hue,
      ([hue]) => svg("path", { class: `shards ${hue}` }),
      (path, [, mine]) => put(path, { d: outline(mine, sheet) }),
    );
    const only = (/** @type {string} */ state) => rows.filter((row) => row.state === state);
    put(hatching, { d: outline(only("leased"), sheet) });
    put(audits, { d: outline(only("audited"), sheet, 0.84) });
    const named = coloured.filter((row) => row.node && !row.lost_by);
    sync(
      numbers,
      named.flatMap((row) => labelOn(row, sheet)),
      ({ row }) => String(row.start),
      () => svg("text"),
      (text, { row, words, x, y }) => {
        put(text, { class: `${colours.of(row.node)} ${row.state}`, x, y });
        say(text, words);
      },
    );
  }

  /** Frames, signs and words for the shards that were taken from miners; a star on the best nonce.
   * @param {Row | undefined} job */
  function drawLosses(job) {
    const liars = new Set(rows.filter((row) => row.lied).map((row) => row.lost_by));
    const lost = rows.filter((row) => row.lost_by);
    /** @type {Pin[]} */
    const list = [];
    LOSSES.forEach(({ kind, sign, words }, index) => {
      const some = lost.filter((row) => liars.has(row.lost_by) === (kind === "lied"));
      put(frames[index], { d: outline(some, sheet) });
      say(losses.children[index], some.length ? `${sign} ${words(losersOf(some))}` : "");
      for (const row of some.sort((left, right) => right.start - left.start)) {
        const pin = { kind, sign, ...middleOf(widest(row, sheet)) };
        if (list.length === PINS_MAX) break;
        if (!list.some((other) => covers(pin, other, sheet))) list.push(pin);
      }
    });
    const best = job?.nonce ?? job?.best_nonce;
    const isMapped = best != null && Number(best) < sheet.first + LINES * sheet.perLine;
    if (isMapped) list.push({ kind: "best", sign: "★", ...placeOf(Number(best), sheet) });
    sync(pins, list, ({ kind, x, y }) => `${kind} ${x} ${y}`, pinOf, (pin, { x, y }) => {
      const inside = clamp(x, sheet.em / 2, sheet.width - sheet.em / 2);
      put(pin, { transform: `translate(${inside} ${y})` });
    });
  }

  return { root, foot, draw };
}

/** @param {import("nonsuch/store.js").Store} store @param {Row} job @returns {Row[]} */
const shardsOf = (store, job) =>
  [...store.owned("shards", job.job).values()].map((row) => ({
    ...row,
    start: Number(row.start),
    stop: Number(row.stop),
  }));

/** @param {Row[]} lost */
function losersOf(lost) {
  const names = new Set(lost.map((row) => row.lost_by));
  return names.size > 1 ? plural(names.size, "miner") : lost[0].lost_by;
}

/** "searched 40.0 %, free 60.0 %".
 * @param {Row[]} rows @param {number} total @param {string} rest the state of nonces in no shard */
function parts(rows, total, rest) {
  const sums = { [rest]: total };
  for (const { state, start, stop } of rows) {
    sums[state] = (sums[state] ?? 0) + stop - start;
    sums[rest] -= stop - start;
  }
  const states = Object.keys(STATES).filter((state) => sums[state] > 0);
  return states.map((state) => `${STATES[state]} ${percent(sums[state] / total)}`).join(", ");
}

// Places.

/** A box for each line that has nonces of this range. @param {Row} range @param {Sheet} sheet @returns {Box[]} */
function boxesOf({ start, stop }, { first, perLine, width, pitch, em }) {
  const [from, to] = [(start - first) / perLine, (stop - first) / perLine];
  const boxes = [];
  for (let line = Math.max(0, Math.floor(from)); line < Math.min(to, LINES); line += 1) {
    const [left, right] = [Math.max(0, from - line), Math.min(1, to - line)];
    const height = pitch - LINE_GAP_EM * em;
    boxes.push({ x: left * width, y: line * pitch, width: (right - left) * width, height });
  }
  return boxes;
}

/** @param {Row} range @param {Sheet} sheet @returns {Box} */
const widest = (range, sheet) =>
  boxesOf(range, sheet).reduce((most, box) => (box.width > most.width ? box : most), NO_BOX);

const NO_BOX = { x: 0, y: 0, width: -1, height: 0 };

/** @param {Box} box */
const middleOf = ({ x, y, width, height }) => ({ x: Math.round(x + width / 2), y: Math.round(y + height / 2) });

/** @param {Pin} pin @param {Pin} other @param {Sheet} sheet */
const covers = (pin, other, { em }) => pin.y === other.y && Math.abs(pin.x - other.x) < PIN_EM * em;

/** @param {number} nonce @param {Sheet} sheet */
const placeOf = (nonce, sheet) => middleOf(widest({ start: nonce, stop: nonce + 1 }, sheet));

/** The name or the number of a shard's miner, if it has room. @param {Row} row @param {Sheet} sheet */
function labelOn(row, sheet) {
  const box = widest(row, sheet);
  const room = box.width / (LETTER_EM * sheet.em) - 0.6;
  if (room < 1) return [];
  const words = fitting(row.node, Math.floor(room));
  return words.length <= room ? [{ row, words, ...middleOf(box) }] : [];
}

/** A path around ranges, with a gap after each.
 * @param {Row[]} ranges @param {Sheet} sheet @param {number} [above] the part of the height to leave out */
function outline(ranges, sheet, above = 0) {
  const path = (/** @type {Box} */ { x, y, width, height }) => {
    const drawn = Math.max(0.8, width - Math.min(2, width / 6)).toFixed(1); // thinner ones are invisible
    const [top, rest] = [y + above * height, (1 - above) * height];
    return `M${x.toFixed(1)} ${top.toFixed(1)}h${drawn}v${rest.toFixed(1)}h-${drawn}z`;
  };
  return ranges.flatMap((range) => boxesOf(range, sheet).map(path)).join("");
}

// Signs.

/** @param {Pin} pin */
const pinOf = ({ kind, sign }) =>
  svg("g", { class: `pin ${kind}` }, svg("circle", { r: `${PIN_EM / 2}em` }), svg("text", {}, sign));

const stripes = () =>
  svg(
    "pattern",
    { id: "stripes", width: 9, height: 9, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" },
    svg("rect", { width: 6, height: 9 }),
  );

/** @param {string} state */
const keyItem = (state) => html("li", {}, html("i", { class: state }), STATES[state]);
