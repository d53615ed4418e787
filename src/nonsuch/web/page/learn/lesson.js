// @ts-check
/**
 * The state of the page that is shown: what people change, what searches find, and how to undo it.
 * A state is never changed, only replaced. So the past is a list of states.
 *
 * @template S
 */

const PAST_MAX = 100;
const SHOWN_MS = 100; // numbers that change faster cannot be read
const MEASURED_MIN = 10_000; // hashes; a shorter search mostly waits for its workers

/** @template S */
export class Lesson {
  /** @type {S[]} */
  #past = [];
  #field = "";
  #halt = new AbortController();
  #tell;
  #shown = 0;
  #began = 0;

  isRunning = false;
  hasFailed = false;
  /** Hashes of the last search, and how many it did each second. */
  tried = 0;
  rate = 0;

  /** @param {S} state @param {() => void} tell that something has changed */
  constructor(state, tell) {
    this.state = state;
    this.#tell = tell;
  }

  get canUndo() {
    return this.#past.some((state) => state !== this.state);
  }

  /** A person changes something. One undo takes back all that was typed into one `field`.
   * @param {string} field @param {Partial<S>} changes */
  edit(field, changes) {
    this.#stop();
    if (field !== this.#field) this.#remember();
    this.#field = field;
    this.state = { ...this.state, ...changes };
    this.#tell();
  }

  undo() {
    this.#stop();
    this.#field = "";
    while (this.#past.length) {
      const state = /** @type {S} */ (this.#past.pop());
      if (state === this.state) continue;
      this.state = state;
      break;
    }
    this.#tell();
  }

  stop() {
    this.#stop();
    this.#tell();
  }

  #stop() {
    this.#halt.abort();
    this.isRunning = false;
  }

  /**
   * Search until it is done or stopped, or until something else is changed.
   * @param {(signal: AbortSignal, tell: (tried: number) => void, show: (changes: Partial<S>) => void)
   *   => Promise<void>} work
   * @param {boolean} [canUndo] false for a search that the page itself has begun
   */
  async run(work, canUndo = true) {
    this.#stop();
    if (canUndo) this.#remember();
    this.#field = "";
    const halt = (this.#halt = new AbortController());
    this.isRunning = true;
    this.hasFailed = false;
    this.tried = 0;
    this.#began = performance.now();
    this.#tell();
    try {
      await work(
        halt.signal,
        (tried) => halt.signal.aborted || this.#count(tried),
        (changes) => {
          if (halt.signal.aborted) return;
          this.state = { ...this.state, ...changes };
          this.#tell();
        },
      );
    } catch {
      this.hasFailed = true;
    }
    if (halt !== this.#halt) return;
    this.isRunning = false;
    this.#tell();
  }

  /** @param {number} tried */
  #count(tried) {
    const now = performance.now();
    this.tried += tried;
    if (this.tried >= MEASURED_MIN)
      this.rate = (1000 * this.tried) / Math.max(1, now - this.#began);
    if (now - this.#shown < SHOWN_MS) return;
    this.#shown = now;
    this.#tell();
  }

  #remember() {
    this.#past.push(this.state);
    if (this.#past.length > PAST_MAX) this.#past.shift();
  }
}
