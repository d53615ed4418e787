// @ts-check
/**
 * The one sentence at the top of the page: what has just happened. Screen readers announce it, and no
 * other event.
 *
 * Events come faster than people read. So a sentence stays for some seconds, and for longer if the next
 * one has a lower weight (`nonsuch.web.rows.Weight`). Of the sentences that come meanwhile, only the
 * one with the highest weight waits. These seconds are the reader's, whatever the speed of the network.
 */

import { html, put, say } from "../dom.js";
import { whole } from "../format.js";
import { kindOf, MARKS } from "./sentences.js";

/** @typedef {import("../store.js").Row} Row @typedef {Row & {key: string}} Told */

const [ROUTINE, NOTABLE, MAJOR, ASKED] = [0, 1, 2, 3];

/** How long a sentence stays, by how much lower the weight of the next one is. */
const STAYS_SECONDS = [3, 7, 10];
const NEW_SECONDS = 12; // after this time, a sentence loses its colour and shows its age
const TICK_SECONDS = 0.5;

/** The weight of a sentence once it is shown. A repair makes way for its results sooner than a fault.
 * @param {Row} row @returns {number} */
const heldOf = ({ weight, kind }) => (weight < ASKED ? weight : kind === "fault" ? MAJOR : NOTABLE);

/** @param {Row} shown @param {Row} next */
const staysSeconds = (shown, next) => STAYS_SECONDS[heldOf(shown) - next.weight] ?? 0;

/** Chooses the sentence to show. Times are in the reader's seconds. */
export class Choice {
  /** @type {Told | undefined} */
  shown;
  /** @type {Told | undefined} */
  #waiting;
  since = -Infinity;

  /** Take a sentence that is new, or has changed. @param {Told} told @param {number} now */
  offer(told, now) {
    const { shown } = this;
    // The side effects of an event are routine. If they waited, they would hide it later.
    const isHeld = shown && shown.weight > ROUTINE && now < this.since + staysSeconds(shown, told);
    if (isHeld && told.weight === ROUTINE) return;
    const waiting = this.#waiting;
    if (!waiting || told.weight >= waiting.weight || told.key === waiting.key) this.#waiting = told;
  }

  /** Show the waiting sentence, if its time has come. @param {number} now */
  advance(now) {
    const [shown, next] = [this.shown, this.#waiting];
    if (!next || (shown && now < this.since + staysSeconds(shown, next))) return;
    [this.shown, this.#waiting, this.since] = [next, undefined, now];
  }
}

/** @type {import("../views.js").Part} */
export function news({ store, ask }, root) {
  const mark = html("span", { class: "mark", "aria-hidden": "true" });
  const [main, rest, age] = [html("b"), html("span"), html("span", { class: "age" })];
  const text = html("p", { class: "text", role: "log", "aria-atomic": "true" }, main, rest);
  root.append(mark, text, age);
  let choice = new Choice();
  let timer = 0;

  /** The time of the network. A replay's clock stops at its end. */
  const present = () => Math.min(store.now(), store.about.end ?? Infinity);

  /** The reader's seconds since a sentence was last reported. @param {Row} row */
  const ageOf = (row) => (present() - row.until) / (store.about.speed || 1);

  /** These sentences, the oldest first. @param {Iterable<string>} keys @returns {Told[]} */
  const sorted = (keys) =>
    [...keys]
      .filter((key) => store.table("told").has(key))
      .map((key) => /** @type {Told} */ ({ key, weight: ROUTINE, ...store.table("told").get(key) }))
      .sort((left, right) => left.until - right.until || Number(left.key) - Number(right.key));

  /** Choose as if the page had been open all the time, also if a replay has gone back.
   * @param {number} now */
  function begin(now) {
    choice = new Choice();
    for (const told of sorted(store.table("told").keys())) {
      const then = now - Math.max(0, ageOf(told));
      choice.advance(then);
      choice.offer(told, then);
      choice.advance(then);
    }
    choice.advance(now);
    if (choice.shown) choice.since = Math.min(choice.since, now - ageOf(choice.shown));
  }

  /** @param {number} now */
  function show(now) {
    const { shown = { text: "Nothing has happened yet.", until: present() } } = choice;
    const isNew = now - choice.since < NEW_SECONDS || (choice.shown && store.about.paused && ageOf(shown) < NEW_SECONDS);
    write(shown, Boolean(isNew));
  }

  /** @param {Row} row @param {boolean} isNew */
  function write(row, isNew) {
    const sentence = whole(row.last || row.text);
    const [, before = sentence, after = ""] = /^(.+?:)( .+)$/s.exec(sentence) ?? [];
    put(root, { class: `news kind-${kindOf(row)}${isNew ? "" : " old"}${row.weight ? "" : " routine"}` });
    put(text, { title: sentence });
    text.style.setProperty("--characters", String(before.length + Math.min(after.length / 3, 30)));
    say(mark, MARKS[kindOf(row)]);
    say(main, before);
    say(rest, after);
    say(age, isNew || !choice.shown ? "" : ago(present() - row.until));
  }

  return (changes) => {
    const now = performance.now() / 1000;
    if (changes.reset) begin(now);
    else for (const told of sorted(changes.tables.get("told") ?? [])) choice.offer(told, now);
    choice.advance(now);
    root.hidden = !choice.shown && !store.table("nodes").size;
    show(now);
    timer ||= window.setTimeout(() => {
      timer = 0;
      if (choice.shown) ask();
    }, TICK_SECONDS * 1000);
  };
}

/** "40 s ago", "12 min ago": in steps, so that it seldom changes. @param {number} seconds */
function ago(seconds) {
  if (seconds < 60) return `${Math.max(1, Math.floor(seconds / 10) * 10)} s ago`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min ago` : `${Math.floor(seconds / 3600)} h ago`;
}
