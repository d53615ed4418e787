// @ts-check
/** Light or dark: the system's setting, or the choice made here, which the browser stores. */

import { tab } from "./server.js";
import { stored } from "./stored.js";

const KEY = "nonsuch-theme";
const CHOICES = ["system", "light", "dark"];

/** @param {string} choice */
function choose(choice) {
  const root = document.documentElement;
  if (choice === "system") root.removeAttribute("data-theme");
  else root.dataset.theme = choice;
}

/** In `play/`, the page around the frames. */
const outer = tab ? parent : window;

/** Without storage, the browser does not tell the other parts of the page. @param {string} choice */
function tell(choice) {
  const frames = [...outer.document.querySelectorAll("iframe")];
  for (const part of [outer, ...frames.map((frame) => frame.contentDocument?.defaultView)])
    part?.dispatchEvent(new StorageEvent("storage", { key: KEY, newValue: choice }));
}

const TEXTS = { system: "Theme: auto", light: "Theme: light", dark: "Theme: dark" };

/** @param {HTMLButtonElement} button @param {Record<string, string>} [texts] of the choices */
export function theme(button, texts = TEXTS) {
  const before = outer.document.documentElement.dataset.theme ?? stored(() => localStorage.getItem(KEY)) ?? "";
  let choice = CHOICES.includes(before) ? before : "system";
  const show = () => {
    choose(choice);
    button.textContent = texts[choice];
  };
  button.addEventListener("click", () => {
    choice = CHOICES[(CHOICES.indexOf(choice) + 1) % CHOICES.length];
    stored(() => localStorage.setItem(KEY, choice));
    tell(choice);
  });
  // Other pages of the same site follow, also those in frames.
  addEventListener("storage", ({ key, newValue }) => {
    if (key !== KEY || !newValue || !CHOICES.includes(newValue)) return;
    choice = newValue;
    show();
  });
  show();
}
