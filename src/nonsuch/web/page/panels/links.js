// @ts-check
/**
 * The nodes of a network, the links between them, and what travels on them. A node in the middle is
 * one that all others connect to. If there are many nodes, each circle stands for a group of them.
 *
 * The server sends few travels, and no mark is drawn if the page is hidden or if the reader wants no
 * motion.
 */

import { html, put, say, svg, sync } from "../dom.js";
import { badge, byName, isGone, plural, short } from "../format.js";
import { motion } from "../frames.js";
import { isClient, isHub, isServer } from "../members.js";
import { clamp } from "../scale.js";

const UNITS_PER_REM = 16; // the drawing grows with the page's type, and not with its box
const SINGLE_MAX = 30; // nodes with a circle of their own
const GROUPS = 10;
const NAMED_MAX = 10; // nodes with a name beside them
const MARKS_MAX = 12;
const TRAVEL_SECONDS = 0.7;
const SIZE = { node: 12, group: 13, hub: 15 };
const STEPS = 720; // along the ring, to find places with equal distances
const LISTED_MAX = 8; // nodes named in the description

const KINDS = ["block", "work", "answer", "message"];
/** @type {Record<string, string>} in place of a node's number */
const STATES = { dead: "✕", frozen: "❄", silent: "?" };

/**
 * @typedef {import("../store.js").Row} Row
 * @typedef {{key: string, rows: Row[], label: string, name: string, size: number, x: number,
 *   y: number}} Place a node, or a group of nodes
 * @typedef {{from: Place, to: Place, kind: string, hue: string, passed: number}} Mark
 */

/** @type {import("../views.js").Part} */
export function links(page, root) {
  const { store, colours } = page;
  const [lines, places, marks] = [svg("g"), svg("g"), svg("g")];
  const drawing = svg("svg", { class: "links", role: "img" }, lines, marks, places);
  const box = html("div", { class: "links-box" }, drawing);
  const legend = html("ul", { class: "legend", "aria-hidden": "true" });
  const caption = html("p", { class: "quiet caption" });
  const title = html("h2", { id: "links-title" }, "Network");
  root.replaceChildren(html("div", { class: "head" }, title, legend), box, caption);
  let [width, height] = [340, 180];
  let fresh = true;
  /** @type {Place[]} */
  let shown = [];
  /** @type {Map<string, Place>} */
  let placeOf = new Map();
  /** @type {Mark[]} */
  let moving = [];
  /** @type {Set<string>} */
  const kinds = new Set();

  new ResizeObserver(([entry]) => {
    if (!entry.contentRect.width) return;
    const scale = UNITS_PER_REM / parseFloat(getComputedStyle(document.documentElement).fontSize);
    [width, height] = [Math.floor(entry.contentRect.width * scale), Math.floor(entry.contentRect.height * scale)];
    fresh = true;
    page.ask();
  }).observe(box);

  /** Give each node its place. */
  function arrange() {
    const all = [...store.table("nodes").values()].filter(
      (row) => !isClient(row) && row.state !== "left",
    );
    all.sort((left, right) => byName(left.name, right.name));
    const hub = hubOf(page, all);
    const others = all.filter((row) => row !== hub);
    shown = [...(hub ? [placed([hub], SIZE.hub)] : []), ...around(page, others)];
    const ring = hub ? shown.slice(1) : shown;
    if (hub) [shown[0].x, shown[0].y] = [width / 2, height / 2];
    const { points, apart } = spread(ring.length, width / 2 - 40, height / 2 - 28);
    ring.forEach((place, index) => {
      place.x = width / 2 + points[index][0];
      place.y = height / 2 + points[index][1];
      if (place.size === SIZE.node) place.size = Math.min(SIZE.node, apart / 2 - 1);
    });
    placeOf = new Map(shown.flatMap((place) => place.rows.map((row) => [row.name, place])));
    if (hub) placeOf.set("", shown[0]);
    root.hidden = all.length < 2 || page.view.isLinked?.(store) === false;
  }

  function show() {
    put(drawing, { viewBox: `0 0 ${width} ${height}` });
    const pairs = pairsOf(store, shown, placeOf);
    sync(
      lines,
      pairs,
      ([one, other]) => `${one.key} ${other.key}`,
      () => svg("path"),
      (path, [one, other]) => {
        const cut = isCut(one) || isCut(other);
        const gone = isAway(one) || isAway(other);
        put(path, { class: `way${cut ? " cut" : gone ? " gone" : ""}`, d: way(one, other, cut) });
      },
    );
    sync(places, shown, (place) => place.key, make, update);
    put(drawing, { "aria-label": wordsOf(shown, pairs.length) });
  }

  const make = () =>
    svg(
      "g",
      {},
      svg("circle"),
      svg("circle", { class: "part", pathLength: 100 }),
      svg("text", { dy: "0.35em" }),
      svg("text", { class: "name" }),
    );

  /** @param {SVGGElement} group @param {Place} place */
  function update(group, place) {
    const [row] = place.rows;
    const alone = place.rows.length === 1 && place.size !== SIZE.group;
    const hue = alone ? colours.of(row.name) : "hue hue-none";
    const state = alone ? ` ${row.state}${row.lies ? " lies" : ""}` : "";
    put(group, {
      class: `place ${hue}${state}${alone ? "" : " group"}`,
      transform: `translate(${place.x.toFixed(1)} ${place.y.toFixed(1)})`,
    });
    const [circle, part, label, name] = group.children;
    put(circle, { r: place.size });
    put(part, { r: place.size });
    const well = place.rows.filter((each) => each.state === "up").length / place.rows.length;
    put(part, { "stroke-dasharray": alone ? "0 100" : `${(well * 100).toFixed(0)} 100` });
    say(label, (alone && STATES[row.state]) || place.label);
    // Names in the upper half stand above their circles, away from the links and the middle.
    put(name, { y: place.y < height / 2 - 1 ? -place.size - 5 : place.size + 13 });
    say(name, place.name);
  }

  /** Begin a mark for each new travel. @param {import("../store.js").Changes} changes */
  function begin(changes) {
    if (changes.reset || !motion()) return;
    for (const key of changes.tables.get("travels") ?? []) {
      const row = store.table("travels").get(key);
      const [from, to] = [placeOf.get(row?.sender), placeOf.get(row?.target)];
      if (!row || !from || !to || from === to) continue;
      kinds.add(row.kind);
      const hue = row.kind === "block" ? colours.of(row.sender) : "";
      moving.push({ from, to, kind: row.kind, hue, passed: 0 });
    }
    moving = moving.slice(-MARKS_MAX);
  }

  /** One step of all marks. @param {number} elapsed */
  function move(elapsed) {
    for (const mark of moving) mark.passed += elapsed / TRAVEL_SECONDS;
    moving = moving.filter((mark) => mark.passed < 1);
    while (marks.childElementCount > moving.length) marks.lastElementChild?.remove();
    moving.forEach(({ from, to, kind, hue, passed }, index) => {
      const mark = marks.children[index] ?? marks.appendChild(svg("path"));
      const [x, y] = [from.x + (to.x - from.x) * passed, from.y + (to.y - from.y) * passed];
      put(mark, {
        class: `mark ${kind} ${hue}`,
        d: `M${x.toFixed(1)} ${y.toFixed(1)}h0`,
      });
    });
    return moving.length > 0;
  }

  function explain() {
    sync(
      legend,
      KINDS.filter((kind) => kinds.has(kind)),
      (kind) => kind,
      (kind) =>
        html(
          "li",
          {},
          svg(
            "svg",
            { class: "links", width: 12, height: 12 },
            svg("path", { class: `mark ${kind}`, d: "M6 6h0" }),
          ),
          kind,
        ),
    );
    const { messages } = store.table("traffic").get("totals") ?? {};
    const crowd = shown.some((place) => place.size === SIZE.group);
    const groups = crowd ? "A ring shows how many of a group are up." : "";
    const often = messages >= 0.5 ? `About ${plural(Math.round(messages), "message")} a second.` : "";
    say(caption, [groups, often].filter(Boolean).join(" "));
  }

  return (changes, elapsed) => {
    if (changes.reset) moving = [];
    if (changes.any("nodes", "links", "about") || fresh) {
      arrange();
      show();
      fresh = false;
    }
    if (changes.any("travels")) begin(changes);
    if (changes.any("travels", "traffic", "nodes")) explain();
    return move(elapsed);
  };
}

/**
 * Points with equal distances on an ellipse, from its left end on, and this distance.
 * @param {number} count @param {number} across @param {number} down its two radii
 */
function spread(count, across, down) {
  const at = (/** @type {number} */ step) => {
    const angle = (step / STEPS) * 2 * Math.PI;
    return [-across * Math.cos(angle), -down * Math.sin(angle)];
  };
  const passed = [0]; // the way along the ellipse to each step
  for (let step = 1; step <= STEPS; step += 1) {
    const [[x, y], [left, top]] = [at(step), at(step - 1)];
    passed.push(passed[step - 1] + Math.hypot(x - left, y - top));
  }
  const apart = passed[STEPS] / count;
  const points = Array.from({ length: count }, (_, index) =>
    at(passed.findIndex((way) => way >= (index + 0.5) * apart)),
  );
  return { points, apart };
}

/** The node that all others connect to, or else what they share.
 * @param {import("../views.js").Page} page @param {Row[]} rows @returns {Row | undefined} */
function hubOf(page, rows) {
  const [{ reporter }, { middle }] = [page.store.about, page.view];
  const hub = rows.find((row) => (reporter ? row.name === reporter : isHub(page, row)));
  return hub ?? (middle && rows.length ? { name: "", state: "up", label: middle } : undefined);
}

/** @param {Row[]} rows @param {number} size @returns {Place} */
const placed = (rows, size) => {
  const [first] = rows;
  const hub = size === SIZE.hub;
  return {
    key: first.name || first.label,
    rows,
    size,
    label: hub ? "" : badge(first.name),
    name: hub ? first.label || first.name : "",
    x: 0,
    y: 0,
  };
};

/** A place for each of these nodes, or for groups of them. A server is in no group.
 * @param {import("../views.js").Page} page @param {Row[]} rows @returns {Place[]} */
function around(page, rows) {
  const alone = rows.length > SINGLE_MAX ? rows.filter((row) => isServer(page, row)) : [];
  if (alone.length) {
    const places = alone.slice(0, GROUPS).map((row) => placed([row], SIZE.node));
    for (const place of places) place.name = shortened(place.rows[0].name);
    return [...places, ...around(page, rows.filter((row) => !isServer(page, row)))];
  }
  if (rows.length <= SINGLE_MAX) {
    const places = rows.map((row) => placed([row], SIZE.node));
    if (rows.length <= NAMED_MAX)
      for (const place of places) place.name = shortened(place.rows[0].name);
    return places;
  }
  const size = Math.ceil(rows.length / GROUPS);
  return Array.from({ length: Math.ceil(rows.length / size) }, (_, index) => {
    const some = rows.slice(index * size, (index + 1) * size);
    const place = placed(some, SIZE.group);
    const [first, last] = [badge(some[0].name), badge(some[some.length - 1].name)];
    const off = some.filter((row) => row.state !== "up").length;
    place.label = short(some.length);
    place.name = off ? `${first}–${last}, ${off} not up` : `${first}–${last}`;
    return place;
  });
}

/** A name with at most 14 characters. A worker with an address has its device at the end.
 * @param {string} name */
function shortened(name) {
  if (name.length <= 14) return name;
  if (!name.includes("…")) return `${name.slice(0, 13)}…`;
  return `…${name.slice(-13)}`.replace("….", "");
}

/** The links to draw: those between nodes, or from each node to the hub.
 * @param {import("../store.js").Store} store @param {Place[]} shown @param {Map<string, Place>} placeOf
 * @returns {[Place, Place][]} */
function pairsOf(store, shown, placeOf) {
  const hub = placeOf.get("");
  if (hub) return shown.filter((place) => place !== hub).map((place) => [hub, place]);
  // The server knows the links of the first nodes only; groups of so many nodes are all linked.
  const known = store.table("links");
  if (known.size && known.size < placeOf.size - shown.length)
    return shown.flatMap((one, at) =>
      shown.slice(at + 1).map((other) => /** @type {[Place, Place]} */ ([one, other])),
    );
  /** @type {Map<string, [Place, Place]>} */
  const pairs = new Map();
  for (const [name, { to }] of known) {
    for (const other of to) {
      const ends = [placeOf.get(name), placeOf.get(other)];
      if (!ends[0] || !ends[1] || ends[0] === ends[1]) continue;
      const [one, two] = /** @type {[Place, Place]} */ (
        ends.sort((left, right) => (/** @type {Place} */ (left).key < /** @type {Place} */ (right).key ? -1 : 1))
      );
      pairs.set(`${one.key} ${two.key}`, [one, two]);
    }
  }
  return [...pairs.values()];
}

/** @param {Place} place */
const isCut = (place) => place.rows.every((row) => row.cut);

/** @param {Place} place */
const isAway = (place) => place.rows.every((row) => isGone(row) || row.linked === false);

/** The line of a link. A cut one has a gap in the middle, between two short bars.
 * @param {Place} one @param {Place} other @param {boolean} cut */
function way(one, other, cut) {
  const [x, y] = [other.x - one.x, other.y - one.y];
  const length = Math.hypot(x, y) || 1;
  const at = (/** @type {number} */ part, /** @type {number} */ aside = 0) =>
    `${(one.x + x * part - (y / length) * aside).toFixed(1)} ${(one.y + y * part + (x / length) * aside).toFixed(1)}`;
  if (!cut) return `M${at(0)}L${at(1)}`;
  const gap = clamp(7 / length, 0, 0.3);
  const [before, after] = [0.5 - gap, 0.5 + gap];
  const bars = [before, after].map((part) => `M${at(part, -5)}L${at(part, 5)}`).join("");
  return `M${at(0)}L${at(before)}M${at(after)}L${at(1)}${bars}`;
}

/** The drawing in words. @param {Place[]} shown @param {number} links */
function wordsOf(shown, links) {
  const rows = shown.flatMap((place) => place.rows).filter((row) => row.name);
  const off = rows.filter((row) => row.state !== "up" || row.linked === false);
  const named = off.slice(0, LISTED_MAX).map((row) => `${row.name} is ${stateOf(row)}`);
  const more = off.length > LISTED_MAX ? [`${off.length - LISTED_MAX} more are not up`] : [];
  const size = `${plural(rows.length, "node")} with ${plural(links, "link")}`;
  return off.length ? `${size}: ${[...named, ...more].join(", ")}.` : `${size}, all up.`;
}

/** @param {Row} row */
const stateOf = (row) =>
  row.state === "cut" ? "cut off" : row.state === "up" ? "not connected" : row.state;
