// @ts-check
/**
 * All workers of a Stratum pool in one ranking: by their blocks, and with as many blocks by their
 * best share. A sentence has the place of the first one, or of the one whose name was clicked.
 */

import { html, panel, put, say, sync } from "nonsuch/dom.js";
import { byName, count, difficulty } from "nonsuch/format.js";
import { stored } from "nonsuch/stored.js";
import { unlisted } from "./words.js";

const LEAST = 2; // one worker alone has no rank
const OWN = "built-in"; // the miner of `nonsuch bitcoin` itself, which works until others come
const CHARACTERS_MAX = 32; // of the longest name that is shown whole
const KEY = "nonsuch-followed";

/** @typedef {{name: string, blocks: number, best: number, place: number}} Rank */

/** @param {import("nonsuch/views.js").Page} page */
export function ranking({ store, colours }) {
  const sentence = html("p", { class: "own", role: "status" });
  const list = html("ol", { class: "ranks" });
  const caption = html("p", { class: "quiet caption" });
  const root = panel("Ranking", sentence, list, caption);
  root.classList.add("ranking");
  root.hidden = true;
  let followed = stored(() => localStorage.getItem(KEY)) ?? "";

  /** @param {string} name */
  function follow(name) {
    followed = followed === name ? "" : name;
    stored(() => localStorage.setItem(KEY, followed));
    show();
  }

  /** @param {Rank} rank */
  const make = ({ name }) =>
    html(
      "li",
      {},
      html(
        "button",
        { type: "button", class: "plain", title: name, click: () => follow(name) },
        html("span", { class: "number" }),
        html("span", { class: "swatch", "aria-hidden": "true" }),
        html("b", {}, name),
        html("span", { class: "score" }),
      ),
    );

  /** @param {HTMLLIElement} item @param {Rank} rank @param {boolean} hasBlocks */
  function update(item, rank, hasBlocks) {
    const button = item.children[0];
    const [place, swatch, , score] = button.children;
    put(button, { "aria-pressed": String(rank.name === followed) });
    say(place, String(rank.place));
    put(swatch, { class: `swatch ${colours.of(rank.name)}` });
    const best = rank.best ? difficulty(rank.best) : "–";
    say(score, hasBlocks ? count(rank.blocks) : best);
  }

  function show() {
    const ranks = ranked(store);
    root.hidden = ranks.length < LEAST;
    const hasBlocks = ranks.some(({ blocks }) => blocks > 0);
    const longest = Math.max(...ranks.map(({ name }) => name.length));
    list.style.setProperty("--characters", String(Math.min(longest, CHARACTERS_MAX)));
    sync(
      list,
      ranks,
      ({ name }) => name,
      make,
      (item, rank) => update(item, rank, hasBlocks),
    );
    const told = ranks.find(({ name }) => name === followed) ?? ranks[0];
    say(sentence, told ? `${told.name} is number ${told.place} of ${count(ranks.length)}.` : "");
    const rule = hasBlocks
      ? "The numbers on the right are blocks won. Among equals, the best share decides."
      : "The numbers on the right are the difficulties of the best shares.";
    say(caption, `${rule}${unlisted(store)} Click a name to see its place here.`);
  }

  /** @param {import("nonsuch/store.js").Changes} changes */
  const draw = (changes) => {
    if (changes.any("workers", "nodes", "pool_totals")) show(); // nodes have the colours
  };
  return { root, draw };
}

/** Those that left keep their place: at the end of a lesson, all students stop their miners.
 * @param {import("nonsuch/store.js").Store} store @returns {Rank[]} */
function ranked(store) {
  const ranks = [...store.table("workers")]
    .filter(([name, worker]) => name !== OWN && (worker.miners > 0 || worker.best > 0))
    .map(([name, { won, best }]) => ({ name, blocks: won, best, place: 0 }));
  ranks.sort(
    (left, right) =>
      right.blocks - left.blocks || right.best - left.best || byName(left.name, right.name),
  );
  ranks.forEach((rank, index) => (rank.place = index + 1));
  return ranks;
}
