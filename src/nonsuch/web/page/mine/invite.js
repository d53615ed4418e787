// @ts-check
/** The dashboard's button that shows, for a projector, how other devices mine for this network. */

import { invitation } from "../invitation.js";

/** @type {import("../views.js").Part} */
export function invite(page, button) {
  invitation(button, ["/api/invitation", "/api/invitation.svg"]);
  return (changes) => {
    if (!changes.any("about")) return;
    const { virtual, replay } = page.store.about;
    button.hidden = !page.view.invites || virtual || replay;
  };
}
