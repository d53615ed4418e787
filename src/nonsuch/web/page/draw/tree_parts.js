// @ts-check
/** What the block tree is made of: a block with its words, and the flags of the nodes on it. */

import { put, say, svg } from "../dom.js";
import { badge, byName, count, idParts, plural, seconds } from "../format.js";
import { OWN } from "./block.js";
import { fitting } from "./words.js";

/** In em: the smallest letters, and the smallest blocks that hold one to four lines. */
const LETTERS = 0.75;
export const HOLDS = { badge: 1, height: 2.1, note: 4, time: 4.6 };
/** In em: the flag of one node. If such flags would be smaller, each block has one with a count. */
export const FLAG = { least: 1, most: 1.55 };
const CHARACTER = 0.6; // the width of a character, as a part of its font's size

/** @typedef {import("../store.js").Row} Row */

/** Whether it is or was secret. @param {Row} block */
export const isRound = (block) => block.secret || block.sent != null;

/** @param {string} name @param {Element[]} parts */
const lineOf = (name, ...parts) => svg("text", { class: name, dy: "0.35em" }, ...parts);

export const makeBlock = () =>
  svg(
    "g",
    {},
    svg("rect"),
    svg("path", { class: "foot" }),
    lineOf("note", svg("tspan", { class: "zeros" }), svg("tspan")),
    ...["time", "height", "finder", "star"].map((name) => lineOf(name)),
  );

/**
 * A box with as many lines as it can hold. Its head has its height and its finder, and its foot a note
 * and the time since its parent. A mark in its corner says that it has a transaction of the user.
 * @param {Element} group @param {Row} block @param {{note: string, took?: number}} words
 * @param {{side: number, stretch: number}} shape @param {number} em in pixels, like the side
 */
export function fillBlock(group, block, { note, took = 0 }, { side, stretch }, em) {
  const [box, foot, third, time, number, finder, star] = group.children;
  const [tall, radius, room] = isRound(block) ? [side, side / 2, side * 0.9] : [side * stretch, side * 0.09, side];
  put(box, rounded({ x: -side / 2, y: -tall / 2, width: side, height: tall, rx: radius }));

  const font = Math.max(LETTERS * em, side * 0.12);
  const characters = Math.floor((room * 0.92) / CHARACTER / font);
  const hasNote = side >= HOLDS.note * em;
  const hasTime = hasNote && tall >= HOLDS.time * em && !isRound(block);
  const low = hasNote ? font * (hasTime ? 2 : 1) + tall * 0.14 : 0; // the height of the foot
  const isHash = note.endsWith("…");
  const parts = isHash ? idParts(note, characters) : ["", note];
  parts.forEach((part, index) => say(third.children[index], hasNote ? part : ""));
  say(time, hasTime && took > 0 ? timeOf(seconds(took), characters + 2) : ""); // its letters are narrower
  put(third, { "data-hash": isHash });
  put(foot, { d: hasNote && !isRound(block) ? footOf(side, tall, low, radius) : null });
  const inset = isRound(block) && hasNote ? tall * 0.08 : 0;
  stack([third, time], [font, time.textContent ? font * 0.92 : 0], (tall * 0.97 - low) / 2 - inset);

  const head = headOf(block, room, tall - low, side / em, em);
  [number, finder].forEach((line, index) => say(line, head[index][0]));
  stack([number, finder], head.map(([, size]) => size), inset - low / 2);
  const mark = Math.max(side * 0.2, Math.min(side, em) * 0.7);
  say(star, block.own?.length ? OWN : "");
  put(star, rounded({ "font-size": mark, x: side / 2 - mark * 0.6, y: mark * 0.6 - tall / 2 }));
}

/** @param {Record<string, number>} pixels */
const rounded = (pixels) => Object.fromEntries(Object.entries(pixels).map(([name, size]) => [name, size.toFixed(1)]));

/** Put lines below each other, around `middle`. @param {Element[]} lines @param {number[]} fonts @param {number} middle */
function stack(lines, [upper, lower], middle) {
  put(lines[0], rounded({ "font-size": upper, y: middle - lower * 0.6 }));
  put(lines[1], rounded({ "font-size": lower, y: middle + upper * 0.6 }));
}

/** The lowest `low` pixels of a box, inside its border.
 * @param {number} side @param {number} tall @param {number} low @param {number} radius */
function footOf(side, tall, low, radius) {
  const border = side * 0.025;
  const [right, bottom, r] = [side / 2 - border, tall / 2 - border, radius - border];
  const corner = `a${r} ${r} 0 0 1 ${-r}`;
  return `M${-right} ${tall / 2 - low}H${right}V${bottom - r}${corner} ${r}H${r - right}${corner} ${-r}Z`;
}

/** @param {string} time @param {number} characters */
const timeOf = (time, characters) => [`after ${time}`, time].find((words) => words.length <= characters) ?? "";

/**
 * The two lines of a block's head, each with the size of its font; that of a missing line is 0.
 * @param {Row} block @param {number} room its width in pixels @param {number} tall its height in pixels
 * @param {number} size the block's side in em @param {number} em
 * @returns {[string, number][]}
 */
function headOf({ height, miner, label = miner ?? "" }, room, tall, size, em) {
  const font = (/** @type {string} */ words, /** @type {number} */ most) =>
    words ? Math.min(most, (room * 0.8) / CHARACTER / words.length) : 0;
  if (size < HOLDS.height) {
    const mark = miner && size >= HOLDS.badge ? badge(miner) : "";
    return [["", 0], [mark, font(mark, tall * 0.7)]];
  }
  const name = fitting(label, Math.floor((room * 0.94) / (LETTERS * em * CHARACTER)));
  const finder = name !== label && name === badge(label) ? `by ${name}` : name;
  const isLong = font(count(height), room) < LETTERS * em && height > 9_999;
  const number = isLong ? `…${String(height).slice(-3)}` : count(height);
  return [
    [number, font(number, tall * 0.42)],
    [finder, finder ? Math.max(LETTERS * em, font(finder, tall * 0.2)) : 0],
  ];
}

/**
 * @typedef {object} Flag
 * @property {string} key
 * @property {string} tip the id of its block
 * @property {number} slot its place in the row on that block; 0 is the middle
 * @property {string} hue
 * @property {string} text
 */

/**
 * One flag for each node, or one for each block with the number of its nodes.
 * @param {Map<string, Row[]>} standing the nodes, by their tips
 * @param {import("../colours.js").Colours} colours
 * @param {"each" | "words" | "number"} kind
 * @returns {Flag[]}
 */
export function flagsOf(standing, colours, kind) {
  return [...standing].flatMap(([tip, nodes]) => {
    const text = kind === "words" ? plural(nodes.length, "node") : count(nodes.length);
    if (kind !== "each") return [{ key: tip, tip, slot: 0, hue: "many", text }];
    return nodes
      .map((node) => node.name)
      .sort(byName)
      .map((name, place) => ({
        key: name,
        tip,
        slot: place - (nodes.length - 1) / 2,
        hue: colours.of(name),
        text: badge(name),
      }));
  });
}

export const makeFlag = () => svg("g", {}, svg("rect"), svg("text", { dy: "0.35em" }));

/** @param {Element} group @param {Flag} flag @param {number} size in pixels */
export function fillFlag(group, { hue, text }, size) {
  const [box, words] = group.children;
  const font = size * (hue === "many" || text.length < 2 ? 0.76 : 1.2 / text.length);
  const width = hue === "many" ? Math.max(size, (text.length + 1.4) * font * CHARACTER) : size;
  put(group, { class: `flag ${hue}` });
  put(box, { x: -width / 2, y: -size, width, height: size, rx: size / 2 });
  put(words, { y: -size / 2, "font-size": font.toFixed(1) });
  say(words, text);
}
