// @ts-check
/**
 * The clock of a replay or a simulation: pause, step, speed, and a timeline with marks for forks and
 * faults. The timeline of a simulation ends at the present, so it grows.
 */

import { html, put, say, svg, sync } from "../dom.js";
import { elapsed, whole } from "../format.js";
import { clamp } from "../scale.js";

const SPEEDS = [0.1, 0.5, 1, 2, 5, 10, 50, 100];
const SEEK_SECONDS = 0.15; // while the slider is dragged, since each seek takes the server some time

const TICK_SECONDS = 0.25; // the clock continues while the stream sends nothing
const HELD_SECONDS = 1; // after the slider was moved, the stream does not move it back

const BEFORE_SECONDS = 1e-6; // the smallest difference between two times
const PRESENT = Number.MAX_SAFE_INTEGER; // the server takes the latest time that it has
const ARROW_SHARE = 0.01; // of the timeline, for one press of an arrow key

const ICONS = {
  "Last fork or fault": "M8 2v12L0 8zM16 2v12L8 8z",
  Play: "M4 2v12l10-6z",
  Pause: "M3 2h4v12H3zM9 2h4v12H9z",
  Step: "M12 2h2v12h-2zM2 2v12l9-6z",
};

/** A phone shows only its icon. @param {keyof ICONS} name @param {string} title @param {() => void} click */
function button(name, title, click) {
  const icon = svg("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path"));
  return named(html("button", { type: "button", title, click }, icon, html("span")), name);
}

/** @param {HTMLButtonElement} made @param {keyof ICONS} name */
function named(made, name) {
  put(made, { "aria-label": name });
  put(made.children[0].children[0], { d: ICONS[name] });
  say(made.children[1], name);
  return made;
}

/** Whether the element with the focus has its own use for this key. @param {KeyboardEvent} event */
function isForFocus({ target, key, defaultPrevented }) {
  const focus = /** @type {Element} */ (target);
  if (defaultPrevented || focus.closest("input, select, textarea, dialog, [popover]")) return true;
  return focus.matches(key === " " ? ".scroll, button, summary" : ".scroll");
}

/** @type {import("../views.js").Part} */
export function replay({ store, act, ask }, root) {
  const back = button("Last fork or fault", "Go to the moment before the last fork or fault", () => jump(-1));
  const toggle = () => send({ paused: !store.about.paused });
  const play = button("Pause", "", toggle);
  const step = button("Step", "Go to the next event, and pause", () => send({}, "/api/replay/step"));
  const now = html(
    "button",
    { type: "button", title: "Return to the present", click: () => send({ at: PRESENT }) },
    "Now",
  );
  for (const one of [back, step, now]) put(one, { "data-repeats": true });
  const slider = html("input", { type: "range", min: 0, step: 0.01, input: moved });
  addEventListener("keydown", pressed);
  // A click leaves the focus on its button, where Space would undo a kill instead of pausing.
  let clicked = /** @type {HTMLElement | null} */ (null);
  addEventListener("click", ({ target, detail }) => {
    clicked = detail ? /** @type {Element} */ (target).closest("button") : null;
  });
  addEventListener("focusout", () => (clicked = null));
  const marks = html("div", { class: "marks", "aria-hidden": "true" }); // keys and a button reach them too
  const first = html("span", { class: "first" });
  const [current, total] = [html("span"), html("span", { class: "total" })];
  const clock = html("span", { class: "clock" }, current, total);
  const speed = html("select", {
    "aria-label": "Speed",
    change: () => send({ speed: Number(speed.value) }),
  });
  const track = html("div", { class: "track" }, slider, marks);
  root.append(play, step, back, html("div", { class: "timeline" }, first, track, clock), now, speed);
  let held = -Infinity; // last move of the slider
  let drawn = -Infinity; // when the position was drawn; -Infinity if it has changed since
  let timer = 0;
  let tick = 0;

  const end = () => store.about.end ?? Math.max(store.now(), store.about.begin);
  const position = () => clamp(store.now(), store.about.begin, end());
  /** @param {number} at @param {number} [digits] */
  const time = (at, digits) => elapsed(at - (store.about.started ?? 0), digits);

  /** @param {object} body */
  async function send(body, path = "/api/replay") {
    clearTimeout(timer);
    [timer, held] = [0, -Infinity];
    if (!(await act(path, body, true))) showState(); // the list shows a speed that was refused
  }

  // The slider.

  function moved() {
    held = performance.now();
    showTime(store.about.begin + Number(slider.value));
    timer ||= window.setTimeout(seek, SEEK_SECONDS * 1000);
  }

  /** A simulation pauses in the past. Otherwise it would be back in the present at once. */
  function seek() {
    timer = 0;
    const at = store.about.begin + Number(slider.value);
    const isEnd = Number(slider.value) + Number(slider.step) > Number(slider.max);
    act("/api/replay", isEnd ? { at: PRESENT } : store.about.replay ? { at } : { at, paused: true }, true);
  }

  /** @param {KeyboardEvent} event */
  function pressed(event) {
    /** @param {number} to */
    const move = (to) => {
      slider.value = String(to);
      moved();
    };
    const seconds = Math.max(Number(slider.step), Number(slider.max) * ARROW_SHARE);
    /** @type {Record<string, () => void>} */
    const keys = {
      ArrowLeft: () => move(Number(slider.value) - seconds),
      ArrowRight: () => move(Number(slider.value) + seconds),
      PageUp: () => jump(-1),
      PageDown: () => jump(1),
      Home: () => move(0),
      End: () => move(Number(slider.max)),
      " ": () => event.repeat || toggle(),
      ".": () => step.click(),
    };
    if (root.hidden || !keys[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.target === clicked) clicked?.blur();
    else if (event.target !== slider && isForFocus(event)) return;
    event.preventDefault();
    keys[event.key]();
  }

  /** A paused clock has hundredths, since steps are short. @param {number} at */
  function showTime(at) {
    const { paused, past, replay: isReplay } = store.about;
    say(current, time(at, paused && !Number.isInteger(at) ? 2 : 0));
    say(total, isReplay || past ? ` of ${time(end())}` : "");
    put(slider, { "aria-valuetext": clock.textContent });
  }

  // Marks.

  /** Those with a moment before them on the timeline, the oldest first. */
  const reachable = () =>
    [...store.table("marks")]
      .filter(([, row]) => row.at > store.about.begin)
      .sort(([, left], [, right]) => left.at - right.at);

  /** @param {import("../store.js").Row} mark */
  const goBefore = (mark) => send({ at: mark.at - BEFORE_SECONDS, paused: true });

  /** The mark before (-1) or after (1) the time that is shown. @param {number} way */
  function nextMark(way) {
    const [at, rows] = [position(), reachable().map(([, row]) => row)];
    if (way < 0) return rows.findLast((row) => row.at <= at);
    return rows.find((row) => row.at > at + 1.5 * BEFORE_SECONDS); // not the one that comes right now
  }

  /** @param {number} way */
  function jump(way) {
    const mark = nextMark(way);
    if (mark) goBefore(mark);
  }

  /** @param {[string, import("../store.js").Row]} entry */
  function drawMark([, row]) {
    const title = `${time(row.at)} ${whole(row.text)} Click to see the moment before.`;
    const mark = html("span", { class: `mark-${row.kind}`, title, click: () => goBefore(row) });
    mark.style.setProperty("--at", String(row.at - (store.about.started ?? 0)));
    return mark;
  }

  // Drawing.

  function showState() {
    const { begin, started = 0, paused, past, replay: isReplay } = store.about;
    const asked = store.about.asked_speed ?? store.about.speed;
    put(root, { "aria-label": isReplay ? "Replay" : "Virtual time" });
    root.classList.toggle("past", Boolean(past));
    named(play, paused ? "Play" : "Pause").title = paused ? "Play" : "Pause";
    put(now, { hidden: Boolean(isReplay), class: past ? "main" : null, "aria-disabled": String(!past) });
    put(slider, { "aria-label": isReplay ? "Time of the recording" : "Time of the simulation" });
    say(first, `from ${time(begin)}`);
    const why = begin > started ? ": older events were removed to save memory" : "";
    put(first, { hidden: Boolean(isReplay), title: `The history reaches back to ${time(begin)}${why}.` });
    const known = [...speed.options].map((option) => Number(option.value));
    const speeds = [...new Set([...SPEEDS, ...known, asked])].sort((left, right) => left - right);
    sync(speed, speeds, String, (value) => html("option", { value }, `×${value}`));
    speed.value = String(asked);
  }

  function showPosition() {
    const { begin, started = 0 } = store.about;
    const [at, length] = [position(), end() - begin];
    put(slider, { max: length });
    slider.value = String(at - begin);
    showTime(at);
    put(back, { "aria-disabled": String(!nextMark(-1)) });
    marks.style.setProperty("--begin", String(begin - started));
    marks.style.setProperty("--length", String(length || 1));
  }

  return (changes) => {
    const about = store.about;
    root.hidden = about.begin == null;
    if (root.hidden) return;
    if (changes.any("about")) showState();
    if (changes.any("about", "marks")) {
      sync(marks, reachable(), ([key, row]) => `${key} ${row.at}`, drawMark);
      drawn = -Infinity;
    }
    const isHeld = performance.now() - held < HELD_SECONDS * 1000;
    if (!isHeld && performance.now() - drawn >= (TICK_SECONDS * 1000) / 2) {
      drawn = performance.now();
      showPosition();
    }
    clearTimeout(tick);
    if (!about.paused || drawn < 0) tick = window.setTimeout(ask, TICK_SECONDS * 1000);
  };
}
