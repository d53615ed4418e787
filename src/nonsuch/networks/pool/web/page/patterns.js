// @ts-check
/** A pattern for each state of a shard, so that colour is not needed. `view.css` has their colours. */

import { svg } from "nonsuch/dom.js";

/**
 * @param {string} state @param {number} size @param {SVGElement} mark
 * @param {string} [patternTransform]
 */
const pattern = (state, size, mark, patternTransform) =>
  svg(
    "pattern",
    { id: `pattern-${state}`, width: size, height: size, patternUnits: "userSpaceOnUse", patternTransform },
    svg("rect", { class: "ground", width: size, height: size }),
    mark,
  );

/** @param {number} width @param {number} height */
const stripe = (width, height) => svg("rect", { class: "mark", width, height });

/** Their definitions, for a drawing that uses them. */
export const patterns = () =>
  svg(
    "defs",
    {},
    pattern("leased", 6, stripe(3, 6), "rotate(45)"),
    pattern("returned", 6, svg("circle", { class: "mark", cx: 3, cy: 3, r: 1.5 })),
    pattern("redone", 5, stripe(5, 1.5)),
    pattern("audited", 5, stripe(1.5, 5)),
    pattern("failed", 7, svg("path", { class: "line", d: "M0 0L7 7M7 0L0 7" })),
  );

/** The fill of a shard in this state. @param {string} state */
export const fillOf = (state) => (state === "done" ? null : `url(#pattern-${state})`);
