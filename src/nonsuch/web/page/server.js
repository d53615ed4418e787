// @ts-check
/**
 * The page's two ways to its network: a stream, and requests. They lead to the dashboard's server, or
 * to Python in the same browser if the page is in a frame of `play/page/play.js`.
 *
 * @typedef {Pick<EventSource, "onmessage" | "onerror" | "readyState" | "close">} Source
 * @typedef {{stream: (path: string) => Source,
 *   fetch: (path: string, init?: RequestInit) => Promise<Response>}} Server
 */

/**
 * @typedef {object} Tab what the page around the frame offers
 * @property {Server} server
 * @property {string[]} languages in which the lesson has texts
 * @property {(hash: string) => void} remember put the lesson's state into the browser's address
 * @property {(query: string) => void} open show what the query of an address names
 */

/** @type {Tab | undefined} */
export const tab = /** @type {any} */ (window.frameElement)?.tab;

/** @type {Server} */
export const server = tab?.server ?? {
  stream: (path) => new EventSource(path),
  fetch: (path, init) => fetch(path, init),
};
