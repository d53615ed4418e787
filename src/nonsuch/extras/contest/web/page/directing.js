// @ts-check
/** The buttons with which the lecturer directs a contest. Students, who only read, do not get them. */

import { mayAct } from "nonsuch/actions.js";
import { html, put, say, sync } from "nonsuch/dom.js";
import { isolated } from "nonsuch/format.js";
import { server } from "nonsuch/server.js";
import { TASKS, ranked } from "./people.js";

const FINISH = "Finish the contest, and show the final standings? No more answers count then.";

/** @param {import("nonsuch/views.js").Page} page */
export function directing({ store, act, ask }) {
  let isAllowed = false;
  /** @param {string} to @param {object} [more] */
  const send = (to, more = {}) => act("/api/contest", { to, person: "", ...more });
  /** @param {string} text @param {() => void} click */
  const button = (text, click) => html("button", { type: "button", click }, text);
  const run = button("", () => send(totals().paused ? "begin" : "pause"));
  const next = button("Next task", () => send("next"));
  const finish = button("Finish", () => confirm(FINISH) && send("finish"));
  const task = html(
    "select",
    { "aria-label": "Task", change: chooseTask },
    html("option", { value: "" }, "Task …"),
    ...TASKS.map((name, place) => html("option", { value: place + 1 }, `${place + 1} ${name}`)),
  );
  const mute = html("select", { "aria-label": "Mute", change: choose });
  const root = html(
    "div",
    { class: "directing", role: "group", "aria-label": "Contest", hidden: true },
    run,
    next,
    task,
    button("New round", newRound),
    finish,
    mute,
  );
  const totals = () => store.totals("contest");

  /** @param {number} number of its first task */
  const mayBeginRound = (number) =>
    confirm(
      `Begin round ${totals().round + 1} with task ${number}? Its points begin at zero.` +
        " Those of earlier rounds stay in the total.",
    );

  function newRound() {
    const { finished, number } = totals();
    if (mayBeginRound(finished ? 1 : number)) send(finished ? "begin" : "again");
  }

  function chooseTask() {
    const [wanted, { finished, number }] = [Number(task.value), totals()];
    task.value = "";
    const staysInRound = wanted > number && !finished;
    if (staysInRound || mayBeginRound(wanted)) send("task", { task: wanted });
  }

  function choose() {
    const person = store.table("people").get(mute.value);
    if (person) send(person.muted ? "unmute" : "mute", { person: person.word });
    mute.value = "";
  }

  async function learn() {
    try {
      const { change } = await (await server.fetch("/api/access")).json();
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
    const { paused, finished = false, number } = totals();
    say(run, paused ? "Start" : "Pause");
    put(run, { class: paused ? "main" : null, hidden: finished });
    put(next, { disabled: number === TASKS.length, hidden: finished });
    finish.hidden = finished;
    sync(
      mute,
      [{ word: "", name: "Mute …", muted: false }, ...ranked(store)],
      ({ word }) => word,
      ({ word }) => html("option", { value: word }),
      (option, { name, muted }) => say(option, isolated(muted ? `${name}: unmute` : name)),
    );
  }

  return { root, draw };
}
