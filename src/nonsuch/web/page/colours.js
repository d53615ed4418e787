// @ts-check
/**
 * A colour for each node, which stays the same while the page shows its network. People with colour
 * blindness can also distinguish the eight hues (style.css). If there are more nodes than hues, the
 * number on a block or next to a colour shows which node it is.
 */

import { byName } from "./format.js";
import { isMember } from "./members.js";

const HUES = 8;

export class Colours {
  /** @type {Map<string, number>} */
  #given = new Map();

  /** Give colours to new members, in the order of their names. Other nodes are drawn in grey.
   * @param {import("./views.js").Page} page @param {import("./store.js").Changes} changes */
  learn(page, changes) {
    const { store, view } = page;
    const tables = view.coloured ?? [];
    if (!changes.any("nodes", ...tables)) return;
    const nodes = [...store.table("nodes").values()].filter((node) => isMember(page, node));
    const others = tables.flatMap((name) => [...store.table(name).keys()]);
    const names = new Set([...nodes.map((node) => node.name), ...others]);
    const fresh = [...names].filter((name) => !this.#given.has(name)).sort(byName);
    for (const name of fresh) this.#given.set(name, this.#given.size % HUES);
  }

  /** Begin again with the first hue, for the nodes of another network. */
  clear() {
    this.#given.clear();
  }

  /** The class that carries a node's colour. @param {string | null | undefined} name */
  of(name) {
    const hue = name ? this.#given.get(name) : undefined;
    return hue === undefined ? "hue hue-none" : `hue hue-${hue}`;
  }
}
