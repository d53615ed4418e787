// @ts-check
/**
 * The first page: a text, and its hash.
 *
 * @typedef {{text: string, before: string}} State
 */

import { html, say } from "../dom.js";
import { bytesOf } from "./blocks.js";
import { IS_WINDOWS, TEXT_MAX, command, digits, field, fill, opening, quoted } from "./parts.js";
import { hash } from "./search.js";

// The same program has two names.
const PROGRAM = /Mac|iPhone|iPad/.test(navigator.userAgent) ? "shasum -a 256" : "sha256sum";

/** Windows has no program that hashes a text, so Python does it there. @param {string} text */
function commandFor(text) {
  if (!IS_WINDOWS) return `printf %s ${quoted(text)} | ${PROGRAM}`;
  const written = Array.from(bytesOf(text), (byte) => {
    const sign = String.fromCharCode(byte);
    return /[\w .,]/.test(sign) ? sign : `\\x${byte.toString(16).padStart(2, "0")}`;
  });
  return `py -c "import hashlib; print(hashlib.sha256(b'${written.join("")}').hexdigest())"`;
}

/** @type {import("./main.js").PageOf<State>} */
export const hashPage = {
  read: (link, texts) => ({
    text: (link.get("text") ?? texts.hash.text).slice(0, TEXT_MAX),
    before: (link.get("before") ?? texts.hash.before).slice(0, TEXT_MAX),
  }),
  write: ({ text, before }) => [
    ["text", text],
    ["before", before],
  ],

  view(lesson, texts) {
    const words = texts.hash;
    const text = field(words.label, (value) =>
      lesson.edit("text", { text: value, before: lesson.state.text }),
    );
    const now = digits();
    const before = digits();
    const label = html("span");
    const old = html("span");
    const difference = html("p", { class: "said", role: "status" });
    const same = command(texts, words.command);
    return {
      root: html(
        "div",
        { class: "page" },
        ...opening(words),
        text.root,
        html("div", { class: "named" }, label, now.root),
        html("div", { class: "named before" }, old, before.root),
        difference,
        same.root,
      ),
      draw() {
        const { state } = lesson;
        const [new_, old_] = [state.text, state.before].map((each) => hash(bytesOf(each)));
        text.set(state.text);
        now.set(new_);
        before.set(old_);
        say(label, fill(words.hash, { text: state.text }));
        say(old, fill(words.old, { text: state.before }));
        const changed = [...new_].filter((digit, place) => digit !== old_[place]).length;
        say(difference, fill(words.changed, { count: changed }));
        same.set(commandFor(state.text));
      },
    };
  },
};
