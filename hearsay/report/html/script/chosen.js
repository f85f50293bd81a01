// The reader's selection: an operation, a moment, an anomaly, and the operations that pass the filters.

import { remember } from "./address.js";
import { BEGIN, END, TIMED, anomalies, completedAt, messages, ops, rowOf } from "./data.js";
import { invalidate } from "./paint.js";
import { View } from "./view.js";

const margin = (END - BEGIN) * 0.005, shortest = TIMED ? 1e4 : 4;
/** The time interval shown by all plots except the message diagram. */
export const overview = new View(BEGIN - margin, END + margin, shortest);
/** The time interval of the message diagram. Messages are too brief to see at the scale of the overview. */
export const closeUp = new View(BEGIN - margin, END + margin, shortest);
const usualTrip = Float64Array.from(messages.took).sort()[Math.floor(messages.took.length * 0.75)] ?? 0;
/** Half the length of a close-up, which must have room for the trips of most messages. */
export const CLOSE = TIMED ? Math.max(60e6, 2 * usualTrip) : 20;

/** @typedef {{row: number, moment: number | null, anomaly: number}} Picked `row` is -1 if no operation is selected;
 * `anomaly` is the index of the anomaly whose evidence is drawn in red */
/** @type {Picked} */
export const picked = { row: -1, moment: null, anomaly: 0 };
/** @type {Uint8Array | null} */
let kept = null;
/** @type {(() => void)[]} */
const listeners = [];

const proofs = anomalies.map((one) => new Set(one.culprit === null ? one.evidence : [...one.evidence, one.culprit]));
/** Return whether an operation is evidence of `anomaly`, which defaults to the selected one.
 * @param {number} row @param {number} anomaly */
export const isProof = (row, anomaly = picked.anomaly) => proofs[anomaly]?.has(ops.index[row]) ?? false;

/** @param {() => void} listener Called whenever the selection changes */
export const onPicked = (listener) => { listeners.push(listener); };

/** Return the moment that goes with an operation, or null for the row -1. @param {number} row */
function usualMoment(row) {
  if (row < 0) return null;
  return completedAt(row) < 0 ? ops.invoked[row] : completedAt(row);
}

/** @param {number} row @param {number | null} moment Defaults to the completion, or the invocation if unanswered */
export function pickOp(row, moment = null) {
  picked.row = row;
  picked.moment = moment ?? usualMoment(row);
  if (row >= 0) overview.reveal(ops.invoked[row], picked.moment ?? ops.invoked[row]);
  if (row >= 0 && !isProof(row)) {
    const other = proofs.findIndex((proof) => proof.has(ops.index[row]));
    if (other >= 0) picked.anomaly = other;
  }
  tell();
}
/** @param {number | null} moment */
export function pickMoment(moment) {
  picked.moment = moment;
  tell();
}
function tell() {
  const { moment, row } = picked;
  if (moment !== null) {
    const from = row < 0 ? moment : Math.min(ops.invoked[row], moment);
    const half = Math.max(Math.min(closeUp.span / 2, CLOSE), (moment - from) * 0.8);
    const middle = (from + moment) / 2;
    closeUp.show(middle - half, middle + half);
  }
  for (const listener of listeners) listener();
  invalidate();
}

/** @param {Uint8Array | null} mask 1 for each operation to show; null shows all */
export function keep(mask) {
  kept = mask;
  invalidate();
}
/** @param {number} row */
export const isKept = (row) => kept === null || kept[row] === 1;
export const keptMask = () => kept;

/** An address gives times in seconds, or as event numbers if the history has no real times. */
const UNIT = TIMED ? 1e9 : 1;

/** Return the number in a setting of the address, or null if it is missing or malformed. @param {string | null} text */
const numberIn = (text) => (text?.trim() && Number.isFinite(Number(text)) ? Number(text) : null);

/** Keep the interval of `view` in the address, as "3.87..4.05", with about as many digits as a screen can show.
 * @param {string} name @param {View} view @param {() => void} showDefault */
function rememberInterval(name, view, showDefault) {
  remember(name, () => {
    const digits = Math.min(9, Math.max(0, 4 - Math.floor(Math.log10(view.span / UNIT))));
    return [view.from, view.to].map((at) => Number((at / UNIT).toFixed(digits))).join("..");
  }, (text) => {
    const [from = null, to = null] = (text ?? "").split("..").map(numberIn);
    if (from !== null && to !== null && Math.abs(to - from) < Number.MAX_SAFE_INTEGER)
      view.show(Math.min(from, to) * UNIT, Math.max(from, to) * UNIT);
    else showDefault();
  }, { isGradual: true });
}

/** Keep the selection and the intervals in the address. The intervals come last, because a selection moves them. */
export function start() {
  remember("violation", () => (picked.anomaly ? String(picked.anomaly) : null), (text) => {
    picked.anomaly = anomalies[numberIn(text) ?? 0] ? numberIn(text) ?? 0 : 0;
  });
  remember("op", () => (picked.row < 0 ? null : String(ops.index[picked.row])), (text) => {
    picked.row = rowOf(numberIn(text) ?? -1);
  });
  remember("at", () => (picked.moment === usualMoment(picked.row) ? null : String(Math.round(picked.moment ?? 0) / UNIT)), (text) => {
    const at = numberIn(text);
    pickMoment(at === null ? usualMoment(picked.row) : Math.min(Math.max(Math.round(at * UNIT), 0), END));
  });
  rememberInterval("time", overview, () => overview.showAll());
  if (messages.departed.length) rememberInterval("close-up", closeUp, () => {});
}
