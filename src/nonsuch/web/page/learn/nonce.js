// @ts-check
/**
 * The second page: a nonce for a text, with a difficulty that people choose.
 *
 * @typedef {object} State
 * @property {string} text
 * @property {number} nonce
 * @property {number} from where the search for this nonce began, or -1 for a nonce that was typed
 * @property {number} zeros
 * @property {number[]} past the hashes that each search with this difficulty has needed
 */

import { html, put, say } from "../dom.js";
import { figures } from "../draw/plot.js";
import { count } from "../format.js";
import { program } from "../program.js";
import { bytesOf, textPuzzle, workOf } from "./blocks.js";
import * as parts from "./parts.js";
import { hashWith, search } from "./search.js";

const { fill } = parts;
const ZEROS = 4;
const PAST_MAX = 1000;

/** @type {import("./main.js").PageOf<State>} */
export const noncePage = {
  read: (link, texts) => ({
    text: (link.get("text") ?? texts.nonce.text).slice(0, parts.TEXT_MAX),
    nonce: parts.numberIn(link.get("nonce"), 0, Number.MAX_SAFE_INTEGER, 0),
    from: parts.numberIn(link.get("from"), 0, Number.MAX_SAFE_INTEGER, -1),
    zeros: parts.numberIn(link.get("zeros"), parts.ZEROS_MIN, parts.ZEROS_MAX, ZEROS),
    past: [],
  }),
  write: ({ text, nonce, from, zeros }) => [
    ["text", text],
    ["nonce", String(nonce)],
    ...(from < 0 ? [] : [/** @type {[string, string]} */ (["from", String(from)])]),
    ["zeros", String(zeros)],
  ],

  view(lesson, texts) {
    const words = texts.nonce;
    const text = parts.field(words.label, (value) =>
      lesson.edit("text", { text: value, from: -1 }),
    );
    const nonce = parts.field(words.nonce, typed, { inputmode: "numeric", maxlength: 15 });
    const difficulty = parts.difficulty(texts, (zeros) =>
      lesson.edit("zeros", { zeros, from: -1, past: [] }),
    );
    const hashed = html("span");
    const digits = parts.digits();
    const verdict = html("p", { role: "status" });
    const button = html("button", { type: "button", class: "main large", click: toggle });
    const names = [words.expected, words.needed, words.average, words.rate];
    const tiles = figures(names);
    const same = parts.command(texts, words.command);

    /** What the student has typed as the nonce; null if the field shows the lesson's own number.
     * @type {string | null} */
    let draft = null;

    /** @param {string} value */
    function typed(value) {
      draft = value;
      lesson.edit("nonce", { nonce: Math.max(0, nonceOf(value)), from: -1 });
    }

    function toggle() {
      draft = null;
      if (lesson.isRunning) return lesson.stop();
      const { state } = lesson;
      const puzzle = textPuzzle(state.text, state.zeros);
      const from = isValid() ? state.nonce + 1 : 0;
      lesson.run(async (signal, tell, show) => {
        const found = await search(puzzle, from, signal, tell);
        if (found === null) return;
        const past = [...state.past, found - from + 1].slice(-PAST_MAX);
        show({ nonce: found, from, past });
      });
    }

    function isValid() {
      const puzzle = textPuzzle(lesson.state.text, lesson.state.zeros);
      return hashWith(puzzle, lesson.state.nonce) <= puzzle.target;
    }

    return {
      root: html(
        "div",
        { class: "page" },
        ...parts.opening(words),
        html("div", { class: "row" }, text.root, nonce.root),
        html("div", { class: "named" }, hashed, digits.root),
        verdict,
        html("div", { class: "row search" }, difficulty.root, button),
        tiles.root,
        same.root,
      ),
      draw() {
        const { state, isRunning } = lesson;
        const { past, zeros } = state;
        const valid = isValid();
        text.set(state.text);
        if (draft !== null && Math.max(0, nonceOf(draft)) !== state.nonce) draft = null;
        nonce.set(draft ?? String(state.nonce));
        difficulty.set(zeros);
        say(hashed, fill(words.hash, { text: state.text + state.nonce }));
        digits.set(hashWith(textPuzzle(state.text, zeros), state.nonce), zeros);
        const told = valid ? words.valid : words.invalid;
        if (draft && nonceOf(draft) < 0) parts.judge(verdict, false, words.notNumber);
        else parts.judge(verdict, valid, fill(told, { zeros: parts.zerosText(texts, zeros) }));
        say(button, isRunning ? texts.common.stop : valid ? words.next : words.find);
        put(button, { class: isRunning ? "large running" : "main large" });
        const needed = isRunning ? lesson.tried : state.from < 0 ? 0 : state.nonce - state.from + 1;
        const sum = past.reduce((total, each) => total + each, 0);
        const work = workOf(zeros);
        tiles.set(words.expected, count(work), parts.timeFor(texts, work, lesson.rate));
        tiles.set(words.needed, needed ? count(needed) : "–");
        tiles.set(
          words.average,
          past.length ? count(sum / past.length) : "–",
          fill(words.searches, { count: past.length }),
        );
        tiles.set(words.rate, parts.speedOf(lesson.rate), texts.common.perSecond);
        same.set(commandFor(state));
      },
    };
  },
};

/** -1 if the text is not a nonce. @param {string} text */
const nonceOf = (text) => parts.numberIn(text, 0, Number.MAX_SAFE_INTEGER, -1);

/** @param {State} state */
function commandFor({ text, nonce, from, zeros }) {
  const message = parts.messageOf(text, bytesOf(text));
  if (from < 0) return `${program} verify ${message} --nonce ${nonce} --zeros ${zeros}`;
  return `${program} solve ${message} --zeros ${zeros}${from ? ` --start ${from}` : ""}`;
}
