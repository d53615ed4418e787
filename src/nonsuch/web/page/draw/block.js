// @ts-check
/** A block that a person has opened: its whole hash, its parent, its nonce and its content. */

import { html } from "../dom.js";
import { isolated } from "../format.js";
import { hash } from "./words.js";

/** Marks a transaction of the user, and a block that has one. */
export const OWN = "★";

const HASH = /^[\da-f]{32,}$/; // an id may also be a short number

/**
 * @typedef {object} Opened
 * @property {string} id
 * @property {string} [parent]
 * @property {number | string | null} [nonce]
 * @property {string} [data] a transaction on each line, or any text
 * @property {number[]} [own] the lines that are transactions of the user
 * @property {Record<string, string | number | null>} [fields] further values by their names
 */

/** @param {(id: string) => void} open shows the block with this id, and closes it for "" */
export function openedBlock(open) {
  const list = html("dl");
  const close = html("button", { type: "button", class: "plain", click: () => open("") }, "Close");
  const root = html("section", { class: "opened", "aria-label": "The opened block", hidden: true }, list, close);
  let shown = "";

  /** @param {Opened | undefined} block @param {boolean} hasParent whether its parent can be opened */
  function show(block, hasParent) {
    root.hidden = !block;
    if (!block) return;
    const { id, parent, nonce, data, own = [], fields = {} } = block;
    const state = JSON.stringify([id, parent, nonce, data, own, fields, hasParent]);
    if (state === shown) return; // new elements would end a selection of text
    shown = state;
    const link = html("button", { type: "button", class: "plain", hidden: !hasParent, click: () => open(parent ?? "") }, "Open");
    list.replaceChildren(...entry(HASH.test(id) ? "Hash" : "Id", digits(id)));
    if (parent) list.append(...entry("Parent", digits(parent, false), link));
    for (const [name, value] of Object.entries({ Nonce: nonce, ...fields }))
      if (value != null && value !== "") list.append(...entry(name, html("code", {}, String(value))));
    if (data) list.append(...entry("Content", lines(data, own)));
  }

  return { root, show };
}

/** @param {string} name @param {Node[]} value */
const entry = (name, ...value) => [html("dt", {}, name), html("dd", {}, ...value)];

/** @param {string} id */
const digits = (id, withBits = true) => (HASH.test(id) ? hash(id, withBits) : html("code", {}, id));

/** @param {string} data @param {number[]} own */
const lines = (data, own) =>
  html(
    "ul",
    {},
    ...data.split("\n").map((line, index) => {
      const mark = own.includes(index) ? html("b", {}, ` ${OWN} yours`) : "";
      return html("li", {}, isolated(line), mark);
    }),
  );
