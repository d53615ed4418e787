// @ts-check
/** The controls for the whole network. */

import { maySteer } from "../actions.js";
import { html, put, say } from "../dom.js";

/** @param {string} noun */
const withArticle = (noun) => `${/^[aeiou]/i.test(noun) ? "an" : "a"} ${noun}`;

/** @type {import("../views.js").Part} */
export function controls({ store, act }, root) {
  const button = (/** @type {string} */ text, /** @type {() => void} */ click) =>
    html("button", { type: "button", click }, text);
  const add = button("", () => act("/api/nodes", { role: store.about.role }, true));
  const heal = button("Restore all links", () => act("/api/heal", {}, true));
  const record = button("Record", () => act("/api/recording", { on: !store.about.recording }));
  record.id = "record";
  const download = html(
    "a",
    { href: "/api/recording", download: true, class: "button" },
    "Download the recording",
  );
  const own = html("span", { id: "own-controls" }); // for those of the network's view
  root.append(add, heal, own, html("span", { class: "grow" }), record, download);
  let recorded = false;

  return (changes) => {
    if (!changes.any("about")) return;
    const { role, noun, full, recording } = store.about;
    root.hidden = !maySteer(store.about);
    recorded ||= recording;
    add.hidden = !role || full;
    if (role) say(add, `Add ${withArticle(noun || role)}`);
    put(record, { "aria-pressed": String(Boolean(recording)) });
    say(record, recording ? "Stop recording" : "Record");
    download.hidden = !recorded;
  };
}
