// @ts-check
/** What the dashboard shows and says of peers. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { html } from "nonsuch/dom.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { chain } from "nonsuch/draw/chain.js";
import { known, tree } from "nonsuch/draw/tree.js";
import { awaited, mempools } from "./mempools.js";
import { ownTransactions } from "./transactions.js";
import { lacksKeys, offerAllCoins, wallets } from "./wallets.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {import("nonsuch/views.js").Condition} */
const mayPay = (about) => maySteer(about) && about.wallets?.length > 0;

/** @type {import("nonsuch/views.js").Condition} */
const maySend = (about, store) => mayAct(about) && !(store && lacksKeys(store));

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Peers: a blockchain with transactions",
  shows: [
    "Peers relay transactions, keep them in their mempools, and mine blocks that contain them.",
    "The circles in the block tree show the tip of each peer: the last block of its chain.",
    "Two blocks with the same parent are a fork. The nodes reach consensus by the longest-chain rule: the branch with the most work wins, and the other is stale.",
  ],
  tries: [
    [mayPay, "Let Alice pay Bob, and follow the payment (★). David gets the rewards, and gives Alice 50 coins when she has none."],
    [mayPay, "Spend the same coins twice: when Alice has coins, cut a peer off (⋯ beside its name). Pay them all to Bob through it, and to Carol through another, and reconnect it."],
    [mayPay, "Click “Forge” to pay without the payer’s key."],
    [maySend, "Send a transaction, and follow it (★). A peer mines a block as soon as its mempool has five."],
    [maySteer, "Cut a peer off (⋯ beside its name), and reconnect it some blocks later. Which branch wins after this partition?"],
    [maySteer, "Kill a peer, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its nonce and its transactions.",
    "Find a dashed block in the tree. It is stale: the miners built on another block.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw,
};

/** @type {import("nonsuch/views.js").Part} */
function draw(page, root) {
  const { store } = page;
  const forest = tree(page, { ...known(store), empty: () => awaited(store) });
  const own = ownTransactions(page, (block) => {
    forest.select(block);
    forest.root.scrollIntoView({ block: "nearest" }); // the block opens below the tree
  });
  const waiting = mempools(page);
  const coins = wallets(page);
  root.append(html("div", { class: "following" }, own.form, own.root, coins.root, waiting.root));
  let failure = "";
  const blocks = chain(page, root, { forest });
  const slow = paced(page.ask, READABLE_SECONDS, (changes) => {
    own.draw(changes);
    coins.draw(changes);
    offerAllCoins(store, root.querySelector("form.pay"));
    waiting.draw(changes);
  });
  return (changes, elapsed) => {
    slow(changes);
    if (changes.any("transactions")) {
      const sent = [...store.table("transactions").values()];
      const failed = sent.findLast((row) => row.state === "dropped");
      const news = `${failed?.number} of ${sent.at(-1)?.number}`; // the next payment ends the hold
      if (news !== failure) forest.hold(failed && forkOf(failed, sent, store));
      failure = news;
    }
    return blocks(changes, elapsed);
  };
}

/** The heights from the fork that has made a payment fail, up to its rival or the end of the lost branch.
 * @param {Row} failed @param {Row[]} sent @param {import("nonsuch/store.js").Store} store */
function forkOf(failed, sent, store) {
  const later = [...store.table("reorgs").values()].filter((reorg) => reorg.at >= failed.at);
  const [deepest] = later.sort((left, right) => left.fork_height - right.fork_height);
  if (!deepest || sent.some((row) => row.at > deepest.at)) return undefined;
  const from = deepest.fork_height;
  return { from, to: Math.max(from + deepest.left + 1, ...sent.map((row) => row.height ?? 0)) };
}
