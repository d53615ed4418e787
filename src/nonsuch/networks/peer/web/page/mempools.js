// @ts-check
/** The mempool of each peer: how many transactions it has for its next block, and which are the user's. */

import { maySteer } from "nonsuch/actions.js";
import { html, panel, put, say, sync } from "nonsuch/dom.js";
import { byName, count, isGone, plural } from "nonsuch/format.js";
import { OWN } from "nonsuch/draw/block.js";
import { troubleOf } from "nonsuch/draw/glance.js";
import { node, noBlock } from "nonsuch/draw/words.js";
import { send } from "./transactions.js";

const LISTED = 50; // peers
const MARKS_MAX = 3; // of the user's transactions in one mempool; more get a count
const STRANGER = "demo0002"; // the picture does not follow this sender's transactions

/** @typedef {import("nonsuch/store.js").Row} Row */

/** What to wait for while there is no block. @param {import("nonsuch/store.js").Store} store */
export function awaited(store) {
  const nodes = store.table("nodes");
  const running = [...store.table("mempools").values()].filter((row) => !isGone(nodes.get(row.node) ?? {}));
  if (!running.length) return "No block yet.";
  const { waiting, needed } = running.reduce((fullest, row) => (row.waiting > fullest.waiting ? row : fullest));
  if (waiting >= needed) return noBlock(store.about);
  return `No block yet. A block needs ${needed} transactions, and the fullest mempool has ${waiting}.`;
}

/** @param {import("nonsuch/views.js").Page} page */
export function mempools(page) {
  const { store, colours } = page;
  const list = html("ul", { class: "mempools" });
  const box = html("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": "The mempool of each peer" }, list);
  const more = html("p", { class: "quiet caption" });
  const root = panel("Mempools", box, more);

  /** Send transactions of a stranger, until the peer can mine. @param {string} name */
  async function fill(name) {
    const { waiting = 0, needed = 0 } = store.table("mempools").get(name) ?? {};
    for (let number = waiting + 1; number <= needed; number += 1)
      if (!(await send(page, { text: `Payment ${number}`, node: name, sender: STRANGER }))) return;
  }

  /** @param {Row} row */
  const make = ({ node: name, needed }) =>
    html(
      "li",
      {},
      node(colours, name),
      html("span", { class: "slots", "aria-hidden": "true" }, ...Array.from({ length: needed }, () => html("i"))),
      html("span", { class: "waits" }, html("span"), " ", html("b")),
      html("button", { type: "button", class: "plain", "aria-label": `Fill the next block of ${name}`, click: () => fill(name) }, "Fill"),
      html("span", { class: "health" }),
    );

  /** @param {HTMLLIElement} item @param {Row} row */
  function update(item, row) {
    const [name, slots, waits, button, health] = item.children;
    const peer = store.table("nodes").get(row.node) ?? {};
    const { waiting, needed, own } = isGone(peer) ? { waiting: 0, needed: row.needed, own: [] } : row;
    const rest = waiting > needed ? `, and ${count(waiting - needed)} more` : " for the next block";
    const filled = needed ? `${Math.min(waiting, needed)} of ${needed}${rest}` : plural(waiting, "payment");
    put(name.children[0], { class: `swatch ${colours.of(row.node)}` });
    [...slots.children].forEach((slot, index) => put(slot, { class: index < waiting ? "full" : null }));
    say(waits.children[0], isGone(peer) ? troubleOf(peer) : filled);
    say(waits.children[1], marksOf(own));
    say(health, row.health ? `${row.node} warns: ${row.health}.` : "");
    put(health, { hidden: !row.health || isGone(peer) });
    put(button, { hidden: !maySteer(store.about) || !needed, disabled: isGone(peer) || waiting >= needed });
  }

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("mempools", "nodes", "about")) return;
    const rows = [...store.table("mempools").values()].sort((left, right) => byName(left.node, right.node));
    root.hidden = !rows.length;
    sync(list, rows.slice(0, LISTED), (row) => `${row.node} ${row.needed}`, make, update);
    more.hidden = rows.length <= LISTED;
    say(more, `The first ${LISTED} of ${count(rows.length)} peers.`);
  }

  return { root, draw };
}

/** @param {number[]} own */
const marksOf = (own) =>
  own.length > MARKS_MAX ? `${count(own.length)} × ${OWN}` : own.map((number) => OWN + number).join(" ");
