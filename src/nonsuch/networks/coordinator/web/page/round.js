// @ts-check
/** The large picture of a coordinator: its chain, the header of the next block, and the agents. */

import { html, put, say, svg, sync } from "nonsuch/dom.js";
import { count, idParts, plural, seconds, shortId } from "nonsuch/format.js";
import { openedBlock } from "nonsuch/draw/block.js";
import { lineUp, membersOf, sayCut, troubleOf } from "nonsuch/draw/glance.js";
import { noBlock } from "nonsuch/draw/words.js";

const AGENTS_MAX = 8;
const BLOCKS_MAX = 14; // more than fit any screen
const CHARACTERS = 10; // of a block's hash

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @param {import("nonsuch/views.js").Page} page */
export function roundPicture(page) {
  const { store, colours } = page;
  const heading = html("h2", {}, "The coordinator sends one header to all agents. The first solution is the next block.");
  const blocks = html("ol", { class: "solved", "aria-label": "The chain, the newest block first" });
  const none = html("p", { class: "no-block" });
  const [height, state] = [html("b"), html("span")];
  const next = html("div", { class: "next" }, html("span", {}, "next block"), height, state);
  const fan = svg("svg", { class: "fan", viewBox: "0 0 1 1", preserveAspectRatio: "none", "aria-hidden": "true" });
  const agents = html("ul", { class: "agents", "aria-label": "The agents of this round" });
  const opened = openedBlock(open);
  const glance = html("div", { class: "glance round" }, heading, none, blocks, next, fan, agents);
  const root = html("div", {}, glance, opened.root);
  let selected = "";

  /** @param {string} hash */
  function open(hash) {
    selected = hash;
    showOpened();
  }

  function showOpened() {
    const rounds = [...store.table("rounds").values()];
    const round = rounds.find(({ hash }) => hash === selected);
    opened.show(round && blockOf(round), rounds.some(({ hash }) => hash === round?.header));
  }

  /** @param {Row[]} rounds the oldest first */
  function show(rounds) {
    const solved = rounds.filter(isSolved).slice(-BLOCKS_MAX).reverse();
    sync(blocks, solved, (round) => `${round.height} ${round.hash}`, (round) => newBlock(round, open), (block, round) => {
      put(block, { class: colours.of(round.winner) });
      sayCut(block.children[1], round.winner ?? "");
    });
    say(none, solved.length ? "" : noBlock(store.about));
    showOpened();
    const last = rounds.at(-1);
    say(height, last ? count(last.height + (isSolved(last) ? 1 : 0)) : "–");
    put(height, { class: sizeOf(last?.height) });
    const hub = [...store.table("nodes").values()].find((node) => node.role === store.about.hub);
    const trouble = troubleOf(hub);
    put(next, { class: trouble ? "next halted" : "next" });
    const { agents: connected = 0 } = store.totals("round");
    const sent = connected ? `header sent to ${plural(connected, "agent")}` : "waits for an agent";
    say(state, trouble ? `coordinator:\n${trouble}` : sent);
    showAgents(solved[0], Boolean(trouble));
  }

  /** @param {Row | undefined} last the latest round that was won @param {boolean} isHalted */
  function showAgents(last, isHalted) {
    const nodes = store.table("nodes");
    // An agent of `nonsuch up` is known by its address too, until it solves a block.
    const strangers = store.about.reporter ? store.table("agents").keys() : [];
    const { names, others } = lineUp([...membersOf(page), ...strangers], AGENTS_MAX, last?.winner);
    const list = names.map((name) => {
      const trouble = troubleOf(nodes.get(name));
      const refused = store.table("agents").get(name)?.errors;
      const won = last && name === last.winner ? `★ block ${count(last.height)}` : "";
      const words = trouble || won || (refused ? `✕ ${count(refused)} refused` : isHalted ? "" : "searches");
      const kind = trouble ? "halted" : won ? "won" : refused ? "refused" : "";
      return { name, words, kind: `${kind} ${colours.of(name)}` };
    });
    if (others) list.push({ name: `${count(others)} more`, words: "", kind: "more" });
    sync(agents, list, (agent) => agent.name, newAgent, (item, { words, kind }) => {
      put(item, { class: kind });
      say(item.children[1], words);
    });
    sync(fan, list, (agent) => agent.name, () => svg("path"), (path, agent) => {
      const y = ((list.indexOf(agent) + 0.5) / list.length).toFixed(3);
      put(path, { class: isHalted ? "halted" : agent.kind, d: `M0 0.5C0.6 0.5 0.4 ${y} 1 ${y}` });
    });
  }

  return { root, show };
}

/** A round from the journal has no winner. @param {Row} round */
export const isSolved = (round) => Boolean(round.winner || round.hash);

/** More than four digits fit a block only in smaller type. @param {number} height */
const sizeOf = (height) => (height > 9_999 ? "long" : null);

/** A block of this chain is a header alone. @param {Row} round
 * @returns {import("nonsuch/draw/block.js").Opened} */
const blockOf = ({ height, hash, header, nonce, root, timestamp, target }) => ({
  id: hash,
  parent: header,
  nonce,
  fields: { Height: height, "Merkle root": root, Timestamp: timestamp, Target: target },
});

/** @param {Row} round @param {(hash: string) => void} open */
function newBlock({ height, hash, at, solved }, open) {
  const [zeros, rest] = idParts(shortId(hash), CHARACTERS);
  return html(
    "li",
    {},
    html("b", { class: sizeOf(height) }, count(height)),
    html("span"),
    html("code", {}, html("span", { class: "zeros" }, zeros), rest),
    html("small", {}, solved == null ? "from disk" : `after ${seconds(solved - at)}`),
    html("button", { type: "button", "aria-label": `Open block ${count(height)}`, click: () => open(hash) }),
  );
}

/** @param {{name: string}} agent */
const newAgent = ({ name }) => html("li", {}, html("b", { title: name }, name), html("span"));
