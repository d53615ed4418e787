// @ts-check
/** The button with which the Bitcoin node replaces its last blocks. */

import { html } from "nonsuch/dom.js";

/** @type {import("nonsuch/views.js").Part} */
export function reorganiseButton({ store, act }, root) {
  const click = () => act("/api/reorganise", {}, true);
  const button = html("button", { type: "button", click }, "Reorganise the chain");
  root.append(button);
  return (changes) => {
    if (!changes.any("nodes")) return;
    const source = [...store.table("nodes").values()].find((row) => row.role === "node");
    button.hidden = source?.state !== "up";
  };
}
