// @ts-check
/**
 * The picture from the server: tables of rows. The server computes everything; the store applies its
 * changes, and remembers which keys have changed since the last drawing.
 *
 * @typedef {Record<string, any>} Row one row of a table; its fields are the server's
 * @typedef {{n: number, at?: number, reset?: boolean,
 *   set?: Record<string, Record<string, Row>>, drop?: Record<string, string[]>}} Message
 * @typedef {{reset: boolean, tables: Map<string, Set<string>>,
 *   any: (...tables: string[]) => boolean}} Changes
 */

/** @type {ReadonlyMap<string, Row>} */
const NOTHING = new Map();

export class Store {
  /** @type {Map<string, Map<string, Row>>} */
  #tables = new Map();
  /** @type {Map<string, Map<string, Map<string, Row>>>} by table and owner, once asked for */
  #owned = new Map();
  /** @type {Map<string, Set<string>>} */
  #changed = new Map();
  #reset = false;
  #number = -1;

  #heard = 0;

  /** The time of the last message, in Unix seconds. */
  at = 0;

  /** The present time in the network. It also advances between two messages. */
  now() {
    const { paused, speed = 1 } = this.about;
    return paused ? this.at : this.at + ((performance.now() - this.#heard) / 1000) * speed;
  }

  /** @param {string} name @returns {ReadonlyMap<string, Row>} */
  table(name) {
    return this.#tables.get(name) ?? NOTHING;
  }

  /** The row of the table `NAME_totals`: counts that include what has no row.
   * @param {string} name @returns {Row} */
  totals(name) {
    return this.table(`${name}_totals`).get("totals") ?? {};
  }

  /** The rows of one owner, such as a node's rates, in a table with keys of the form "owner:rest".
   * @param {string} name @param {string} owner */
  owned(name, owner) {
    if (!this.#owned.has(name)) {
      const owners = into(this.#owned, name);
      for (const [key, row] of this.table(name)) into(owners, ownerOf(key)).set(key, row);
    }
    return this.#owned.get(name)?.get(owner) ?? NOTHING;
  }

  /** @returns {Row} */
  get about() {
    return this.table("about").get("about") ?? {};
  }

  /**
   * Take a message. False where one before it is missing: the stream must then begin again.
   * @param {Message} message
   */
  apply(message) {
    if (message.reset) this.#clear();
    else if (message.n !== this.#number + 1) return false;
    this.#number = message.n;
    for (const [name, rows] of Object.entries(message.set ?? {})) {
      for (const [key, row] of Object.entries(rows)) this.#set(name, key, row);
    }
    for (const [name, keys] of Object.entries(message.drop ?? {})) {
      for (const key of keys) this.#drop(name, key);
    }
    this.#heard = performance.now();
    this.at = message.at ?? this.#latest();
    return true;
  }

  /** The next changes say that everything has changed. */
  renew() {
    this.#reset = true;
  }

  /** The changes since the last call. @returns {Changes} */
  take() {
    const tables = this.#changed;
    const reset = this.#reset;
    this.#changed = new Map();
    this.#reset = false;
    return made(reset, tables);
  }

  #clear() {
    this.#tables.clear();
    this.#owned.clear();
    this.#changed.clear();
    this.#reset = true;
  }

  /** @param {string} name @param {string} key @param {Row} row */
  #set(name, key, row) {
    into(this.#tables, name).set(key, row);
    if (this.#owned.has(name)) into(into(this.#owned, name), ownerOf(key)).set(key, row);
    this.#mark(name, key);
  }

  /** @param {string} name @param {string} key */
  #drop(name, key) {
    this.#tables.get(name)?.delete(key);
    this.#disown(name, key);
    this.#mark(name, key);
  }

  /** @param {string} name @param {string} key */
  #disown(name, key) {
    const owners = this.#owned.get(name);
    const rows = owners?.get(ownerOf(key));
    rows?.delete(key);
    if (rows?.size === 0) owners?.delete(ownerOf(key));
  }

  /** @param {string} name @param {string} key */
  #mark(name, key) {
    const keys = this.#changed.get(name);
    if (keys) keys.add(key);
    else this.#changed.set(name, new Set([key]));
  }

  /** The time of a reset without one: that of the latest sentence is close enough. */
  #latest() {
    let at = this.about.started ?? 0;
    for (const row of this.table("told").values()) at = Math.max(at, row.until);
    return at;
  }
}

/** Several changes as one. @param {Changes[]} all @returns {Changes} */
export function together(all) {
  if (all.length === 1) return all[0];
  /** @type {Map<string, Set<string>>} */
  const tables = new Map();
  for (const changes of all) {
    for (const [name, keys] of changes.tables) {
      const some = tables.get(name);
      if (some) for (const key of keys) some.add(key);
      else tables.set(name, new Set(keys));
    }
  }
  return made(
    all.some((changes) => changes.reset),
    tables,
  );
}

/** @param {boolean} reset @param {Map<string, Set<string>>} tables @returns {Changes} */
const made = (reset, tables) => ({
  reset,
  tables,
  any: (...names) => reset || names.some((name) => tables.has(name)),
});

/** The owner ends at the last colon, since a job's id may contain colons. @param {string} key */
export const ownerOf = (key) => key.slice(0, key.lastIndexOf(":"));

/**
 * @template V
 * @param {Map<string, Map<string, V>>} maps @param {string} key
 */
function into(maps, key) {
  let map = maps.get(key);
  if (!map) maps.set(key, (map = new Map()));
  return map;
}
