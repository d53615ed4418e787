// @ts-check
/** The people of a contest: the table with one row for each, and the row of the person who looks. */

import { html, put, say, sync } from "nonsuch/dom.js";
import { byName, count, percent, rate } from "nonsuch/format.js";
import { stored } from "nonsuch/stored.js";
import { round } from "nonsuch/draw/words.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

export const TASKS = ["find", "mine", "fast", "attack"];
const HIDDEN = "•••"; // the name of a muted person
const KEY = "nonsuch-contest-person";

/** What the columns behind the points say; in an attack, theory stands beside the result. */
const USUAL = ["Blocks", "Speed", "By luck"];
const ATTACK = ["Work", "Chain", "Theory"];
const TITLES = [
  "Part of all work in this task",
  "Part of all blocks of this task",
  "Part of the blocks that a selfish miner with this part of the work gets in theory",
];

/** Best first. @param {import("nonsuch/store.js").Store} store @returns {Row[]} */
export const ranked = (store) =>
  [...store.table("people").values()].sort(
    (left, right) => left.rank - right.rank || byName(left.name, right.name),
  );

/** The name to show, by the name in blocks. @param {import("nonsuch/store.js").Store} store @param {string} word */
export function nameOf(store, word) {
  const person = store.table("people").get(word);
  return person?.muted ? HIDDEN : (person?.name ?? word);
}

/** Points with one decimal place, if they have a fraction, as in the files with the marks.
 * @param {number} value */
function points(value) {
  const tenths = Math.round(value * 10);
  return count(Math.floor(tenths / 10)) + (tenths % 10 ? `.${tenths % 10}` : "");
}

/** @type {Record<string, string>} */
const STATES = { absent: "not here yet", connected: "here" };

/** What a person does now. @param {Row} person @param {number} now */
function stateOf({ presence, heard, muted }, now) {
  if (muted) return "muted";
  if (presence === "silent") return `silent ${round(Math.max(1, Math.round(now - heard)))}`;
  return STATES[presence] ?? presence;
}

/** Three texts about a person, as the heads of the columns say. @param {Row} person @param {boolean} isAttack */
function measured(person, isAttack) {
  if (isAttack) {
    const parts = [person.share, person.kept, person.theory];
    return parts.map((part) => (person.share ? percent(part, 0) : "–"));
  }
  return [
    count(person.blocks),
    person.rate ? rate(person.rate) : "–",
    person.blocks ? `± ${Math.round(person.luck)}` : "–",
  ];
}

/** @param {import("nonsuch/views.js").Page} page @param {(word: string) => void} choose a person */
export function peopleTable({ store, colours }, choose) {
  const heads = ["", "Name", ...TASKS, "Points", ...USUAL, "Now"].map((head, place) =>
    html("th", { scope: "col", class: columnOf(place) }, head),
  );
  const body = html("tbody");
  const root = html(
    "table",
    { class: "people" },
    html("caption", { class: "unseen" }, "All people of the contest, the best first"),
    html("thead", {}, html("tr", {}, ...heads)),
    body,
  );

  /** @param {Row} person */
  function make({ word }) {
    const button = html("button", { type: "button", click: () => choose(word) });
    const cells = heads.map((_, place) =>
      place === 1
        ? html("th", { scope: "row", class: columnOf(place) }, button)
        : html("td", { class: columnOf(place) }),
    );
    return html("tr", {}, ...cells);
  }

  /** @param {string} own @param {string} task */
  function draw(own, task) {
    const people = ranked(store);
    const isAttack = task === "attack";
    const now = store.now();
    root.style.setProperty("--people", String(people.length));
    (isAttack ? ATTACK : USUAL).forEach((head, place) => {
      say(heads[place + 7], head);
      put(heads[place + 7], { title: isAttack ? TITLES[place] : null });
    });
    TASKS.forEach((name, place) =>
      put(heads[place + 2], { "aria-current": name === task ? "true" : null }),
    );
    sync(body, people, (person) => person.word, make, (row, person) => {
      const texts = [
        String(person.rank),
        nameOf(store, person.word) + (person.kind ? ` (${person.kind})` : ""),
        ...TASKS.map((_, place) => (person.tasks[place] ? points(person.tasks[place]) : "–")),
        points(person.points),
        ...measured(person, isAttack),
        stateOf(person, now),
      ];
      texts.forEach((text, place) => {
        const cell = row.children[place];
        say(cell.firstElementChild ?? cell, text);
      });
      put(row, {
        class: `${person.muted ? "muted" : person.presence} ${colours.of(person.word)}`,
        "aria-current": person.word === own ? "true" : null,
      });
    });
  }

  return { root, draw };
}

/** The class of a column: numbers stand on the right, and a phone has no room for some.
 * @param {number} place */
const columnOf = (place) => COLUMNS[place] ?? "number more";

/** @type {Record<number, string>} */
const COLUMNS = { 0: "number", 1: "name", 6: "number", 10: "now" };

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

  /** @param {string} own @param {string} task */
  function draw(own, task) {
    const people = ranked(store)
      .filter(({ word, muted }) => !muted || word === own)
      .sort((left, right) => byName(left.name, right.name));
    sync(
      who,
      [{ word: "", name: "choose your name" }, ...people],
      ({ word }) => word,
      ({ word, name }) => html("option", { value: word }, name),
    );
    const person = store.table("people").get(own);
    who.value = person ? own : "";
    put(root, { class: `panel own-row${person ? " chosen" : ""}` });
    say(place, person ? `${person.rank}.` : "");
    say(told, person ? factsOf(person, task === "attack", store.now()) : "");
    const why = person?.refusal;
    say(refused, why ? `Your last line was refused. ${sentenceOf(why)}` : "");
  }

  return { root, draw };
}

/** A row in words. @param {Row} person @param {boolean} isAttack @param {number} now */
function factsOf(person, isAttack, now) {
  const heads = isAttack ? ATTACK : USUAL;
  const facts = measured(person, isAttack).map((text, place) => `${heads[place]}: ${text}`);
  return [`Points: ${points(person.points)}`, ...facts, stateOf(person, now)].join(" · ");
}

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
