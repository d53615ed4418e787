// @ts-check
/** A job's state and progress in words, for the large picture and the table. */

import { amount, count, percent } from "nonsuch/format.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

const ENDS = new Map([["done", "finished"], ["ended", "cancelled"]]);

/** Whether it is queued, running or paused. @param {Row} job */
export const isOpen = (job) => job.state === "running";

/** @param {Row} left @param {Row} right */
export const lastEndedFirst = (left, right) => right.finished - left.finished;

/** The word for people, as `job_state` in statistics.py chooses it. @param {Row} job @returns {string} */
export const stateOf = (job) =>
  ENDS.get(job.state) ?? (job.paused ? "paused" : job.waiting ? "queued" : "running");

/** The answer, or else the best nonce, as it stands in the text. @param {Row} job */
export const nonceOf = (job) => job.characters || count(job.nonce ?? job.best_nonce);

/** "3 of 5 proofs"; empty for a job that wants one. @param {Row} job */
export function proofsOf(job) {
  if (!(job.count > 1)) return "";
  return `${job.found == null ? "up to" : `${count(job.found)} of`} ${count(job.count)} proofs`;
}

/**
 * How far a job is: a part of its "range", a part of its "expected" work, or a number of "hashes".
 * A job with a target seldom needs its whole range, and it may need more than the expected work.
 * @param {Row} job @returns {{value: string, of: "range" | "expected" | "hashes"}}
 */
export function progressOf(job) {
  const [done, total] = [Number(job.done), Number(job.total)];
  if (!job.wanted || job.expected >= total) return { value: partOf(done, total), of: "range" };
  if (job.expected) return { value: partOf(done, job.expected), of: "expected" };
  return { value: amount(done), of: "hashes" };
}

/** Rounded down, so that only the whole is 100 %. @param {number} done @param {number} total */
const partOf = (done, total) => (total ? percent(Math.floor((100 * done) / total) / 100, 0) : "–");

/** The nonces in a job's shard map. @param {Row} job */
export const mappedOf = (job) => Number(job.mapped || job.total);
