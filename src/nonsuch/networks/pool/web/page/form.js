// @ts-check
/** The form for a new job: the lowest hash of a range, or the first hash with leading zeros. */

import { mayAct } from "nonsuch/actions.js";
import { complain, html, put, say } from "nonsuch/dom.js";
import { amount, count, seconds, speedOf, wholeOf } from "nonsuch/format.js";
import { clearSent, lengthFault } from "nonsuch/draw/transaction.js";
import { workingMiners } from "./job.js";
import { rangeFor } from "./range.js";

const UPTO = 100_000_000; // while the pool's speed is not known
const ZEROS_MAX = 63; // as in `nonsuch.work.target`
const COUNTED_ZEROS_MAX = 15; // a job has 16**16 nonces, so more zeros may have no answer
const DAY_SECONDS = 86_400;
const YEAR_SECONDS = 365.25 * DAY_SECONDS;

/** The pool's speed in hashes a second. @param {import("nonsuch/store.js").Store} store */
const speedNow = (store) => store.totals("pool").rate || speedOf(workingMiners(store)).sum;

/**
 * Without a text, each field counts as what it shows. The range it shows takes about a minute.
 * @param {import("nonsuch/views.js").Page} page @param {() => void} sent
 */
export function form({ store, act, ask }, sent) {
  const message = field("message", { placeholder: "Your transaction data" });
  const zeros = field("zeros", {
    inputmode: "numeric",
    placeholder: "no target",
    title: "The job ends at the first hash that begins with this many zeros. Without a target, it finds the lowest hash.",
  });
  const upto = field("upto", {
    inputmode: "numeric",
    title: "A whole number such as 1000000, 1,000,000, 1e6 or 2**20",
  });
  const work = html("p", { class: "quiet work" });
  const root = html(
    "form",
    { class: "ask", "aria-label": "Submit a job" },
    html("label", { class: "grow" }, "Message", message),
    html("label", { class: "digits" }, "Leading zeros", zeros),
    html("label", { class: "last" }, "Highest nonce, N", upto),
    html("button", { type: "submit", class: "main" }, "Submit"),
    work,
  );
  let proposed = UPTO;

  function draw() {
    const [digits, last, speed] = [numberIn(zeros), numberIn(upto), speedNow(store)];
    const areZerosValid = digits === undefined || (digits >= 1 && digits <= ZEROS_MAX);
    root.hidden = !mayAct(store.about);
    proposed = rangeFor(speed, proposed);
    put(upto, { placeholder: digits === undefined ? count(proposed) : "no limit" });
    say(work, digits && areZerosValid ? workOf(digits, speed) : "");
    complain(zeros, areZerosValid ? "" : `Write a number from 1 to ${ZEROS_MAX}, or leave this field empty.`);
    complain(
      upto,
      Number.isSafeInteger(last ?? 0) && (last ?? 0) >= 0
        ? ""
        : "Write a whole number such as 1000000, 1,000,000, 1e6 or 2**20, below 2**53.",
    );
  }

  root.addEventListener("input", draw);
  message.addEventListener("input", () => complain(message, lengthFault("message", message.value)));
  root.addEventListener("submit", async (event) => {
    event.preventDefault();
    const typed = message.value;
    const job = { message: typed || message.placeholder, zeros: numberIn(zeros), upto: numberIn(upto) };
    const isSent = job.zeros ? act("/api/jobs/target", job) : act("/api/jobs", { ...job, upto: job.upto ?? proposed });
    if (!(await isSent)) return;
    clearSent(message, typed);
    sent();
    ask();
  });
  return { root, draw };
}

/** @param {string} name @param {import("nonsuch/dom.js").Attributes} attributes */
const field = (name, attributes) => html("input", { name, autocomplete: "off", ...attributes });

/** Undefined if the field is empty, and NaN if its text is not a number. @param {HTMLInputElement} input */
const numberIn = (input) => (input.value.trim() ? wholeOf(input.value) : undefined);

/** What a target costs, so that a user sees it before the job runs for years.
 * @param {number} zeros @param {number} speed in hashes a second, 0 if not known */
function workOf(zeros, speed) {
  if (zeros > COUNTED_ZEROS_MAX) return `A job has only 2**64 nonces, so it may find no hash with ${zeros} leading zeros.`;
  const hashes = 16 ** zeros;
  const time = speed ? `: about ${durationOf(hashes / speed)} in this pool` : "";
  return `A hash that begins with ${"0".repeat(zeros)} takes ${amount(hashes)} hashes on average${time}.`;
}

/** @param {number} value in seconds */
function durationOf(value) {
  if (value < 2 * DAY_SECONDS) return seconds(value);
  return value < 2 * YEAR_SECONDS ? `${count(value / DAY_SECONDS)} days` : `${count(value / YEAR_SECONDS)} years`;
}
