// @ts-check
/** Races: the large picture of the newest one; below it the form, the ledger and exact times. */

import { mayAct } from "nonsuch/actions.js";
import { html, panel, say, sync, table, tableLine } from "nonsuch/dom.js";
import { byName, count, plural, rate, seconds, zeroDigits } from "nonsuch/format.js";
import { paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { transaction } from "nonsuch/draw/transaction.js";
import { entriesOf, isNumbered, racePicture, spent, wordsOf } from "./lanes.js";

const DRAWN_SECONDS = 0.1; // sorting a thousand nodes in each frame takes too long
const SHOWN = 6;
const TIMES = ["Node", "State", "Received", "Started", "Completed", "#Took", "#Hashes", "#Hash rate"];

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {import("nonsuch/views.js").Part} */
export function race(page, root) {
  const { store } = page;
  const picture = racePicture(page);
  const ask = transaction(page);
  const ledger = ledgerTable(page);
  const times = timeTables(page);
  page.hero.append(picture.root);
  root.append(ask, ledger.root, times.root);

  return paced(page.ask, DRAWN_SECONDS, (changes) => {
    if (changes.any("about")) ask.hidden = !mayAct(store.about);
    ledger.draw(changes);
    if (!changes.any("races", "race_totals", "ledger", "nodes", "about")) return;
    const rows = [...store.table("races")].sort(([, left], [, right]) => right.at - left.at);
    picture.show(rows.map(([, row]) => row));
    if (changes.any("races", "race_totals")) times.show(rows);
  });
}

/** For each of the latest races, a table that people can open. @param {import("nonsuch/views.js").Page} page */
function timeTables({ store }) {
  const summary = html("p", { class: "quiet caption" });
  const list = html("div", { class: "races" });
  const root = panel("Times to the microsecond", list, summary);
  const make = () => html("details", {}, html("summary"), table("Times of this race", TIMES).box);

  /** @param {HTMLElement} details @param {[string, Row]} race */
  function update(details, [, { text, k, winner, lanes }]) {
    const again = k > 1 ? ` (time ${k})` : "";
    say(details.children[0], `“${text}”${again}: ${winner ? `${winner} won` : "under way"}`);
    const body = /** @type {Element} */ (details.querySelector("tbody"));
    sync(body, Object.keys(lanes).sort(byName), String, () => tableLine(TIMES), (line, name) => {
      const lane = lanes[name];
      const moments = [lane.received, lane.started, lane.completed].map((at) => moment(at, store.about, 6));
      const [took, hashes] = [spent(lane), lane.hashes];
      const work = hashes == null ? ["–", "–"] : [count(hashes), rate(took ? Number(hashes) / took : null)];
      const texts = [name, wordsOf(lane), ...moments, seconds(took), ...work];
      texts.forEach((words, index) => say(line.children[index], words));
    });
  }

  return {
    root,
    /** @param {[string, Row][]} rows the newest first */
    show(rows) {
      root.hidden = !rows.length; // A keeper knows entries, but not when a race begins.
      const open = rows.filter(([, row]) => !row.winner).length;
      say(summary, `${plural(store.totals("race").races ?? 0, "race")} since the start, ${count(open)} under way.`);
      sync(list, rows.slice(0, SHOWN), ([key]) => key, make, update);
    },
  };
}

/** The ledger's columns are the number of the entry, and those of its file. @param {import("nonsuch/views.js").Page} page */
function ledgerTable({ store }) {
  const box = html("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": "Ledger" });
  const root = panel("Ledger", box);
  let columns = "";
  /** @type {HTMLElement | undefined} */
  let body;

  /** @param {Row[]} rows */
  function head(rows) {
    const names = Object.keys(rows[0] ?? {});
    if (names.join(" ") === columns && body) return names;
    columns = names.join(" ");
    const made = table(
      "Ledger, the newest first",
      names.map((name) => `${NUMBERS.has(name) ? "#" : ""}${name.replaceAll("_", " ")}`),
    );
    body = made.body;
    box.replaceChildren(/** @type {Element} */ (made.box.firstElementChild));
    return names;
  }

  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("ledger")) return;
      const numbered = isNumbered(store);
      /** @type {Row[]} */
      const rows = entriesOf(store).map(([entry, row]) => (numbered ? { entry, ...row } : row));
      root.hidden = !rows.length;
      const names = head(rows);
      if (body)
        sync(
          body,
          rows,
          (row) => `${row.entry} ${row.hash} ${row.end_time}`,
          (row) =>
            html(
              "tr",
              {},
              ...names.map((name) => cellOf(name, row[name])),
            ),
        );
    },
  };
}

const NUMBERS = new Set(["entry", "nonce", "time_taken"]);

/** What people compare of each; all of it where they point. @type {Record<string, (value: any) => string>} */
const WORDS = {
  nonce: count,
  hash: (digits) => `${String(digits).slice(0, Math.max(10, zeroDigits(String(digits)) + 6))}…`,
  time_taken: seconds,
  start_time: timeWithin,
  end_time: timeWithin,
};

/** "2026-09-21 14:13:20.000900" -> "14:13:20.000". @param {unknown} text */
function timeWithin(text) {
  return /(\d\d:\d\d:\d\d\.\d{3})\d*$/.exec(String(text))?.[1] ?? String(text);
}

/** @param {string} name of the column @param {unknown} value */
function cellOf(name, value) {
  if (value == null) return html("td", {}, "–");
  const whole = typeof value === "object" ? JSON.stringify(value) : String(value);
  const kind = name === "transaction_data" ? "wide" : NUMBERS.has(name) ? "number" : null;
  return html("td", { class: kind, title: whole }, WORDS[name]?.(value) ?? whole);
}
