// @ts-check
/**
 * The first page: what proof of work is good for, and valid blocks that one can break. The later pages
 * say how it works, so this one shows no hashes.
 */

import { html, say } from "../dom.js";
import { linked } from "./blocks.js";
import { blockCards, chainPage, makeValid, verdictOn } from "./chain.js";
import { opening } from "./parts.js";

/** @type {import("./main.js").PageOf<import("./chain.js").State>} */
export const whyPage = {
  read: chainPage.read,
  write: chainPage.write,

  view(lesson, texts) {
    const words = texts.why;
    const status = html("p", { class: "said long", role: "status" });
    const cards = blockCards(lesson, texts);
    const uses = words.uses.map((/** @type {[string, string]} */ [name, text]) =>
      html("li", {}, html("b", {}, name), " ", text),
    );
    return {
      root: html(
        "div",
        { class: "page" },
        ...opening(words),
        status,
        cards.root,
        html("section", { class: "uses" }, html("h2", {}, words.used), html("ul", {}, ...uses)),
      ),
      begin: () => makeValid(lesson),
      draw() {
        const links = linked(lesson.state.blocks, lesson.state.zeros);
        cards.draw(links);
        say(status, verdictOn(lesson, texts, words, links));
      },
    };
  },
};
