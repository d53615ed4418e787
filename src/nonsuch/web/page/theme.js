// @ts-check
/** Light or dark: the system's setting, or the choice made here, which the browser stores. */

import { stored } from "./stored.js";

const KEY = "nonsuch-theme";
const CHOICES = ["system", "light", "dark"];

/** @param {string} choice */
function choose(choice) {
  const root = document.documentElement;
  if (choice === "system") root.removeAttribute("data-theme");
  else root.dataset.theme = choice;
}

const TEXTS = { system: "Theme: auto", light: "Theme: light", dark: "Theme: dark" };

/** @param {HTMLButtonElement} button @param {Record<string, string>} [texts] of the choices */
export function theme(button, texts = TEXTS) {
  const before = stored(() => localStorage.getItem(KEY)) ?? "";
  let choice = CHOICES.includes(before) ? before : "system";
  const show = () => {
    choose(choice);
    button.textContent = texts[choice];
  };
  button.addEventListener("click", () => {
    choice = CHOICES[(CHOICES.indexOf(choice) + 1) % CHOICES.length];
    stored(() => localStorage.setItem(KEY, choice));
    show();
  });
  // Other pages of the same site follow, also those in frames.
  addEventListener("storage", ({ key, newValue }) => {
    if (key !== KEY || !newValue || !CHOICES.includes(newValue)) return;
    choice = newValue;
    show();
  });
  show();
}
