// @ts-check
/**
 * What several pages of the lesson have: fields, hashes, the difficulty, and commands.
 *
 * @typedef {Record<string, any>} Texts of one language, by page and name
 */

import { copyable } from "../copyable.js";
import { html, put, say } from "../dom.js";
import { count, seconds, wholeOf, zeroDigits } from "../format.js";
import { workOf } from "./blocks.js";

export const TEXT_MAX = 100; // characters of a message, here and in links
export const ZEROS_MIN = 1;
export const ZEROS_MAX = 7; // a laptop needs half a minute

/** Put values into the {places} of a text. @param {string} text @param {Record<string, string | number>} values */
export const fill = (text, values) =>
  text.replace(/\{(\w+)\}/g, (_, name) => String(values[name] ?? ""));

/** A text field. Its value is only written if it differs, so that the cursor stays.
 * @param {string} label @param {(value: string) => void} change @param {import("../dom.js").Attributes} [attributes] */
export function field(label, change, attributes = {}) {
  const input = html("input", {
    maxlength: TEXT_MAX,
    autocomplete: "off",
    autocapitalize: "none",
    spellcheck: "false",
    ...attributes,
    input: () => change(input.value),
  });
  return {
    root: html("label", { class: "field" }, html("span", {}, label), input),
    /** @param {string} value */
    set(value) {
      if (input.value !== value) input.value = value;
    },
  };
}

/** A hash from its first digit on. The digits that must be zeros are marked, as right or as wrong.
 * @param {number} [shown] how many digits */
export function digits(shown = 64) {
  const first = html("span");
  const others = html("span");
  return {
    root: html("code", { class: "digits" }, first, others),
    /** @param {string} hash @param {number} [zeros] the difficulty */
    set(hash, zeros = 0) {
      say(first, hash.slice(0, zeros));
      put(first, { class: zeroDigits(hash) < zeros ? "missed" : "met" });
      say(others, hash.slice(zeros, shown) + (shown < hash.length ? "…" : ""));
    },
  };
}

/** A word for valid or invalid, with a sign, so that it does not depend on colours.
 * @param {Element} element @param {boolean} isValid @param {string} text */
export function judge(element, isValid, text) {
  say(element, `${isValid ? "✓" : "✗"} ${text}`);
  put(element, { class: `verdict ${isValid ? "valid" : "invalid"}` });
}

/** A number of zeros with its noun, in a form that this language has for the number.
 * @param {Texts} texts @param {number} count */
export function zerosText({ language, common }, count) {
  /** @type {Record<string, string | undefined>} */
  const forms = common.zeros;
  return fill(forms[new Intl.PluralRules(language).select(count)] ?? common.zeros.other, { count });
}

/** The slider for the difficulty. @param {Texts} texts @param {(zeros: number) => void} change */
export function difficulty(texts, change) {
  const { common } = texts;
  const name = html("span");
  const remark = html("span", { class: "quiet" });
  const slider = html("input", {
    type: "range",
    min: ZEROS_MIN,
    max: ZEROS_MAX,
    input: () => change(Number(slider.value)),
  });
  return {
    root: html("label", { class: "field difficulty" }, name, slider, remark),
    /** @param {number} zeros */
    set(zeros) {
      if (Number(slider.value) !== zeros) slider.value = String(zeros);
      const text = zerosText(texts, zeros);
      say(name, fill(common.difficulty, { zeros: text }));
      say(remark, fill(common.oneIn, { work: count(workOf(zeros)), zeros: text }));
    },
  };
}

/** How long this device needs for so many hashes, if its speed is known.
 * @param {Texts} texts @param {number} work @param {number} rate */
export const timeFor = ({ common }, work, rate) =>
  rate ? fill(common.time, { time: seconds(work / rate) }) : "";

/** The speed of this device in two significant digits, if it is known. @param {number} rate */
export const speedOf = (rate) => (rate ? count(Number(rate.toPrecision(2))) : "–");

/** The work of so many blocks, and how it is computed.
 * @param {Texts} texts @param {number} blocks @param {number} zeros @returns {[string, string]} */
export const workFor = ({ common }, blocks, zeros) => [
  count(blocks * workOf(zeros)),
  fill(common.product, { blocks, work: count(workOf(zeros)) }),
];

/** A text as one word of a shell. @param {string} text */
export const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

export const IS_WINDOWS = navigator.userAgent.includes("Windows");

/** The message for a command. It is given in hex digits if it looks like an option, or if cmd or
 * PowerShell would change it. PowerShell 5.1 passes an empty word on only after `--%`.
 * @param {string} text @param {Uint8Array} bytes */
export function messageOf(text, bytes) {
  if (text.startsWith("-")) return hexOf(bytes);
  if (!IS_WINDOWS) return quoted(text);
  if (!text) return '--% ""';
  return /^[\p{L}\p{N} .,:?'-]+$/u.test(text) ? `"${text}"` : hexOf(bytes);
}

/** @param {Uint8Array} bytes */
export const hexOf = (bytes) =>
  `--hex ${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;

/** The command that gives the same hash, and a button that copies it. @param {Texts} texts @param {string} label */
export function command({ common }, label) {
  const { parts, set } = copyable(common);
  return { root: html("section", { class: "command" }, html("h2", {}, label), ...parts), set };
}

/** The heading of a page, and what it is about. @param {{title: string, about: string}} texts */
export const opening = ({ title, about }) => [
  html("h1", { id: "title", tabindex: -1 }, title),
  html("p", { class: "about" }, about),
];

/** A whole number from a link or a field, or `otherwise`. @param {string | null} text @param {number} least @param {number} most @param {number} otherwise */
export function numberIn(text, least, most, otherwise) {
  const number = wholeOf(text ?? "");
  return number >= least && number <= most ? number : otherwise;
}
