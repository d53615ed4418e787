// @ts-check
/** A pool: the large picture of the selected job; below it the form, all jobs, charts and audits. */

import { mayAct } from "nonsuch/actions.js";
import { html, panel, put, say, sync, table } from "nonsuch/dom.js";
import { count, percent, plural, speedOf, wholeOf } from "nonsuch/format.js";
import { paced } from "nonsuch/frames.js";
import { moment } from "nonsuch/moment.js";
import { rates } from "nonsuch/draw/rates.js";
import { hash } from "nonsuch/draw/words.js";
import { best } from "./best.js";
import { doneOf, jobPicture, nonceOf, workingMiners } from "./job.js";
import { rangeFor } from "./range.js";

const DRAWN_SECONDS = 0.1; // drawing thousands of shards takes long
const MESSAGE_CHARACTERS = 80; // of a job that is not on top
const UPTO = 100_000_000; // while the pool's speed is not known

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
  page.hero.append(picture.root);
  root.append(ask.root, before, others.root, pair, audits.root);
  let shown = "";

  return paced(page.ask, DRAWN_SECONDS, (changes) => {
    const current = jobNow(store, chosen);
    const id = current?.job ?? "";
    if (id !== shown) changes = { ...changes, reset: true, any: () => true };
    shown = id;
    if (changes.any("nodes", "pool_totals", "about")) ask.draw();
    if (changes.any("jobs")) {
      showBefore(before, latestAnswer(store, id));
      others.draw(id);
    }
    picture.draw(changes, current);
    record.draw(changes, current);
    speeds.draw(changes);
    audits.draw(changes);
    pair.hidden = !current;
  });
}

/** The selected job, or else the newest that runs, or else that of the latest answer.
 * @param {import("nonsuch/store.js").Store} store @param {string} chosen */
function jobNow(store, chosen) {
  const jobs = store.table("jobs");
  if (jobs.has(chosen)) return jobs.get(chosen);
  const rows = [...jobs.values()].sort((left, right) => right.submitted - left.submitted);
  return rows.find((row) => row.state === "running") ?? latestAnswer(store) ?? rows[0];
}

/** The job that got its answer last. @param {import("nonsuch/store.js").Store} store @param {string} [but] a job to leave out */
const latestAnswer = (store, but) =>
  [...store.table("jobs").values()]
    .filter((row) => row.hash && row.job !== but)
    .sort((left, right) => right.finished - left.finished)[0];

/** The latest answer of another job, so that the job on top does not cover it.
 * @param {HTMLElement} box @param {import("nonsuch/store.js").Row | undefined} job */
function showBefore(box, job) {
  box.hidden = !job;
  if (!job) return;
  box.replaceChildren(
    html("b", {}, "Previous answer"),
    html("span", {}, `“${job.message.slice(0, MESSAGE_CHARACTERS)}”`),
    html("b", {}, `nonce ${nonceOf(job)}`),
    job.prefers_low ? hash(job.hash) : html("span", { class: "hash" }, html("code", {}, job.hash)),
  );
}

/** The pool's speed in hashes a second. @param {import("nonsuch/store.js").Store} store */
const speedNow = (store) => store.totals("pool").rate || speedOf(workingMiners(store)).sum;

/**
 * Without a text, each field counts as what it shows. The range it shows takes about a minute.
 * @param {import("nonsuch/views.js").Page} page @param {() => void} sent
 */
function form({ store, act, ask }, sent) {
  const message = html("input", {
    name: "message",
    maxlength: 65536,
    placeholder: "Your transaction data",
    autocomplete: "off",
  });
  const upto = html("input", {
    name: "upto",
    inputmode: "numeric",
    placeholder: count(UPTO),
    title: "A whole number such as 1000000, 1,000,000, 1e6 or 2**20",
    autocomplete: "off",
  });
  const typed = (/** @type {HTMLInputElement} */ field) => field.value.trim() || field.placeholder;
  const root = html(
    "form",
    { class: "ask", "aria-label": "Submit a job" },
    html("label", { class: "grow" }, "Message", message),
    html("label", {}, "Highest nonce, N", upto),
    html("button", { type: "submit", class: "main" }, "Submit"),
  );
  upto.addEventListener("input", () =>
    upto.setCustomValidity(
      Number.isSafeInteger(wholeOf(typed(upto)))
        ? ""
        : "Write a whole number such as 1000000, 1,000,000, 1e6 or 2**20, below 2**53.",
    ),
  );
  root.addEventListener("submit", async (event) => {
    event.preventDefault();
    const job = { message: message.value || message.placeholder, upto: wholeOf(typed(upto)) };
    if (!(await act("/api/jobs", job))) return;
    message.value = "";
    sent();
    ask();
  });
  return {
    root,
    draw: () => {
      root.hidden = !mayAct(store.about);
      const shown = wholeOf(upto.placeholder);
      put(upto, { placeholder: count(rangeFor(speedNow(store), shown)) });
    },
  };
}

/** @param {import("nonsuch/views.js").Page} page @param {(job: string) => void} choose */
function jobTable({ store }, choose) {
  const { box, body } = table("Jobs", ["Message", "#Last nonce", "State", "#Done", "#Answer", "#"]);
  const root = panel("Jobs", box);
  /** @param {import("nonsuch/store.js").Row} job */
  const make = (job) => {
    const show = html(
      "button",
      {
        type: "button",
        class: "plain",
        click: () => choose(job.job),
        "aria-label": `Show the job “${job.message.slice(0, 40)}”`,
      },
      "Show",
    );
    const cells = [0, 1, 2, 3, 4].map((index) =>
      html("td", { class: index === 0 ? "wide" : index === 2 ? null : "number" }),
    );
    return html("tr", {}, ...cells, html("td", { class: "number" }, show));
  };
  return {
    root,
    /** @param {string} current */
    draw: (current) => {
      const rows = [...store.table("jobs").values()].sort(
        (left, right) => right.submitted - left.submitted,
      );
      root.hidden = rows.length < 2;
      sync(
        body,
        rows,
        (job) => job.job,
        make,
        (row, job) => {
          const done = percent(doneOf(job), 0);
          const texts = [
            job.message,
            count(job.last),
            job.state,
            done,
            job.nonce == null ? "–" : nonceOf(job),
          ];
          texts.forEach((text, index) => say(row.children[index], text));
          put(row, { "aria-current": job.job === current ? "true" : null });
        },
      );
    },
  };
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
