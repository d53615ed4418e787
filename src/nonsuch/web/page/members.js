// @ts-check
/** What a node is to its network: a server such as the hub, a member that searches, or a client. */

import { isGone } from "./format.js";

/** With fewer members, all of them have a row. */
const ALL_LISTED = 100;

/** @typedef {import("./store.js").Row} Row @typedef {import("./views.js").Page} Page */

/** @param {Page} page @param {Row} row */
export const isHub = ({ store }, row) => row.role === store.about.hub;

/** @param {Page} page @param {Row} row */
export const isServer = (page, row) => isHub(page, row) || Boolean(page.view.servers?.includes(row.role));

/** @param {Row} row */
export const isClient = (row) => row.role === "client";

/** @param {Page} page @param {Row} row */
export const isMember = (page, row) => !isServer(page, row) && !isClient(row);

/** How many members are connected, and how many of them are listed; null for all. @param {Page} page */
export function crowdOf(page) {
  const connected = page.view.connected?.(page.store) ?? 0;
  if (connected <= ALL_LISTED) return null;
  const rows = [...page.store.table("nodes").values()];
  const listed = rows.filter((row) => isMember(page, row) && !isGone(row)).length;
  return listed >= ALL_LISTED && connected > listed ? { connected, listed } : null;
}
