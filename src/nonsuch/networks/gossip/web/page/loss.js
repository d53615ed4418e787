// @ts-check
/** The slider for the share of all messages that is lost. */

import { html, say } from "nonsuch/dom.js";

/** @type {import("nonsuch/views.js").Part} */
export function lossSlider({ store, act }, root) {
  const output = html("output", {}, "0 %");
  const slider = html("input", { type: "range", min: 0, max: 90, step: 1, value: 0 });
  slider.addEventListener("input", () => say(output, `${slider.value} %`));
  // Only when the slider is released, since every node is told of each change.
  slider.addEventListener("change", async () => {
    if (!(await act("/api/loss", { share: Number(slider.value) / 100 }, true))) show();
  });
  root.append(html("label", { class: "slider" }, "Packet loss ", slider, output));
  let told = 0;

  function show() {
    slider.value = String(Math.round(told * 100));
    say(output, `${slider.value} %`);
  }

  return () => {
    const { loss = 0 } = store.about;
    if (loss === told) return; // the server repeats the value that was set here
    told = loss;
    show();
  };
}
