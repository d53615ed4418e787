// @ts-check
/** The page for students. `students.html` has all texts; this shows the address and the present task. */

import { say } from "nonsuch/dom.js";
import { Store } from "nonsuch/store.js";
import { listen } from "nonsuch/stream.js";
import { theme } from "nonsuch/theme.js";

const LOOPBACK = /^(localhost|127\.|\[::1\])/;

const store = new Store();
let isLost = false;

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** The host and the port of the contest; empty if programs cannot connect. */
function place() {
  const { join, hub, virtual, replay } = store.about;
  if (virtual || replay) return "";
  if (!join) return store.table("nodes").get(hub)?.address?.replace(/:(?=\d+$)/, " ") ?? "";
  // The contest may know only its address in a container. This device has reached the page's host.
  const [, host, port] = join.split(" ");
  return `${LOOPBACK.test(location.hostname) ? host : location.hostname.replace(/[[\]]/g, "")} ${port}`;
}

/** Why answers do not count now. @param {import("nonsuch/store.js").Row} now */
function notice({ finished, paused }) {
  const { virtual, replay } = store.about;
  if (isLost) return "The contest does not answer. This page tries again.";
  if (virtual || replay) return "Programs cannot connect to a simulation or a recording.";
  if (finished) return "The lecturer has finished the contest.";
  return paused ? "The lecturer has paused the contest. Wait for the next WORK." : "";
}

function draw() {
  const now = store.totals("contest");
  for (const each of document.querySelectorAll(".place")) say(each, place() || "HOST PORT");
  show("notice", notice(now));
  if (!now.task) return;
  say(element("task"), `Round ${now.round}, task ${now.number}: ${now.task}`);
  for (const each of document.querySelectorAll("[data-task]")) {
    each.toggleAttribute("hidden", each.getAttribute("data-task") !== now.task);
  }
  show("most", now.most ? `Maximum of points in this task: ${now.most}.` : "");
  element("outside").hidden = Boolean(now.marks_all);
}

/** @param {string} id @param {string} text */
function show(id, text) {
  say(element(id), text);
  element(id).hidden = !text;
}

theme(/** @type {HTMLButtonElement} */ (element("theme")));
listen(
  (message) => store.apply(message),
  (state) => {
    if (state !== "connecting") isLost = state !== "open";
    draw(); // The stream says "open" after each message.
  },
);
