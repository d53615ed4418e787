// @ts-check
/**
 * The layout for a projector: a large headline, and the picture as wide as the page (style.css).
 * A button chooses it, and the browser stores the choice. An address with `?projector` opens it too.
 */

import { put } from "./dom.js";
import { tab } from "./server.js";
import { stored } from "./stored.js";

const KEY = "nonsuch-projector";

/** In `play/`, the page around the frame has the address. */
const outer = tab ? parent : window;

/** @param {HTMLElement} button */
export function projector(button) {
  /** @param {boolean} isChosen */
  function show(isChosen) {
    document.documentElement.classList.toggle("projector", isChosen);
    put(button, { "aria-pressed": String(isChosen) });
  }

  button.addEventListener("click", () => {
    const isChosen = button.getAttribute("aria-pressed") !== "true";
    stored(() => localStorage.setItem(KEY, String(isChosen)));
    show(isChosen);
    // Or the address would undo this choice when the page is loaded again.
    const address = new URL(outer.location.href);
    if (!address.searchParams.has("projector")) return;
    address.searchParams.delete("projector");
    outer.history.replaceState(null, "", address);
  });
  show(new URLSearchParams(outer.location.search).has("projector") || stored(() => localStorage.getItem(KEY)) === "true");
}
