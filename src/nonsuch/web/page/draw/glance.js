// @ts-check
/** Parts that the large pictures of several networks share. */

import { html, put, say } from "../dom.js";
import { byName, zeroDigits } from "../format.js";
import { isMember } from "../members.js";

const LARGE_DIGITS = 10;

/** @typedef {import("../store.js").Row} Row */

/** A hash whose first digits are large, and whose leading zeros stand out. */
export function largeHash() {
  const [zeros, next, rest] = [html("span", { class: "zeros" }), html("span"), html("small")];
  return {
    root: html("code", { class: "large-hash" }, zeros, next, rest),
    /** @param {string} digits */
    show(digits) {
      const some = zeroDigits(digits);
      const large = Math.max(LARGE_DIGITS, some);
      say(zeros, digits.slice(0, some));
      say(next, digits.slice(some, large));
      say(rest, digits.slice(large));
    },
  };
}

/** The names of all members that have not left. @param {import("../views.js").Page} page @returns {string[]} */
export const membersOf = (page) =>
  [...page.store.table("nodes").values()]
    .filter((row) => isMember(page, row) && row.state !== "left")
    .map((row) => row.name);

/** The first names that have room, always with the `winner`, and the number of the others.
 * @param {string[]} some @param {number} room @param {string | undefined} winner */
export function lineUp(some, room, winner) {
  const all = [...new Set(some)].sort(byName);
  const names = all.slice(0, room);
  if (winner && all.indexOf(winner) >= room) names[room - 1] = winner;
  return { names, others: all.length - names.length };
}

/** @type {Record<string, string>} */
const TROUBLES = {
  starting: "◌ starts",
  silent: "○ silent",
  frozen: "❄ frozen",
  dead: "✕ dead",
  left: "– left",
  cut: "⊘ cut off",
};

/** Why a node does not take part now; empty if it does. @param {Row | undefined} node */
export const troubleOf = (node) =>
  TROUBLES[node?.state] ?? (node?.linked === false ? "○ not connected" : "");

/** Say a text that may be cut off; a pointer shows all of it. @param {Element} element @param {string} text */
export function sayCut(element, text) {
  say(element, text);
  put(element, { title: text || null });
}
