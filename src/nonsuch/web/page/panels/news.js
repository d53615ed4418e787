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
import { READABLE_SECONDS } from "../frames.js";
import { inOrder } from "./sentences.js";

/** @typedef {import("../store.js").Row} Row a sentence, with its `key` */

const [ROUTINE, NOTABLE, MAJOR, ASKED] = [0, 1, 2, 3];

/** How long a sentence stays, by how much lower the weight of the next one is. */
const STAYS_SECONDS = [3, 7, 10];
const GROWS_SECONDS = 1; // for this time, an important sentence still gets more nodes or a consequence
const NEW_SECONDS = 12; // after this time, a sentence loses its colour and shows its age
const CUT_PIXELS = 8; // less than a line, and more than tall letters stick out

/** @type {Record<string, string>} a cross would look like a button that closes the sentence */
const MARKS = { good: "✓", bad: "!", fault: "!" };

/** The weight of a sentence once it is shown. A repair makes way for its results sooner than a fault.
 * @param {Row} row @returns {number} */
const heldOf = ({ weight, kind }) => (weight < ASKED ? weight : kind === "fault" ? MAJOR : NOTABLE);

/** Chooses the sentence to show. Times are in the reader's seconds. */
export class Choice {
  /** @type {Row | undefined} */
  shown;
  since = -Infinity;
  /** @type {{row: Row, came: number} | undefined} */
  #waiting;

  /** Take a sentence that is new, or has changed. @param {Row} row @param {number} now */
  offer(row, now) {
    if (this.#waiting && this.#waiting.row.weight > row.weight) this.advance(now); // or it is lost
    const { shown } = this;
    if (shown && shown.weight > ROUTINE) {
      const isSame = row.key === shown.key;
      if (isSame && now < this.since + GROWS_SECONDS) return void (this.shown = row);
      if (isSame) row = { ...row, weight: ROUTINE }; // or an event that goes on would hide all others
      // The side effects of an event are routine. If they waited, they would replace it later.
      if (row.weight === ROUTINE && now < this.#turnOf(row)) return;
    }
    if (row.weight >= (this.#waiting?.row.weight ?? ROUTINE)) this.#waiting = { row, came: now };
  }

  /** Show the waiting sentence, if its turn has come. @param {number} now */
  advance(now) {
    if (!this.#waiting) return;
    const { row, came } = this.#waiting;
    const turn = Math.max(came, this.#turnOf(row));
    if (now >= turn) [this.shown, this.since, this.#waiting] = [row, turn, undefined];
  }

  /** @param {Row} next */
  #turnOf(next) {
    return this.since + (this.shown ? (STAYS_SECONDS[heldOf(this.shown) - next.weight] ?? 0) : 0);
  }
}

/** @type {import("../views.js").Part} */
export function news({ store }, root) {
  const mark = html("span", { class: "mark", "aria-hidden": "true" });
  const [main, rest, age] = [html("b"), html("span"), html("span", { class: "age" })];
  const text = html("p", { class: "text", role: "log", "aria-atomic": "true" }, main, rest);
  let isWhole = false;
  const more = html("button", { type: "button", class: "plain", hidden: true }, "More");
  more.addEventListener("click", () => {
    isWhole = !isWhole;
    say(more, isWhole ? "Less" : "More");
    show();
  });
  root.append(mark, text, age, more);
  let choice = new Choice();

  const clock = () => performance.now() / 1000;

  /** The network's seconds since a sentence was last reported. @param {Row} row */
  const ageOf = (row) => Math.max(0, Math.min(store.now(), store.about.end ?? Infinity) - row.until);

  /** The same in the reader's seconds. @param {Row} row */
  const readOf = (row) => ageOf(row) / (store.about.speed || 1);

  /** Choose as if the page had been open all the time, also if a replay has gone back. */
  function begin() {
    choice = new Choice();
    const now = clock();
    // A reader who goes back in a simulation wants the last sentence before that moment.
    for (const row of inOrder(store).slice(store.about.past ? -1 : 0)) {
      const then = now - readOf(row);
      choice.advance(then);
      choice.offer(row, then);
    }
  }

  function show() {
    choice.advance(clock());
    const { shown } = choice;
    root.hidden = !shown && !store.table("nodes").size;
    if (!shown) return write({ text: "Nothing has happened yet.", kind: "info" }, "old", "");
    const seconds = store.about.paused ? readOf(shown) : clock() - choice.since;
    if (seconds >= NEW_SECONDS) write(shown, "old", ago(ageOf(shown)));
    else write(shown, shown.weight === ROUTINE ? "routine" : "", "");
  }

  /** What follows a colon outside quotes is detail, in smaller type.
   * @param {Row} row @param {string} look @param {string} when */
  function write(row, look, when) {
    const sentence = whole(row.last || row.text);
    const [, before = sentence, after = ""] = /^((?:[^']|'[^']*')+?:)( .+)$/s.exec(sentence) ?? [];
    put(root, { class: `news kind-${row.kind} ${look}`, "data-whole": isWhole });
    put(text, { title: sentence });
    // The detail gets at least a quarter of the width.
    const detail = after ? Math.max(before.length / 2.7, Math.min(after.length / 3, 30)) : 0;
    text.style.setProperty("--characters", String(before.length + detail));
    say(mark, MARKS[row.kind] ?? "i");
    say(main, before);
    say(rest, after);
    say(age, when);
    put(more, { hidden: !isWhole && text.scrollHeight < text.clientHeight + CUT_PIXELS });
  }

  setInterval(show, READABLE_SECONDS * 1000);
  return (changes) => {
    if (changes.reset) {
      begin();
      show();
    } else if (store.about.paused && changes.any("told")) {
      choice = new Choice(); // after a step, the reader waits for its sentence
      for (const row of inOrder(store, changes.tables.get("told"))) choice.offer(row, clock());
      show();
    } else for (const row of inOrder(store, changes.tables.get("told") ?? [])) choice.offer(row, clock());
  };
}

/** "40 s ago", "12 min ago": in steps, so that it seldom changes. @param {number} seconds */
function ago(seconds) {
  if (seconds < 60) return seconds < 10 ? "" : `${Math.floor(seconds / 10) * 10} s ago`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min ago` : `${Math.floor(seconds / 3600)} h ago`;
}
