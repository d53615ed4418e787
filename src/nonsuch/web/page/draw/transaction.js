// @ts-check
/** The form for a transaction, in networks that have them. Without a text, it sends its example. */

import { html } from "../dom.js";

/**
 * @param {import("../views.js").Page} page
 * @param {{fields?: Node[], send?: (text: string) => Promise<boolean>}} [more] further fields, and the
 *   request that uses them
 */
export function transaction({ act }, { fields = [], send = (text) => act("/api/transactions", { text }) } = {}) {
  const text = html("input", {
    name: "text",
    maxlength: 65536,
    placeholder: "Alice pays Bob 5",
    autocomplete: "off",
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
    if (await send(text.value || text.placeholder)) text.value = "";
  });
  return form;
}
