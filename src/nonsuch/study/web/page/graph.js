// @ts-check
/**
 * The plot of one measure: values with their intervals, and the lines of theory. The server says
 * where everything is. Each value has a button over it, and the arrow keys go from one to the next.
 */

import { html, keptUnder, put, say, svg, sync } from "nonsuch/dom.js";
import { clamp, linear } from "nonsuch/scale.js";
import { line, plot } from "nonsuch/draw/plot.js";

const HEIGHT = 290;
const MARGIN = { top: 12, right: 16, bottom: 26, left: 52 };
const ALONE = 9; // half the width of a line of theory that has one place only

/** @typedef {import("nonsuch/store.js").Row} Mark */

/**
 * @param {import("nonsuch/views.js").Page} page
 * @param {(point: number) => void} open shows the blocks of a point
 */
export function graph(page, open) {
  const chart = plot(page, { height: HEIGHT, margin: MARGIN });
  const [lines, marks] = [svg("g"), svg("g")];
  const honest = svg("path", { class: "honest" });
  chart.inner.append(honest, lines, marks);
  const buttons = html("div", { role: "group", keydown: move });
  const title = html("h2");
  const across = html("p", { class: "quiet caption" });
  const names = html("ul", { class: "legend" });
  const lineNames = html("ul", { class: "legend" });
  const notes = html("div");
  const key = html("p", { class: "detail" });
  const detail = html("p", { class: "detail" });
  const frame = html("div", { class: "graph" }, chart.root, buttons);
  const texts = [across, names, lineNames, key, notes, detail];
  const root = html("section", { class: "panel" }, title, frame, ...texts);

  /** @type {Mark[]} */
  let all = [];
  let reached = ""; // the key of the only button that Tab stops at

  /** @param {Mark} mark */
  const keyOf = (mark) => String(mark.point);
  /** @param {Mark} mark */
  const wordsOf = (mark) =>
    `${mark.name}: ${mark.value}${mark.theory ? `, theory ${mark.theory}` : ""}`;

  /** The next value: left and right on the same line, up and down at the same place.
   * @param {KeyboardEvent} event */
  function move(event) {
    const here = all.find((mark) => keyOf(mark) === reached);
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowDown: -1, ArrowUp: 1 }[event.key];
    if (!here || !step) return;
    event.preventDefault();
    const isAlong = event.key === "ArrowLeft" || event.key === "ArrowRight";
    const row = all
      .filter((mark) => (isAlong ? mark.series === here.series : mark.x === here.x))
      .sort((left, right) => (isAlong ? left.x - right.x : height(left) - height(right)));
    const next = row[clamp(row.indexOf(here) + step, 0, row.length - 1)];
    /** @type {HTMLElement} */ (keptUnder(buttons, keyOf(next))).focus();
  }

  /** @param {Mark} mark */
  const height = (mark) => mark.y ?? mark.low;

  /** @param {Mark} mark */
  function reach(mark) {
    reached = keyOf(mark);
    for (const other of all)
      put(/** @type {Element} */ (keptUnder(buttons, keyOf(other))), {
        tabindex: keyOf(other) === reached ? 0 : -1,
      });
    tell(mark);
  }

  /** @param {Mark} mark */
  const tell = (mark) => say(detail, wordsOf(all.find((one) => one.point === mark.point) ?? mark));

  /** @param {Mark} mark */
  function makeButton(mark) {
    return html("button", {
      type: "button",
      class: "point",
      click: () => open(mark.point),
      focus: () => reach(mark),
      pointerenter: () => tell(mark),
    });
  }

  /**
   * @param {import("nonsuch/store.js").Row} row
   * @param {boolean} changed
   * @param {number | undefined} chosen the point whose blocks are shown
   */
  function draw(row, changed, chosen) {
    if (!chart.resized() && !changed) return;
    const x = linear([0, 1], [MARGIN.left + 12, chart.width - MARGIN.right]);
    const y = linear([0, 1], [HEIGHT - MARGIN.bottom, MARGIN.top]);
    const [beside, below] = [row.left, row.bottom].map(
      (ticks) => new Map(ticks.map((/** @type {any} */ tick) => [tick.at, tick.text])),
    );
    all = row.marks;
    say(title, row.title);
    put(root, { "aria-label": row.title });
    put(buttons, { "aria-label": `Points of: ${row.title}` });
    say(across, row.across);
    chart.left([...beside.keys()], y, (at) => beside.get(at));
    chart.bottom([...below.keys()], x, (at) => below.get(at));
    chart.describe(`${row.title}. ${row.across}. ${all.map(wordsOf).join("; ")}`);
    sync(
      lines,
      row.lines.entries(),
      ([key]) => String(key),
      () => svg("path"),
      (path, [, one]) =>
        put(path, {
          class: classOf(one),
          d: theoryPath(one.places.map((/** @type {number[]} */ [h, v]) => [x(h), y(v)])),
        }),
    );
    sync(
      marks,
      all,
      keyOf,
      () => svg("g", {}, svg("path"), svg("path")),
      (group, mark) => {
        const at = x(mark.x).toFixed(1);
        put(group, { class: `hue hue-${mark.series}`, transform: `translate(${at} 0)` });
        const [low, high] = [y(mark.low).toFixed(1), y(mark.high).toFixed(1)];
        put(group.children[0], { class: "error", d: `M0 ${low}V${high}M-3 ${low}h6M-3 ${high}h6` });
        put(group.children[1], {
          class: "shape",
          d: mark.y == null ? "" : row.series[mark.series].shape,
          transform: `translate(0 ${y(mark.y ?? 0).toFixed(1)})`,
        });
      },
    );
    sync(buttons, all, keyOf, makeButton, (button, mark) => {
      put(button, {
        "aria-label": wordsOf(mark),
        "aria-pressed": String(mark.point === chosen),
        tabindex: keyOf(mark) === (reached || keyOf(all[0])) ? 0 : -1,
      });
      button.style.left = `${x(mark.x).toFixed(1)}px`;
      button.style.top = `${y(height(mark)).toFixed(1)}px`;
    });
    sync(
      names,
      row.series.length > 1 ? row.series.entries() : [],
      ([key]) => String(key),
      makeName,
    );
    const places = (row.honest ?? []).map((/** @type {number[]} */ [h, v]) => [x(h), y(v)]);
    put(honest, { d: places.length ? theoryPath(places) : null });
    /** @type {Map<string, string>} */
    const kinds = new Map(row.lines.map((/** @type {Mark} */ one) => [one.name, classOf(one)]));
    if (places.length) kinds.set("honest mining", "honest");
    sync(lineNames, kinds.entries(), String, makeLineName);
    sync(notes, row.notes ?? [], String, (note) => html("p", { class: "detail" }, String(note)));
    say(key, keyTo(row));
  }

  return { root, draw };
}

/** @param {import("nonsuch/store.js").Row} line */
function classOf({ series, hue = series, dashed }) {
  return `theory hue hue-${hue}${dashed ? " dashed" : ""}`;
}

/** @param {[string | undefined, string]} line its name and its classes */
function makeLineName([name = "theory", classes]) {
  const sample = svg("path", { class: classes, d: "M1 5h23" });
  return html("li", {}, svg("svg", { width: 24, height: 10, "aria-hidden": "true" }, sample), name);
}

/** How to read the plot. @param {import("nonsuch/store.js").Row} row */
function keyTo({ honest = [] }) {
  return [
    "Points are measured, and bars are 95 % confidence intervals.",
    honest.length && "The dotted line is honest mining: above it, the attack pays.",
  ]
    .filter(Boolean)
    .join(" ");
}

/** @param {[number, import("nonsuch/store.js").Row]} series */
function makeName([number, { name, shape }]) {
  const drawing = svg(
    "svg",
    {
      class: `hue hue-${number}`,
      width: 10,
      height: 10,
      viewBox: "-5 -5 10 10",
      "aria-hidden": "true",
    },
    svg("path", { class: "shape", d: shape }),
  );
  return html("li", {}, drawing, name);
}

/** @param {[number, number][]} places */
function theoryPath(places) {
  if (places.length > 1) return line(places);
  const [[x, y]] = places;
  return line([
    [x - ALONE, y],
    [x + ALONE, y],
  ]);
}
