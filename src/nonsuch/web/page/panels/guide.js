// @ts-check
/**
 * For people who see a dashboard for the first time: three sentences on what it shows, and three things
 * to try. They stay closed until a person clicks the button for them.
 */

import { html, put, say, sync } from "../dom.js";

const TRIED = 3;

/** @type {import("../views.js").Condition} */
const replayed = (about) => Boolean(about.replay);

/** @type {NonNullable<import("../views.js").View["tries"]>} */
const REPLAY = [
  [replayed, "Move the slider to a moment that you want to see again."],
  [replayed, "Choose the speed ×0.1, and follow a message from one node to another."],
];

/** What is possible now.
 * @param {import("../views.js").View} view @param {import("../store.js").Row} about
 * @param {import("../store.js").Store} [store] */
export const triesOf = ({ tries = [] }, about, store) =>
  [...REPLAY, ...tries]
    .flatMap((each) => (typeof each === "string" ? each : each[0](about, store) ? each[1] : []))
    .slice(0, TRIED);

/** The button, and the part of the page that it opens. @param {HTMLElement} button
 * @returns {import("../views.js").Part} */
export const guide =
  (button) =>
  (page, root) => {
    const [shows, tries] = [html("ul"), html("ol")];
    const network = html("p", { id: "network" });
    const part = (/** @type {string} */ title, /** @type {HTMLElement} */ list) =>
      html("div", {}, html("h2", {}, title), list);
    const close = html("button", { type: "button", click: () => open(false) }, "Close");
    root.append(network, part("What this page shows", shows), part("Try this", tries), close);
    button.addEventListener("click", () => open(Boolean(root.hidden)));

    /** @param {boolean} isOpen */
    function open(isOpen) {
      root.hidden = !isOpen;
      put(button, { "aria-expanded": String(isOpen) });
      if (!isOpen) button.focus();
    }

    return (changes) => {
      const { store, view } = page;
      const { headline = "" } = view;
      say(network, typeof headline === "function" ? headline(store) : headline);
      if (!changes.any("about")) return;
      button.hidden = !view.shows && !headline;
      if (button.hidden) return open(false);
      for (const [list, texts] of /** @type {const} */ ([
        [shows, view.shows ?? []],
        [tries, triesOf(view, store.about, store)],
      ]))
        sync(list, texts, String, (text) => html("li", {}, text));
    };
  };
