// @ts-check
/**
 * Creates and updates elements. Lists are updated by key, and attributes are written only if they
 * differ, so that the browser lays out only what has changed.
 */

const SVG = "http://www.w3.org/2000/svg";

/**
 * @typedef {Record<string, string | number | boolean | null | undefined
 *   | ((event: any) => void)>} Attributes
 */

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Attributes} [attributes] @param {(Node | string)[]} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function html(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  put(element, attributes);
  element.append(...children);
  return element;
}

/**
 * @template {keyof SVGElementTagNameMap} T
 * @param {T} tag @param {Attributes} [attributes] @param {(Node | string)[]} children
 * @returns {SVGElementTagNameMap[T]}
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, tag);
  put(element, attributes);
  element.append(...children);
  return element;
}

/** Set attributes: a function is an event listener, true is an empty value, null and false remove it.
 * @param {Element} element @param {Attributes} attributes */
export function put(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value == null || value === false) element.removeAttribute(name);
    else {
      const text = value === true ? "" : String(value);
      if (element.getAttribute(name) !== text) element.setAttribute(name, text);
    }
  }
}

/** @param {Element} element @param {string} text */
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Refuse a field's value with this text; "" accepts it. A browser would close its message if it were set again.
 * @param {HTMLInputElement} input @param {string} text */
export function complain(input, text) {
  if (input.validationMessage !== text) input.setCustomValidity(text);
}

/** An address or a key, in letters that are small enough for one line of the box. @param {string} text */
export function line(text) {
  const element = html("b", { class: "line" }, text);
  element.style.setProperty("--characters", String(text.length));
  return element;
}

/** @type {WeakMap<Element, Map<string, Element>>} */
const kept = new WeakMap();

/**
 * Make the children of `parent` match `items`, by key and in order.
 * @template I
 * @template {Element} E
 * @param {Element} parent @param {Iterable<I>} items @param {(item: I) => string} key
 * @param {(item: I) => E} make @param {(element: E, item: I) => void} [update]
 */
export function sync(parent, items, key, make, update) {
  const list = [...items].map((item) => /** @type {const} */ ([key(item), item]));
  const before = kept.get(parent) ?? new Map();
  const after = new Map();
  const wanted = new Set(list.map(([name]) => name));
  for (const [name, element] of before) if (!wanted.has(name)) element.remove();
  let next = parent.firstElementChild;
  for (const [name, item] of list) {
    const element = before.get(name) ?? make(item);
    after.set(name, element);
    if (element === next) next = /** @type {Element} */ (next).nextElementSibling;
    else parent.insertBefore(element, next);
    update?.(element, item);
  }
  kept.set(parent, after);
}

/** The element that `sync` keeps under a key. @param {Element} parent @param {string} key */
export const keptUnder = (parent, key) => kept.get(parent)?.get(key);

/** A section with a heading. @param {string} title @param {(Node | string)[]} children */
export function panel(title, ...children) {
  const id = `panel-${title.toLowerCase().replace(/\W+/g, "-")}`;
  const heading = html("h2", { id }, title);
  return html("section", { class: "panel", "aria-labelledby": id }, heading, ...children);
}

/** Figures, charts and tables that stay folded until a person opens them, so that the first screen is calm.
 * @param {(Node | string)[]} children */
export const statistics = (...children) =>
  html("details", { class: "panel statistics" }, html("summary", {}, "Statistics"), html("div", {}, ...children));

/** A text for an empty panel. @param {string} text */
export const empty = (text) => html("p", { class: "empty" }, text);

/**
 * A table that scrolls if it is too wide, also by keyboard.
 * @param {string} caption for screen readers @param {string[]} heads a "#" before a
 *   head marks a column of numbers
 */
export function table(caption, heads) {
  const cells = heads.map((head) =>
    html(
      "th",
      { scope: "col", class: head.startsWith("#") ? "number" : null },
      head.replace("#", ""),
    ),
  );
  const body = html("tbody");
  const whole = html("table", {}, html("caption", { class: "unseen" }, caption));
  fit(whole, body, heads);
  whole.append(html("thead", {}, html("tr", {}, ...cells)), body);
  const box = html(
    "div",
    { class: "scroll", tabindex: 0, role: "group", "aria-label": caption },
    whole,
  );
  return { box, body };
}

/**
 * While a table is wider than its panel, show each line as a paragraph, so that no column is cut.
 * @param {HTMLTableElement} whole @param {HTMLElement} body @param {string[]} heads
 */
function fit(whole, body, heads) {
  let needed = 0; // width of the table in which all columns fit
  const label = (/** @type {Node} */ line) =>
    [.../** @type {Element} */ (line).children].forEach((cell, index) =>
      put(cell, { "data-head": heads[index]?.replace("#", "") || null }),
    );
  new MutationObserver((records) => {
    for (const record of records) record.addedNodes.forEach(label);
  }).observe(body, { childList: true });
  /** @type {Element | null} */
  let room = null;
  const watcher = new ResizeObserver(() => requestAnimationFrame(check));
  watcher.observe(whole);

  function check() {
    if (room !== whole.parentElement) {
      room = whole.parentElement;
      if (room) watcher.observe(room);
    }
    if (!room?.clientWidth) return;
    const stacked = whole.classList.contains("stacked");
    if (!stacked) needed = whole.offsetWidth;
    whole.classList.toggle("stacked", needed > room.clientWidth);
  }
}

/**
 * A line for a `table` with these heads. With `first`, its first cell is a heading.
 * @param {string[]} heads @param {(Node | string)[]} first
 */
export const tableLine = (heads, ...first) =>
  html(
    "tr",
    {},
    ...heads.map((head, index) =>
      first.length && !index
        ? html("th", { scope: "row" }, ...first)
        : html("td", { class: head.startsWith("#") ? "number" : null }),
    ),
  );
