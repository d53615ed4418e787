// @ts-check
/** Starts the page: the stream updates the store, and each frame draws the changes. */

import { actions } from "./actions.js";
import { Colours } from "./colours.js";
import { say } from "./dom.js";
import { frames } from "./frames.js";
import { projector } from "./projector.js";
import { Store } from "./store.js";
import { listen } from "./stream.js";
import { theme } from "./theme.js";
import { folderOf, load } from "./views.js";
import { invite } from "./mine/invite.js";
import { controls } from "./panels/controls.js";
import { guide } from "./panels/guide.js";
import { connection, header } from "./panels/header.js";
import { links } from "./panels/links.js";
import { news } from "./panels/news.js";
import { nodes } from "./panels/nodes.js";
import { replay } from "./panels/replay.js";
import { sentences } from "./panels/sentences.js";

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

function start() {
  const store = new Store();
  const ask = frames(draw);
  /** @type {import("./views.js").Page} */
  const page = {
    store,
    colours: new Colours(),
    act: actions(element("answer")),
    ask,
    view: {},
    hero: element("hero"),
  };
  /** @type {import("./views.js").Draw[]} */
  const shared = [
    (changes) => page.colours.learn(page, changes),
    header(page, element("title")),
    news(page, element("news")),
    guide(element("explain"))(page, element("guide")),
    replay(page, element("replay")),
    controls(page, element("controls")),
    links(page, element("links")),
    nodes(page, element("nodes")),
    sentences(page, element("told")),
    invite(page, element("invite")),
  ];
  /** @type {import("./views.js").Draw[] | null} the parts of the network; null while they load */
  let own = [];
  let network = "";

  /** @param {string} wanted */
  async function choose(wanted) {
    [network, own] = [wanted, null];
    element("failed").hidden = true;
    const view = await load(wanted).catch((error) => void (network === wanted && fail(error)));
    if (network !== wanted) return;
    page.view = view ?? {};
    page.hero.replaceChildren();
    page.colours.clear();
    own = [fill("view", page.view.draw), fill("own-controls", page.view.controls)];
    store.renew();
    ask();
  }

  /** @param {string} id @param {import("./views.js").Part | undefined} part */
  function fill(id, part) {
    element(id).replaceChildren();
    return guarded(() => part?.(page, element(id))) ?? (() => {});
  }

  /** A part that fails does not stop the others. @template T @param {() => T} call */
  function guarded(call) {
    try {
      return call();
    } catch (error) {
      fail(error);
    }
  }

  /** Only the first failure is shown, since it may come again in each frame. @param {unknown} error */
  function fail(error) {
    const notice = element("failed");
    if (!notice.hidden) return;
    notice.hidden = false;
    say(notice, `The view ${folderOf(network)}/view.js has failed (${error}). Load the page again.`);
    reportError(error);
  }

  /** @param {number} elapsed */
  function draw(elapsed) {
    if (!own) return false; // the store keeps the changes
    const changes = store.take();
    return [...shared, ...own].map((part) => guarded(() => part(changes, elapsed))).includes(true);
  }

  theme(/** @type {HTMLButtonElement} */ (element("theme")));
  projector(element("projector"));
  const stream = listen(
    (message) => {
      if (!store.apply(message)) return false;
      const { network: wanted = network } = store.about;
      if (wanted !== network) choose(wanted);
      ask();
      return true;
    },
    (state, seconds) =>
      connection(element("connection"), element("lost"), state, seconds, () => stream.retry()),
  );
}

start();
