// @ts-check
/** The large picture of a race: a lane for each node, and the winner that the ledger names. */

import { mayAct } from "nonsuch/actions.js";
import { html, put, say, sync } from "nonsuch/dom.js";
import { count, median, plural, seconds } from "nonsuch/format.js";
import { largeHash, lineUp, membersOf, sayCut, troubleOf } from "nonsuch/draw/glance.js";
import { round } from "nonsuch/draw/words.js";

const LANES_MAX = 8;
const USUAL_RACES = 10; // the latest races, from which a lane gets its length
const ROOM = 1.1; // of a lane, for the search with the most hashes
const BEHIND = "A node is a race behind if it has missed this text. It can win other texts.";

/** @typedef {import("nonsuch/store.js").Row} Row @typedef {import("nonsuch/store.js").Store} Store */

/** @param {import("nonsuch/views.js").Page} page */
export function racePicture(page) {
  const { store, colours } = page;
  const heading = html("h2");
  const lanes = html("ul", { class: "lanes", "aria-label": "Lanes" });
  const rest = html("p", { class: "rest" });
  const winner = winnerCard(page);
  const root = html("div", { class: "glance track-and-winner" }, heading, lanes, rest, winner.root);

  /** @param {Row[]} races the newest first */
  function show(races) {
    const entries = entriesOf(store).map(([, entry]) => raceOf(entry));
    const known = races.length ? races : entries;
    const race = known[0];
    const won = known.filter((one) => one.winner).slice(0, USUAL_RACES);
    const length = Math.max(1, 2 * (median(won.map(mostHashes)) ?? 0), ROOM * mostHashes(race));
    const idea = race && `All nodes search for a nonce, and the first one wins: “${race.text}”`;
    sayCut(heading, idea ?? noRace(store.about));
    const took = [...Object.keys(race?.lanes ?? {}), ...(race?.winner ? [race.winner] : [])];
    const all = [...new Set([...took, ...membersOf(page)])];
    // Of a crowd, only some nodes have times.
    const { names } = lineUp(took.length > LANES_MAX ? took : all, LANES_MAX, race?.winner);
    const others = all.length - names.length;
    const behind = names.filter((name) => isBehind(name, race, races));
    sync(lanes, names, String, newLane, (item, name) => {
      const [lane, node] = [race?.lanes[name], store.table("nodes").get(name)];
      const state = name === race?.winner ? "won" : (lane?.state ?? "");
      const hasEnded = state && state !== "waiting" && state !== "searching";
      const trouble = hasEnded ? "" : troubleOf(node);
      put(item, { class: `lane ${trouble ? "halted" : state.replace("lost", "late")} ${colours.of(name)}` });
      put(item.children[1], { title: lane?.hashes == null ? null : `${count(lane.hashes)} hashes` });
      item.style.setProperty("--to", (Number(lane?.hashes ?? 0) / length).toFixed(4));
      const words = lane ? wordsOf(lane) : behind.includes(name) ? "is behind" : "";
      say(item.children[2], state === "won" ? "★ won" : trouble || words);
      say(item.children[3], plural(Math.max(winsOf(store, races, name), winsOf(store, entries, name)), "win"));
    });
    const more = others ? ` The picture has no room for ${plural(others, "more node")}.` : "";
    say(rest, (behind.length ? BEHIND : "A bar shows how many hashes its node has tried.") + more);
    winner.show(store.totals("race").is_numbered ? entries[0] : (won[0] ?? entries[0]));
  }

  return { root, show };
}

/** Whether the node took this text for an earlier race that was over.
 * @param {string} name @param {Row | undefined} race @param {Row[]} races */
const isBehind = (name, race, races) =>
  !race?.lanes[name] && races.find((one) => one.text === race?.text && one.lanes[name])?.lanes[name].is_late;

/** @param {string} name */
const newLane = (name) =>
  html(
    "li",
    {},
    html("b", { title: name }, name),
    html("span", { class: "track" }, html("i", { class: "searched" })),
    html("span", { class: "outcome" }),
    html("span", { class: "wins" }),
  );

/** The winner of the latest race that is decided. @param {import("nonsuch/views.js").Page} page */
function winnerCard({ store, colours }) {
  const [title, name, text, proof] = [html("h3"), html("b"), html("p"), html("p")];
  const digits = largeHash();
  const root = html("div", { class: "winner" }, title, name, text, digits.root, proof);
  return {
    root,
    /** @param {Row | undefined} race */
    show(race) {
      const { entries = 0 } = store.totals("race");
      say(title, entries && isNumbered(store) ? `The ledger's entry ${count(entries)}` : "The ledger's last entry");
      put(name, { class: race ? colours.of(race.winner) : null });
      sayCut(name, race ? `★ ${race.winner}` : "–");
      sayCut(text, race ? `won “${race.text}”` : "No winner yet.");
      digits.show(race?.hash ?? "");
      const took = spent(race?.lanes[race.winner]);
      const parts = [race?.nonce != null && `nonce ${count(race.nonce)}`, took && `after ${seconds(took)}`];
      sayCut(proof, parts.filter(Boolean).join(", "));
    },
  };
}

/** What to do first, or to wait for. @param {Row} about */
function noRace(about) {
  if (about.traffic_seconds)
    return `No race yet. A transaction starts one, and one is sent every ${round(about.traffic_seconds)}.`;
  return mayAct(about) ? "No race yet. Send a transaction: the form is below." : "No race yet.";
}

/** The ledger's entries with their keys, the newest first. @param {Store} store */
export const entriesOf = (store) => [...store.table("ledger")].sort(([left], [right]) => Number(right) - Number(left));

/** A single node without the file counts only the entries that it has written. @param {Store} store */
export const isNumbered = (store) =>
  store.totals("race").is_numbered || store.table("nodes").get(store.about.reporter)?.role !== "race";

/** What a keeper knows of a race: its entry in the ledger. @param {Row} entry @returns {Row} */
const raceOf = ({ transaction_data: text, node: winner, nonce, hash, time_taken }) => ({
  text,
  winner,
  nonce,
  hash,
  at: 0,
  lanes: { [winner]: { state: "won", started: 0, seconds: time_taken, hashes: Number(nonce) + 1 } },
});

/** A single node knows the wins of the others only from its own races.
 * @param {Store} store @param {Row[]} races @param {string} name */
const winsOf = (store, races, name) =>
  Math.max(store.table("nodes").get(name)?.kept ?? 0, races.filter((race) => race.winner === name).length);

/** How long a node has searched; null while it searches. @param {Row | undefined} lane */
export const spent = (lane) =>
  lane?.seconds ?? (lane?.completed != null && lane.started != null ? lane.completed - lane.started : null);

/** The hashes of the node that leads. @param {Row | undefined} race */
const mostHashes = (race) =>
  Math.max(0, ...Object.values(race?.lanes ?? {}).map((lane) => Number(lane.hashes ?? 0)));

/** @type {Record<string, string>} */
const STATES = { waiting: "waits", searching: "searches", lost: "too late" };

/** A node that has found a nonce waits for the ledger to decide. @param {Row} lane */
export function wordsOf(lane) {
  if (lane.is_late && lane.state !== "searching") return "got it late";
  return lane.state === "searching" && lane.completed != null ? "found, waits" : (STATES[lane.state] ?? lane.state);
}
