// @ts-check
/** The form for a transaction, in networks that have them. Without a text, it sends its example. */

import { complain, html, put } from "../dom.js";
import { count } from "../format.js";

const TEXT_BYTES_MAX = 65_536; // as in `nonsuch.web.actions`

/** Why a text is too long; "" if it is not. With `maxlength`, a browser would cut it in silence.
 * @param {string} noun @param {string} text @param {number} [charactersMax] in place of the limit in bytes */
export function lengthFault(noun, text, charactersMax) {
  const [length, most, unit] = charactersMax
    ? [[...text].length, charactersMax, "characters"]
    : [new TextEncoder().encode(text).length, TEXT_BYTES_MAX, "bytes"];
  return length > most ? `The ${noun} has ${count(length)} ${unit}. Shorten it to at most ${count(most)}.` : "";
}

/** Empty a field whose text was sent. After a text of the user's own, a late click must not send the example.
 * @param {HTMLInputElement} input @param {string} typed */
export function clearSent(input, typed) {
  if (typed) put(input, { placeholder: null, required: true });
  if (input.value === typed) input.value = "";
}

/**
 * @param {import("../views.js").Page} page
 * @param {{fields?: Node[], send?: (text: string) => Promise<boolean>, charactersMax?: number}} [more]
 *   further fields, the request that uses them, and the network's own limit
 */
export function transaction({ act }, { fields = [], send = (text) => act("/api/transactions", { text }), charactersMax } = {}) {
  const text = html("input", {
    name: "text",
    placeholder: "Alice pays Bob 5",
    autocomplete: "off",
    input: () => complain(text, lengthFault("transaction", text.value, charactersMax)),
  });
  const form = html(
    "form",
    { class: "ask", "aria-label": "Send a transaction" },
    html("label", { class: "grow" }, "Transaction", text),
    ...fields,
    html("button", { type: "submit", class: "main" }, "Send"),
  );
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const typed = text.value;
    if (await send(typed || text.placeholder)) clearSent(text, typed);
  });
  return form;
}
