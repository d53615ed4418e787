// @ts-check
/** How to take part, on the projector. */

import { html, line, say } from "nonsuch/dom.js";
import { server, tab } from "nonsuch/server.js";
import { sentence } from "./people.js";

const WHO = " and your code; without codes, your name.";
const LOCAL =
  "Only this machine can open it. Start the contest with --host 0.0.0.0 to let others in.";

/** The address and its code, for phones, and what a student types. @param {import("nonsuch/views.js").Page} page */
export function joinBox({ store }) {
  const code = html("img", { alt: "QR code of this page", hidden: true });
  const address = html("p", { class: "address" });
  const command = html("p", { class: "address" });
  const remark = html("p", { class: "quiet" });
  const hello = html("p", {}, "Then type ", html("b", {}, "HELLO"), WHO);
  const students = html("p", { class: "address" });
  const rules = html("a", { href: "students" }, "Rules and starter programs");
  const box = html("section", { class: "joining" }, command, hello, code, address, remark);
  const root = html("div", { hidden: Boolean(tab) }, box, html("div", { class: "for-students" }, rules, students));
  let typed = "";

  async function learn() {
    try {
      const link = await (await server.fetch("/api/link")).json();
      address.replaceChildren(line(link.address));
      students.replaceChildren(line(`${link.address}/students`));
      code.hidden = link.is_local; // no phone can open it
      if (!link.is_local) code.src = "/api/link.svg";
      say(remark, link.remarks.map(sentence).join(" ") || (link.is_local ? LOCAL : ""));
    } catch {
      // the page says that the connection is lost
    }
  }
  learn();

  return {
    root,
    draw() {
      const { join = "" } = store.about;
      if (join === typed) return;
      typed = join;
      command.replaceChildren(...(join ? [line(join)] : []));
    },
  };
}
