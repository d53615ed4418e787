// @ts-check
/**
 * A double click, and Enter that is pressed twice or held, count as one press. The server often answers
 * between the two, so the second would find an empty form, the opposite button, or another row.
 *
 * Enter in a form clicks its button, so it is enough to watch clicks. A button with `data-repeats`
 * counts every press.
 */

const REST_SECONDS = 0.7; // systems allow 0.5 s between the clicks of a double click

/** @type {Element | null} the button of the last click, until a person types */
let pressed = null;

/** @type {WeakMap<Element, Promise<unknown>>} the latest request of each button */
const requests = new WeakMap();

/** Whether the last press was in the lower half of the window. */
export const isPressLow = () => (pressed?.getBoundingClientRect().top ?? 0) > innerHeight / 2;

/** Disable the pressed button until shortly after its request has ended. It keeps the focus.
 * @param {Promise<unknown>} request */
export async function restButton(request = Promise.resolve()) {
  const button = pressed;
  if (!button || button.matches("[data-repeats]")) return;
  requests.set(button, request);
  button.ariaDisabled = "true";
  await request;
  setTimeout(() => requests.get(button) === request && (button.ariaDisabled = null), REST_SECONDS * 1000);
}

/** @param {MouseEvent} event */
function clicked(event) {
  const button = /** @type {Element} */ (event.target).closest("button");
  const isStray = event.detail > 1 && button !== pressed; // the first click has put something else here
  if (!button?.matches("[data-repeats]") && (isStray || button?.ariaDisabled === "true")) {
    event.preventDefault();
    event.stopPropagation();
  } else pressed = button;
}

/** @param {KeyboardEvent} event */
function keyPressed(event) {
  pressed = null;
  const isHeld = event.key === "Enter" && event.repeat;
  if (isHeld && !(/** @type {Element} */ (event.target).matches("textarea, [data-repeats]"))) event.preventDefault();
}

/** A form that was changed is a new request. @param {Event} event */
function edited(event) {
  pressed = null;
  const { form } = /** @type {HTMLInputElement} */ (event.target);
  for (const button of form?.querySelectorAll("button") ?? []) if (requests.has(button)) button.ariaDisabled = null;
}

export function watchPresses() {
  addEventListener("click", clicked, true);
  addEventListener("keydown", keyPressed, true);
  addEventListener("input", edited, true);
}
