// @ts-check
/**
 * A contest, for a projector and for phones: the people, the chain with their names, why the last lines
 * were refused, and how to take part. Thirty people fit on a projector without scrolling.
 */

import { html, put, say, sync } from "nonsuch/dom.js";
import { plural } from "nonsuch/format.js";
import { READABLE_SECONDS, paced } from "nonsuch/frames.js";
import { directing } from "./directing.js";
import { joinBox } from "./joining.js";
import { nameOf, ownRow, peopleTable, remember, remembered, sentenceOf } from "./people.js";
import { attackNews, largeChain, strip } from "./strip.js";

/** @typedef {import("nonsuch/store.js").Row} Row */

/** @type {Record<string, string>} what to do in each task */
const WORDS = {
  find: "Find a nonce for each of five texts.",
  mine: "Find the next block before the others.",
  fast: "Points are proven work, not luck.",
  attack: "Withhold blocks: the longest chain wins.",
};
const REFUSALS = 6;
const SECOND_MS = 1000;

/** @type {import("nonsuch/views.js").Part} */
export function contest(page, root) {
  const { store } = page;
  let own = remembered();
  let timer = 0;
  const task = html("h2", { class: "task" });
  const about = html("p", { class: "quiet" });
  const buttons = directing(page);
  const chain = strip(page);
  const news = attackNews(page);
  const table = peopleTable(page, choose);
  const self = ownRow(page, choose);
  const refusals = refusalList(page);
  const joining = joinBox(page);
  const head = html("div", { class: "task-line" }, task, about, buttons.root);
  const beside = html("div", { class: "beside" }, joining.root, refusals.root);
  // A projector needs the room for the people. A fleet has few, and its chain is the large picture.
  const large = store.about.reporter ? null : largeChain(page);
  const parts = [news.root, head, self.root, ...(large ? [] : [chain.root]), table.root, beside];
  root.append(html("div", { class: large ? "contest" : "contest projected" }, ...parts));

  /** @param {string} word */
  function choose(word) {
    own = own === word ? "" : word;
    remember(own);
    page.ask();
    draw();
  }

  function draw() {
    const [heading, words] = headOf(store.totals("contest"));
    say(task, heading);
    say(about, words);
    for (const part of [buttons, self, table, chain, news, refusals, joining]) part.draw(own);
    clearTimeout(timer);
    const isSilent = [...store.table("people").values()].some(({ presence }) => presence === "silent");
    if (isSilent || !news.root.hidden) timer = window.setTimeout(page.ask, SECOND_MS); // time goes on
  }

  const slow = paced(page.ask, READABLE_SECONDS, draw);
  return (changes, elapsed) => {
    slow(changes);
    return large?.draw(changes, elapsed);
  };
}

/** The heading, and the sentences beside it. @param {Row} totals @returns {[string, string]} */
function headOf({ round, number, task, paused, finished, bits, most, is_outside }) {
  if (finished) return ["Final standings", `The contest has ended after ${plural(round, "round")}.`];
  if (!task) return ["", ""];
  const words = [
    task !== "find" && bits && `A block needs ${bits} zero bits.`,
    most && `At most ${plural(most, "point")}.`,
    is_outside ? "This chain is outside the marks." : WORDS[task],
  ];
  const heading = `Round ${round}, task ${number}: ${task}${paused ? ", paused" : ""}`;
  return [heading, words.filter(Boolean).join(" ")];
}

/** The newest first. A public picture has them without names.
 * @param {import("nonsuch/store.js").Store} store @returns {Row[]} */
function lastRefused(store) {
  if (store.totals("contest").finished) return [];
  const { reasons = [] } = store.totals("refusal");
  if (store.about.public) return reasons.map((/** @type {string} */ refusal) => ({ refusal }));
  return [...store.table("people").values()]
    .filter(({ refusal, muted, kind }) => refusal && !muted && kind !== "built-in")
    .sort((left, right) => right.refused - left.refused)
    .slice(0, REFUSALS);
}

/** @param {import("nonsuch/views.js").Page} page */
function refusalList({ store, colours }) {
  const list = html("ul");
  const title = html("h2", {}, "Last refused");
  const root = html("section", { class: "refusals", hidden: true }, title, list);
  return {
    root,
    draw() {
      const last = lastRefused(store);
      root.hidden = !last.length;
      sync(
        list,
        last,
        ({ word, refusal }) => word ?? refusal,
        () => html("li", {}, html("b"), " ", html("span")),
        (item, { word, refusal }) => {
          put(item.children[0], { class: colours.of(word) });
          say(item.children[0], word ? nameOf(store, word) : "");
          say(item.children[1], sentenceOf(refusal));
        },
      );
    },
  };
}
