// @ts-check
/** Races: for each transaction, a lane for each node on a common time axis; and the ledger. */

import { mayAct } from "nonsuch/actions.js";
import { html, panel, put, say, svg, sync, table } from "nonsuch/dom.js";
import { byName, count, plural, seconds, zeroDigits } from "nonsuch/format.js";
import { moment } from "nonsuch/moment.js";
import { linear, ticks } from "nonsuch/scale.js";
import { figures, plot } from "nonsuch/draw/plot.js";
import { transaction } from "nonsuch/draw/transaction.js";
import { hash, round } from "nonsuch/draw/words.js";

const SHOWN = 6;
const LANES_MAX = 10; // nodes with a lane of their own in each race
const WINNERS_MAX = 3; // nodes named with their wins
const MARGIN = { top: 6, right: 118, bottom: 24, left: 84 };
const LANE = 30;

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {import("nonsuch/views.js").Part} */
export function race(page, root) {
  const { store } = page;
  const ask = transaction(page);
  const summary = figures(["Races", "Last winner", "Winning time", "Ledger"]);
  const races = html("div", { class: "races" });
  const ledger = ledgerTable(page);
  const first = html("p", { class: "quiet" });
  const list = panel("Races, the newest first", first, races);
  root.append(ask, summary.root, list, ledger.root);
  /** @type {Map<string, ReturnType<typeof card>>} */
  const cards = new Map();

  return (changes) => {
    if (changes.any("about")) ask.hidden = !mayAct(store.about);
    if (changes.reset) cards.clear();
    if (changes.any("races", "race_totals", "ledger", "nodes")) {
      const rows = [...store.table("races")].sort(([, left], [, right]) => right.at - left.at);
      // A keeper knows entries, but not when a race begins.
      list.hidden = !rows.length && store.table("ledger").size > 0;
      first.hidden = rows.length > 0;
      say(first, rows.length ? "" : noRace(store.about));
      summarise(
        page,
        summary,
        rows.map(([, row]) => row),
      );
      for (const key of cards.keys())
        if (!rows.slice(0, SHOWN).some(([name]) => name === key)) cards.delete(key);
      for (const [key] of rows.slice(0, SHOWN)) if (!cards.has(key)) cards.set(key, card(page));
      sync(
        races,
        rows.slice(0, SHOWN),
        ([key]) => key,
        ([key]) => /** @type {any} */ (cards.get(key)).root,
      );
    }
    for (const [key, one] of cards) one.draw(changes, key);
    ledger.draw(changes);
  };
}

/** What to do first, or to wait for. @param {Row} about */
function noRace(about) {
  if (about.traffic_seconds)
    return `No race yet. A transaction starts one, and one is sent every ${round(about.traffic_seconds)}.`;
  return mayAct(about) ? "No race yet. Send a transaction: the form is above." : "No race yet.";
}

/** @param {import("nonsuch/views.js").Page} page @param {import("nonsuch/draw/plot.js").Figures} tiles @param {Row[]} rows the newest first */
function summarise({ store }, tiles, rows) {
  const last = rows.find((row) => row.winner);
  const entry = [...store.table("ledger").values()].at(-1);
  const open = rows.filter((row) => !row.winner);
  const { races = 0, entries = 0 } = store.totals("race");
  tiles.set("Races", count(races || entries), `${open.length} under way`);
  const wins =
    store.about.reporter && rows.length ? winnersOf(rows) : [...store.table("nodes").values()];
  tiles.set("Last winner", last?.winner ?? entry?.node ?? "–", winsOf(wins));
  const lane = last?.lanes[last.winner];
  const took = last ? (lane?.seconds ?? spent(lane)) : entry?.time_taken;
  tiles.set("Winning time", seconds(took), "from start to proof");
  const writer = store.table("nodes").get(store.about.reporter);
  const whose = writer?.role === "race" ? `written by ${writer.name}` : "";
  tiles.set("Ledger", plural(entries, "entry", "entries"), whose);
}

/** The winners of these races, with their wins: a single node knows no more of the others.
 * @param {Row[]} races @returns {Row[]} */
const winnersOf = (races) =>
  [...Map.groupBy(races.filter((race) => race.winner), (race) => race.winner)].map(
    ([name, won]) => ({ name, kept: won.length }),
  );

/** The wins of the nodes that have most. @param {Row[]} nodes */
function winsOf(nodes) {
  const winners = nodes
    .filter((node) => node.kept)
    .sort((left, right) => right.kept - left.kept || byName(left.name, right.name));
  const more = winners.length - WINNERS_MAX;
  const named = winners.slice(0, more > 1 ? WINNERS_MAX : winners.length);
  const texts = named.map((node) => `${node.name} ${count(node.kept)}`);
  return [...texts, ...(more > 1 ? [`${count(more)} others`] : [])].join(", ");
}

/** The lanes to draw. If there are too many, those of nodes that found a nonce come first.
 * @param {[string, Row][]} list */
function drawn(list) {
  const place = (/** @type {Row} */ lane) => (lane.state === "won" ? 0 : lane.state === "lost" ? 1 : 2);
  const first = [...list].sort(([, left], [, right]) => place(left) - place(right));
  return first.slice(0, LANES_MAX).sort(([left], [right]) => byName(left, right));
}

/** @param {Row | undefined} lane */
const spent = (lane) =>
  lane?.completed != null && lane.started != null ? lane.completed - lane.started : null;

/** One transaction's race. @param {import("nonsuch/views.js").Page} page */
function card(page) {
  const { store, colours } = page;
  const title = html("h3");
  const result = html("p", { class: "result-line" });
  const chart = plot(page, { height: MARGIN.top + 3 * LANE + MARGIN.bottom, margin: MARGIN });
  const lanes = svg("g");
  chart.inner.append(lanes);
  const rest = html("p", { class: "quiet caption" });
  const times = table("Times of this race", [
    "Node",
    "State",
    "Received",
    "Started",
    "Completed",
    "#Took",
  ]);
  const root = html(
    "article",
    { class: "race" },
    title,
    result,
    chart.root,
    rest,
    html("details", {}, html("summary", {}, "Times to the microsecond"), times.box),
  );

  /** @param {import("nonsuch/store.js").Changes} changes @param {string} key */
  function draw(changes, key) {
    const row = store.table("races").get(key);
    const changed =
      changes.reset ||
      changes.tables.get("races")?.has(key) ||
      chart.resized() ||
      !title.textContent;
    if (!row || !changed) return;
    say(title, row.k > 1 ? `“${row.text}” (time ${row.k})` : `“${row.text}”`);
    showResult(row);
    const list = Object.entries(row.lanes).sort(([left], [right]) => byName(left, right));
    show(row, drawn(list));
    const others = list.length - LANES_MAX;
    say(rest, others > 0 ? `${plural(others, "more node")} took part.` : "");
    sync(
      times.body,
      list,
      ([name]) => name,
      () =>
        html(
          "tr",
          {},
          ...Array.from({ length: 6 }, (_, index) =>
            html("td", { class: index === 5 ? "number" : null }),
          ),
        ),
      (line, [name, lane]) => {
        const texts = [
          name,
          wordsOf(lane),
          ...[lane.received, lane.started, lane.completed].map((at) => moment(at, store.about, 6)),
          seconds(lane.seconds ?? spent(lane)),
        ];
        texts.forEach((text, index) => say(line.children[index], text));
      },
    );
  }

  /** @param {Row} row */
  function showResult(row) {
    if (!row.winner) return result.replaceChildren("Under way.");
    result.replaceChildren(
      html("b", {}, `★ ${row.winner} won`),
      row.nonce == null ? "" : ` with nonce ${count(row.nonce)} `,
      row.hash ? hash(row.hash) : "",
    );
  }

  /** @param {Row} row @param {[string, Row][]} list */
  function show(row, list) {
    const all = list.flatMap(([, lane]) =>
      [lane.received, lane.started, lane.completed].filter((at) => at != null),
    );
    const start = Math.min(row.at, ...all);
    const span = Math.max(1e-4, Math.max(start, ...all, ...(row.winner ? [] : [store.at])) - start);
    const x = linear([0, span], [MARGIN.left, chart.width - MARGIN.right]);
    const height = MARGIN.top + list.length * LANE + MARGIN.bottom;
    put(chart.drawing, { height, viewBox: `0 0 ${chart.width} ${height}` });
    chart.bottom(ticks(0, span, Math.max(2, (chart.width - 200) / 110)), x, seconds);
    put(/** @type {Element} */ (chart.drawing.firstElementChild), {
      transform: `translate(0 ${(list.length - 3) * LANE})`,
    });
    sync(
      lanes,
      list.map(([name, lane], index) => ({ name, lane, index })),
      (item) => item.name,
      () =>
        svg(
          "g",
          {},
          svg("text", { class: "name", x: MARGIN.left - 10, "text-anchor": "end" }),
          svg("path", { class: "waited" }),
          svg("path", { class: "searched" }),
          svg("path", { class: "ends" }),
          svg("text", { class: "end" }),
        ),
      (group, { name, lane, index }) => {
        const middle = MARGIN.top + index * LANE + LANE / 2;
        const at = (/** @type {number | null} */ moment_) =>
          moment_ == null ? null : x(moment_ - start);
        const [received, started, completed] = [
          at(lane.received),
          at(lane.started),
          at(lane.completed),
        ];
        const stop = completed ?? x(span);
        put(group, { class: `lane ${lane.state} ${colours.of(name)}` });
        const [label, waited, searched, ends, end] = group.children;
        say(label, name);
        put(label, { y: middle, dy: "0.35em" });
        put(waited, {
          d:
            received == null
              ? ""
              : `M${received.toFixed(1)} ${middle}H${(started ?? stop).toFixed(1)}`,
        });
        put(searched, {
          d:
            started == null
              ? ""
              : `M${started.toFixed(1)} ${middle}H${Math.max(started + 1, stop).toFixed(1)}`,
        });
        put(ends, {
          d: [received, started, completed]
            .map((place) => (place == null ? "" : `M${place.toFixed(1)} ${middle - 8}v16`))
            .join(""),
        });
        say(
          end,
          `${lane.state === "won" ? "★ " : ""}${wordsOf(lane)}${lane.completed == null ? "" : ` ${seconds(lane.seconds ?? spent(lane))}`}`,
        );
        put(end, { x: (stop + 8).toFixed(1), y: middle, dy: "0.35em" });
      },
    );
    chart.describe(
      `Lanes of ${list.map(([name, lane]) => `${name}: ${wordsOf(lane)}${lane.completed == null ? "" : ` after ${seconds(lane.seconds ?? spent(lane))}`}`).join("; ")}.`,
    );
  }

  return { root, draw };
}

/** @type {Record<string, string>} */
const STATES = {
  waiting: "waits",
  searching: "searches",
  won: "won",
  lost: "lost",
  stopped: "stopped",
};

/** A node that has found a nonce waits for the ledger to decide. @param {Row} lane */
const wordsOf = (lane) =>
  lane.state === "searching" && lane.completed != null
    ? "found, waits"
    : (STATES[lane.state] ?? lane.state);

/** The ledger's columns are those of its file. @param {import("nonsuch/views.js").Page} page */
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
      const rows = [...store.table("ledger")].reverse();
      root.hidden = !rows.length;
      const names = head(rows.map(([, row]) => row));
      if (body)
        sync(
          body,
          rows,
          ([key]) => key,
          ([, row]) =>
            html(
              "tr",
              {},
              ...names.map((name) => cellOf(name, row[name])),
            ),
        );
    },
  };
}

const NUMBERS = new Set(["nonce", "time_taken"]);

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
