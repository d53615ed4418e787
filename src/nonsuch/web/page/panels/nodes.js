// @ts-check
/** The list of nodes: state, speed and, with control, Kill or Restart and a menu of all actions. */

import { maySteer } from "../actions.js";
import { html, keptUnder, line, put, say, sync } from "../dom.js";
import { amount, byName, plural, speed, whole } from "../format.js";
import { READABLE_SECONDS, paced } from "../frames.js";
import { crowdOf, isClient, isServer } from "../members.js";
import { actOn, menu } from "./menu.js";

const FILTER_FROM = 13; // fewer are easy to find without a filter
const ADDRESS = /:\d+$/; // the name of a node that has told no other

/** @type {Record<string, string>} a shape for each state, so that colour is not needed */
const MARKS = {
  up: "●",
  starting: "◌",
  silent: "○",
  frozen: "❄",
  dead: "✕",
  left: "–",
  cut: "⊘",
};

/** @type {import("../views.js").Part} */
export function nodes(page, root) {
  const { store, colours } = page;
  const summary = html("span", { class: "quiet" });
  const filter = html("input", {
    type: "search",
    placeholder: "Find",
    "aria-label": "Find a node",
    hidden: true,
    input: () => draw({ reset: true, tables: new Map(), any: () => true }),
  });
  const list = html("ul", { class: "nodes" });
  const box = html(
    "div",
    { class: "scroll tall", tabindex: 0, role: "group", "aria-labelledby": "nodes-title" },
    list,
  );
  const open = menu(page);
  const title = html("h2", { id: "nodes-title" }, "Nodes ");
  root.replaceChildren(html("div", { class: "head" }, title, summary, filter), box);

  /** @param {import("../store.js").Row} row */
  function make(row) {
    const button = html(
      "button",
      {
        type: "button",
        class: "plain dots",
        "aria-haspopup": "menu",
        "aria-label": `Actions for ${row.name}`,
      },
      "⋯",
    );
    button.addEventListener("click", () => open(button, row.name));
    // The request follows the button's word, which may be older than the store.
    const life = html("button", { type: "button", click: () => actOn(page, row.name, life.value) });
    return html(
      "li",
      {},
      html("span", { class: "swatch", "aria-hidden": "true" }),
      html(
        "span",
        { class: "who" },
        ADDRESS.test(row.name) ? line(row.name) : html("b", {}, row.name),
        " ",
        html("span", { class: "quiet role" }),
      ),
      html("span", { class: "rate" }),
      html("span", { class: "state" }),
      html("span", { class: "actions" }, life, button),
      html("span", { class: "note" }),
    );
  }

  /** @param {HTMLLIElement} item @param {import("../store.js").Row} row */
  function update(item, row) {
    const [swatch, who, fast, state, actions, note] = item.children;
    put(item, { class: `node-${row.state}` });
    put(swatch, { class: `swatch ${colours.of(row.name)}` });
    say(who.children[1], [hostOf(row), slotsOf(row)].filter(Boolean).join(", "));
    put(who, { title: row.address || null });
    say(fast, speed(row) || (isIdle(row) ? "idle" : heightOf(row)));
    say(state, `${isAlone(row) ? MARKS.silent : (MARKS[row.state] ?? "?")} ${wordsOf(row)}`);
    const kind = isAlone(row) ? "alone" : row.state;
    put(state, { class: `state state-${kind}${row.lies ? " lies" : ""}` });
    put(actions, { hidden: !maySteer(store.about) || !row.own });
    const [verb, word] = row.state === "dead" ? ["restart", "Restart"] : ["kill", "Kill"];
    put(actions.children[0], { class: verb, value: verb, "aria-label": `${word} ${row.name}` });
    say(actions.children[0], word);
    const { submitted = "transactions" } = page.view;
    say(note, whole(row.note || page.view.note?.(row) || (isClient(row) ? `It submits ${submitted}.` : "")));
  }

  /** @param {import("../store.js").Changes} changes */
  function summarise(changes) {
    if (!changes.reset && !changes.tables.size) return;
    const crowd = crowdOf(page);
    const listed = crowd && `${amount(crowd.listed)} of ${amount(crowd.connected)} are listed`;
    say(summary, listed ?? count(store.table("nodes")));
  }

  /** @param {import("../store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("nodes", "about")) return;
    const table = store.table("nodes");
    put(list, { class: store.about.reporter ? "nodes others" : "nodes" });
    filter.hidden = table.size < FILTER_FROM;
    const keys = [...(changes.tables.get("nodes") ?? [])];
    // Sort only if nodes came or went; otherwise just update the rows.
    const moves = (/** @type {string} */ key) =>
      !table.has(key) || !keptUnder(list, key) || isLast(/** @type {any} */ (table.get(key)));
    if (changes.any("about") || keys.some(moves)) {
      return sync(list, wanted(table), (row) => row.name, make, update);
    }
    for (const key of keys)
      update(
        /** @type {HTMLLIElement} */ (keptUnder(list, key)),
        /** @type {any} */ (table.get(key)),
      );
  }

  /** Where a node of others is, without its port. @param {import("../store.js").Row} row */
  const hostOf = (row) =>
    store.about.reporter && row.address !== row.name ? row.address.replace(/:\d+$/, "") : "";

  /** The nodes of others come and go, so those that have left are listed last.
   * @param {import("../store.js").Row} row */
  const isLast = (row) => row.state === "left";

  /** Servers first, clients last. @param {ReadonlyMap<string, import("../store.js").Row>} table */
  function wanted(table) {
    const text = filter.value.trim().toLowerCase();
    const rows = [...table.values()].filter((row) =>
      `${row.name} ${row.role} ${row.state}`.includes(text),
    );
    const place = (/** @type {import("../store.js").Row} */ row) =>
      isLast(row) || isClient(row) ? 2 : isServer(page, row) ? 0 : 1;
    return rows.sort((left, right) => place(left) - place(right) || byName(left.name, right.name));
  }

  return paced(page.ask, READABLE_SECONDS, (changes) => {
    draw(changes);
    summarise(changes);
  });
}

/** Whether a node that has searched before has nothing to search now. @param {import("../store.js").Row} row */
const isIdle = (row) => row.rate && row.searching === false && (row.state === "up" || row.state === "cut");

/** Whether a node runs, but has lost its hub. @param {import("../store.js").Row} row */
const isAlone = (row) => row.state === "up" && row.linked === false;

/** @param {import("../store.js").Row} row */
const stateOf = (row) => (isAlone(row) ? "not connected" : row.state);

/** Its life, and its links where its life does not say. @param {import("../store.js").Row} row */
const wordsOf = (row) =>
  [stateOf(row), row.cut && row.state !== "cut" && "cut", row.lies && "cheats"]
    .filter(Boolean)
    .join(", ");

/** @param {import("../store.js").Row} row */
const heightOf = (row) => (row.height ? `height ${row.height}` : "");

/** "8 slots on 4 workers"; empty for a single slot. @param {import("../store.js").Row} row */
function slotsOf(row) {
  if (row.slots === 1) return "";
  const on = row.workers > 1 ? ` on ${plural(row.workers, "worker")}` : "";
  return row.slots ? `${plural(row.slots, "slot")}${on}` : "no workers";
}

/** @param {ReadonlyMap<string, import("../store.js").Row>} table */
function count(table) {
  /** @type {Map<string, number>} */
  const states = new Map();
  for (const row of table.values()) states.set(stateOf(row), (states.get(stateOf(row)) ?? 0) + 1);
  const parts = [...states]
    .sort(([left], [right]) => Number(right === "up") - Number(left === "up"))
    .map(([state, number]) => `${number} ${state}`);
  return states.size > 1
    ? `${plural(table.size, "node")}: ${parts.join(", ")}`
    : (parts[0] ?? "none yet");
}
