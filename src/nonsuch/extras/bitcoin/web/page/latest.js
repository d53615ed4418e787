// @ts-check
/** The large picture of a Stratum pool: how a miner connects, and the latest blocks of its chain. */

import { html, say } from "nonsuch/dom.js";
import { count, plural, rate, whole } from "nonsuch/format.js";
import { tree } from "nonsuch/draw/tree.js";
import { bitcoins } from "./words.js";

const HEIGHTS = 50; // the pool knows its last 100 blocks, of which some may have lost
const NEXT = "next";
const LOCAL = /\/\/(127\.[\d.]+|\[::1\]):/;

/** @typedef {import("nonsuch/store.js").Row} Row @typedef {import("nonsuch/store.js").Store} Store */

/** @param {import("nonsuch/views.js").Page} page @returns {import("nonsuch/views.js").Draw} */
export function latest(page) {
  const { store } = page;
  const join = joining(store);
  const chain = tree(page, {
    tables: ["found_blocks", "bitcoin_totals"],
    blocks: () => blocksOf(store),
    isLarge: true,
    note: noteOn,
    words: wordsOf,
    legend: () => "Blocks in colour were found by miners of this pool.",
    empty: () => "The Bitcoin node has not sent a block template yet.",
  });
  page.hero.append(join.root, chain.root);
  return (changes, elapsed) => {
    if (changes.any("about", "nodes", "bitcoin_totals")) join.draw();
    if (changes.any("bitcoin_totals", "pool_totals")) say(chain.title, whole(heading(store)));
    return chain.draw(changes, elapsed);
  };
}

/** @param {Store} store */
function heading(store) {
  const { miners = 0, rate: fast = 0 } = store.totals("pool");
  const { chain, height } = store.totals("bitcoin");
  const blocks = `Blocks of ${chain === "main" ? "Bitcoin" : chain === "regtest" ? "a regtest chain" : "a test network"}`;
  if (!height || !chain) return "Blocks";
  if (!miners) return `${blocks}: no miner is connected`;
  const who = `${plural(miners, "miner")} ${miners === 1 ? "searches" : "search"}`;
  return `${blocks}: ${who} the next one${fast ? ` at an estimated ${rate(fast)}` : ""}`;
}

/**
 * The last heights of the chain, each with the pool's block or with one of others. Blocks that have
 * not won are beside them, and the next block is at the end.
 * @param {Store} store
 */
function blocksOf(store) {
  const { height: next = 0, reward } = store.totals("bitcoin");
  const found = Map.groupBy(store.table("found_blocks").values(), (block) => block.height);
  /** @type {Row[]} */
  const all = [];
  let parent = "";
  for (let height = Math.max(1, next - HEIGHTS); height <= next || found.has(height); height += 1) {
    /** @type {Row[]} */
    const own = (found.get(height) ?? []).map((block) => ({
      ...block,
      id: block.block,
      parent: (isReplaced(block) && found.get(height - 1)?.find(isReplaced)?.block) || parent,
      miner: block.worker,
      best: block.state === "won",
      undecided: block.state === "sent",
    }));
    const isOpen = height >= next;
    // A block on the way takes the place of the next one.
    const first = own.find((block) => block.best || (isOpen && block.state === "sent"));
    const other = isOpen
      ? { id: `${NEXT} ${height}`, label: "next", state: NEXT, reward, undecided: true }
      : { id: `other ${height}`, best: true };
    if (first || height <= next) all.push(first ?? { ...other, parent, height, at: 0 });
    parent = all.at(-1)?.id ?? "";
    all.push(...own.filter((block) => block !== first));
  }
  return new Map(all.map((block) => [block.id, block]));
}

/** Such blocks were in the chain, each on the one before. @param {Row} block */
const isReplaced = (block) => block.why.includes("longer branch");

/** @param {Row} block */
function noteOn({ state, reward }) {
  if (state === "won" || state === NEXT) return reward ? bitcoins(reward, 3) : "";
  return state ?? "by others";
}

/** @param {Row} block */
function wordsOf({ height, state, worker, why, reward, pays, id }) {
  const name = `Block ${count(height)}`;
  if (!state) return `${name} was not found by this pool.`;
  if (state === NEXT) return `${name} is the next one. It is worth ${bitcoins(reward)}.`;
  const outcome = { won: "has won", lost: "has lost", refused: "was refused" }[String(state)];
  const paid = state === "won" && reward && pays ? ` It pays ${bitcoins(reward)} to ${pays}.` : "";
  return `${name} of ${worker} ${outcome ?? "is on the way"}${why ? `: ${why}` : ""}.${paid} Its hash is ${id}.`;
}

/** What people type into a device, or into a terminal. @param {Store} store */
function joining(store) {
  const [url, user, remark] = [html("code"), html("dd"), html("p")];
  /** @param {string} name @param {Node} value */
  const field = (name, value) => html("div", {}, html("dt", {}, name), value);
  const fields = html(
    "dl",
    {},
    field("Address", html("dd", {}, url)),
    field("User", user),
    field("Password", html("dd", {}, html("code", {}, "x"))),
  );
  const title = html("h2", { id: "join-title" }, "Connect a miner");
  const root = html("section", { class: "join", "aria-labelledby": title.id }, title, fields, remark);

  function draw() {
    const address = urlOf(store);
    root.hidden = !address;
    say(url, address);
    say(user, store.totals("bitcoin").chain === "main" ? "your Bitcoin address" : "any name");
    const { join = "", reporter } = store.about;
    const others = reporter ? "; --host 0.0.0.0 lets others in." : ".";
    if (LOCAL.test(address)) say(remark, `Only miners on this machine can connect${others}`);
    else if (!join || join.startsWith("stratum")) say(remark, "");
    else if (!remark.textContent?.endsWith(join))
      remark.replaceChildren("On a computer: ", html("code", {}, join));
  }

  return { root, draw };
}

/** Where real miners connect; empty in a simulation and in a replay. @param {Store} store */
function urlOf(store) {
  const { virtual, replay } = store.about;
  if (virtual || replay) return "";
  const address = store.table("nodes").get("pool")?.address; // if `nonsuch up` has started it
  return store.totals("bitcoin").url || (address ? `stratum+tcp://${address}` : "");
}
