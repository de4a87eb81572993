// Formats numbers and times. A negative number means that the value is not known yet.

const unknown = "–";
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} n */
export const count = n => n < 0 ? unknown : n < 10 ? String(Math.round(n * 10) / 10) : whole.format(n);

/**
 * Formats a number in at most five characters.
 * @param {number} n
 */
export const compact = n => n < 1000 ? count(n) : short.format(n);

/** @param {number} share from 0 to 1 */
export const percent = share => count(100 * share) + "%";

/** @param {number} n @param {string} noun */
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

/** @param {number} n */
export function bytes(n) {
  if (n < 0) return unknown;
  for (const unit of ["B", "kB", "MB", "GB"]) {
    if (n < 999.5) return `${count(n)}\u00a0${unit}`;
    n /= 1000;
  }
  return count(n) + "\u00a0TB";
}

/**
 * Formats a duration as the trace page does: with three digits, or from a minute on in two units.
 * @param {number} ms
 */
export function duration(ms) {
  if (ms <= 0) return unknown;
  /** @type {[string, number][]} */
  const units = [["d", 86400e3], ["h", 3600e3], ["m", 60e3], ["s", 1000], ["ms", 1], ["µs", 0.001]];
  const i = units.findIndex(([unit, size]) => ms >= size || unit === "µs"), [unit, size] = units[i];
  if (ms < 60e3) return `${Number((ms / size).toPrecision(3))}${unit}`;
  const [smallUnit, smallSize] = units[i + 1], rest = Math.floor(ms % size / smallSize);
  return `${Math.floor(ms / size)}${unit}` + (rest ? `${rest}${smallUnit}` : "");
}

/** @param {string | number} time */
export const clock = time => new Date(time).toTimeString().slice(0, 8);

/**
 * Is like clock, with the date unless that is today's.
 * @param {string | number} time
 */
export function dateAndClock(time) {
  const date = new Date(time);
  return (date.toDateString() === new Date().toDateString() ? "" : date.toLocaleDateString("sv") + " ") + clock(time);
}

/**
 * Replaces invisible characters in text from the page's address, as the server does in all that it sends.
 * @param {string} text
 */
export const printable = text => text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "\ufffd");

/** Compares names so that n2 comes before n10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** Returns the browser's time zone, in minutes east of UTC. */
export const zone = () => String(-new Date().getTimezoneOffset());
