// @ts-check
/** The large picture of a pool: one job, with its lowest hash, its progress and its shards. */

import { mayAct } from "nonsuch/actions.js";
import { html, put, say } from "nonsuch/dom.js";
import { count, rate, seconds } from "nonsuch/format.js";
import { crowdOf } from "nonsuch/members.js";
import { program } from "nonsuch/program.js";
import { largeHash, sayCut } from "nonsuch/draw/glance.js";
import { shards } from "./shards.js";
import { isOpen, mappedOf, nonceOf, progressOf, proofsOf } from "./words.js";

/** @typedef {import("nonsuch/store.js").Row} Row @typedef {import("nonsuch/store.js").Store} Store */

const LONG_DIGITS = /(0*\w{8})\w{8,}(\w{4})/g; // a whole hash would leave no room for the message
/** @type {Record<string, string>} the states of the pool in which no job goes on, as in picture.py */
const OUTAGES = { frozen: "frozen", dead: "not running", cut: "cut off" };
const DOUBTFUL =
  "The answer is doubtful: one of its miners was caught cheating later, so it may miss a better or earlier nonce. To be sure, submit the job again.";

/** @param {import("nonsuch/views.js").Page} page */
export function jobPicture(page) {
  const { store } = page;
  const [message, idea] = [html("span", { class: "message" }), html("span", { class: "idea" })];
  const digits = largeHash();
  const [result, progress, crew] = [figure("result", digits.root), figure("progress"), figure("crew")];
  const range = shards(page);
  const advice = html("p", { class: "advice" });
  range.root.append(advice);
  const root = html(
    "section",
    { class: "glance job", "aria-label": "Job" },
    html("h2", {}, message, idea),
    html("div", { class: "readings" }, result.root, progress.root, crew.root),
    range.root,
    range.foot,
  );

  /** @param {import("nonsuch/store.js").Changes} changes @param {Row | undefined} job */
  function draw(changes, job) {
    range.draw(changes, job);
    if (!changes.any("jobs", "nodes", "pool_totals", "about")) return;
    sayCut(message, job ? `“${job.message}”` : "");
    sayCut(idea, job ? ideaOf(job) : "A pool cuts a range of nonces into shards, and its miners search them.");
    say(advice, adviceOf(store, job));
    digits.show(job?.hash ?? job?.best_hash ?? "–");
    put(result.root, { class: job?.hash && !job.doubtful ? "result done" : "result" });
    sayCut(result.words, resultOf(store, job));
    say(progress.value, job ? progressOf(job).value : "–");
    sayCut(progress.words, job ? progressWords(job) : "searched");
    const [miners, how] = crewOf(page, job);
    say(crew.value, miners);
    sayCut(crew.words, how);
  }

  return { root, draw };
}

/** A large value, and words below it. @param {string} name @param {HTMLElement} [value] */
function figure(name, value = html("b")) {
  const words = html("p");
  return { root: html("div", { class: name }, value, words), value, words };
}

/** @param {Row} job */
function ideaOf(job) {
  const { first, function: hash, wanted } = job;
  const isPart = mappedOf(job) < Number(job.total);
  const last = isPart ? String(BigInt(first) + BigInt(job.mapped) - 1n) : job.last;
  const nonces = `${count(first)} to ${count(last)}${hash ? ` with ${hash}` : ""}`;
  if (job.highest) return `Wanted: the highest hash. Nonces ${nonces}.`;
  if (!wanted) return `Nonces ${nonces}, cut into shards.`;
  const goal = `Wanted: ${wanted.replace(LONG_DIGITS, "$1…$2")}.`;
  if (job.renewed) return `${goal} Renewed each second.`;
  return `${goal} ${isPart ? "Shown: nonces" : "Nonces"} ${nonces}.`;
}

/** What to do first, or why the job does not go on. @param {Store} store @param {Row | undefined} job */
function adviceOf(store, job) {
  if (!job && mayAct(store.about)) return "No job yet. Submit one: the form is below.";
  if (!job) return `No job yet. The command \`${program} submit\` gives the pool one.`;
  if (job.paused) return "The job is paused, and keeps its progress.";
  if (job.cancelled) return "The job was cancelled.";
  if (job.doubtful) return DOUBTFUL;
  if (!isOpen(job)) return "";
  const outage = OUTAGES[[...store.table("nodes").values()].find((node) => node.role === "pool")?.state];
  if (outage) return `The job is queued, because the pool is ${outage}.`;
  if (job.why && job.waiting !== false) return `The job is queued: ${job.why}.`;
  if (workingMiners(store).length) return "";
  const how = store.about.reporter ? ` The command \`${program} miner\` starts one.` : "";
  return `The job is queued, because no miner is connected.${how}`;
}

/** The words for the hash that is shown. @param {Store} store @param {Row | undefined} job */
function resultOf(store, job) {
  const nonce = job?.nonce ?? job?.best_nonce;
  if (job?.wanted && job.state === "done" && nonce == null) return "No nonce meets the target.";
  if (!job || nonce == null) return `★ ${job ? "Best" : "Lowest"} hash so far`;
  const isThere = (/** @type {Row} */ row) =>
    Number(row.start) <= Number(nonce) && Number(nonce) < Number(row.stop);
  const shard = [...store.owned("shards", job.job).values()].find(isThere);
  const isFinder = shard?.node && !shard.lost_by;
  const found = `nonce ${nonceOf(job)}${isFinder ? `, in a shard of ${shard.node}` : ""}`;
  const proofs = proofsOf(job);
  if (job.hash) return proofs ? `${proofs}. ★ The first: ${found}` : `★ Answer: ${found}`;
  const best = job.highest ? "Highest" : job.prefers_low ? "Lowest" : "Closest";
  if (job.state === "done") return `No nonce meets the target. ★ ${best} hash: ${found}`;
  return `${proofs && `${proofs}. `}★ ${best} hash so far: ${found}`;
}

/** The words below the progress. @param {Row} job */
function progressWords(job) {
  const { of } = progressOf(job);
  if (of === "expected") return "of the expected work";
  const what = of === "hashes" ? "hashes" : "searched";
  if (job.state === "ended" && !job.cancelled) return "cancelled before it was finished";
  if (job.state === "done" && job.submitted != null) return `${what} in ${seconds(job.finished - job.submitted)}`;
  return job.seconds_left ? `${what}, about ${seconds(job.seconds_left)} left` : what;
}

/** The miners that can search. @param {Store} store */
export const workingMiners = (store) =>
  [...store.table("nodes").values()].filter(
    (node) => node.role === "miner" && node.state === "up" && node.linked !== false,
  );

/** The number of these miners, and words with their speed for this job.
 * @param {import("nonsuch/views.js").Page} page @param {Row | undefined} job */
function crewOf(page, job) {
  const miners = workingMiners(page.store);
  const number = crowdOf(page)?.connected ?? miners.length;
  // The miners' own rates include other jobs, whose function may be a million times as fast.
  const fast = job?.rate && !job.waiting ? rate(job.rate) : "";
  return [count(number), `${number === 1 ? "miner" : "miners"}${fast && `, ${fast}`}`];
}
