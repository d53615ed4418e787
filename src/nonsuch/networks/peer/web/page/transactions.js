// @ts-check
/** The user's own transactions: the form that sends one, and where each of them is. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { html, panel, put, say, sync } from "nonsuch/dom.js";
import { byName, isolated, plural, whole } from "nonsuch/format.js";
import { OWN, openable } from "nonsuch/draw/block.js";
import { transaction } from "nonsuch/draw/transaction.js";
import { lacksKeys, paymentForm } from "./wallets.js";

const CONTENT_CHARACTERS_MAX = 70; // as in `nonsuch.networks.peer.block`

/** @typedef {import("nonsuch/store.js").Row} Row */

/** The picture itself answers this request. While it is paused, a sentence must do so.
 * @param {import("nonsuch/views.js").Page} page @param {{text: string, node: string | null, sender?: string}} body */
export const send = ({ store, act }, body) => act("/api/mempool", body, !store.about.paused);

/** @param {import("nonsuch/views.js").Page} page @param {(block: string) => void} open */
export function ownTransactions(page, open) {
  const { store } = page;
  const receiver = html("select", { name: "node" });
  const to = html("label", {}, "To", receiver);
  let form = transaction(page, {
    fields: [to],
    charactersMax: CONTENT_CHARACTERS_MAX,
    send: (text) => send(page, { text, node: receiver.value || null }),
  });
  const list = html("ol", { class: "own" });
  const box = html("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": "The newest first" }, list);
  const none = html("p", { class: "quiet" }, "Send a transaction, and follow it into a block.");
  const root = panel("Your transactions", none, box);

  /** @param {Row} row */
  function make({ number, content, id }) {
    const click = () => open(store.table("transactions").get(String(number))?.block ?? "");
    return html(
      "li",
      {},
      openable(store.table("payments").get(id), html("b", {}, `${OWN}${number} `), html("q", {}, isolated(content))),
      html("ol", { class: "steps", "aria-label": "Its steps" }),
      html("p", { class: "where" }, html("span"), " ", html("button", { type: "button", class: "plain", click }, "Open block")),
    );
  }

  /** @param {HTMLLIElement} item @param {Row} row */
  function update(item, row) {
    const [, steps, where] = item.children;
    const [text, button] = where.children;
    put(item, { "data-state": row.state });
    /** @type {string[]} */
    const words = [...row.steps, ...(row.confirmations ? [plural(row.confirmations, "confirmation")] : [])];
    sync(steps, words.keys(), String, () => html("li"), (step, index) => say(step, isolated(words[index])));
    say(text, whole(row.text));
    put(button, { hidden: !store.table("blocks").has(row.block) });
  }

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    const { about } = store;
    const rows = [...store.table("transactions").values()].sort((left, right) => right.number - left.number);
    if (about.wallets?.length && !form.matches(".pay")) form.replaceWith((form = paymentForm(page, receiver)));
    form.hidden = !mayAct(about) || lacksKeys(store);
    to.hidden = !maySteer(about);
    root.hidden = form.hidden && !rows.length;
    [none.hidden, box.hidden] = [rows.length > 0, !rows.length];
    if (changes.any("transactions")) sync(list, rows, (row) => `${row.number} ${row.at}`, make, update);
    if (changes.any("mempools")) {
      const names = ["", ...[...store.table("mempools").keys()].sort(byName)];
      sync(receiver, names, String, (name) => html("option", { value: name }, name || "any peer"));
    }
  }

  return { form, root, draw };
}
