// @ts-check
/** The first line of the page: the network, and one chip for its mode or for a lost connection. */

import { html, put, say } from "../dom.js";

/** @type {import("../views.js").Part} */
export function header({ store }, title) {
  const mode = /** @type {HTMLElement} */ (document.getElementById("mode"));
  const remark = /** @type {HTMLElement} */ (document.getElementById("remark"));
  return (changes) => {
    if (!changes.any("about")) return;
    const about = store.about;
    say(title, about.title || "Dashboard");
    put(title, { title: about.title || null }); // a narrow window cuts it
    title.style.setProperty("--characters", String(title.textContent?.length));
    document.title = about.title ? `${about.title} · Nonsuch` : "Nonsuch";
    say(remark, about.remark ?? "");
    remark.hidden = !about.remark;
    say(mode, modeOf(about));
    put(mode, { class: about.recording ? "recording" : null, title: titleOf(about) });
  };
}

/** @param {import("../store.js").Row} about */
function modeOf(about) {
  const speed = about.speed && about.speed !== 1 ? ` ×${about.speed}` : "";
  const what = about.replay ? "Replay" : about.past ? "The past" : about.virtual ? "Virtual time" : "Live";
  return what + speed + (about.paused ? ", paused" : "") + (about.recording ? ", recording" : "");
}

/** @param {import("../store.js").Row} about */
function titleOf(about) {
  if (about.replay) return "A recording, played again";
  if (about.past) return "An earlier moment of the simulation, which waits meanwhile";
  if (about.speed < about.asked_speed) return `This machine is too slow for the speed ×${about.asked_speed}`;
  if (about.reporter) return `A real network, as ${about.reporter} sees it`;
  return about.virtual ? "A simulation: the same code runs in virtual time" : "Real processes on this machine";
}

/** @type {Record<import("../stream.js").Connection, string>} */
const STATES = {
  connecting: "Connecting",
  open: "", // the chip shows the mode
  waiting: "Not connected",
  refused: "Refused",
};

/**
 * @param {HTMLElement} chip @param {HTMLElement} notice
 * @param {import("../stream.js").Connection} state @param {number} seconds @param {() => void} retry
 */
export function connection(chip, notice, state, seconds, retry) {
  say(/** @type {Element} */ (chip.lastElementChild), STATES[state]);
  put(chip, { class: `chip link-${state}` });
  if (state === "connecting") return; // keep the notice until the stream is open
  notice.hidden = state === "open";
  const now = html("button", { type: "button", click: retry }, "Try now");
  if (state === "waiting") {
    const text = `The connection is lost. This page shows the last state received. Next attempt in ${seconds} s.`;
    notice.replaceChildren(text, now);
  } else if (state === "refused") {
    notice.replaceChildren(
      "This dashboard needs its token: open the address that its program printed.",
      now,
    );
  }
}
