// @ts-check
/** Sentences about what happened, the newest first. */

import { html, say, sync } from "../dom.js";
import { READABLE_SECONDS, paced } from "../frames.js";
import { moment } from "../moment.js";
import { whole } from "../format.js";

const SHOWN_MAX = 120;

/** @type {Record<string, string>} */
const MARKS = { info: "·", good: "✓", bad: "!", fault: "×" };

/** Sentences with their keys, the oldest first. A repeated event has the time of its latest report.
 * @param {import("../store.js").Store} store @param {Iterable<string>} [keys]
 * @returns {import("../store.js").Row[]} */
export function inOrder(store, keys = store.table("told").keys()) {
  const told = store.table("told");
  return [...keys]
    .filter((key) => told.has(key))
    .map((key) => /** @type {import("../store.js").Row} */ ({ key, weight: 0, ...told.get(key) }))
    .sort((left, right) => left.until - right.until || left.key - right.key);
}

/** @type {import("../views.js").Part} */
export function sentences({ store, ask }, root) {
  const list = html("ol", { class: "told" });
  const box = html(
    "div",
    { class: "scroll tall", tabindex: 0, role: "group", "aria-labelledby": "told-title" },
    list,
  );
  root.replaceChildren(html("h2", { id: "told-title" }, "What happened"), box);
  return paced(ask, READABLE_SECONDS, (changes) => {
    if (!changes.any("told", "about")) return;
    const newest = inOrder(store).slice(-SHOWN_MAX).reverse();
    sync(
      list,
      newest,
      (row) => row.key,
      line,
      (item, row) => {
        say(item.children[1], moment(row.until, store.about));
        say(item.children[2], whole(row.text));
      },
    );
  });
}

/** @param {import("../store.js").Row} row */
function line(row) {
  const kind = row.kind in MARKS ? row.kind : "info";
  return html(
    "li",
    { class: `kind-${kind}` },
    html("span", { class: "mark", "aria-hidden": "true" }, MARKS[kind]),
    html("time"),
    html("span", { class: "text" }),
  );
}
