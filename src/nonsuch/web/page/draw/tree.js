// @ts-check
/**
 * The block tree. Its blocks shrink to make room for the branches in sight. Only visible heights are in
 * the document. Each block keeps its element, and moves to another lane when the best chain changes.
 * The view can be moved and zoomed by pointer, wheel or keyboard; until then it follows the tip,
 * or holds a fork that the caller names.
 */

import { html, put, say, svg, sync } from "../dom.js";
import { byName, count, isGone, isolated, plural, seconds, shortId, whole } from "../format.js";
import { motion } from "../frames.js";
import { moment } from "../moment.js";
import { approach, clamp, niceStep } from "../scale.js";
import { openedBlock } from "./block.js";
import { steer } from "./steering.js";
import { LANES_MAX, layOut } from "./tree_layout.js";
import { FLAG, HOLDS, fillBlock, fillFlag, flagsOf, isRound, makeBlock, makeFlag } from "./tree_parts.js";
import { bestHeight, noBlock, sidesOf, stateOf } from "./words.js";

const SIDE = { least: 0.3, held: 1, behind: 3, usual: 5, most: 7.5 }; // the width of a block, in em; see `fit`
const STRETCH_MOST = 1.35; // the height of a block, in sides, if its lane has the room
const CELL = 1.2; // from a block to the next, in sides
const MARGIN = 0.8; // from the first and the last block to the edge, in cells
const ACROSS_LEAST = 4.2; // the width of the picture, in sides
const GAP = 0.4; // between two lanes, in em
const ABOVE = 0.42; // the most room for flags above a block, in sides
const AXIS = 1.1; // in em: the line with the heights of blocks that are too small for them
const DRAWN_MAX = 200; // heights
const ZOOM = 1.4;

/** @typedef {import("../store.js").Row} Block */
/** @typedef {{from: number, to: number}} Heights */

/**
 * What a tree shows. A block has `id`, `parent`, `height`, `at`, `best`, `undecided` and `miner`. A
 * `label` takes the place of the miner's name on it.
 *
 * @typedef {object} Source
 * @property {string[]} tables those of which the blocks are made
 * @property {() => ReadonlyMap<string, Block>} blocks by their ids
 * @property {(block: Block, state: State) => string} note the third line on a block
 * @property {(block: Block) => number | undefined} [took] the seconds since its parent was found
 * @property {(block: Block, state: State) => string} words about the selected block
 * @property {boolean} [isLarge] whether its blocks are as large as possible, for long names
 * @property {boolean} [opens] whether the selected block shows its id, parent and content (`block.js`)
 * @property {() => string} legend what its blocks mean, beyond their words and flags
 * @property {() => string} empty while there is no block
 *
 * @typedef {ReturnType<typeof stateOf>} State
 */

/** The table of all blocks that the nodes know. @param {import("../store.js").Store} store
 * @returns {Source} */
export const known = (store) => ({
  tables: ["blocks"],
  blocks: () => withGenesis(store.table("blocks")),
  note: (block, state) => (block.secret ? "secret" : state === "best" ? shortId(block.id) : state),
  took: (block) => {
    const parent = store.table("blocks").get(block.parent);
    // A single node knows only when it has received a block.
    return block.miner && parent?.miner && !store.about.reporter ? block.at - parent.at : undefined;
  },
  words: (block, state) => wordsOf(block, state, store),
  opens: true,
  legend: () => "Pale blocks are not on the best chain.",
  empty: () => noBlock(store.about),
});

/** A genesis that no node has mined has no row. It is drawn, since branches meet there.
 * @param {ReadonlyMap<string, Block>} blocks */
function withGenesis(blocks) {
  const lowest = [...blocks.values()].filter((block) => block.height <= 1);
  const id = lowest[0]?.parent;
  if (!id || lowest.some((block) => block.height === 0 || block.parent !== id)) return blocks;
  return new Map([[id, { id, height: 0, best: true, label: "genesis" }], ...blocks]);
}

/** The running nodes by their tips. @param {import("../store.js").Store} store
 * @returns {Map<string, import("../store.js").Row[]>} */
export const byTip = (store) =>
  Map.groupBy(
    [...store.table("nodes").values()].filter((node) => node.tip && !isGone(node)),
    (node) => node.tip,
  );

/** @param {import("../views.js").Page} page @param {Source} [source] */
export function tree(page, source = known(page.store)) {
  const { store, colours } = page;
  const [rules, links, blocks, flags] = [
    svg("g", { class: "heights" }),
    svg("g"),
    svg("g"),
    svg("g"),
  ];
  const drawing = svg("svg", { class: "tree", "aria-hidden": "true" }, links, blocks, flags, rules);
  const title = html("h2");
  const waiting = html("p", { class: "waiting" });
  const detail = html("p", { class: "detail", role: "status" });
  /** @param {string} text @param {() => void} click @param {string} [name] */
  const button = (text, click, name) =>
    html("button", { type: "button", class: "plain", "aria-label": name, click }, text);
  const follow = button("Follow the tip", () => look(null));
  const laggard = button("", () => openBlock(behind()[0]?.tip ?? ""));
  laggard.classList.add("behind");
  const tools = html(
    "div",
    { class: "tools" },
    button("−", () => zoom(1 / ZOOM), "Smaller"),
    button("+", () => zoom(ZOOM), "Larger"),
    follow,
  );
  const stage = html(
    "div",
    {
      class: "stage",
      tabindex: 0,
      role: "group",
      "aria-label":
        "Block tree. Left and right go along the chain, up and down to other branches, plus and minus zoom, End follows the tip.",
    },
    drawing,
    waiting,
    laggard,
  );
  const opened = openedBlock(openBlock, store);
  const root = html("div", { class: "tree-box" }, title, tools, stage, detail, opened.root);

  /** @type {ReadonlyMap<string, Block>} */
  let rows = new Map();
  /** @type {Map<string, number>} */
  let lanes = new Map();
  /** @type {Map<number, Block[]>} */
  let byHeight = new Map();
  /** @type {ReturnType<typeof byTip>} */
  let standing = new Map();
  /** @type {Block[]} those in sight */
  let current = [];
  /** @type {import("./tree_parts.js").Flag[]} */
  let flying = [];
  /** @type {Map<string, number>} lanes as they are drawn now, on their way */
  const drawnLane = new Map();
  /** @type {Map<string, {height: number, lane: number, slot: number}>} */
  const drawnFlag = new Map();
  let [bottom, top] = [0, 0]; // the least and the greatest height
  let arrived = Infinity; // blocks above this height have just come
  let looked = /** @type {number | null} */ (null); // the height at the tip's place; null follows
  let held = /** @type {Heights | undefined} */ (undefined); // those that stay in sight
  let zoomed = 1;
  let selected = "";
  let [width, tall, em] = [800, 250, 16];
  /** The height at the tip's place, the side of a block, its height in sides, and the lane in the middle. */
  const [now, goal] = [0, 1].map(() => ({ here: 0, side: 100, stretch: 1, middle: 0 }));
  let [isStale, jumps] = [true, true];

  const laneOf = (/** @type {Block} */ block) => lanes.get(block.id) ?? 0;

  // Sizes, in pixels.

  const between = () => (GAP + (standing.size ? FLAG.most : 0)) * em;
  /** From one lane to the next. @param {number} side */
  const pitch = (side) => side + Math.min(between(), side * ABOVE);
  /** @param {number} side */
  const floor = (side) => tall - (side < HOLDS.height * em ? AXIS * em : 0);
  /** The steps from the first place to the last. @param {number} side */
  const across = (side) => width / (side * CELL) - 2 * MARGIN;
  /** The height at the last place: a short chain begins at the left. @param {typeof now} view */
  const last = ({ here, side }) => Math.max(here, bottom + across(side));
  const x = (/** @type {number} */ height) => width + (height - last(now) - MARGIN) * now.side * CELL;
  const y = (/** @type {number} */ lane) =>
    (floor(now.side) + Math.min(between() - GAP * em, pitch(now.side) - now.side)) / 2 +
    (lane - now.middle) * pitch(now.side * now.stretch);

  /** The height of a block with which `number` lanes fill the picture. @param {number} number */
  function roomFor(number) {
    const within = (/** @type {number} */ room) =>
      Math.max(room / number - between(), room / number / (1 + ABOVE));
    return within(floor(within(tall)));
  }

  /** @param {number} number of lanes */
  const sideFor = (number) =>
    Math.max(SIDE.least * em, Math.min(roomFor(number), SIDE.most * em, width / ACROSS_LEAST));

  /** @param {typeof now} view @returns {Block[]} */
  function inSight(view) {
    const end = Math.ceil(last(view) + MARGIN);
    const first = Math.floor(last(view) - across(view.side) - MARGIN);
    const seen = [];
    for (let height = Math.max(first, end - DRAWN_MAX); height <= end; height += 1)
      seen.push(...(byHeight.get(height) ?? []));
    return seen;
  }

  /** The uppermost and the lowest lane in sight. @param {number} side */
  function spread(side) {
    const used = [0, ...new Set(inSight({ ...goal, side }).map(laneOf))];
    return [Math.min(...used), Math.max(...used)];
  }

  /** The largest side up to `most` with which all lanes in sight have room. @param {number} most */
  function largest(most) {
    for (let number = 1; ; number += 1) {
      const side = Math.min(most, sideFor(number));
      const [upper, lower] = spread(side);
      if (lower - upper < number || number >= LANES_MAX) return side;
    }
  }

  /** Choose the view. A node that is behind stays in sight, while blocks have `SIDE.behind`.
   * Of the held heights, the lowest stays in sight, and the others while blocks have `SIDE.held`. */
  function fit() {
    const spanning = (/** @type {number} */ heights) => width / CELL / (heights + 2 * MARGIN);
    goal.here = looked ?? held?.to ?? top;
    const sides = held
      ? [Math.max(spanning(held.to - held.from), SIDE.held * em)]
      : [...standing.keys()].map((tip) => spanning(top - rows.get(tip)?.height)).filter((side) => side >= SIDE.behind * em);
    const usual = largest(Math.min((source.isLarge ? SIDE.most : SIDE.usual) * em, ...sides));
    zoomed = clamp(zoomed, (SIDE.least * em) / usual, sideFor(1) / usual);
    goal.side = zoomed < 1 ? largest(usual * zoomed) : usual * zoomed;
    if (held) goal.here = Math.min(top, held.from + across(goal.side));
    const [upper, lower] = spread(goal.side);
    const isSquare = goal.side < HOLDS.note * em || inSight(goal).some(isRound);
    goal.stretch = isSquare ? 1 : clamp(roomFor(lower - upper + 1) / goal.side, 1, STRETCH_MOST);
    const hidden = Math.max(0, lower - upper + 1 - floor(goal.side) / pitch(goal.side)) / 2;
    const middle = (upper + lower) / 2;
    goal.middle = clamp(lanes.get(selected) ?? 0, middle - hidden, middle + hidden);
  }

  // What people do.

  function again() {
    isStale = true;
    page.ask();
  }

  /** @param {number | null} height */
  function look(height) {
    held = undefined;
    const least = bottom + across(goal.side);
    looked = height === null || Math.max(height, least) >= top ? null : Math.max(height, least);
    again();
  }

  /** Keep these heights in sight, until a person moves the view. @param {Heights} [heights] */
  function hold(heights) {
    held = heights;
    if (held) looked = null;
    again();
  }

  /** @param {number} factor */
  function zoom(factor) {
    zoomed *= factor;
    again();
  }

  /** @param {string} id @param {boolean} [centred] move it to the middle */
  function select(id, centred = false) {
    selected = id;
    const height = rows.get(id)?.height;
    const isHidden = height > last(goal) || height < last(goal) - across(goal.side);
    if (height != null && (centred || isHidden)) look(height + across(goal.side) / 2);
    again();
  }

  /** @param {string} id */
  function openBlock(id) {
    select(id);
    stage.focus({ preventScroll: true }); // the button that was pressed disappears
  }

  /** Select the next block along the chain, or on another branch at the same height.
   * @param {number} along @param {number} down */
  function step(along, down) {
    const tips = byHeight.get(top);
    const block = rows.get(selected) ?? tips?.find((one) => one.best) ?? tips?.[0];
    if (!block) return;
    if (block.id !== selected) return select(block.id);
    const beside = (byHeight.get(block.height + along) ?? []).toSorted(
      (left, right) => laneOf(left) - laneOf(right),
    );
    const next =
      along < 0
        ? beside.find((one) => one.id === block.parent)
        : along > 0
          ? (beside.find((one) => one.parent === block.id && one.best) ??
            beside.find((one) => one.parent === block.id))
          : beside[beside.indexOf(block) + down];
    if (next) select(next.id);
  }

  steer(stage, {
    keys: {
      ArrowLeft: () => step(-1, 0),
      ArrowRight: () => step(1, 0),
      ArrowUp: () => step(0, -1),
      ArrowDown: () => step(0, 1),
      Home: () => look(bottom),
      End: () => look(null),
      PageUp: () => look(goal.here - across(goal.side)),
      PageDown: () => look(goal.here + across(goal.side)),
      "+": () => zoom(ZOOM),
      "=": () => zoom(ZOOM),
      "-": () => zoom(1 / ZOOM),
      Escape: () => select(""),
    },
    zoom,
    pan: (pixels) => look((looked ?? goal.here) + pixels / (now.side * CELL)),
    drag: (pixels) => {
      look(now.here - pixels / (now.side * CELL));
      now.here = looked ?? top;
    },
  });
  new ResizeObserver(([{ contentRect }]) => {
    if (!contentRect.width) return;
    [width, tall] = [contentRect.width, contentRect.height];
    em = parseFloat(getComputedStyle(stage).fontSize);
    jumps = true;
    again();
  }).observe(stage);

  // Drawing.

  /** @param {boolean} reset */
  function arrange(reset) {
    jumps ||= reset || !byHeight.size;
    arrived = reset ? Infinity : top;
    rows = source.blocks();
    lanes = layOut(rows.values(), lanes);
    byHeight = Map.groupBy(rows.values(), (block) => block.height);
    const heights = rows.size ? [...byHeight.keys()] : [0];
    [bottom, top] = [Math.min(...heights), Math.max(...heights)];
    for (const id of drawnLane.keys()) if (!rows.has(id)) drawnLane.delete(id);
  }

  /** One step of all movements; true if there is more to do. @param {number} elapsed */
  function move(elapsed) {
    const time = motion() && !jumps ? elapsed : Infinity;
    let moving = false;
    /** @param {number} from @param {number} to */
    const go = (from, to, close = 0.005) => {
      const next = approach(from, to, time, close);
      moving ||= next !== to;
      return next;
    };
    now.here = go(now.here, goal.here);
    now.side = go(now.side, goal.side, 0.2);
    now.stretch = go(now.stretch, goal.stretch);
    now.middle = go(now.middle, goal.middle);
    current = inSight(now);
    for (const block of current) {
      const start = block.height > arrived ? drawnLane.get(block.parent) : undefined;
      drawnLane.set(block.id, go(drawnLane.get(block.id) ?? start ?? laneOf(block), laneOf(block)));
    }
    const before = new Map(drawnFlag);
    drawnFlag.clear();
    for (const { key, tip, slot } of flying) {
      const to = { height: rows.get(tip)?.height, lane: lanes.get(tip) ?? 0, slot };
      const from = before.get(key) ?? to;
      drawnFlag.set(key, {
        height: go(from.height, to.height),
        lane: go(from.lane, to.lane),
        slot: go(from.slot, to.slot),
      });
    }
    return moving;
  }

  /** The flags of all nodes on one block reach no further than the margin. @param {number} side */
  function flagSize(side) {
    const nodes = [...standing.values()].reduce((sum, some) => sum + some.length, 0);
    return Math.min(FLAG.most * em, side / 2, (2 * MARGIN * side * CELL) / nodes);
  }

  const hasFlagEach = () => flagSize(goal.side) >= FLAG.least * em;

  /** @param {number} left @param {number} down */
  const at = (left, down) => ({ transform: `translate(${left.toFixed(1)} ${down.toFixed(1)})` });
  /** @param {Block} block */
  const level = (block) => y(drawnLane.get(block.id) ?? laneOf(block));

  function place() {
    const idOf = (/** @type {Block} */ block) => block.id;
    sync(blocks, current, idOf, make, (group, block) => {
      const state = stateOf(block);
      const marks = `${block.best ? "" : ` ${state}`}${block.id === selected ? " selected" : ""}`;
      put(group, { class: `block ${colours.of(block.miner)}${marks}` });
      put(group, at(x(block.height), level(block)));
      fillBlock(group, block, { note: source.note(block, state), took: source.took?.(block) }, now, em);
    });
    sync(
      links,
      current.filter((block) => block.parent && block.height > 0),
      idOf,
      () => svg("path"),
      (path, block) => put(path, { class: block.best ? "link best" : "link", d: curve(block) }),
    );
    put(links, { "stroke-width": clamp(now.side / 24, 1.5, 8).toFixed(1) });
    const room = hasFlagEach() ? flagSize(now.side) : now.side / 2;
    const size = Math.round(clamp(room, FLAG.least * em, FLAG.most * em));
    sync(flags, flying, (flag) => flag.key, makeFlag, (group, flag) => {
      const { height = 0, lane = 0, slot = 0 } = drawnFlag.get(flag.key) ?? {};
      const foot = Math.max(size, y(lane) - (now.side * now.stretch) / 2); // not beyond the upper edge
      put(group, at(x(height) + slot * size, foot));
      fillFlag(group, flag, size);
    });
    const every = Math.max(1, niceStep((4.5 * em) / (now.side * CELL)));
    const heights = floor(now.side) < tall ? new Set(current.map((block) => block.height)) : [];
    sync(
      rules,
      [...heights].filter((height) => height % every === 0),
      String,
      (height) => svg("text", {}, count(height)),
      (text, height) => put(text, at(x(height), tall - 0.2 * em)),
    );
  }

  /** @param {Block} block */
  function make(block) {
    const group = makeBlock();
    put(group, { click: () => select(block.id), "data-id": block.id });
    put(group, { "data-arrives": block.height > arrived });
    return group;
  }

  /** The line from a block to its parent, or a stub if the parent has no row. @param {Block} block */
  function curve(block) {
    const parent = rows.get(block.parent);
    const half = now.side / 2;
    const [end, own] = [x(block.height) - half, level(block)];
    const start = parent ? x(parent.height) + half : end - now.side * (CELL - 1);
    const from = parent ? level(parent) : own;
    const [left, middle, right, up, down] = [start, (start + end) / 2, end, from, own].map((each) =>
      each.toFixed(1),
    );
    return `M${left} ${up}C${middle} ${up} ${middle} ${down} ${right} ${down}`;
  }

  /** The running nodes whose tips are to the left of the view, the lowest first. */
  function behind() {
    const first = last(goal) - across(goal.side) - MARGIN / 2;
    const nodes = [...byTip(store).values()].flat().filter((node) => rows.size && node.height < first);
    return nodes.sort((left, right) => left.height - right.height || byName(left.name, right.name));
  }

  function describe() {
    const [lowest, ...others] = behind();
    const more = others.length ? `, and ${plural(others.length, "other")}` : "";
    say(laggard, lowest ? `← ${isolated(lowest.name)} at block ${count(lowest.height)}${more}` : "");
    put(laggard, { hidden: !lowest, disabled: !rows.has(lowest?.tip) });
    const block = rows.get(selected);
    const hint = [
      held && `The view stays at the fork after block ${count(held.from)}.`,
      goal.side < HOLDS.height * em && "A number names the miner.",
      standing.size && `${hasFlagEach() ? "Circles are nodes on" : "Labels count the nodes on"} their tips.`,
      source.legend(),
      "Click a block or use the arrow keys to open it.",
    ];
    const usual = rows.size ? hint.filter(Boolean).join(" ") : "";
    say(detail, whole(block ? source.words(block, stateOf(block)) : usual));
    opened.show(/** @type {any} */ (source.opens ? block : undefined), rows.has(block?.parent));
    say(waiting, rows.size ? "" : whole(source.empty()));
    put(follow, { "aria-pressed": String(looked === null && !held) });
  }

  let isMoving = false;

  /** @type {import("../views.js").Draw} */
  function draw(changes, elapsed) {
    if (changes.any(...source.tables)) arrange(changes.reset);
    // The text of an empty tree may depend on any table.
    if (isStale || !rows.size || changes.any("nodes", "about", ...source.tables)) {
      standing = new Map([...byTip(store)].filter(([tip]) => rows.has(tip)));
      fit();
      const counted = goal.side >= HOLDS.note * em ? "words" : "number";
      flying = flagsOf(standing, colours, hasFlagEach() ? "each" : counted);
      describe();
    } else if (!isMoving) return false;
    isMoving = move(elapsed);
    place();
    [isStale, jumps] = [false, false];
    if (!isMoving) arrived = Infinity;
    return isMoving;
  }

  return { root, title, draw, select, hold };
}

/** @param {Block} block @param {State} state @param {import("../store.js").Store} store */
function wordsOf(block, state, store) {
  if (block.at == null) return "Height 0: the genesis block, with which all branches begin.";
  const ninth = block.t90 == null ? "" : `, 90 % after ${seconds(block.t90)}`;
  const spread =
    block.t50 == null ? "" : ` Half of the nodes had it after ${seconds(block.t50)}${ninth}.`;
  const depth = bestHeight(store.table("blocks").values()) - block.height + 1; // the block itself counts
  const chain = state === "best" ? `on the best chain with ${plural(depth, "confirmation")}` : state;
  const who = block.miner ? ` by ${block.miner}` : "";
  const seen = `known to ${plural(block.seen ?? 0, "node")}`;
  const kept = block.sent == null ? "" : ` It was secret for ${seconds(block.sent - block.at)}.`;
  const secret = block.secret ? " It is secret." : kept;
  // Of a block from a disk, the page knows only the timestamp, or that it is older than the page.
  const isOld = block.stored && !block.miner;
  const when = `${isOld && !block.fields?.timestamp ? "before" : "at"} ${moment(block.at, store.about, isOld ? 0 : 3)}`;
  return `Height ${block.height}, ${chain}: mined${who} ${when}, ${seen}.${sidesOf(block, store)}${secret}${spread}`;
}
