// @ts-check
/** Under the coin rule: the balances that the peers report, and the form that pays from a wallet. */

import { complain, html, panel, put, say, sync } from "nonsuch/dom.js";
import { byName, count, isGone, isolated } from "nonsuch/format.js";

const CUT_LISTED = 3; // peers that are cut off, each with a column

/** @typedef {import("nonsuch/store.js").Row} Row */

/** Whether the peers take only signed payments, and the page has no wallet to sign one.
 * @param {import("nonsuch/store.js").Store} store */
export const lacksKeys = (store) => store.table("balances").size > 0 && !store.about.wallets?.length;

/** @param {import("nonsuch/views.js").Page} page @param {HTMLSelectElement} receiver */
export function paymentForm({ store, act }, receiver) {
  /** @type {string[]} */
  const names = store.about.wallets;
  /** @param {string} name @param {number} chosen */
  const wallet = (name, chosen) =>
    html("select", { name }, ...names.map((text, index) => html("option", { selected: index === chosen }, text)));
  const [payer, payee] = [wallet("payer", 0), wallet("payee", 1)];
  const amount = html("input", { name: "amount", type: "number", min: 1, value: 1, required: true });
  const advice = `Write a whole number of coins from 1 to ${count(Number.MAX_SAFE_INTEGER)}.`;
  const isValid = () => Number.isSafeInteger(amount.valueAsNumber) && amount.valueAsNumber >= 1;
  amount.addEventListener("input", () => complain(amount, isValid() ? "" : advice));
  const forge = html("button", { type: "submit", title: "Sign with a key that is not the payer’s" }, "Forge");
  const form = html(
    "form",
    { class: "ask pay", "aria-label": "Pay coins" },
    html("label", {}, "From", payer),
    html("label", {}, "To", payee),
    html("label", {}, "Coins", amount),
    html("label", {}, "Through", receiver),
    html("button", { type: "submit", class: "main" }, "Pay"),
    forge,
  );
  payer.addEventListener("change", () => offerAllCoins(store, form));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const order = { payer: payer.value, payee: payee.value, amount: amount.valueAsNumber };
    act("/api/payments", { ...order, node: receiver.value || null, forged: event.submitter === forge }, !store.about.paused);
  });
  return form;
}

/** Until a person types an amount, it is all that the payer has, on either side of a partition. Only then
 * do two payments spend the same coins.
 * @param {import("nonsuch/store.js").Store} store @param {HTMLFormElement | null} form */
export function offerAllCoins(store, form) {
  if (!form) return;
  const most = Math.max(0, ...columnsOf(store).map(({ coins }) => coins.get(form.payer.value) ?? 0));
  if (most) put(form.amount, { value: most });
}

/** One column for the connected peers, and one for each peer that is cut off. If two connected peers
 * have rival tips, the first column names its peer.
 * @param {import("nonsuch/store.js").Store} store @returns {Row[]} */
function columnsOf(store) {
  /** @type {Row[]} */
  const peers = [...store.table("balances").values()].map((row) => ({ ...store.table("nodes").get(row.node), ...row }));
  const running = peers.filter((peer) => !isGone(peer)).sort((left, right) => byName(left.node, right.node));
  const cut = running.filter((peer) => peer.cut).slice(0, CUT_LISTED);
  const highest = running.filter((peer) => !peer.cut).sort((left, right) => right.height - left.height);
  const isTie = highest.some(({ height, tip }) => height === highest[0].height && tip !== highest[0].tip);
  return [
    ...highest.slice(0, 1).map(({ coins, node }) => ({ coins, title: isTie ? node : cut.length ? "Connected peers" : "Coins" })),
    ...cut.map(({ coins, node }) => ({ coins, title: `${node}, cut off` })),
  ].map(({ coins, title }) => ({ coins: new Map(Object.entries(coins)), title }));
}

/** An address without a name ends with "…". @param {string} left @param {string} right */
const namedFirst = (left, right) => Number(left.endsWith("…")) - Number(right.endsWith("…")) || byName(left, right);

/** @param {import("nonsuch/views.js").Page} page */
export function wallets({ store }) {
  const [head, body] = [html("tr"), html("tbody")];
  const table = html("table", { class: "wallets" }, html("thead", {}, head), body);
  const box = html("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": "The balances" }, table);
  const note = html("p", { class: "quiet" }, "A dash marks a balance that was not reported.");
  const root = panel("Wallets", box, note);

  /** @param {Element} line @param {string[]} texts */
  function fill(line, texts) {
    const cell = (/** @type {number} */ index) => html(index && line !== head ? "td" : "th", { class: index ? "number" : null });
    sync(line, texts.keys(), String, cell, (element, index) => say(element, isolated(texts[index])));
  }

  /** @param {import("nonsuch/store.js").Changes} changes */
  function draw(changes) {
    if (!changes.any("balances", "nodes", "about")) return;
    const columns = columnsOf(store);
    const names = [...new Set(columns.flatMap(({ coins }) => [...coins.keys()]))].sort(namedFirst);
    note.hidden = columns.every(({ coins }) => coins.size === names.length);
    root.hidden = !names.length;
    fill(head, ["Wallet", ...columns.map(({ title }) => title)]);
    const numbers = (/** @type {string} */ name) => columns.map(({ coins }) => (coins.has(name) ? count(coins.get(name)) : "–"));
    sync(body, names, String, () => html("tr"), (line, name) => fill(line, [name, ...numbers(name)]));
  }

  return { root, draw };
}
