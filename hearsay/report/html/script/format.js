// Format numbers and times in the same way as hearsay/report/wording.py and histories/text/formatting.py.

import { TIMED } from "./data.js";

/** @param {number} nanos */
export function duration(nanos) {
  if (!TIMED) return counted(Math.round(nanos), "event");
  const [value, unit] = nanos >= 1e9 ? [nanos / 1e9, "s"] : nanos >= 1e6 ? [nanos / 1e6, "ms"]
    : nanos >= 1e3 ? [nanos / 1e3, "µs"] : [nanos, "ns"];
  if (unit === "ns") return `${Math.round(value)} ns`;
  return `${value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0)} ${unit}`;
}

/** Format a round duration without trailing zeros after the point: "20 ms". @param {number} nanos */
export function roundDuration(nanos) {
  return nanos >= 1e9 ? `${nanos / 1e9} s` : nanos >= 1e6 ? `${nanos / 1e6} ms`
    : nanos >= 1e3 ? `${nanos / 1e3} µs` : `${nanos} ns`;
}

/** Format a time to the microsecond, or as an event number if the history has no real times.
 * @param {number} nanos */
export const instant = (nanos) => (TIMED ? `${(nanos / 1e9).toFixed(6)} s` : `event ${Math.round(nanos)}`);

/** Format a time in seconds, with just enough decimals to distinguish times that are `step` nanoseconds apart.
 * @param {number} nanos @param {number} step */
export function seconds(nanos, step) {
  if (!TIMED) return `${Math.round(nanos)}`;
  const digits = Math.min(9, Math.max(0, Math.ceil(-Math.log10(step / 1e9) - 1e-9)));
  return `${(nanos / 1e9).toFixed(digits)} s`;
}

/** @param {string} text @param {number} most */
export const cut = (text, most) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

/** @param {number} number */
export const grouped = (number) => number.toLocaleString("en");

/** Return a count with its noun: "1 message", "2,000 messages". @param {number} number @param {string} noun */
export const counted = (number, noun) => `${grouped(number)} ${noun}${number === 1 ? "" : "s"}`;
