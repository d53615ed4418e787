// @ts-check
/** A pool: the selected job with its range, best hash and miners; audits; all jobs. */

import { mayAct } from "nonsuch/actions.js";
import { html, panel, put, say, sync, table } from "nonsuch/dom.js";
import { amount, count, percent, plural, rate, seconds, speedOf, wholeOf } from "nonsuch/format.js";
import { paced } from "nonsuch/frames.js";
import { crowdOf } from "nonsuch/members.js";
import { moment } from "nonsuch/moment.js";
import { program } from "nonsuch/program.js";
import { figures } from "nonsuch/draw/plot.js";
import { rates } from "nonsuch/draw/rates.js";
import { hash } from "nonsuch/draw/words.js";
import { best } from "./best.js";
import { rangeFor } from "./range.js";
import { shards } from "./shards.js";

const DRAWN_SECONDS = 0.1; // drawing thousands of shards takes long
const MESSAGE_CHARACTERS = 80; // of a job that is not on top
const UPTO = 100_000_000; // while the pool's speed is not known

/** @type {import("nonsuch/views.js").Part} */
export function pool(page, root) {
  const { store } = page;
  const summary = figures(["Hash rate", "Done", "Left", "Miners"]);
  const message = html("span");
  const stuck = html("p", { class: "quiet stuck" });
  const answer = html("div", { class: "result" });
  const before = html("div", { class: "before" });
  const range = shards(page);
  const falling = best(page);
  const speeds = rates(page);
  const audits = auditList(page);
  let chosen = "";
  const others = jobTable(page, (job) => {
    chosen = job;
    page.ask();
  });
  const text = html("p", { class: "message" }, message);
  const job = panel("Job", text, stuck, answer, range.root, before);
  const pair = html(
    "div",
    { class: "pair" },
    panel("Best hash so far", falling.root),
    panel("Hash rate by miner", speeds.root),
  );
  const ask = form(page, () => (chosen = ""));
  root.append(ask.root, summary.root, job, pair, audits.root, others.root);
  let shown = "";

  return paced(page.ask, DRAWN_SECONDS, (changes) => {
    const current = jobNow(store, chosen);
    const id = current?.job ?? "";
    if (id !== shown) changes = { ...changes, reset: true, any: () => true };
    shown = id;
    if (changes.any("jobs", "nodes", "pool_totals", "about")) {
      ask.draw();
      summarise(page, summary, current);
      say(stuck, current?.state === "running" && !minersOf(store).up.length ? noMiner(store) : "");
    }
    if (changes.any("jobs")) {
      say(message, current ? `“${current.message}”` : noJob(store.about));
      showAnswer(answer, current);
      showBefore(before, latestAnswer(store, id));
      others.draw(id);
    }
    range.draw(changes, current);
    falling.draw(changes, current);
    speeds.draw(changes);
    audits.draw(changes);
    pair.hidden = !current;
  });
}

/** What to do first. @param {import("nonsuch/store.js").Row} about */
const noJob = (about) =>
  mayAct(about)
    ? "No job yet. Submit one: the form is above."
    : `No job yet. The command \`${program} submit\` gives the pool one.`;

/** Why a job does not go on. @param {import("nonsuch/store.js").Store} store */
const noMiner = ({ about }) =>
  `The job waits, because no miner is connected.${about.reporter ? ` The command \`${program} miner\` starts one.` : ""}`;

/** All miners, and those that can search. @param {import("nonsuch/store.js").Store} store */
function minersOf(store) {
  const all = [...store.table("nodes").values()].filter((node) => node.role === "miner");
  return { all, up: all.filter((node) => node.state === "up" && node.linked !== false) };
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

/**
 * @param {import("nonsuch/views.js").Page} page @param {import("nonsuch/draw/plot.js").Figures} tiles
 * @param {import("nonsuch/store.js").Row | undefined} job
 */
function summarise(page, tiles, job) {
  const { store } = page;
  const { all: miners, up } = minersOf(store);
  const all = store.totals("pool");
  const measuredJob = job?.state === "running" && job.rate > 0;
  const { sum, measured } = speedOf(up);
  const fast = measuredJob ? job.rate : all.rate || sum;
  const busy = [...store.table("jobs").values()].some((row) => row.state === "running");
  const crew = busy ? "all miners" : "all miners, idle now";
  const whose = measuredJob ? "this job" : measured || all.rate ? crew : "estimated";
  tiles.set("Hash rate", fast ? rate(fast) : "–", whose);
  tiles.set(
    "Done",
    job ? percent(doneOf(job)) : "–",
    job ? `${amount(Number(job.done))} of ${amount(Number(job.total))} nonces` : "",
  );
  const took = job?.finished && job.submitted ? job.finished - job.submitted : null;
  tiles.set(
    "Left",
    !job?.finished ? seconds(job?.seconds_left) : "done",
    took == null ? "" : `it took ${seconds(took)}`,
  );
  const crowd = crowdOf(page);
  tiles.set(
    "Miners",
    count(crowd?.connected ?? up.length),
    crowd
      ? `${count(crowd.listed)} of them are listed`
      : othersOf(miners) || (up.length ? "all connected" : "none yet"),
  );
}

/** The miners that do not search: "1 silent, 2 not running". @param {import("nonsuch/store.js").Row[]} miners */
function othersOf(miners) {
  const silent = miners.filter((node) => node.state === "silent").length;
  const alone = miners.filter(
    (node) => node.state === "cut" || (node.state === "up" && node.linked === false),
  ).length;
  const left = miners.filter((node) => node.state === "left").length;
  const off = miners.filter((node) => !["up", "cut", "silent", "left"].includes(node.state)).length;
  return [
    silent && `${silent} silent`,
    alone && `${alone} not connected`,
    off && `${off} not running`,
    left && `${left} left`,
  ]
    .filter(Boolean)
    .join(", ");
}

/** Rounded down, so that only the whole is 100 %. @param {import("nonsuch/store.js").Row} job */
const doneOf = (job) =>
  Number(job.total) ? Math.floor((1000 * Number(job.done)) / Number(job.total)) / 1000 : 1;

/** @param {HTMLElement} box @param {import("nonsuch/store.js").Row | undefined} job */
function showAnswer(box, job) {
  box.hidden = !job || (!job.hash && !job.best_hash);
  if (box.hidden || !job) return;
  const done = Boolean(job.hash);
  put(box, { class: done ? "result done" : "result" });
  const nonce = done ? job.nonce : job.best_nonce;
  box.replaceChildren(
    html("span", { class: "label" }, done ? "Answer" : "Best so far"),
    ...proofOf(job, nonce, done ? job.hash : job.best_hash),
    job.state === "ended" ? html("span", { class: "quiet" }, "ended before it was done") : "",
  );
}

/** The latest answer of another job, so that the job on top does not cover it.
 * @param {HTMLElement} box @param {import("nonsuch/store.js").Row | undefined} job */
function showBefore(box, job) {
  box.hidden = !job;
  if (!job) return;
  const whose = `“${job.message.slice(0, MESSAGE_CHARACTERS)}”`;
  const label = html("span", { class: "label" }, "Previous answer");
  box.replaceChildren(label, html("span", {}, whose), ...proofOf(job, job.nonce, job.hash));
}

/** @param {import("nonsuch/store.js").Row} job @param {number | string} nonce @param {string} digits */
const proofOf = (job, nonce, digits) => [
  html("span", { class: "nonce" }, `nonce ${count(nonce)}`),
  hash(digits),
  job.verified ? html("span", { class: "verified" }, "✓ verified") : "",
];

/** The pool's speed in hashes a second. @param {import("nonsuch/store.js").Store} store */
const speedNow = (store) => store.totals("pool").rate || speedOf(minersOf(store).up).sum;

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
          const done = percent(doneOf(job));
          const texts = [
            job.message,
            count(job.last),
            job.state,
            done,
            job.nonce == null ? "–" : count(job.nonce),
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
