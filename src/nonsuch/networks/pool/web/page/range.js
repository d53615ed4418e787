// @ts-check
/** The range of nonces that the form for a job proposes. */

const JOB_SECONDS = 60;
const JOB_SECONDS_KEPT = [42, 85]; // a range that changed with each measurement could not be read

/**
 * A range of nonces that takes about a minute, with one digit that is not 0. While the one that is
 * `shown` still takes about a minute, it stays.
 * @param {number} rate in hashes a second, 0 if not known @param {number} shown
 */
export function rangeFor(rate, shown) {
  const [least, most] = JOB_SECONDS_KEPT;
  if (!rate || (shown >= least * rate && shown <= most * rate)) return shown;
  return Number((rate * JOB_SECONDS).toPrecision(1));
}
