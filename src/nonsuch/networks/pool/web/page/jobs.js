// @ts-check
/**
 * The table of jobs, with the buttons of each open one. Open jobs come first, the oldest on top, so
 * that new jobs do not move a button away from the pointer.
 */

import { mayAct } from "nonsuch/actions.js";
import { html, keptUnder, panel, put, say, sync, table } from "nonsuch/dom.js";
import { count, isolated, plural } from "nonsuch/format.js";
import { paced, READABLE_SECONDS } from "nonsuch/frames.js";
import { sayCut } from "nonsuch/draw/glance.js";
import { isOpen, lastEndedFirst, nonceOf, progressOf, proofsOf, stateOf } from "./words.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

const NAME_CHARACTERS = 40; // of a message in a question or a button's label
const ENDED_MAX = 50;
const NEW_LINES_MAX = 40; // in one drawing: a flood of short jobs would replace all lines each time
const UNITS = { range: "", expected: " of expected", hashes: " hashes" };

/** @param {import("nonsuch/views.js").Page} page @param {(job: string) => void} choose */
export function jobTable({ store, act, ask }, choose) {
  const { box, body } = table("Jobs", ["Message", "Owner", "State", "#Searched", "#Answer", "#Actions"]);
  const more = html("p", { class: "quiet caption" });
  const root = panel("Jobs", box, more);
  root.classList.add("jobs");
  let current = "";
  let isBehind = false;

  /** @param {string} id */
  function make(id) {
    // The request follows the button's word, which may be older than the store.
    const pause = button(() => act(`/api/jobs/${pause.textContent?.toLowerCase()}`, { job: id }));
    const cancel = () => {
      const job = store.table("jobs").get(id);
      if (job && confirm(`Cancel the job ${nameOf(job)}? Its progress will be lost.`)) act("/api/jobs/cancel", { job: id });
    };
    return html(
      "tr",
      {},
      html("td", { class: "wide" }, button(() => choose(id), "plain show")),
      html("td", { class: "owner" }),
      html("td", { class: "job-state" }),
      html("td", { class: "number" }),
      html("td", { class: "number" }),
      html("td", { class: "number buttons" }, pause, button(cancel)),
    );
  }

  /** @param {Element} line @param {Row} job */
  function update(line, job) {
    const [message, owner, state, searched, answer, buttons] = line.children;
    const [progress, name] = [progressOf(job), nameOf(job)];
    const word = job.doubtful ? "doubtful" : stateOf(job);
    say(message.children[0], isolated(job.message || job.job));
    put(message.children[0], { "aria-label": `Show the job ${name}`, title: `Job ${job.job}` });
    sayCut(owner, isolated(job.owner || "–"));
    say(state, `${word}${job.priority && isOpen(job) ? `, priority ${job.priority}` : ""}`);
    say(searched, `${progress.value}${UNITS[progress.of]}`);
    say(answer, proofsOf(job) || (job.nonce == null ? "–" : nonceOf(job)));
    const hidden = !(isOpen(job) && !job.renewed && mayAct(store.about)); // a node's job lasts a second
    [job.paused ? "Resume" : "Pause", "Cancel"].forEach((verb, index) => {
      say(buttons.children[index], verb);
      put(buttons.children[index], { hidden, "aria-label": `${verb} the job ${name}` });
    });
    put(line, { class: word, "aria-current": job.job === current ? "true" : null });
  }

  const draw = paced(ask, READABLE_SECONDS, (changes) => {
    if (!changes.any("jobs", "job_totals", "about") && !isBehind) return;
    const all = [...store.table("jobs").values()];
    const open = all.filter(isOpen).sort((left, right) => left.submitted - right.submitted);
    const ended = all.filter((job) => !isOpen(job)).sort(lastEndedFirst);
    root.hidden = !all.length;
    root.classList.toggle("read-only", !mayAct(store.about));
    let room = NEW_LINES_MAX;
    const jobs = [...open, ...ended.slice(0, ENDED_MAX)].filter((job) => keptUnder(body, job.job) || room-- > 0);
    sync(body, jobs, (job) => job.job, (job) => make(job.job), update);
    isBehind = room < 0;
    if (isBehind) setTimeout(ask, READABLE_SECONDS * 1000);
    const { unlisted } = store.totals("job");
    more.hidden = !unlisted;
    if (unlisted) say(more, `The table lists the oldest ${count(open.length)} open jobs, and leaves out ${plural(unlisted, "newer job")}.`);
  });

  return {
    root,
    /** @param {import("nonsuch/store.js").Changes} changes @param {string} shown the job on top */
    draw: (changes, shown) => {
      isBehind ||= shown !== current;
      current = shown;
      draw(changes);
    },
  };
}

/** @param {() => unknown} click @param {string} [look] */
const button = (click, look) => html("button", { type: "button", class: look, click });

/** @param {Row} job */
const nameOf = (job) => `“${isolated((job.message || job.job).slice(0, NAME_CHARACTERS))}”`;
