// @ts-check
/**
 * A chain of five valid blocks, and what happens if an old one is changed.
 *
 * @typedef {import("./blocks.js").Block} Block
 * @typedef {import("./blocks.js").Link} Link
 * @typedef {object} State only `zeros` and `blocks` are part of the address
 * @property {number} zeros
 * @property {Block[]} blocks
 * @property {(import("./forging.js").Found | null)[]} found the student's last search for each block
 * @property {number} spent the hashes of all searches that the student has finished
 * @property {number | null} last the place of the block that was just mined; null after a change
 */

import { html, put, say } from "../dom.js";
import { figures } from "../draw/plot.js";
import { count } from "../format.js";
import { program } from "../program.js";
import { linked, mine, validCount, workOf } from "./blocks.js";
import { adviceOn, mineBlock, outcomeOf, wastedOf } from "./forging.js";
import * as parts from "./parts.js";

const { fill } = parts;
const ZEROS = 4;
const ID_DIGITS = 10; // of a hash that is not shown in full

/** @param {Block} block @returns {string} */
export const writeBlock = ({ data, nonce }) => `${nonce} ${data}`;

/** @param {string} text @returns {Block} */
export function readBlock(text) {
  const [, nonce, data] = /^(\d{1,15}) (.*)$/s.exec(text) ?? ["", "0", text];
  return { nonce: Number(nonce), data: data.slice(0, parts.TEXT_MAX) };
}

/** @type {import("./main.js").PageOf<State>} */
export const chainPage = {
  feeds: "peers",
  read(link, texts) {
    const given = link.getAll("block").map(readBlock);
    const zeros = parts.numberIn(link.get("zeros"), parts.ZEROS_MIN, parts.ZEROS_MAX, ZEROS);
    const blocks = untouched(texts, zeros).map((block, place) => given[place] ?? block);
    return { zeros, blocks, found: blocks.map(() => null), spent: 0, last: null };
  },
  write: ({ zeros, blocks }) => [
    ["zeros", String(zeros)],
    ...blocks.map((block) => /** @type {[string, string]} */ (["block", writeBlock(block)])),
  ],

  view(lesson, texts) {
    const words = texts.chain;
    const difficulty = parts.difficulty(texts, (zeros) => lesson.edit("zeros", { zeros, last: null }));
    const status = html("p", { class: "said long", role: "status" });
    const tiles = figures([words.work, words.tried, words.left, words.rate]);
    const same = parts.command(texts, words.command);
    const miners = mineButtons(lesson, texts);
    const cards = blockCards(lesson, texts, miners.roots);

    return {
      root: html(
        "div",
        { class: "page" },
        ...parts.opening(words),
        difficulty.root,
        status,
        cards.root,
        tiles.root,
        same.root,
      ),
      begin: () => makeValid(lesson),

      draw() {
        const { state, isRunning } = lesson;
        const links = linked(state.blocks, state.zeros);
        const valid = validCount(links);
        const invalid = links.length - valid;
        cards.draw(links);
        miners.draw(links);
        difficulty.set(state.zeros);
        say(status, verdictOn(lesson, texts, words, links, miners.chosen()));
        const tried = state.spent + (isRunning ? lesson.tried : 0);
        const wasted = wastedOf(state, links);
        const left = invalid * workOf(state.zeros);
        tiles.set(words.work, ...parts.workFor(texts, valid, state.zeros));
        tiles.set(words.tried, count(tried), wasted ? fill(words.wasted, { hashes: count(wasted) }) : "");
        tiles.set(words.left, count(left), left ? parts.timeFor(texts, left, lesson.rate) : "");
        tiles.set(words.rate, parts.speedOf(lesson.rate), texts.common.perSecond);
        const last = links.length - 1;
        same.set(commandFor(links[last], state.blocks[last].nonce, state.zeros));
      },
    };
  },
};

/** The command that hashes a block again. @param {Link} link @param {number} nonce @param {number} zeros */
export const commandFor = ({ puzzle }, nonce, zeros) =>
  `${program} verify --preset gossip ${parts.hexOf(puzzle.prefix)} --nonce ${nonce} --zeros ${zeros}`;

/**
 * The blocks of the texts, each with its nonce. In another language, or with more zeros, these are not
 * valid, and `makeValid` finds others.
 * @param {parts.Texts} texts @param {number} zeros @returns {Block[]}
 */
export function untouched(texts, zeros) {
  /** @type {Block[]} */
  const blocks = texts.chain.blocks.map(readBlock);
  const isValid = validCount(linked(blocks, zeros)) === blocks.length;
  return isValid ? blocks : blocks.map(({ data }) => ({ data, nonce: 0 }));
}

/** Mine the blocks of a page that has just been opened, if they never were.
 * @param {import("./lesson.js").Lesson<State>} lesson */
export function makeValid(lesson) {
  const { blocks, zeros } = lesson.state;
  if (blocks.some(({ nonce }) => nonce)) return;
  lesson.run(
    (signal, tell, show) =>
      mine(blocks, zeros, signal, tell, (mined) => show({ blocks: mined })),
    false,
  );
}

/** What the state of the blocks means, in the words of this page.
 * @param {import("./lesson.js").Lesson<State>} lesson @param {parts.Texts} texts
 * @param {Record<string, string>} words @param {Link[]} links
 * @param {number} [chosen] the place of the block whose Mine button was pressed last */
export function verdictOn({ state, isRunning }, texts, words, links, chosen) {
  const valid = validCount(links);
  if (isRunning) return fill(words.mining, { number: (chosen ?? valid) + 1 });
  return fill(words[adviceOn(state, links)], {
    first: valid + 1,
    number: (state.last ?? 0) + 1,
    hashes: count(state.spent),
    zeros: parts.zerosText(texts, state.zeros),
  });
}

/** For each block a button, and a note on its result: a phone does not show the sentence at the top.
 * @param {import("./lesson.js").Lesson<State>} lesson @param {parts.Texts} texts */
function mineButtons(lesson, { chain: words, common }) {
  /** @type {number | undefined} until the first click, only `makeValid` searches */
  let chosen;
  /** @param {number} place @param {Link[]} links */
  const isMining = (place, links) => lesson.isRunning && place === (chosen ?? validCount(links));

  /** @param {number} place */
  function toggle(place) {
    const links = linked(lesson.state.blocks, lesson.state.zeros);
    if (isMining(place, links)) return lesson.stop();
    if (links[place].hasProof) return;
    chosen = place;
    mineBlock(lesson, place);
  }

  const all = lesson.state.blocks.map((_, place) => {
    const note = html("p", { id: `note-${place}` });
    return { note, button: html("button", { type: "button", click: () => toggle(place) }) };
  });
  return {
    roots: all.map(({ button, note }) => html("div", { class: "mining" }, button, note)),
    chosen: () => chosen,
    /** @param {Link[]} links */
    draw(links) {
      const valid = validCount(links);
      all.forEach(({ button, note }, place) => {
        const [found, runs] = [lesson.state.found[place], isMining(place, links)];
        say(button, runs ? common.stop : words.mine);
        put(button, {
          class: runs ? "running" : place === valid ? "main" : null,
          "aria-label": fill(runs ? words.stopBlock : words.mineBlock, { number: place + 1 }),
          // A button that is `disabled` would lose the keyboard's focus.
          "aria-disabled": links[place].hasProof && "true",
          "aria-describedby": runs ? null : note.id, // a screen reader would read each new count
        });
        const outcome = runs ? "running" : outcomeOf(found, links[place]);
        const hashes = count(runs ? lesson.tried : (found?.hashes ?? 0));
        say(note, outcome ? fill(words.notes[outcome], { hashes, first: valid + 1 }) : "");
      });
    },
  };
}

/** A card for each block, whose data can be changed. @param {import("./lesson.js").Lesson<State>} lesson
 * @param {parts.Texts} texts @param {HTMLElement[]} [buttons] without them, cards show no nonces and hashes */
export function blockCards(lesson, texts, buttons) {
  const cards = lesson.state.blocks.map((_, place) =>
    card(texts, place, buttons?.[place], (data) => {
      const blocks = lesson.state.blocks.with(place, { ...lesson.state.blocks[place], data });
      lesson.edit(`block ${place}`, { blocks, last: null });
    }),
  );
  return {
    root: html("ol", { class: "blocks" }, ...cards.map(({ root }) => root)),
    /** @param {Link[]} links */
    draw(links) {
      const { blocks, zeros } = lesson.state;
      cards.forEach((each, place) => each.draw(blocks[place], links[place], zeros));
    },
  };
}

/** @param {parts.Texts} texts @param {number} place @param {HTMLElement | undefined} button
 * @param {(data: string) => void} change */
function card({ chain: words }, place, button, change) {
  const number = place + 1;
  const data = parts.field(words.data, change, { "aria-label": fill(words.dataOf, { number }) });
  const parent = parts.digits(ID_DIGITS);
  const nonce = html("b");
  const id = parts.digits(ID_DIGITS);
  const verdict = html("span");
  const proof = [
    html("p", { class: "named" }, html("span", {}, words.parent), place ? parent.root : words.none),
    html("p", { class: "named" }, html("span", {}, words.nonce), nonce),
    html("p", { class: "named id" }, html("span", {}, words.hash), id.root),
  ];
  const root = html(
    "li",
    {},
    html("div", { class: "head" }, html("h2", {}, fill(words.block, { number })), verdict),
    data.root,
    ...(button ? [...proof, button] : []),
  );
  return {
    root,
    /** @param {Block} block @param {Link} link @param {number} zeros */
    draw(block, link, zeros) {
      data.set(block.data);
      parent.set(link.parent, zeros);
      say(nonce, String(block.nonce));
      id.set(link.id, zeros);
      parts.judge(verdict, link.isValid, link.isValid ? words.valid : words.invalid);
      put(root, { class: link.isValid ? "valid" : "invalid" });
    },
  };
}
