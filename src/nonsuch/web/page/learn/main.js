// @ts-check
/**
 * The first lesson: a page that says why, four that say how, and one state for each. The address has
 * the state of the page that is shown, so that a reload keeps it, and the link can be given to others.
 */

import { html, put, say } from "../dom.js";
import { invitation } from "../invitation.js";
import { tab } from "../server.js";
import { theme } from "../theme.js";
import { chainPage } from "./chain.js";
import { hashPage } from "./hash.js";
import { Lesson } from "./lesson.js";
import { noncePage } from "./nonce.js";
import { peersPage } from "./peers.js";
import { whyPage } from "./why.js";

/** @typedef {import("./parts.js").Texts} Texts */

/**
 * @template S
 * @typedef {object} PageOf a page whose state is an S
 * @property {(link: URLSearchParams, texts: Texts, kept: Record<string, any>) => S} read the state
 *   in a link. What the link does not have is as at the beginning; `kept` has the other pages' states
 * @property {string} [feeds] a page that begins with this one's state, and begins again if it changes
 * @property {(state: S) => [string, string][]} write
 * @property {(lesson: Lesson<S>, texts: Texts) => {root: HTMLElement, draw: () => void,
 *   begin?: () => void}} view
 */

/** @type {Record<string, PageOf<any>>} */
const PAGES = { why: whyPage, hash: hashPage, nonce: noncePage, chain: chainPage, peers: peersPage };
const NAMES = Object.keys(PAGES);
const SAVE_MS = 400; // browsers limit how often an address may change

/** @template {HTMLElement} E @param {string} id */
const element = (id) => /** @type {E} */ (document.getElementById(id));

/** The page that the address names, and its state if the address has one. */
function addressed() {
  const [name, query] = location.hash.slice(1).split("?");
  return { name: NAMES.includes(name) ? name : NAMES[0], query };
}

const watch = () => tab?.open("network=gossip");

/** @param {Texts} texts */
function start(texts) {
  /** @type {Record<string, any>} */
  const kept = {};
  const undo = /** @type {HTMLButtonElement} */ (element("undo"));
  const problem = html("p", { class: "notice", role: "alert" }, texts.common.failed);
  const links = NAMES.map((name, place) => {
    const number = place ? [html("b", {}, `${place} `)] : [];
    return html("a", { href: `#${name}` }, ...number, html("span", {}, texts[name].name));
  });
  let timer = 0;
  let saved = -SAVE_MS;
  /** @type {Lesson<any>} */
  let lesson;

  function open() {
    lesson?.stop();
    const { name, query } = addressed();
    const page = PAGES[name];
    const state =
      query === undefined && kept[name]
        ? kept[name]
        : page.read(new URLSearchParams(query), texts, kept);
    const opened = (lesson = new Lesson(state, draw));
    const view = page.view(opened, texts);

    function draw() {
      if (lesson !== opened) return;
      view.draw();
      undo.disabled = !opened.canUndo;
      problem.hidden = !opened.hasFailed;
      if (page.feeds && kept[name] !== opened.state) delete kept[page.feeds];
      kept[name] = opened.state;
      clearTimeout(timer);
      timer = window.setTimeout(save, Math.max(0, saved + SAVE_MS - performance.now()));
    }

    function save() {
      if (addressed().name !== name) return; // a link was followed, and the next page opens soon
      saved = performance.now();
      const link = new URLSearchParams(page.write(opened.state));
      history.replaceState(null, "", `#${name}?${link}`);
      tab?.remember(location.hash);
    }

    links.forEach((link, place) =>
      put(link, { "aria-current": NAMES[place] === name ? "page" : null }),
    );
    const next = NAMES[NAMES.indexOf(name) + 1];
    const onward = next
      ? [html("a", { class: "button onward", href: `#${next}` }, `${texts[next].name} →`)]
      : tab
        ? [html("button", { class: "onward", click: watch }, `${texts.common.networks} →`)]
        : [];
    element("view").replaceChildren(problem, view.root, ...onward);
    document.title = `${texts[name].title} · Nonsuch`;
    draw();
    view.begin?.();
  }

  document.documentElement.lang = texts.language;
  put(element("home"), { title: texts.common.home });
  put(element("pages"), { "aria-label": texts.common.pages });
  element("pages").append(...links);
  const page = location.pathname === "/" ? "" : "learn"; // a dashboard has the lesson behind a link
  const routes = ["/api/link", "/api/link.svg"].map((route) => `${route}?page=${page}`);
  say(element("invite"), texts.invitation.button);
  invitation(element("invite"), /** @type {[string, string]} */ (routes), texts.invitation);
  say(undo, texts.common.undo);
  undo.addEventListener("click", () => lesson.undo());
  theme(/** @type {HTMLButtonElement} */ (element("theme")), texts.common.themes);
  addEventListener("hashchange", () => {
    open();
    scrollTo(0, 0);
    element("title").focus();
  });
  open();
}

/** A server chooses the language by the request. A folder of static files cannot. */
function textsAddress() {
  if (!tab) return "learn/texts";
  const wanted = navigator.languages.flatMap((each) => [each.toLowerCase(), each.split("-")[0]]);
  return `learn/texts/${wanted.find((each) => tab?.languages.includes(each)) ?? "en"}.json`;
}

start(await (await fetch(textsAddress())).json());
