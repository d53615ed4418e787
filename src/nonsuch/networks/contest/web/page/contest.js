// @ts-check
/**
 * A contest, for a projector and for phones: the people, the chain with their names, why the last lines
 * were refused, and how to take part. Thirty people fit on a projector without scrolling.
 */

import { html, put, say, sync } from "nonsuch/dom.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { directing } from "./directing.js";
import { joinBox } from "./joining.js";
import { nameOf, ownRow, peopleTable, remember, remembered, sentenceOf } from "./people.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {Record<string, string>} what to do in each task */
const WORDS = {
  find: "Find a nonce for each of five texts.",
  mine: "Find the next block before the others.",
  fast: "Points are proven work, not luck: the faster program wins.",
  attack: "Hold blocks back: a longer branch replaces the blocks of the others. Does theory agree?",
};
const REFUSALS = 6;
const SECOND_MS = 1000;

/** @type {import("nonsuch/views.js").Part} */
export function contest(page, root) {
  const { store, colours } = page;
  let own = remembered();
  let timer = 0;
  const task = html("h2", { class: "task" });
  const about = html("p", { class: "quiet" });
  const buttons = directing(page);
  const chain = html("ol", { class: "strip", "aria-label": "The last blocks, the newest first" });
  const table = peopleTable(page, choose);
  const self = ownRow(page, choose);
  const refusals = refusalList(page);
  const joining = joinBox(page);
  const head = html("div", { class: "task-line" }, task, about, buttons.root);
  const beside = html("div", { class: "beside" }, joining.root, refusals.root);
  const kind = store.about.reporter ? "contest projected" : "contest";
  root.append(html("div", { class: kind }, head, self.root, chain, table.root, beside));

  /** @param {string} word */
  function choose(word) {
    own = own === word ? "" : word;
    remember(own);
    page.ask();
    draw();
  }

  function draw() {
    const now = store.totals("contest");
    const people = store.table("people");
    say(task, now.task ? `Task ${now.number}: ${now.task}${now.paused ? ", paused" : ""}` : "");
    const bits = now.task === "find" ? "" : ` A block needs ${now.bits} zero bits.`;
    say(about, now.task ? `${WORDS[now.task] ?? ""}${bits}` : "");
    buttons.draw();
    self.draw(own, now.task);
    table.draw(own, now.task);
    refusals.draw();
    joining.draw();
    sync(
      chain,
      [...store.table("blocks").values()].sort((left, right) => right.height - left.height),
      ({ id }) => id,
      ({ height }) => html("li", {}, html("span", {}, String(height)), html("b")),
      (item, { miner }) => {
        put(item, { class: colours.of(miner) });
        say(item.children[1], nameOf(store, miner));
      },
    );
    clearTimeout(timer);
    const isSilent = [...people.values()].some(({ presence }) => presence === "silent");
    if (isSilent) timer = window.setTimeout(page.ask, SECOND_MS); // its time goes on
  }

  return paced(page.ask, READABLE_SECONDS, draw);
}

/** @param {import("nonsuch/views.js").Page} page */
function refusalList({ store, colours }) {
  const list = html("ul");
  const title = html("h2", {}, "Last refused");
  const root = html("section", { class: "refusals", hidden: true }, title, list);
  return {
    root,
    draw() {
      const last = [...store.table("people").values()]
        .filter(({ refusal, muted, kind }) => refusal && !muted && kind !== "built-in")
        .sort((left, right) => right.refused - left.refused)
        .slice(0, REFUSALS);
      root.hidden = !last.length;
      sync(
        list,
        last,
        ({ word }) => word,
        () => html("li", {}, html("b"), " ", html("span")),
        (item, { name, word, refusal }) => {
          put(item.children[0], { class: colours.of(word) });
          say(item.children[0], name);
          say(item.children[1], sentenceOf(refusal));
        },
      );
    },
  };
}
