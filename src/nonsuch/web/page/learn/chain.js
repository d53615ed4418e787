// @ts-check
/**
 * A chain of five valid blocks, and what happens if an old one is changed.
 *
 * @typedef {import("./blocks.js").Block} Block
 * @typedef {{zeros: number, blocks: Block[]}} State
 */

import { html, put, say } from "../dom.js";
import { figures } from "../draw/plot.js";
import { count } from "../format.js";
import { program } from "../program.js";
import { linked, mine, validCount, workOf } from "./blocks.js";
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
    return { zeros, blocks: untouched(texts, zeros).map((block, place) => given[place] ?? block) };
  },
  write: ({ zeros, blocks }) => [
    ["zeros", String(zeros)],
    ...blocks.map((block) => /** @type {[string, string]} */ (["block", writeBlock(block)])),
  ],

  view(lesson, texts) {
    const words = texts.chain;
    const difficulty = parts.difficulty(texts, (zeros) => lesson.edit("zeros", { zeros }));
    const status = html("p", { class: "said long", role: "status" });
    const button = html("button", { type: "button", class: "main large", click: toggle });
    const tiles = figures([words.work, words.tried, words.left, words.rate]);
    const same = parts.command(texts, words.command);
    const cards = blockCards(lesson, texts);

    function toggle() {
      if (lesson.isRunning) return lesson.stop();
      const { blocks, zeros } = lesson.state;
      lesson.run((signal, tell, show) =>
        mine(blocks, zeros, signal, tell, (mined) => show({ blocks: mined })),
      );
    }

    return {
      root: html(
        "div",
        { class: "page" },
        ...parts.opening(words),
        html("div", { class: "row search" }, difficulty.root, button),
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
        difficulty.set(state.zeros);
        say(status, verdictOn(lesson, texts, words, valid));
        say(button, isRunning ? texts.common.stop : words.mine);
        put(button, { class: isRunning ? "large running" : "main large" });
        button.disabled = !invalid && !isRunning;
        const tried = state.blocks.slice(0, valid).reduce((sum, { nonce }) => sum + nonce + 1, 0);
        const left = invalid * workOf(state.zeros);
        tiles.set(words.work, ...parts.workFor(texts, valid, state.zeros));
        if (isRunning) tiles.set(words.tried, count(lesson.tried), words.searching);
        else tiles.set(words.tried, count(tried), words.forValid);
        tiles.set(words.left, count(left), left ? parts.timeFor(texts, left, lesson.rate) : "");
        tiles.set(words.rate, parts.speedOf(lesson.rate), texts.common.perSecond);
        const last = links.length - 1;
        same.set(commandFor(links[last], state.blocks[last].nonce, state.zeros));
      },
    };
  },
};

/** The command that hashes a block again. @param {import("./blocks.js").Link} link @param {number} nonce @param {number} zeros */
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
 * @param {Record<string, string>} words @param {number} valid how many blocks are valid */
export function verdictOn({ state, isRunning }, texts, words, valid) {
  const left = state.blocks.length - valid;
  const sentence = !left ? words.allValid : left > 1 ? words.broken : words.brokenLast;
  const zeros = parts.zerosText(texts, state.zeros);
  return fill(isRunning ? words.mining : sentence, { first: valid + 1, zeros });
}

/** A card for each block, whose data can be changed. @param {import("./lesson.js").Lesson<State>} lesson
 * @param {parts.Texts} texts @param {boolean} [isBrief] without nonces and hashes */
export function blockCards(lesson, texts, isBrief = false) {
  const cards = lesson.state.blocks.map((_, place) =>
    card(texts, place, isBrief, (data) =>
      lesson.edit(`block ${place}`, {
        blocks: lesson.state.blocks.map((block, at) => (at === place ? { ...block, data } : block)),
      }),
    ),
  );
  return {
    root: html("ol", { class: "blocks" }, ...cards.map(({ root }) => root)),
    /** @param {import("./blocks.js").Link[]} links */
    draw(links) {
      const { blocks, zeros } = lesson.state;
      cards.forEach((each, place) => each.draw(blocks[place], links[place], zeros));
    },
  };
}

/** @param {parts.Texts} texts @param {number} place @param {boolean} isBrief @param {(data: string) => void} change */
function card({ chain: words }, place, isBrief, change) {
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
    ...(isBrief ? [] : proof),
  );
  return {
    root,
    /** @param {Block} block @param {import("./blocks.js").Link} link @param {number} zeros */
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
