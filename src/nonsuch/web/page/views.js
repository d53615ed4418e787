// @ts-check
/**
 * Loads the view of a network: the default export of `view.js` in the network's own folder, and its
 * `view.css`. For a network without them, the server has empty ones.
 *
 * This module imports nothing, so that the view begins to load before the rest of the page is there.
 *
 * @typedef {import("./store.js").Store} Store
 * @typedef {(about: import("./store.js").Row, store?: Store) => boolean} Condition
 */

/**
 * What a network adds to the page. Without `draw`, it gets the view of a chain (`draw/chain.js`), with
 * its headline and its guide in place of those that are missing.
 *
 * @typedef {object} View
 * @property {string | ((store: Store) => string)} [headline] the first line of the guide
 * @property {string[]} [shows] the guide's sentences on what the page shows
 * @property {(string | [Condition, string])[]} [tries] things to try, some only under a condition; the
 *   guide has the first three that are possible
 * @property {Part} [draw] the main part of the page
 * @property {Part} [controls] its own buttons, beside those of all networks
 * @property {boolean} [invites] whether other devices can mine for it
 * @property {string[]} [servers] roles beside the hub's that serve the other nodes, and find no blocks
 * @property {string[]} [coloured] tables whose keys get colours, as nodes do
 * @property {(store: Store) => number} [connected] the number of members, with those that have no row
 * @property {(node: import("./store.js").Row) => string} [note] below a node whose row has no note
 * @property {string} [submitted] what its clients submit, if not transactions
 * @property {string} [middle] what all nodes share, if none of them is the hub
 * @property {(store: Store) => boolean} [isLinked] false while the links between nodes are not known
 */

/**
 * @typedef {object} Page what every part of the page gets
 * @property {Store} store
 * @property {import("./colours.js").Colours} colours
 * @property {import("./actions.js").Act} act
 * @property {() => void} ask for a frame
 * @property {View} view of the network that is shown
 * @property {HTMLElement} hero the place for the network's one large picture, above the main part
 */

/**
 * A part fills its element once, and returns the function that draws the changes of each frame. That
 * function returns true while one of its animations runs.
 *
 * @typedef {(page: Page, root: HTMLElement) => Draw} Part
 * @typedef {(changes: import("./store.js").Changes, elapsed: number) => boolean | void} Draw
 */

/** @type {Map<string, {sheet: HTMLLinkElement, view: Promise<View>}>} */
const loaded = new Map();

/** @param {string} network */
export const folderOf = (network) => `networks/${encodeURIComponent(network)}`;

/** The view of a network. From now on, only the styles of this network apply. @param {string} network */
export function load(network) {
  const own = loaded.get(network) ?? begin(network);
  loaded.set(network, own);
  for (const { sheet } of loaded.values()) sheet.media = sheet === own.sheet ? "all" : "not all";
  return own.view;
}

/** @param {string} network */
function begin(network) {
  const href = `${folderOf(network)}/view.css`;
  const sheet = Object.assign(document.createElement("link"), { rel: "stylesheet", href });
  const styled = new Promise((resolve, reject) => {
    sheet.onload = resolve;
    sheet.onerror = () => reject(new Error("view.css has not arrived"));
  });
  document.head.append(sheet);
  return { sheet, view: Promise.all([imported(network), styled]).then(([view]) => view) };
}

/** @param {string} network @returns {Promise<View>} */
async function imported(network) {
  const { default: view } = await import(`./${folderOf(network)}/view.js`);
  if (typeof view !== "object" || !view) throw new Error("its default export is not an object");
  return view.draw ? view : { ...(await import("./draw/chain.js")).PLAIN, ...view };
}

const { network } = document.documentElement.dataset;
if (network) load(network).catch(() => {}); // `main.js` loads it too, and reports the failure
