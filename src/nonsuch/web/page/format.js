// @ts-check
/**
 * Numbers and times as text for people. These functions use no document, clock or locale, so the
 * result is the same on every machine.
 */

const STEPS = ["", "k", "M", "G", "T", "P", "E"];

/**
 * 1234567 -> "1,234,567". Numbers that a double would round come as text, and stay exact.
 * @param {number | string} value
 */
export function count(value) {
  const digits = typeof value === "string" ? value : BigInt(Math.round(value)).toString();
  return digits.replace(/\B(?=(\d{3})+(?!\d))/g, ",");
}

/** 12345678 -> "12.3 M": three significant digits. @param {number} value */
export function short(value) {
  let step = 0;
  while (Math.abs(value) >= 999.5 && step < STEPS.length - 1) {
    value /= 1000;
    step += 1;
  }
  const digits = step === 0 && Number.isInteger(value) ? 0 : digitsFor(value);
  return `${value.toFixed(digits)}${step ? " " + STEPS[step] : ""}`;
}

/** The exact number if that is as short. @param {number} value */
export const amount = (value) => (value < 1e6 ? count(value) : short(value));

/** @param {number} value */
function digitsFor(value) {
  const size = Math.abs(value);
  return size >= 99.95 ? 0 : size >= 9.995 ? 1 : 2;
}

const SMALL = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** A difficulty, never with an exponent: 1.23e-7 -> "0.000000123", 146e12 -> "146 T".
 * @param {number} value */
export const difficulty = (value) => (value < 1 ? SMALL.format(value) : short(value));

/** Hashes a second, as `support/text/formatting.py` writes them. @param {number | null | undefined} value */
export function rate(value) {
  if (value == null) return "–";
  const text = short(value);
  return text.includes(" ") ? `${text}H/s` : `${text} H/s`;
}

/** Whether a node has ended, or has left the network. @param {import("./store.js").Row} row */
export const isGone = (row) => row.state === "dead" || row.state === "left";

/**
 * The known hash rate of the searching nodes together, and whether all of it is measured.
 * @param {import("./store.js").Row[]} rows
 */
export function speedOf(rows) {
  const known = rows.filter(
    (row) => row.rate && row.searching !== false && row.linked !== false && (row.state === "up" || row.state === "cut"),
  );
  const sum = known.reduce((total, row) => total + row.rate, 0);
  return { sum, measured: known.every((row) => row.measured) };
}

/** The same as text, with "estimate" if a part of it is not measured.
 * @param {import("./store.js").Row[]} rows */
export function speed(...rows) {
  const { sum, measured } = speedOf(rows);
  return sum ? `${rate(sum)}${measured ? "" : " (estimate)"}` : "";
}

const NUMERAL_CHARACTERS_MAX = 200;
const DECIMAL_COMMA = /^([+-]?0),(?=\d+(?![\d,.]))/;
const GROUPS = /^[+-]?(?!0+\D\d+(?![\d,]))\d{1,3}([,'’\s])\d{3}(?:\1\d{3})*(?!\d)/;

/** The value of a digit of any script: Unicode lists them from 0 to 9. @param {string} digit */
function digitOf(digit) {
  const code = digit.codePointAt(0) ?? 0;
  let zero = code;
  while (/\p{Nd}/u.test(String.fromCodePoint(zero - 1))) zero -= 1;
  return String((code - zero) % 10);
}

/**
 * A whole number as people type it: "1000000", "1,000,000", "1e6", "2**20", "0xff". NaN if it is not
 * one. These are the rules of `support/basics/numerals.py`; `tests/data/numbers.json` tests both.
 * @param {string} typed
 */
export function wholeOf(typed) {
  const text = typed.replaceAll("_", "").trim().toLowerCase().replace(/\p{Nd}/gu, digitOf);
  if (text.length > NUMERAL_CHARACTERS_MAX) return NaN;
  const power = /^\+?(\d{1,3}) ?(?:\*\*|\^) ?(\d{1,4})$/.exec(text);
  if (power) return Number(BigInt(power[1]) ** BigInt(power[2]));
  if (/^\+?0x[\da-f]+$/.test(text)) return Number(text.replace("+", ""));
  const plain = text.replace(DECIMAL_COMMA, "$1.").replace(GROUPS, (groups, mark) => groups.replaceAll(mark, ""));
  const found = /^[+-]?(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,3}))?$/.exec(plain);
  if (!found || (plain.includes(".") && !found[3])) return NaN;
  const [, whole, fraction = "", exponent = 0] = found;
  const afterPoint = (whole + fraction).slice(Math.max(0, whole.length + Number(exponent)));
  return /[1-9]/.test(afterPoint) ? NaN : Number(plain);
}

const TURNS = /[\p{Bidi_Control}\u2028\u2029]/gu;
const RIGHT = "[\\u0590-\\u08ff\\ufb1d-\\ufdff\\ufe70-\\ufefc\\u{10800}-\\u{10fff}\\u{1e800}-\\u{1efff}]";
/** Words that run from right to left, with the dot of an initial at their end. */
const RIGHT_TO_LEFT = new RegExp(`${RIGHT}(?:[ .'\\u200c-]*${RIGHT})*(?:(?<= ${RIGHT}{1,3})\\.)?`, "gu");

/** A name, or a text with names, that cannot turn the words and numbers around it: without marks of
 * direction, and with right-to-left words isolated. That also works in menus. @param {string} text */
export const isolated = (text) => text.replace(TURNS, "").replace(RIGHT_TO_LEFT, "\u2067$&\u2069");

/** A sentence whose names are isolated, and whose numbers stay on one line with their units.
 * @param {string} text */
export const whole = (text) =>
  isolated(text).replace(/(\d) (?=(?:[kMGTPE]?H\/s|[mµ]?s|min|h|[kMGTPE]|%|BTC)(?![\w/]))/g, "$1\u00a0");

/** A share of 1 as per cent. @param {number} part @param {number} [digits] */
export function percent(part, digits = 1) {
  return `${(part * 100).toFixed(digits)} %`;
}

/** A duration: "340 µs", "12.3 ms", "1.24 s", "2 min 10 s". @param {number | null | undefined} value */
export function seconds(value) {
  if (value == null || !Number.isFinite(value)) return "–";
  const size = Math.abs(value);
  if (size === 0) return "0 s";
  if (size < 0.9995e-3) return `${Math.round(value * 1e6)} µs`;
  if (size < 0.9995) return `${(value * 1e3).toFixed(digitsFor(value * 1e3))} ms`;
  if (size < 59.5) return `${value.toFixed(digitsFor(value))} s`;
  const whole = Math.round(value);
  if (size < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  return `${Math.floor(whole / 3600)} h ${Math.floor((whole % 3600) / 60)} min`;
}

/** @param {number} value @param {number} width */
const padded = (value, width) => String(value).padStart(width, "0");

/**
 * Unix seconds as the reader's local time, rounded down like on a clock. Times have microseconds, and
 * the rounding error of a double is corrected.
 * @param {number} at @param {number} [digits] at most 6
 */
export function timeOfDay(at, digits = 0) {
  const unit = 10 ** digits;
  const passed = Math.floor(Math.round(at * 1e6) / 10 ** (6 - digits));
  const whole = Math.floor(passed / unit);
  const date = new Date(whole * 1000);
  const text = [date.getHours(), date.getMinutes(), date.getSeconds()];
  const rest = passed - whole * unit;
  return text.map((part) => padded(part, 2)).join(":") + (digits ? `.${padded(rest, digits)}` : "");
}

/** Seconds since the start of a simulation, as "1:02:03.45".
 * @param {number} value @param {number} [digits] */
export function elapsed(value, digits = 0) {
  const unit = 10 ** digits;
  const ticks = Math.round(Math.abs(value) * unit);
  const whole = Math.floor(ticks / unit);
  const hours = Math.floor(whole / 3600);
  const minutes = padded(Math.floor((whole % 3600) / 60), hours ? 2 : 1);
  const text = `${hours ? hours + ":" : ""}${minutes}:${padded(whole % 60, 2)}`;
  return `${value < 0 ? "−" : ""}${text}${digits ? "." + padded(ticks % unit, digits) : ""}`;
}

/** The beginning of an id: its leading zeros, which are its proof of work, and six more digits.
 * @param {string | null | undefined} id */
export function shortId(id) {
  if (!id) return "–";
  const length = /[^0]/.test(id) ? zeroDigits(id) + 6 : 12; // the first block's parent has only zeros
  return id.length > length ? `${id.slice(0, length)}…` : id;
}

/** A `shortId` in at most this many characters. It keeps four digits after the zeros, which all blocks
 * have: "…005d3a…". @param {string} id @param {number} characters */
export function fittingId(id, characters) {
  if (id.length <= characters) return id;
  const end = Math.min(zeroDigits(id) + 4, id.length - 1);
  return end < characters ? `${id.slice(0, characters - 1)}…` : `…${id.slice(end - characters + 2, end)}…`;
}

/** The leading zeros of a `fittingId`, and its other digits. @param {string} id @param {number} characters */
export const idParts = (id, characters) => fittingId(id, characters).match(/^(…?0*)(.*)/)?.slice(1) ?? [];

/** The number of leading zeros of a hash. @param {string} hash */
export function zeroDigits(hash) {
  return /^0*/.exec(hash)?.[0].length ?? 0;
}

/**
 * The leading zero bits of a hash, with a fraction: log2 of the expected number of hashes for it.
 * @param {string} hash big-endian hex of any length
 */
export function zeroBits(hash) {
  const zeros = zeroDigits(hash);
  const rest = hash.slice(zeros, zeros + 12); // 48 bits are enough for a double
  if (!rest) return zeros * 4;
  return zeros * 4 - Math.log2(parseInt(rest, 16) / 16 ** rest.length);
}

/** "3 nodes", "1 node". @param {number} number @param {string} noun @param {string} [nouns] */
export function plural(number, noun, nouns = `${noun}s`) {
  return `${count(number)} ${number === 1 ? noun : nouns}`;
}

/**
 * The number in a node's name, or its first letter, to show on a block. Of an address it is the last
 * number of the host; on this machine, the end of the port. The port of a named host is left out, and
 * so is the payout address of a worker, "bc1qw508…v8f3t4.garage".
 * @param {string} name
 */
export function badge(name) {
  name = name.replace(/^[^.]*…[^.]*\.(?=.)/, "");
  const place = /^(\d+)\.\d+\.\d+\.(\d+):(\d+)$/.exec(name);
  if (place) return place[1] === "127" ? place[3].slice(-2) : place[2];
  const host = name.replace(/:\d+$/, "");
  return /(\d+)$/.exec(host)?.[1] ?? host.slice(0, 1).toUpperCase();
}

const collator = new Intl.Collator("en", { numeric: true });

/** "miner-2" before "miner-10". @param {string} left @param {string} right */
export const byName = (left, right) => collator.compare(left, right);

/** The median, or null if there are no numbers. @param {number[]} values */
export function median(values) {
  if (!values.length) return null;
  const sorted = [...values].sort((left, right) => left - right);
  const middle = sorted.length >> 1;
  return sorted.length % 2 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}
