// @ts-check
/**
 * The last page: three peers mine, and one of them has changed an old block. `race.js` has the rules.
 *
 * @typedef {import("./blocks.js").Block} Block
 * @typedef {import("./blocks.js").Link} Link
 * @typedef {import("./race.js").State} State
 * @typedef {{place: number, isGap: boolean}} Column of the three chains
 */

import { html, put, say, sync } from "../dom.js";
import { count, percent, whole } from "../format.js";
import { program } from "../program.js";
import { linked, mine, validCount, workOf } from "./blocks.js";
import { chainPage, commandFor, readBlock, untouched, writeBlock } from "./chain.js";
import * as parts from "./parts.js";
import { BLOCKS_MAX, RACE_ZEROS_MAX, agreed, behindOf, chanceOf, race, situation } from "./race.js";

const { fill } = parts;
const SHARES = { min: 5, max: 95, step: 10 }; // per cent; none is a half, which decides nothing
const SHARE = 25;
const SHOWN = 6; // blocks that a phone shows in one line
const CHANGED = 1; // the place of the changed block
const ID_DIGITS = 8;
const SIGNS = { valid: "✓", other: "★", invalid: "✗" };

/** @type {import("./main.js").PageOf<State>} */
export const peersPage = {
  read(link, texts, kept) {
    /** @type {import("./chain.js").State} */
    const { zeros, blocks } = kept.chain ?? chainPage.read(link, texts, kept);
    const given = (/** @type {string} */ name) =>
      link.getAll(name).slice(0, BLOCKS_MAX).map(readBlock);
    const wanted = parts.numberIn(link.get("zeros"), parts.ZEROS_MIN, parts.ZEROS_MAX, zeros);
    const isGiven = given("ours").length > CHANGED;
    // The same blocks must have the same work on each page. So easier ones get other nonces.
    const isEasier = !isGiven && wanted > RACE_ZEROS_MAX;
    const first = isEasier ? blocks.map(({ data }) => ({ data, nonce: 0 })) : blocks;
    const ours = isGiven ? given("ours") : first;
    const theirs = given("theirs").length > CHANGED ? given("theirs") : changed(ours, texts);
    const share = parts.numberIn(link.get("share"), SHARES.min, SHARES.max, SHARE);
    return agreed({ zeros: isEasier ? RACE_ZEROS_MAX : wanted, share, ours, theirs, isEasier });
  },
  write: ({ zeros, share, ours, theirs }) => [
    ["zeros", String(zeros)],
    ["share", String(share)],
    ...ours.map((block) => /** @type {[string, string]} */ (["ours", writeBlock(block)])),
    ...theirs.map((block) => /** @type {[string, string]} */ (["theirs", writeBlock(block)])),
  ],

  view(lesson, texts) {
    const words = texts.peers;
    const honest = [words.first, words.second].map((name) => {
      const says = html("b");
      const label = html("span", {}, fill(words.block, { number: CHANGED + 1 }));
      return { says, ...row(texts, name, html("div", { class: "content" }, label, says)) };
    });
    const data = parts.field(fill(words.block, { number: CHANGED + 1 }), (value) => {
      const { theirs } = lesson.state;
      lesson.edit("theirs", { theirs: withData(theirs, value) });
    });
    const third = row(texts, words.third, html("div", { class: "content" }, data.root));
    const rule = html("p", { class: "rule" });
    const status = html("p", { class: "said long", role: "status" });
    const button = html("button", { type: "button", class: "main large", click: toggle });
    const same = parts.command(texts, words.command);
    const more = parts.command(texts, words.more);
    more.set(`${program} up --network gossip --control`);

    /** Changes the state while the peers mine. @type {(changes: Partial<State>) => void} */
    let change = () => {};
    const speed = speedSlider(words, (share) =>
      lesson.isRunning ? change({ share }) : lesson.edit("share", { share }),
    );

    function toggle() {
      if (lesson.isRunning) return lesson.stop();
      const isOver = situation(lesson.state).isOver;
      const ours = isOver ? untouched(texts, lesson.state.zeros) : lesson.state.ours;
      lesson.run(async (signal, tell, show) => {
        change = show;
        if (isOver) await begin(ours, signal, tell, show);
        await race(() => lesson.state, words.data, signal, show);
      });
    }

    /** All know the same valid blocks, and then the third peer changes one of its own.
     * @param {Block[]} blocks @param {AbortSignal} signal @param {(tried: number) => void} tell
     * @param {(changes: Partial<State>) => void} show */
    async function begin(blocks, signal, tell, show) {
      /** @param {Block[]} ours */
      const share = (ours) => show({ ours, theirs: changed(ours, texts), hasWon: false });
      share(blocks);
      await mine(blocks, lesson.state.zeros, signal, tell, share);
    }

    return {
      root: html(
        "div",
        { class: "page" },
        ...parts.opening(words),
        html("ul", { class: "peers" }, ...[...honest, third].map(({ root }) => root)),
        rule,
        status,
        html("div", { class: "row search" }, speed.root, button),
        same.root,
        more.root,
      ),

      /** The honest chain must be valid first. It often is, from the page before. */
      begin() {
        const { ours, zeros } = lesson.state;
        if (validCount(linked(ours, zeros)) === ours.length) return;
        lesson.run((signal, tell, show) => begin(ours, signal, tell, show), false);
      },

      draw() {
        const { state, isRunning } = lesson;
        const [ours, theirs] = [state.ours, state.theirs].map((each) => linked(each, state.zeros));
        const columns = columnsFor(Math.max(ours.length, theirs.length), validCount(theirs));
        for (const each of honest) {
          say(each.says, state.ours[CHANGED].data);
          each.draw(ours, ours, state.zeros, columns);
        }
        data.set(state.theirs[CHANGED].data);
        third.draw(theirs, ours, state.zeros, columns);
        const values = { zeros: parts.zerosText(texts, state.zeros), work: count(workOf(state.zeros)) };
        say(rule, fill(state.isEasier ? `${words.easier} ${words.rule}` : words.rule, values));
        const { name, isOver } = situation(state);
        const sentence = fill(words[isRunning ? "mining" : name], {
          data: state.ours[CHANGED].data,
          number: CHANGED + 1,
        });
        say(status, sentence);
        speed.set(state.share, isOver ? null : chanceOf(state.share / 100, behindOf(state)));
        say(button, isRunning ? texts.common.stop : isOver ? words.again : words.begin);
        put(button, { class: isRunning ? "large running" : "main large" });
        const last = ours.length - 1;
        same.set(commandFor(ours[last], state.ours[last].nonce, state.zeros));
      },
    };
  },
};

/** The slider for the speed of the third peer. @param {Record<string, string>} words @param {(share: number) => void} change */
function speedSlider(words, change) {
  const name = html("span");
  const remark = html("span", { class: "quiet" });
  const slider = html("input", {
    type: "range",
    ...SHARES,
    input: () => change(Number(slider.value)),
  });
  return {
    root: html("label", { class: "field difficulty" }, name, slider, remark),
    /** @param {number} share @param {number | null} chance to win, while that is open */
    set(share, chance) {
      if (Number(slider.value) !== share) slider.value = String(share);
      say(name, fill(words.speed, { share: percent(share / 100, 0) }));
      const part = chance !== null && chance < 0.01 ? "<\u00a01 %" : percent(chance ?? 0, 0);
      say(remark, chance === null ? "\u00a0" : whole(fill(words.chance, { chance: part })));
    },
  };
}

/** @param {Block[]} blocks @param {string} data */
const withData = (blocks, data) =>
  blocks.map((block, place) => (place === CHANGED ? { ...block, data } : block));

/** @param {Block[]} blocks @param {parts.Texts} texts */
const changed = (blocks, texts) => withData(blocks, texts.peers.changed);

/**
 * The places of the blocks that are shown: the last ones. If the third peer is too far behind for
 * that, they are its last valid block and the next one, a gap, and the last ones.
 * @param {number} length of the longest chain @param {number} valid blocks of the third peer
 * @returns {Column[]}
 */
function columnsFor(length, valid) {
  const all = Array.from({ length }, (_, place) => ({ place, isGap: false }));
  const from = Math.max(0, valid - 1);
  if (from >= length - SHOWN) return all.slice(-SHOWN);
  return [all[from], all[from + 1], { place: from + 2, isGap: true }, ...all.slice(3 - SHOWN)];
}

/** A peer and its chain. @param {parts.Texts} texts @param {string} name @param {HTMLElement} content */
function row(texts, name, content) {
  const [work, product] = [html("b"), html("span")];
  const cells = html("ol", { class: "cells" });
  const worked = html("div", { class: "work" }, html("span", {}, texts.peers.work), work, product);
  return {
    root: html("li", {}, html("h2", {}, name), content, cells, worked),
    /** @param {Link[]} links @param {Link[]} others that the blocks are compared with
     * @param {number} zeros @param {Column[]} columns */
    draw(links, others, zeros, columns) {
      const [total, how] = parts.workFor(texts, validCount(links), zeros);
      say(work, total);
      say(product, how);
      /** @param {number} place */
      const lookOf = (place) =>
        !links[place].isValid ? "invalid" : links[place].id === others[place]?.id ? "valid" : "other";
      sync(
        cells,
        columns.filter(({ place }) => place < links.length),
        ({ place, isGap }) => (isGap ? "gap" : `${place} ${links[place].id} ${lookOf(place)}`),
        ({ place, isGap }) =>
          isGap ? html("li", { class: "gap" }, "…") : cell(place, links[place], lookOf(place), zeros),
      );
    },
  };
}

/** @param {number} place @param {Link} link @param {keyof SIGNS} look @param {number} zeros */
function cell(place, link, look, zeros) {
  const id = parts.digits(ID_DIGITS);
  id.set(link.id, zeros);
  const head = [html("b", {}, String(place + 1)), html("span", {}, SIGNS[look])];
  return html("li", { class: look }, ...head, id.root);
}
