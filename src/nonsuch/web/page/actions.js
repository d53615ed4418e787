// @ts-check
/**
 * Sends the requests of buttons and forms, and shows the answer. An error stays until it is closed
 * or the next request begins; other answers disappear after some seconds.
 */

import { html } from "./dom.js";
import { isolated } from "./format.js";
import { isPressLow, restButton, watchPresses } from "./presses.js";
import { server } from "./server.js";

const SHOWN_SECONDS = 6;

/**
 * @typedef {(path: string, body?: object, quiet?: boolean) => Promise<boolean>} Act true if it
 *   succeeded; a quiet request shows errors only
 * @param {HTMLElement} box @returns {Act}
 */
export function actions(box) {
  let timer = 0;
  watchPresses();
  addEventListener("invalid", () => (box.hidden = true), true); // a form has refused the next request itself

  /** @param {string} text @param {boolean} good */
  function show(text, good) {
    clearTimeout(timer);
    const hide = () => (box.hidden = true);
    const words = html("p", { role: good ? "status" : "alert" }, isolated(text));
    box.replaceChildren(
      words,
      html("button", { type: "button", class: "plain", click: hide }, "Close"),
    );
    box.className = `answer${good ? "" : " bad"}${isPressLow() ? " high" : ""}`;
    box.hidden = false;
    if (good) timer = window.setTimeout(hide, SHOWN_SECONDS * 1000);
  }

  return async (path, body = {}, quiet = false) => {
    box.hidden = true; // or an old refusal would seem to answer this request
    const request = send(path, body);
    restButton(request);
    const { text, good } = await request;
    if (text && !(good && quiet)) show(text, good);
    return good;
  };
}

/** Whether anything can be changed. @param {import("./store.js").Row} about */
export const mayAct = (about) => Boolean(about.control && !about.replay);

/** Whether nodes can be stopped and links cut: only where the dashboard's program has started them.
 * @param {import("./store.js").Row} about */
export const maySteer = (about) => mayAct(about) && !about.reporter;

/** @param {string} path @param {object} body @param {AbortSignal} [signal] */
export function post(path, body, signal) {
  // Pages of other hosts cannot set this header without permission.
  const headers = { "Content-Type": "application/json", "X-Nonsuch": "1" };
  return server.fetch(path, { method: "POST", headers, body: JSON.stringify(body), signal });
}

/** @param {string} path @param {object} body */
async function send(path, body) {
  try {
    const answer = await post(path, body);
    return { text: await sentence(answer), good: answer.ok };
  } catch {
    return { text: "The dashboard does not answer. Check that its program is still running.", good: false };
  }
}

/** @param {Response} answer @returns {Promise<string>} */
async function sentence(answer) {
  try {
    const { text } = await answer.json();
    if (typeof text === "string") return text;
  } catch {
    // The answer is not from the dashboard itself, so there is only the status to show.
  }
  return answer.ok ? "" : `The request was refused (${answer.status} ${answer.statusText}).`;
}
