// @ts-check
/** A block that a person has opened: all its fields, and its content. Its payments open too. */

import { html } from "../dom.js";
import { isolated } from "../format.js";
import { hash } from "./words.js";

/** Marks a transaction of the user, and a block that has one. */
export const OWN = "★";

const HASH = /^[\da-f]{32,}$/; // an id may also be a short number

/** What people call the fields whose names in the API say less. @type {Record<string, string>} */
const LABELS = {
  root: "Merkle root",
  bits: "Target bits",
  sequence: "Sequence number",
  payer_key: "Payer’s key",
  payee_key: "Payee’s key",
};

/**
 * @typedef {object} Opened
 * @property {string} id
 * @property {string} [parent]
 * @property {number | string | null} [nonce]
 * @property {string} [data] a transaction on each line, or any text
 * @property {number[]} [own] the lines that are transactions of the user
 * @property {Record<string, string | number | null>} [fields] further values by their names
 * @property {string[]} [payments] the id of each line's payment
 */

/** @param {(id: string) => void} open shows the block with this id, and closes it for ""
 * @param {import("../store.js").Store} [store] has the payments */
export function openedBlock(open, store) {
  const list = html("dl");
  const close = html("button", { type: "button", class: "plain", click: () => open("") }, "Close");
  const root = html("section", { class: "opened", "aria-label": "The opened block", hidden: true }, list, close);
  let shown = "";

  /** @param {Opened | undefined} block @param {boolean} hasParent whether its parent can be opened */
  function show(block, hasParent) {
    root.hidden = !block;
    if (!block) return;
    const { id, parent, nonce, data, own = [], fields = {}, payments = [] } = block;
    const state = JSON.stringify([id, parent, nonce, data, own, fields, payments, hasParent]);
    if (state === shown) return; // new elements would end a selection of text
    shown = state;
    const link = html("button", { type: "button", class: "plain", hidden: !hasParent, click: () => open(parent ?? "") }, "Open");
    link.toggleAttribute("data-repeats"); // quick clicks walk along the chain
    list.replaceChildren(...entry(HASH.test(id) ? "Hash" : "Id", digits(id)));
    if (parent) list.append(...entry("Parent", digits(parent, false), link));
    list.append(...entries({ nonce, ...fields }));
    const rows = payments.map((payment) => store?.table("payments").get(payment));
    if (data) list.append(...entry("Content", lines(data, own, rows)));
  }

  return { root, show };
}

/** @param {string} name @param {Node[]} value */
const entry = (name, ...value) => [html("dt", {}, name), html("dd", {}, ...value)];

/** @param {Record<string, string | number | null | undefined>} fields */
const entries = (fields) =>
  Object.entries(fields).flatMap(([name, value]) => {
    const label = LABELS[name] ?? name.charAt(0).toUpperCase() + name.slice(1);
    const text = String(value ?? "");
    return text ? entry(label, label === "Target" ? digits(text) : html("code", {}, isolated(text))) : [];
  });

/** A line that opens to the fields of a payment; without its row, only the line.
 * @param {import("../store.js").Row | undefined} payment @param {(Node | string)[]} line */
export const openable = (payment, ...line) =>
  payment
    ? html("details", { class: "payment" }, html("summary", {}, ...line), html("dl", {}, ...entries(payment.fields)))
    : html("p", {}, ...line);

/** @param {string} id */
const digits = (id, withBits = true) => (HASH.test(id) ? hash(id, withBits) : html("code", {}, id));

/** @param {string} data @param {number[]} own @param {(import("../store.js").Row | undefined)[]} payments */
const lines = (data, own, payments) =>
  html(
    "ul",
    {},
    ...data.split("\n").map((line, index) => {
      const mark = own.includes(index) ? html("b", {}, ` ${OWN} yours`) : "";
      return html("li", {}, openable(payments[index], isolated(line), mark));
    }),
  );
