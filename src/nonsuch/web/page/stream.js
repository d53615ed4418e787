// @ts-check
/**
 * The stream of changes. It reconnects by itself, with growing pauses. Every connection begins with
 * the whole picture, so no changes are missed.
 *
 * With HTTP/1.1 a browser opens only six connections to a host, for all tabs together, and each
 * stream takes one. A seventh tab would wait forever, so hidden tabs close their stream.
 *
 * @typedef {"connecting" | "open" | "waiting" | "refused"} Connection
 */

import { server } from "./server.js";

const WAIT_SECONDS = [0.5, 1, 2, 4, 8];

/** All tabs share the cookie of the token. So a page asks for the public picture, if the dashboard has
 * one, unless it was opened by the link that controls the dashboard. */
const STREAM = `/api/stream${new URLSearchParams(location.search).has("control") ? "" : "?public"}`;

/**
 * @param {(message: import("./store.js").Message) => boolean} take false where a message is missing
 * @param {(state: Connection, seconds: number) => void} tell
 * @returns {{retry: () => void}}
 */
export function listen(take, tell) {
  let failures = 0;
  let timer = 0;
  /** @type {import("./server.js").Source | null} */
  let source = null;

  function close() {
    clearTimeout(timer);
    source?.close();
    source = null;
  }

  function open() {
    close();
    if (document.hidden) return;
    tell("connecting", 0);
    source = server.stream(STREAM);
    source.onmessage = (event) => {
      if (!take(JSON.parse(event.data))) return open();
      if (failures || source?.readyState === EventSource.OPEN) tell("open", 0);
      failures = 0;
    };
    source.onerror = wait;
  }

  async function wait() {
    close();
    const seconds = WAIT_SECONDS[Math.min(failures, WAIT_SECONDS.length - 1)];
    failures += 1;
    timer = window.setTimeout(open, seconds * 1000);
    tell("waiting", seconds);
    if (!(await refused()) || source) return;
    clearTimeout(timer);
    tell("refused", 0);
  }

  document.addEventListener("visibilitychange", open);
  open();
  return { retry: open };
}

/** An EventSource does not report why it failed, so ask for the picture to see the status. */
async function refused() {
  try {
    const answer = await server.fetch("/api/picture", { method: "HEAD" });
    return answer.status === 401 || answer.status === 403;
  } catch {
    return false;
  }
}
