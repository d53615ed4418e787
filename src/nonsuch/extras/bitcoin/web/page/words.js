// @ts-check
/** Amounts, addresses and miners as text. */

import { plural } from "nonsuch/format.js";

const SATOSHIS = 1e8;

/** 312500000 -> "3.125 BTC". @param {number} satoshis @param {number} [digits] */
export function bitcoins(satoshis, digits = 4) {
  const text = Number((satoshis / SATOSHIS).toPrecision(digits)).toFixed(8);
  return `${text.replace(/\.?0+$/, "")} BTC`;
}

/** An address as in the names of workers: "bc1qw508…v8f3t4". @param {string} address */
export const shortAddress = (address) => address.replace(/^(.{8}).{16,}(.{6})$/, "$1…$2");

/** How many miners of a Stratum pool have no row. @param {import("nonsuch/store.js").Store} store */
export function unlisted(store) {
  const rows = [...store.table("workers").values()];
  const listed = rows.reduce((sum, worker) => sum + worker.miners, 0);
  const more = (store.totals("pool").miners ?? 0) - listed;
  return more > 0 ? ` ${plural(more, "more miner")} not listed.` : "";
}
