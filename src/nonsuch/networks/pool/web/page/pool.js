// @ts-check
/** A pool: the large picture of the selected job; below it the form, all jobs, and the statistics. */

import { html, panel, say, statistics, sync, table } from "nonsuch/dom.js";
import { count, plural } from "nonsuch/format.js";
import { paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { rates } from "nonsuch/draw/rates.js";
import { hash } from "nonsuch/draw/words.js";
import { best } from "./best.js";
import { form } from "./form.js";
import { jobPicture } from "./job.js";
import { jobTable } from "./jobs.js";
import { lastEndedFirst, nonceOf, stateOf } from "./words.js";

const DRAWN_SECONDS = 0.1; // drawing thousands of shards takes long
const MESSAGE_CHARACTERS = 80; // of a job that is not on top

/** @type {import("nonsuch/views.js").Part} */
export function pool(page, root) {
  const { store } = page;
  const picture = jobPicture(page);
  const before = html("div", { class: "before" });
  const record = best(page);
  const speeds = rates(page);
  const audits = auditList(page);
  let chosen = "";
  const others = jobTable(page, (job) => {
    chosen = job;
    page.hero.scrollIntoView({ block: "nearest" });
    page.ask();
  });
  const pair = html(
    "div",
    { class: "pair" },
    panel("Most leading zero bits so far", record.root),
    panel("Hash rate by miner", speeds.root),
  );
  const ask = form(page, () => (chosen = ""));
  const folded = statistics(pair, audits.root);
  page.hero.append(picture.root);
  root.append(ask.root, others.root, before, folded);
  let shown = "";

  return paced(page.ask, DRAWN_SECONDS, (changes) => {
    const current = jobNow(store, chosen);
    const id = current?.job ?? "";
    others.draw(changes, id); // before the reset below, which would bypass the table's slower pace
    if (id !== shown) changes = { ...changes, reset: true, any: () => true };
    shown = id;
    if (changes.any("nodes", "pool_totals", "about")) ask.draw();
    if (changes.any("jobs")) showBefore(before, latestAnswer(store, id));
    picture.draw(changes, current);
    record.draw(changes, current);
    speeds.draw(changes);
    audits.draw(changes);
    folded.hidden = !current;
  });
}

/** The selected job, or else the newest that runs, waits or is paused, or the one that ended last.
 * @param {import("nonsuch/store.js").Store} store @param {string} chosen */
function jobNow(store, chosen) {
  const jobs = store.table("jobs");
  if (jobs.has(chosen)) return jobs.get(chosen);
  const rows = [...jobs.values()].sort((left, right) => right.submitted - left.submitted);
  const newest = (/** @type {string} */ state) => rows.find((row) => stateOf(row) === state);
  return newest("running") ?? newest("queued") ?? newest("paused") ?? rows.sort(lastEndedFirst)[0];
}

/** The job that got its answer last. @param {import("nonsuch/store.js").Store} store @param {string} but a job to leave out */
const latestAnswer = (store, but) =>
  [...store.table("jobs").values()].filter((row) => row.hash && row.job !== but).sort(lastEndedFirst)[0];

/** The latest answer of another job, so that the job on top does not cover it.
 * @param {HTMLElement} box @param {import("nonsuch/store.js").Row | undefined} job */
function showBefore(box, job) {
  box.hidden = !job;
  if (!job) return;
  box.replaceChildren(
    html("b", {}, job.doubtful ? "Previous answer (doubtful)" : "Previous answer"),
    html("span", {}, `“${job.message.slice(0, MESSAGE_CHARACTERS)}”`),
    html("b", {}, `nonce ${nonceOf(job)}`),
    job.prefers_low ? hash(job.hash) : html("span", { class: "hash" }, html("code", {}, job.hash)),
  );
}

/** @param {import("nonsuch/views.js").Page} page */
function auditList({ store }) {
  const { box, body } = table("Audits, the newest first", [
    "Time",
    "Of",
    "By",
    "Result",
    "Finding",
  ]);
  const summary = html("p", { class: "quiet" });
  const root = panel("Audits", summary, box);
  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes */
    draw: (changes) => {
      if (!changes.any("audits")) return;
      const rows = [...store.table("audits")].reverse();
      const failed = rows.filter(([, row]) => !row.passed).length;
      root.hidden = !rows.length;
      say(
        summary,
        `${plural(rows.length - failed, "audit")} found nothing missing, ${count(failed)} failed.`,
      );
      sync(
        body,
        rows,
        ([key]) => key,
        ([, row]) => auditRow(row, store.about),
      );
    },
  };
}

/** @param {import("nonsuch/store.js").Row} row @param {import("nonsuch/store.js").Row} about */
const auditRow = (row, about) =>
  html(
    "tr",
    {},
    html("td", {}, moment(row.at, about)),
    html("td", {}, row.node),
    html("td", {}, row.auditor ?? "–"),
    html("td", { class: row.passed ? null : "wrong" }, row.passed ? "✓ passed" : "✕ failed"),
    html("td", { class: "wide" }, row.text ?? ""),
  );
