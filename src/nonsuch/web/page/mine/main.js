// @ts-check
/**
 * The page of a device that mines. It never starts by itself the first time. Later it goes on by
 * itself: when it is visible again, or was loaded again.
 *
 * This script may arrive long after the page. A tap and a name from before count: `mine.html`
 * remembers the tap.
 */

import { put, say } from "../dom.js";
import { figures } from "../draw/plot.js";
import { hash } from "../draw/words.js";
import { amount, isolated, percent, plural, rate } from "../format.js";
import { restButton, watchPresses } from "../presses.js";
import { stored } from "../stored.js";
import { theme } from "../theme.js";
import { screen } from "./awake.js";
import { connect } from "./connection.js";
import { Device } from "./device.js";

const SHOWN_MS = 1000; // numbers that change faster cannot be read
const JOB_CHARACTERS = 80;
const STARTED = "nonsuch-mining";

/** @template {HTMLElement} E @param {string} id */
const element = (id) => /** @type {E} */ (document.getElementById(id));

const form = element("form");
const name = /** @type {HTMLInputElement} */ (element("name"));
const part = /** @type {HTMLInputElement} */ (element("part"));
const stay = /** @type {HTMLInputElement} */ (element("stay"));

// In a contest, the device mines for a person, whose code or name is typed here.
const isContest = document.documentElement.dataset.network === "contest";
if (isContest) {
  say(element("name-label"), "Your code from the lecturer, or a name if you have none");
  say(element("what"), "This device can take part in the contest for you.");
  put(name, { placeholder: null, required: true, maxlength: 64, autocomplete: "off" });
  tellOfMarks();
}

async function tellOfMarks() {
  try {
    const { set } = await (await fetch("/api/picture?public")).json();
    element("outside").hidden = set.contest_totals.totals.marks_all;
  } catch {
    // Start says that the contest does not answer
  }
}

const LAST = isContest ? "Answers that counted" : "Your part of the job";
const tiles = figures(["Hash rate", "Hashes", LAST]);
element("figures").append(tiles.root);
const device = new Device(() => connection?.send(), wantedGpu());
const awake = screen(() => show());

/** @type {ReturnType<typeof connect> | null} */
let connection = null;
/** @type {import("./connection.js").Told} */
let told = {};
let isStarted = false;

/** What the address asks for: `?gpu=no` for processors, `?gpu=any` also for a software GPU. */
function wantedGpu() {
  const wanted = new URLSearchParams(location.search).get("gpu");
  if (!("gpu" in navigator) || wanted === "no") return "";
  return wanted === "any" ? "any" : "hardware";
}

function start() {
  isStarted = true;
  stored(() => sessionStorage.setItem(STARTED, "yes"));
  stored(() => localStorage.setItem("nonsuch-name", name.value));
  update();
}

function stop() {
  isStarted = false;
  stored(() => sessionStorage.removeItem(STARTED));
  update();
}

/** Mine if it was started and may, and show that. */
function update() {
  const mayMine = isStarted && (stay.checked || !document.hidden);
  if (mayMine && !connection) {
    told = {};
    device.use(Number(part.value) / 100);
    // In a contest, the first one that finds a block gets it.
    connection = connect(name.value, device, hear, isContest ? 0 : undefined);
  } else if (!mayMine && connection) {
    connection.close();
    connection = null;
    device.close();
  }
  awake.keep(mayMine);
  element("about").hidden = name.disabled = isStarted;
  const button = element("toggle");
  say(button, isStarted ? "Stop" : "Start");
  put(button, { class: isStarted ? "large running" : "main large" });
  show();
}

/** @param {import("./connection.js").Told} now */
function hear(now) {
  told = now;
  if (now.invalid || now.refused) stop();
  else show();
}

function show() {
  const { state } = told;
  const [mode, look, sentence] = situation();
  element("awake").hidden = !connection || awake.isKept;
  const chip = element("mode");
  say(chip, mode);
  put(chip, { class: `chip ${look}` });
  say(element("status"), isolated(sentence));
  tiles.set("Hash rate", connection ? rate(device.rate) : "–", workers());
  tiles.set("Hashes", device.hashes ? amount(device.hashes) : "–", "since you came");
  const total = Number(state?.total ?? 0);
  const done = Math.min(1, Number(state?.done) / total);
  const of = `of ${amount(total)} nonces`;
  if (isContest) tiles.set(LAST, amount(state?.counted ?? 0), "since you came");
  else tiles.set(LAST, total ? percent(done) : "–", total ? of : "no job yet");
  if (state?.best) showBest(state.best);
  element("failure").hidden = !device.failure;
  say(element("failure"), `The GPU failed (${device.failure}), so the processors search.`);
}

function workers() {
  if (!connection) return "not running";
  return device.hasGpu ? "on the GPU" : `on ${plural(device.size, "processor")}`;
}

let shownBest = "";

/** @param {string} digits */
function showBest(digits) {
  if (digits === shownBest) return;
  shownBest = digits;
  element("best").hidden = false;
  element("best-hash").replaceChildren(hash(digits));
}

/** A word, its look, and a sentence. @returns {[string, string, string]} */
function situation() {
  const { state, waiting, invalid, refused } = told;
  if (refused) return ["Stopped", "link-refused", refused];
  if (invalid)
    return ["Stopped", "link-refused", "This link is not valid any more: open the new one."];
  if (!isStarted) return ["Stopped", "", ""];
  if (!connection) return ["Paused", "", "This page is hidden, so the device rests."];
  if (waiting) return ["Not connected", "link-waiting", `${waiting} This page tries again.`];
  switch (state?.pool) {
    case "reached":
      // Between two short tasks it has none for a moment.
      return device.isBusy || device.rate
        ? ["Mining", "link-open", `${state.name} ${workOf(state)}.`]
        : ["Ready", "link-open", `${state.name} waits for work: ${idleOf(state)}.`];
    case "lost":
      return isContest
        ? ["No contest", "link-waiting", `The contest does not answer (${state.why}). Trying again.`]
        : ["No pool", "link-waiting", `The pool does not answer (${state.why}). Trying again.`];
    case "refused":
      return ["No work", "link-refused", `${state.name} cannot mine now: ${state.why}.`];
    default:
      return ["Connecting", "", `Connecting to the ${isContest ? "contest" : "pool"}.`];
  }
}

/** @param {import("./connection.js").State} state */
const workOf = ({ job }) => (job ? `works on “${job.slice(0, JOB_CHARACTERS)}”` : "mines");

/** @param {import("./connection.js").State} state */
const idleOf = ({ declined }) =>
  declined ? "browsers cannot search the jobs that the pool has now" : "there is none now";

function showPart() {
  say(element("part-text"), `${part.value} %`);
  put(part, { "aria-valuetext": `${part.value} %` });
}

watchPresses();
form.addEventListener("submit", (event) => {
  event.preventDefault();
  restButton();
  if (isStarted) stop();
  else start();
});
part.addEventListener("input", showPart);
part.addEventListener("change", () => {
  stored(() => localStorage.setItem("nonsuch-part", part.value));
  if (connection) device.use(Number(part.value) / 100);
});
stay.addEventListener("change", update);
document.addEventListener("visibilitychange", update);
setInterval(() => connection && show(), SHOWN_MS);

theme(/** @type {HTMLButtonElement} */ (element("theme")));
name.value ||= stored(() => localStorage.getItem("nonsuch-name")) ?? "";
if (part.value === part.defaultValue)
  part.value = stored(() => localStorage.getItem("nonsuch-part")) ?? part.value;
showPart();
window.onsubmit = null;
if (document.documentElement.dataset.tapped || stored(() => sessionStorage.getItem(STARTED))) start();
else show();
