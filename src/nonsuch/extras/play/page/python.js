// @ts-check
/**
 * Python in a web worker, so that nothing that it does can freeze the page. It is loaded once, and
 * again only if it has failed or cannot be interrupted.
 *
 * @typedef {{status: number, text: string, settings?: Record<string, [string, string]>}} Answer
 * @typedef {{loaded?: number, ready?: boolean, ended?: Answer, busy?: number, printed?: string,
 *   begun?: boolean, lost?: boolean}} News
 */

/** A step inside Python itself, such as `sum(range(10 ** 12))`, ignores interrupts. */
const STOP_SECONDS = 10;
const STUCK = "Your code did not stop, so this page shut Python down. Look for a very large calculation.";

export class Python {
  /** @type {Worker | null} */
  #worker = null;
  /** @type {Map<number, (answer: Answer) => void>} */
  #waiting = new Map();
  /** @type {any} the stream of the dashboard */
  #source = null;
  /** @type {Promise<unknown>} a start or stop waits for the one before */
  #turn = Promise.resolve();
  /** @type {Promise<unknown>} the latest start. A dashboard loads meanwhile, and its stream waits */
  #started = Promise.resolve();
  /** @type {Promise<Answer> | null} */
  #loading = null;
  #isReady = false;
  #number = 0;
  #permit = "";
  #files;
  #tell;

  /** @param {object} files for `worker.js` @param {(news: News) => void} tell */
  constructor(files, tell) {
    this.#files = files;
    this.#tell = tell;
  }

  get isReady() {
    return this.#isReady;
  }

  /** Load Python, unless that is done. */
  load() {
    return (this.#loading ??= this.#begin());
  }

  async #begin() {
    this.#worker = new Worker("worker.js", { type: "module" });
    this.#worker.onerror = () => this.#lose("Python did not start. Load the page again.");
    this.#worker.onmessage = ({ data }) => {
      if (data.event) this.#source?.onmessage({ data: data.event });
      else if (data.failed) this.#lose(data.failed);
      else if (data.id) this.#answer(data.id, data.answer);
      else this.#tell(data);
    };
    this.#tell({ loaded: 0 });
    const answer = await this.#ask({ files: this.#files });
    this.#isReady = answer.status === 200;
    this.#tell({ ready: true });
    return answer;
  }

  /** Show something in place of what runs. Null if a later start or stop has come first.
   * @param {string[]} values see `Tab.start` */
  start(...values) {
    return this.#interrupt("close", async (permit) => {
      const loaded = await this.load();
      if (permit !== this.#permit) return null;
      return this.#isReady ? this.#ask({ call: "start", values, permit }) : loaded;
    });
  }

  /** With "close", the picture goes too. @param {"stop" | "close"} call */
  stop(call) {
    return this.#interrupt(call, () => null);
  }

  /** Let a network go on after `stop`. */
  resume() {
    this.#turn = this.#turn.then(() => this.#worker?.postMessage({ call: "resume" }));
  }

  /** What a dashboard in a frame uses. @type {import("nonsuch/server.js").Server} */
  server = {
    stream: () => {
      const close = () => this.#source === source && this.#worker?.postMessage({ call: "leave" });
      const source = { onmessage: null, onerror: null, readyState: EventSource.OPEN, close };
      const start = this.#started;
      start.then(() => {
        if (start !== this.#started) return; // its frame is gone
        this.#source = source;
        this.#worker?.postMessage({ call: "join" });
      });
      return source;
    },
    fetch: async (path, { body } = {}) => {
      if (path === "/api/access") return Response.json({ change: true });
      await this.#turn; // a slow request would delay the answer to Stop, and Python would seem stuck
      if (!body || !this.#isReady) throw new Error(`a tab does not answer ${path} now`);
      const { status, text } = await this.#ask({ call: "post", values: [path, body] });
      return Response.json({ text }, { status });
    },
  };

  /** @param {string} call @param {(permit: string) => Promise<Answer | null> | null} then */
  #interrupt(call, then) {
    URL.revokeObjectURL(this.#permit); // see `interrupts` in worker.js
    const permit = (this.#permit = URL.createObjectURL(new Blob(["go on"])));
    const timer = this.#isReady ? setTimeout(() => this.#lose(STUCK), STOP_SECONDS * 1000) : 0;
    const done = this.#turn.then(async () => {
      if (this.#isReady) await this.#ask({ call, permit });
      clearTimeout(timer);
      return permit === this.#permit ? then(permit) : null;
    });
    this.#turn = done;
    if (call === "close") [this.#started, this.#source] = [done, null];
    return done;
  }

  /** @param {object} order @returns {Promise<Answer>} */
  #ask(order) {
    const id = ++this.#number;
    this.#worker?.postMessage({ id, ...order });
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }

  /** @param {number} id @param {Answer} answer */
  #answer(id, answer) {
    this.#waiting.get(id)?.(answer);
    this.#waiting.delete(id);
  }

  /** @param {string} text */
  #lose(text) {
    this.#worker?.terminate();
    [this.#worker, this.#loading, this.#isReady] = [null, null, false];
    const answer = { status: 500, text };
    for (const id of this.#waiting.keys()) this.#answer(id, answer);
    this.#tell({ ended: answer, busy: 0, lost: true });
  }
}
