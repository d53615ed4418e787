// @ts-check
/** The buttons with which the lecturer directs a contest. Students, who only read, do not get them. */

import { mayAct } from "nonsuch/actions.js";
import { html, put, say, sync } from "nonsuch/dom.js";
import { ranked } from "./people.js";

const AGAIN = "Begin a new round, with all points at zero?";

/** @param {import("nonsuch/views.js").Page} page */
export function directing({ store, act, ask }) {
  let isAllowed = false;
  /** @param {string} to @param {string} [person] */
  const send = (to, person = "") => act("/api/contest", { to, person });
  /** @param {string} text @param {() => void} click */
  const button = (text, click) => html("button", { type: "button", click }, text);
  const run = button("", () => send(totals().paused ? "begin" : "pause"));
  const mute = html("select", { "aria-label": "Mute", change: choose });
  const root = html(
    "div",
    { class: "directing", role: "group", "aria-label": "Contest", hidden: true },
    run,
    button("Next task", () => send("next")),
    button("New round", () => confirm(AGAIN) && send("again")),
    mute,
  );
  const totals = () => store.totals("contest");

  function choose() {
    const person = store.table("people").get(mute.value);
    if (person) send(person.muted ? "unmute" : "mute", person.word);
    mute.value = "";
  }

  async function learn() {
    try {
      const { change } = await (await fetch("/api/access")).json();
      isAllowed = change;
      ask();
    } catch {
      // the page says that the connection is lost
    }
  }
  learn();

  function draw() {
    root.hidden = !(isAllowed && mayAct(store.about));
    if (root.hidden) return;
    say(run, totals().paused ? "Start" : "Pause");
    put(run, { class: totals().paused ? "main" : null });
    sync(
      mute,
      [{ word: "", name: "Mute …", muted: false }, ...ranked(store)],
      ({ word }) => word,
      ({ word }) => html("option", { value: word }),
      (option, { name, muted }) => say(option, muted ? `${name}: end muting` : name),
    );
  }

  return { root, draw };
}
