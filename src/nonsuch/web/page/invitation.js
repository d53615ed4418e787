// @ts-check
/**
 * The dialog that shows a link for other devices, large enough for a projector, with its QR code. If
 * only this machine can open the address, it shows the command that lets others in.
 */

import { copyable } from "./copyable.js";
import { html, line } from "./dom.js";

/**
 * @typedef {{link: string, address: string, key: string, remarks: string[], is_local: boolean,
 *   command: string}} Invitation
 * @typedef {typeof WORDS} Words
 */

/** What the dialog says. The lesson has these texts in its languages. */
export const WORDS = {
  title: "Mine with your device",
  here: "Open it on this machine",
  scan: "Scan the code, or type this address:",
  key: "The page asks for this key:",
  code: "QR code with the link",
  closed: "Only this machine can open this address. To let phones and laptops in:",
  end: "Stop the program with Ctrl-C.",
  start: "Start it again with this command:",
  open: "Open the address that it prints, and click “Add devices” there.",
  other: "Open the dashboard at an address that other devices can reach.",
  silent: "The dashboard does not answer.",
  close: "Close",
  copy: "Copy",
  copied: "Copied",
};

/**
 * Let a button open the dialog.
 * @param {HTMLElement} button @param {[string, string]} routes of the invitation and of its code
 * @param {Words} [words]
 */
export function invitation(button, [route, image], words = WORDS) {
  const content = html("div");
  const shut = () => box.close();
  const close = html("button", { type: "button", class: "main", click: shut }, words.close);
  const box = html(
    "dialog",
    { class: "invitation", "aria-labelledby": "invitation-title" },
    html("h2", { id: "invitation-title" }, words.title),
    content,
    close,
  );
  document.body.append(box);
  button.addEventListener("click", async () => {
    content.replaceChildren(...(await invited()));
    box.showModal();
  });

  /** @returns {Promise<Node[]>} */
  async function invited() {
    try {
      const answer = await fetch(route);
      const found = await answer.json();
      if (!answer.ok) return remarksOf([found.text]);
      return found.is_local ? opening(found, words) : shown(found, image, words);
    } catch {
      return remarksOf([words.silent]);
    }
  }
}

/** How to let other devices in. A code for this address would be of no use to them.
 * @param {Invitation} invitation @param {Words} words */
function opening({ link, remarks, command }, words) {
  const copied = copyable(words);
  copied.set(command);
  const steps = [
    html("li", {}, words.end),
    html("li", {}, words.start, html("div", { class: "command" }, ...copied.parts)),
    html("li", {}, words.open),
  ];
  return [
    html("p", {}, words.closed),
    ...(command
      ? [html("ol", { class: "steps" }, ...steps)]
      : remarksOf(remarks.length ? remarks : [words.other])),
    here(link, words),
  ];
}

/** @param {string} link @param {Words} words */
const here = (link, words) =>
  html("p", {}, html("a", { href: link, target: "_blank" }, words.here));

/** @param {string[]} remarks */
const remarksOf = (remarks) =>
  remarks.map((text) => html("p", { class: "remark" }, text.endsWith(".") ? text : `${text}.`));

/** @param {Invitation} invitation @param {string} image @param {Words} words */
function shown({ link, address, key, remarks }, image, words) {
  const typed = [html("p", {}, words.scan, line(address))];
  if (key) typed.push(html("p", {}, words.key, line(key)));
  typed.push(here(link, words));
  return [
    html(
      "div",
      { class: "sides" },
      html("img", { src: image, alt: words.code }),
      html("div", { class: "typed" }, ...typed),
    ),
    ...remarksOf(remarks),
  ];
}
