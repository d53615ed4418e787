// @ts-check
/** The people of a contest: the table with one row for each, and the row of the person who looks. */

import { html, put, say, sync } from "nonsuch/dom.js";
import { byName, count, isolated, percent, rate } from "nonsuch/format.js";
import { stored } from "nonsuch/stored.js";
import { round } from "nonsuch/draw/words.js";

/** @typedef {import("nonsuch/store.js").Row} Row */
/** @typedef {import("nonsuch/store.js").Store} Store */

/**
 * A column of the table. A phone has no room for those of the kind `more`.
 * @typedef {{head: string, text: (person: Row) => string, kind?: string, title?: string}} Column
 */

export const TASKS = ["find", "mine", "fast", "attack"];
const HIDDEN = "•••"; // the name of a muted person
const KEY = "nonsuch-contest-person";

/** @type {Column[]} */
const USUAL = [
  { head: "Blocks", text: ({ blocks }) => count(blocks) },
  {
    head: "Estimated rate",
    title: "Hash rate, estimated from the accepted answers",
    text: (person) => (person.rate ? rate(person.rate) : "–"),
  },
  { head: "By luck", text: ({ blocks, luck }) => (blocks ? `± ${Math.round(luck)}` : "–") },
];

/** @type {Column[]} */
const ATTACK = [
  {
    head: "Work",
    title: "Part of all work in this task",
    text: ({ share }) => (share ? percent(share, 0) : "–"),
  },
  {
    head: "Chain",
    title: "Part of all blocks of this task",
    text: ({ share, kept }) => (share ? percent(kept, 0) : "–"),
  },
  {
    head: "Theory",
    title: "Part of the blocks that theory gives an attacker; all attackers count as one selfish miner",
    // Rounded down, so that the parts never add up to more than 100 %.
    text: ({ attacks, theory }) => (attacks ? `${Math.floor(theory * 100 + 1e-9)} %` : "–"),
  },
];

/** @type {Column} */
const OUTSIDE = {
  head: "Outside",
  title: "Points outside the marks, won with a browser or with nonsuch miner",
  kind: "number outside",
  text: ({ outside }) => (outside ? `(${points(outside)})` : "–"),
};

/** In the round, or at the end in all rounds. @param {Store} store @param {Row} person */
const rankOf = (store, person) => (store.totals("contest").finished ? person.total_rank : person.rank);

/** Best first. @param {Store} store @returns {Row[]} */
export const ranked = (store) =>
  [...store.table("people").values()].sort(
    (left, right) =>
      rankOf(store, left) - rankOf(store, right) ||
      right.outside - left.outside ||
      byName(left.name, right.name),
  );

/** The name to show, by the key of its row. @param {Store} store @param {string} word */
export function nameOf(store, word) {
  const person = store.table("people").get(word);
  return person?.muted ? HIDDEN : isolated(person?.name ?? word);
}

/** The contest has rounded the points, so this only groups their digits. @param {number} value */
const points = (value) => String(value).replace(/^\d+/, count);

/** @type {Record<string, string>} */
const STATES = { absent: "not here yet", refused: "last answer refused" };

/** What a person does now. @param {Row} person @param {number} now */
function stateOf({ presence, heard, muted }, now) {
  if (muted) return "muted";
  if (presence === "silent") return `silent ${round(Math.max(1, Math.round(now - heard)))}`;
  return STATES[presence] ?? presence;
}

/** The columns from the points on. In an attack, theory stands beside the result.
 * @param {Store} store @returns {Column[]} */
function results(store) {
  const { finished, round, task } = store.totals("contest");
  const outside = [...store.table("people").values()].some((each) => each.outside) ? [OUTSIDE] : [];
  const text = (/** @type {Row} */ person) => points(person.points);
  if (finished) {
    const total = (/** @type {Row} */ person) => points(person.total);
    const last = { head: `Round ${round}`, text };
    return [last, ...outside, { head: "All rounds", kind: "number total", text: total }];
  }
  return [
    { head: "Points", kind: "number", text },
    ...outside,
    ...(task === "attack" ? ATTACK : USUAL),
    { head: "Now", kind: "now", text: (person) => stateOf(person, store.now()) },
  ];
}

/** @param {Store} store @returns {Column[]} */
const columnsOf = (store) => [
  { head: "", kind: "number", text: (person) => String(rankOf(store, person)) },
  {
    head: "Name",
    kind: "name",
    text: ({ word, kind }) => nameOf(store, word) + (kind ? ` (${kind})` : ""),
  },
  ...TASKS.map((head, place) => ({
    head,
    text: (/** @type {Row} */ { tasks }) => (tasks[place] ? points(tasks[place]) : "–"),
  })),
  ...results(store),
];

/** @param {import("nonsuch/views.js").Page} page @param {(word: string) => void} choose a person */
export function peopleTable({ store, colours }, choose) {
  const heads = html("tr");
  const body = html("tbody");
  const root = html(
    "table",
    { class: "people" },
    html("caption", { class: "unseen" }, "All people of the contest, the best first"),
    html("thead", {}, heads),
    body,
  );
  const key = (/** @type {Column} */ { head }) => head;

  /** @param {Column} column @param {Row} person */
  function cell({ kind = "number more" }, { word }) {
    if (kind !== "name") return html("td", { class: kind });
    const button = html("button", { type: "button", click: () => choose(word) });
    return html("th", { scope: "row", class: kind }, button);
  }

  /** @param {string} own */
  function draw(own) {
    const [people, columns] = [ranked(store), columnsOf(store)];
    const { task, finished } = store.totals("contest");
    root.style.setProperty("--people", String(people.length));
    sync(
      heads,
      columns,
      key,
      ({ head, title, kind = "number more" }) => html("th", { scope: "col", class: kind, title }, head),
      (head, column) => put(head, { "aria-current": column.head === task && !finished && "true" }),
    );
    sync(body, people, (person) => person.word, () => html("tr"), (row, person) => {
      sync(
        row,
        columns,
        key,
        (column) => cell(column, person),
        (made, { text }) => say(made.firstElementChild ?? made, text(person)),
      );
      const state = person.muted ? "muted" : finished ? "" : person.presence;
      put(row, {
        class: `${state} ${colours.of(person.word)}`,
        "aria-current": person.word === own && "true",
      });
    });
  }

  return { root, draw };
}

/** The row of the person who looks, and why its last block was refused.
 * @param {import("nonsuch/views.js").Page} page @param {(word: string) => void} choose */
export function ownRow({ store }, choose) {
  const who = html("select", { change: () => choose(who.value) });
  const place = html("b", { class: "place" });
  const told = html("p", { role: "status" });
  const refused = html("p", { class: "refused", role: "status" });
  const root = html(
    "section",
    { class: "panel own-row", "aria-label": "Your row" },
    html("label", {}, "I am ", who),
    html("a", { class: "button", href: "mine" }, "Mine with this device"),
    place,
    told,
    refused,
  );

  /** @param {string} own */
  function draw(own) {
    const people = ranked(store)
      .filter(({ word, muted }) => !muted || word === own)
      .sort((left, right) => byName(left.name, right.name));
    sync(
      who,
      [{ word: "", name: "choose your name" }, ...people],
      ({ word }) => word,
      ({ word, name }) => html("option", { value: word }, isolated(name)),
    );
    const person = store.table("people").get(own);
    who.value = person ? own : "";
    put(root, { class: `panel own-row${person ? " chosen" : ""}` });
    say(place, person ? `${rankOf(store, person)}.` : "");
    say(told, person ? factsOf(store, person) : "");
    const why = person?.refusal;
    say(refused, why ? `Your last line was refused. ${sentenceOf(why)}` : "");
  }

  return { root, draw };
}

/** A row in words. @param {Store} store @param {Row} person */
const factsOf = (store, person) =>
  results(store)
    .map(({ head, kind, text }) => (kind === "now" ? text(person) : `${head}: ${text(person)}`))
    .filter(Boolean)
    .join(" · ");

/** "work: 19 zero bits, 24 needed" as a sentence. @param {string} refusal */
export const sentenceOf = (refusal) => sentence(refusal.replace(/^[a-z ]+: /, ""));

/** @param {string} text */
export const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

export function remembered() {
  return stored(() => localStorage.getItem(KEY)) ?? "";
}

/** @param {string} word */
export function remember(word) {
  stored(() => localStorage.setItem(KEY, word));
}
