// @ts-check
/** What the dashboard shows and says of peers. */

import { mayAct, maySteer } from "nonsuch/actions.js";
import { html } from "nonsuch/dom.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { chain } from "nonsuch/draw/chain.js";
import { known, tree } from "nonsuch/draw/tree.js";
import { awaited, mempools } from "./mempools.js";
import { ownTransactions } from "./transactions.js";
import { wallets } from "./wallets.js";

/** @type {import("nonsuch/views.js").Condition} */
const mayPay = (about) => maySteer(about) && about.wallets?.length > 0;

/** @type {import("nonsuch/views.js").View} */
export default {
  headline: "Peers: a blockchain with transactions",
  shows: [
    "Peers relay transactions, keep them in their mempools, and mine blocks that contain them.",
    "The circles in the block tree show the tip of each peer: the last block of its chain.",
    "Two blocks with the same parent are a fork. The nodes reach consensus by the longest-chain rule: the branch with the most work wins, and the other is stale.",
  ],
  tries: [
    [mayPay, "Let Alice pay Bob, and follow the payment (★). The peers mine for Alice and David."],
    [mayPay, "Spend the same coins twice: cut a peer off (⋯ beside its name), pay Bob through it and Carol through another, and reconnect it."],
    [mayPay, "Click “Forge” to pay without the payer’s key."],
    [mayAct, "Send a transaction, and follow it (★). A peer mines a block as soon as its mempool has five."],
    [maySteer, "Cut a peer off (⋯ beside its name), and reconnect it some blocks later. Which branch wins after this partition?"],
    [maySteer, "Kill a peer, and restart it later: it gets the blocks that it has missed."],
    "Click a block to see its hash, its nonce and its transactions.",
    "Find a pale block in the tree. It is stale: the miners built on another block.",
    "Watch the circles of the nodes move to a new block while it spreads.",
  ],
  draw,
};

/** @type {import("nonsuch/views.js").Part} */
function draw(page, root) {
  const { store } = page;
  const forest = tree(page, { ...known(store), empty: () => awaited(store) });
  const own = ownTransactions(page, forest.select);
  const waiting = mempools(page);
  const coins = wallets(page);
  root.append(html("div", { class: "following" }, own.form, own.root, coins.root, waiting.root));
  const blocks = chain(page, root, { forest });
  const slow = paced(page.ask, READABLE_SECONDS, (changes) => {
    own.draw(changes);
    coins.draw(changes);
    waiting.draw(changes);
  });
  return (changes, elapsed) => {
    slow(changes);
    return blocks(changes, elapsed);
  };
}
