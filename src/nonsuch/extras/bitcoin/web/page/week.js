// @ts-check
/** The hash rate of a Stratum pool in each hour of the last week, stacked by worker. */

import { panel, put, svg, sync } from "nonsuch/dom.js";
import { byName, rate } from "nonsuch/format.js";
import { linear, wholeTicks } from "nonsuch/scale.js";
import { fillLegend, legend, plot } from "nonsuch/draw/plot.js";

const MARGIN = { top: 10, right: 12, bottom: 26, left: 64 };
const HEIGHT = 160;
const HOUR = 3600;
const HOURS_LEAST = 24; // the shortest time axis
const DAY_PIXELS = 70; // room for the longest name of a day
const DAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/** @typedef {{name: string, hue: string, rates: number[]}} Layer */

/** @param {import("nonsuch/views.js").Page} page */
export function week(page) {
  const { store } = page;
  const chart = plot(page, { height: HEIGHT, margin: MARGIN });
  const layers = svg("g", { class: "apart" });
  chart.inner.append(layers);
  const names = legend();
  const root = panel("Estimated hash rate of the last week", chart.root, names);
  root.hidden = true;

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("weeks") && !chart.resized()) return;
    const all = store.table("weeks").get("") ?? { at: 0, rates: [] };
    const begun = all.rates.findIndex(Boolean);
    root.hidden = begun < 0 || all.rates.length - begun < 3; // the other chart has the last minutes
    if (root.hidden) return;
    const count = all.rates.length;
    const first = Math.min(begun, count - HOURS_LEAST);
    const hour = linear([first, count], [MARGIN.left, chart.width - MARGIN.right]);
    const y = linear([0, Math.max(1, ...all.rates) * 1.08], [HEIGHT - MARGIN.bottom, MARGIN.top]);
    const floor = Array(count).fill(0);
    const list = stack(page, all.rates);
    sync(
      layers,
      list,
      (layer) => layer.name,
      () => svg("path"),
      (path, layer) => {
        const d = steps(layer.rates, floor, first, hour, y);
        put(path, { class: `layer ${layer.hue}`, d });
      },
    );
    const midnights = days(all.at, count, first);
    const letters = hour(24) - hour(0) < DAY_PIXELS ? 3 : undefined;
    const dayAt = (/** @type {number} */ place) => dayOf(all.at + (place - count + 1) * HOUR);
    chart.bottom(midnights, hour, (place) => dayAt(place).slice(0, letters));
    chart.left(wholeTicks(0, Math.max(1, ...all.rates), 3), y, rate);
    fillLegend(
      names,
      list.map(({ name, hue }) => ({ key: name, hue, text: name })),
    );
    const most = rate(Math.max(...all.rates));
    chart.describe(`Estimated hash rate in each hour of the last week, at most ${most}.`);
  }

  return { root, draw };
}

/** The workers, and what the others have done together.
 * @param {import("nonsuch/views.js").Page} page @param {number[]} all @returns {Layer[]} */
function stack({ store, colours }, all) {
  const own = [...store.table("weeks")].filter(([name]) => name);
  own.sort(([left], [right]) => byName(left, right));
  const list = own.map(([name, { rates }]) => ({ name, hue: colours.of(name), rates }));
  const rest = all.map((sum, index) =>
    Math.max(0, sum - list.reduce((total, layer) => total + layer.rates[index], 0)),
  );
  const isMuch = rest.some((value, index) => value > 0.05 * all[index]); // more than rounding
  return isMuch ? [...list, { name: "others", hue: "hue hue-none", rates: rest }] : list;
}

/** One layer, with a step for each hour. Its values are added to `floor`.
 * @param {number[]} rates @param {number[]} floor @param {number} first
 * @param {(at: number) => number} x @param {(rate: number) => number} y */
function steps(rates, floor, first, x, y) {
  let up = "";
  let back = "";
  for (let hour = Math.max(0, first); hour < rates.length; hour += 1) {
    const [left, right] = [x(hour).toFixed(1), x(hour + 1).toFixed(1)];
    const below = y(floor[hour]).toFixed(1);
    floor[hour] += rates[hour];
    const above = y(floor[hour]).toFixed(1);
    up += `${up ? "L" : "M"}${left} ${above}H${right}`;
    back = `L${right} ${below}H${left}${back}`;
  }
  return `${up}${back}Z`;
}

/** The places of the midnights among the hours. @param {number} at @param {number} count @param {number} first */
function days(at, count, first) {
  const places = Array.from({ length: count - first }, (_, index) => first + index);
  return places.filter((place) => {
    const date = new Date((at + (place - count + 1) * HOUR) * 1000);
    return date.getHours() === 0;
  });
}

/** @param {number} at */
const dayOf = (at) => DAYS[new Date(at * 1000).getDay()];
