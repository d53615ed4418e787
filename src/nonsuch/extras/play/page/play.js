// @ts-check
/**
 * The page around the lesson and the dashboard, which stand in frames as they are shipped. It keeps
 * Python while they change, and its address says what is shown:
 *
 *     #chain?…                          a page of the lesson
 *     ?network=gossip&nodes=8&seed=1    a simulated network
 *     ?study=selfish&attacker=0.3,0.4   a study
 *     …&edit                            the same with the editor, which waits for a click on Run
 *     …&projector                       the same in the layout for a projector (`page/projector.js`)
 */

import { html, put, say } from "nonsuch/dom.js";
import { restButton, watchPresses } from "nonsuch/presses.js";
import { theme } from "nonsuch/theme.js";
import { editor } from "./editor.js";
import { Python } from "./python.js";

/** @template {HTMLElement} [E=HTMLElement] @param {string} id */
const element = (id) => /** @type {E} */ (document.getElementById(id));

const [problem, waiting, loading, fields] = ["problem", "waiting", "loading", "fields"].map(element);
const choice = /** @type {HTMLSelectElement} */ (element("kind"));
const stop = /** @type {HTMLButtonElement} */ (element("stop"));

problem.classList.remove("late");

/** Nothing else can be shown. @param {string} text @returns {never} */
function refuse(text) {
  say(problem, text);
  problem.hidden = false;
  document.body.replaceChildren(problem);
  throw new Error(text);
}

// The newest features that the pages use. `worker.js` checks what only Python needs.
if (!("groupBy" in Map && "showPopover" in problem && CSS.supports("color", "light-dark(red, red)")))
  refuse("This browser is too old for this page: update it, or use another one.");
problem.hidden = true;
theme(html("button")); // the frames have the button

/** `docs/play.py` writes this file. It names the files of Python, so an old copy would be wrong. */
const contents = await fetch("contents.json", { cache: "no-cache" })
  .then((answer) => answer.json())
  .catch(() => refuse("The file contents.json is missing or damaged. Load the page again."));
const megabytes = Object.values(contents.files).reduce((sum, { bytes }) => sum + bytes / 1e6, 0);
const FLAGS = ["edit", "projector"]; // parts of the address that are not settings
const LOADING = `Python is loading into this browser (${megabytes.toFixed(0)} MB) …`;
const python = new Python(contents.files, hear);
const code = editor(element("editor"), start, stop);

/** @type {HTMLIFrameElement | undefined} it stays, so that it keeps its state */
let lesson;
/** @type {HTMLIFrameElement | undefined} */
let dashboard;
let lessonHash = "";
let hasLesson = false;
/** @type {object | null} the latest start; until it is done, news are about an earlier one */
let starting = null;
/** @type {string | undefined} the query that is shown */
let shown;

/** @type {import("nonsuch/server.js").Tab} */
const tab = {
  server: python.server,
  languages: contents.languages,
  open: (query) => go(new URLSearchParams(query)),
  remember(hash) {
    if (!hasLesson) {
      python.load(); // only now, so that the lesson does not wait for the download
      lesson?.contentDocument?.addEventListener("click", turnPage);
    }
    hasLesson = true;
    lessonHash = hash;
    if (!addressed().kind) history.replaceState(null, "", hash);
  },
};

function addressed() {
  const query = new URLSearchParams(location.search);
  const kind = ["study", "network"].find((each) => query.has(each));
  return { query, kind, edits: Boolean(kind) && query.has("edit") };
}

/** Commas and colons need no escape, and people read the address. @param {URLSearchParams} query */
const addressOf = (query) =>
  query.size
    ? `?${query}`.replace(/%2C|%3A/g, decodeURIComponent).replace(/\b(edit|projector)=(?=&|$)/g, "$1")
    : location.pathname + lessonHash;

/** @param {URLSearchParams} query */
function go(query) {
  history.pushState(null, "", addressOf(query));
  show();
}

/** @param {string} src @param {string} title */
function frame(src, title) {
  const made = Object.assign(html("iframe", { src, title, allow: "clipboard-write" }), { tab });
  element("frames").append(made);
  return made;
}

/** Show what the address says. */
function show() {
  const { query, kind, edits } = addressed();
  shown = location.search;
  for (const link of element("places").querySelectorAll("a")) {
    const to = new URL(link.href).searchParams;
    const isHere = kind ? to.has(kind) && to.has("edit") === edits : !to.size;
    put(link, { "aria-current": isHere ? "page" : null });
  }
  element("choosing").hidden = !kind;
  element("editor").hidden = !edits;
  element("start").hidden = edits;
  choice.hidden = edits && kind === "study";
  if (lesson) lesson.hidden = Boolean(kind);
  if (!kind) return showLesson();
  const name = query.get(kind) ?? "";
  const options = Object.entries(contents.menu[kind]);
  choice.replaceChildren(...options.map(([each, title]) => html("option", { title }, each)));
  choice.value = name;
  put(choice, { "aria-label": kind === "study" ? "Study" : "Network" });
  document.title = `${name} · Nonsuch`;
  if (edits) code.open(contents.editors[kind], name);
  else element("choosing").append(stop);
  offer(Object.fromEntries([...query].map(([key, value]) => [key, [value, ""]])));
  if (!edits) return start();
  rest("Click Run, and see what your code does. Then change it.");
  python.load();
}

function showLesson() {
  rest("");
  document.title = "Proof of work in ten minutes · Nonsuch";
  lessonHash = location.hash;
  lesson ??= frame(`page/learn.html${lessonHash}`, "The lesson");
  const inner = lesson.contentWindow?.location;
  if (inner?.hash && lessonHash && inner.hash !== lessonHash) inner.replace(new URL(lessonHash, inner.href));
}

/** The lesson's pages go into this page's history: WebKit goes back wrongly through those of a frame.
 * @param {MouseEvent} event */
function turnPage(event) {
  const hash = /** @type {Element} */ (event.target).closest("a")?.getAttribute("href");
  if (!hash?.startsWith("#") || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  history.pushState(null, "", hash);
  show();
}

/** Show this text in place of a dashboard. @param {string} text */
function clear(text) {
  dashboard?.remove();
  dashboard = undefined;
  say(waiting, text);
  waiting.hidden = !text;
  fail("");
}

/** @param {"Stop" | "Continue" | ""} what the button does now */
function offerStop(what) {
  say(stop, what || "Stop");
  [stop.disabled, stop.hidden] = [!what, false];
}

/** @param {string} text */
function rest(text) {
  clear(text);
  starting = {};
  offerStop("");
  python.stop("close");
}

async function start() {
  const { query, kind = "", edits } = addressed();
  const name = query.get(kind) ?? "";
  clear(python.isReady ? "Starting …" : LOADING);
  const own = (starting = {});
  offerStop("Stop");
  const next = (dashboard = Object.assign(frame("page/index.html", `The ${kind}`), { hidden: true }));
  const answer = await python.start(String(known(query)), ...(edits ? code.take() : []));
  if (starting !== own) return;
  starting = null;
  if (answer?.status !== 200) {
    clear(answer ? "" : "Stopped before it began.");
    return hear({ ended: answer ?? undefined });
  }
  offer(answer.settings ?? {});
  stop.hidden = kind === "network" && !edits; // its dashboard has the button Pause
  history.replaceState(null, "", addressOf(chosen(kind, name)));
  shown = location.search;
  [waiting.hidden, next.hidden] = [true, false];
  if (edits) next.scrollIntoView({ block: "nearest" }); // on a phone it is below the code
}

/** Without the layout, and what sites add to links that lead out of them. @param {URLSearchParams} query */
const known = (query) =>
  new URLSearchParams([...query].filter(([key]) => !/^(projector|utm_.*|.*clid)$/.test(key)));

/** Fill the form. @param {Record<string, [string, string]>} settings values and their help */
function offer(settings) {
  const others = Object.entries(settings).filter(([name]) => !["study", "network", ...FLAGS].includes(name));
  const field = (/** @type {[string, string[]]} */ [name, [value, help]]) =>
    html("label", {}, name, html("input", { name, value }), html("small", {}, help));
  fields.replaceChildren(...others.map(field));
}

/** The query with the values of the form.
 * @param {string} kind @param {string} name @param {(input: HTMLInputElement) => boolean} [isKept] */
function chosen(kind, name, isKept = () => true) {
  const inputs = [...fields.querySelectorAll("input")].filter(isKept);
  const values = inputs.filter(({ value }) => value).map(({ name, value }) => [name, value]);
  const flags = FLAGS.filter((flag) => addressed().query.has(flag)).map((flag) => [flag, ""]);
  return new URLSearchParams([[kind, name], ...values, ...flags]);
}

/** @param {string} text */
function fail(text) {
  const { edits } = addressed();
  const sentence = text
    .replace(/^(seed \d+[^:]*): (.*?)\.?$/s, "$2. This was the run with $1.")
    .replace(/^(cannot|there|the|a|choose)\b/, (word) => word[0].toUpperCase() + word.slice(1));
  say(problem, edits ? "" : sentence);
  problem.hidden = !problem.textContent;
  if (edits) code.fail(sentence);
}

/** @param {import("./python.js").News} news */
function hear(news) {
  const { loaded, ready, ended, lost } = news;
  if (loaded !== undefined) {
    const [words, bar] = loading.children;
    say(words, loaded < 1 ? "Loading Python" : "Starting Python");
    put(bar, { value: loaded < 1 ? loaded : null });
    loading.hidden = false;
  }
  if (ready) loading.hidden = true;
  code.hear(news);
  if (ended && !starting) {
    if (lost) clear("");
    offerStop("");
    const isOnlyStopped = ended.status === 408 && !addressed().edits; // no line of code to name
    fail(ended.status === 200 || isOnlyStopped ? "" : ended.text);
  }
}

element("places").addEventListener("click", (event) => {
  const link = /** @type {Element} */ (event.target).closest("a");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  element("places").togglePopover(false);
  go(new URL(link.href).searchParams);
});
choice.addEventListener("change", () => {
  const { kind = "" } = addressed();
  go(chosen(kind, choice.value, ({ name }) => ["nodes", "seed"].includes(name) && kind !== "study"));
});
element("settings").addEventListener("submit", (event) => {
  event.preventDefault();
  element("settings").hidePopover();
  const { query, kind = "", edits } = addressed();
  go(chosen(kind, query.get(kind) ?? ""));
  if (edits) start();
});
element("start").addEventListener("click", start);
watchPresses();
stop.addEventListener("click", () => {
  restButton();
  const resumes = stop.textContent === "Continue";
  const canResume = !starting && addressed().kind === "network";
  offerStop(resumes ? "Stop" : canResume ? "Continue" : "");
  if (resumes) python.resume();
  else python.stop("stop");
});
addEventListener("popstate", () => (location.search !== shown || !addressed().kind) && show());
show();
