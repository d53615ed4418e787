// @ts-check
/**
 * A box for a person's Python. The browser stores the code; if it refuses, the box warns and offers the
 * file. The code never comes from the address, since a link must not run a stranger's code.
 */

import { html, say } from "nonsuch/dom.js";
import { stored } from "nonsuch/stored.js";

const INDENT = "    ";
const PRINTED_CHARACTERS_MAX = 20_000;
const BUSY_SECONDS = 5;
const PROBE = "nonsuch-probe";

/** @typedef {{title: string, file: string, command: string, sample: string,
 *   names: Record<string, string>}} Kind */

/** @param {HTMLElement} root @param {() => void} run @param {HTMLElement} stop its button */
export function editor(root, run, stop) {
  const title = html("h1");
  const numbers = html("pre", { "aria-hidden": "true" });
  const box = html("textarea", {
    "aria-label": "Your Python",
    "aria-describedby": "keys",
    wrap: "off",
    spellcheck: "false",
    autocapitalize: "off",
    autocorrect: "off",
    input: changed,
    keydown: pressed,
    scroll: () => (numbers.scrollTop = box.scrollTop),
  });
  const problem = html("p", { class: "notice", role: "alert" });
  const printed = html("pre", { id: "printed", tabindex: 0, role: "group", "aria-label": "Printed" });
  const saved = html("p", { id: "keys", class: "quiet" });
  const button = (/** @type {string} */ text, /** @type {() => void} */ click) =>
    html("button", { type: "button", click }, text);
  const go = html("button", { type: "button", class: "main", click: run }, "Run");
  const buttons = html("div", { class: "buttons" }, title, go, button("Save", save), button("Sample", reset));
  const names = html("dl", { tabindex: 0 });
  const help = html("details", {}, html("summary", {}, "What your code can use"), names);
  const stays = html("span", {}, "Your code stays in this browser. ");
  const offer = button("", save);
  const warning = html("div", { id: "unstored", role: "alert" }, html("span", {}, UNSTORED), offer);
  root.append(buttons, warning, problem, html("div", { class: "code" }, numbers, box), printed, help, saved);
  /** @type {Map<string, string>} by file, also if the browser stores nothing */
  const typed = new Map();
  /** @type {Set<string>} the files whose last change the browser has not stored */
  const unstored = new Set();
  /** @type {Map<string, string>} by file, the text of its last download */
  const downloaded = new Map();
  /** @type {Kind} */
  let kind;
  let leavesByTab = false;
  let isBusy = false;

  // Otherwise a key in an older tab would overwrite the work of a newer one.
  addEventListener("storage", ({ key, newValue }) => {
    const file = key?.match(/^nonsuch-(.+\.py)$/)?.[1];
    if (!file || newValue === null || unstored.has(file)) return;
    typed.set(file, newValue);
    if (file !== kind?.file) return;
    box.value = newValue;
    number(0);
  });

  addEventListener("beforeunload", (event) => {
    if ([...unstored].some((file) => typed.get(file) !== downloaded.get(file))) event.preventDefault();
  });

  function changed() {
    typed.set(kind.file, box.value);
    if (store(`nonsuch-${kind.file}`, box.value)) unstored.delete(kind.file);
    else unstored.add(kind.file);
    warn(unstored.has(kind.file));
    number(0);
  }

  /** @param {boolean} isUnstored */
  function warn(isUnstored) {
    [warning.hidden, stays.hidden] = [!isUnstored, isUnstored];
  }

  /** @param {number} wrong the line to mark */
  function number(wrong) {
    const lines = box.value.split("\n").map((_, index) => `${index + 1}\n`);
    const mark = lines[wrong - 1] ? [html("mark", {}, lines[wrong - 1])] : [];
    const before = mark.length ? lines.slice(0, wrong - 1) : lines;
    numbers.replaceChildren(before.join(""), ...mark, lines.slice(before.length + 1).join(""));
    numbers.scrollTop = box.scrollTop;
  }

  /** Unlike a new value, this can be undone with Ctrl-Z. @param {string} text */
  const insert = (text) => document.execCommand("insertText", false, text);

  /** @param {KeyboardEvent} event */
  function pressed(event) {
    const { key, ctrlKey, metaKey, shiftKey, isComposing } = event;
    const leaves = leavesByTab || shiftKey;
    leavesByTab = key === "Escape";
    if (isComposing) return;
    if (key === "Enter" && (ctrlKey || metaKey)) run();
    else if (key === "Enter") insert(`\n${indentation()}`);
    else if (key === "Tab" && !leaves && box.selectionStart === box.selectionEnd) insert(INDENT);
    else return;
    event.preventDefault();
  }

  function indentation() {
    const line = box.value.slice(0, box.selectionStart).split("\n").at(-1) ?? "";
    return line.replace(/\S.*/s, "") + (line.trimEnd().endsWith(":") ? INDENT : "");
  }

  function reset() {
    if (box.value === kind.sample || !confirm("Replace your code with the sample?")) return;
    box.focus();
    box.select();
    insert(kind.sample);
  }

  function save() {
    const href = URL.createObjectURL(new Blob([box.value], { type: "text/x-python" }));
    html("a", { href, download: kind.file }).click();
    downloaded.set(kind.file, box.value);
  }

  /** Show an error, and mark the line that it names. @param {string} text */
  function fail(text) {
    say(problem, text);
    if (text) problem.scrollIntoView({ block: "nearest" });
    const line = Number(text.split(kind.file).at(-1)?.match(/^(?: \(|, )line (\d+)/)?.[1] ?? 0);
    number(line);
    const mark = numbers.querySelector("mark");
    if (mark) box.scrollTop = mark.offsetTop - numbers.offsetTop - box.clientHeight / 2;
  }

  return {
    fail,
    /** @param {Kind} wanted @param {string} network */
    open(wanted, network) {
      if (kind?.file !== wanted.file) say(printed, "");
      kind = wanted;
      const { file, command, sample } = kind;
      say(title, `${kind.title}: ${file}`);
      box.value = typed.get(file) ?? stored(() => localStorage.getItem(`nonsuch-${file}`)) ?? sample;
      say(offer, `Save ${file}`);
      warn(unstored.has(file) || !canStore());
      saved.replaceChildren(
        "Ctrl-Enter runs it; to leave the box, press Esc and then Tab. ",
        stays,
        "The saved file also runs with ",
        html("code", {}, command.replace("NETWORK", network)),
      );
      const entry = (/** @type {string[]} */ [name, text]) => [html("dt", {}, html("code", {}, name)), html("dd", {}, text)];
      names.replaceChildren(...Object.entries(kind.names).flatMap(entry));
      go.after(stop);
      fail("");
    },
    /** The name of the file and its text, for a new run. */
    take: () => [kind.file, box.value],
    /** @param {import("./python.js").News} news */
    hear({ busy = 0, printed: text, begun }) {
      if (begun) say(printed, "");
      if (text) {
        say(printed, `${printed.textContent}${text}`.slice(-PRINTED_CHARACTERS_MAX));
        printed.scrollTop = printed.scrollHeight;
      }
      const wasBusy = isBusy;
      isBusy = busy >= BUSY_SECONDS;
      if (isBusy && !wasBusy) say(problem, BUSY);
      else if (!isBusy && problem.textContent === BUSY) say(problem, "");
    },
  };
}

/** Returns whether the browser has stored it. @param {string} key @param {string} text */
function store(key, text) {
  stored(() => localStorage.setItem(key, text));
  return stored(() => localStorage.getItem(key)) === text;
}

/** It has a key of its own, since a stored sample would hide the sample of a later version. */
function canStore() {
  const isStored = store(PROBE, "yes");
  stored(() => localStorage.removeItem(PROBE));
  return isStored;
}

const UNSTORED =
  "This browser cannot keep your code: its storage is blocked or full. Save the file before you close or reload this page.";
const BUSY = `Python has been busy for ${BUSY_SECONDS} s. If your code has an endless loop, Stop names its line.`;
