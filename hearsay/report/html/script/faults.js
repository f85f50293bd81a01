// Draw the faults: as labelled bars in lanes, and as shaded bands behind the other plots.

import { anomalies, faults, faultsDuring, nameOfFault } from "./data.js";
import { overview, picked, pickMoment } from "./chosen.js";
import { duration, instant } from "./format.js";
import { navigable } from "./navigation.js";
import { clipped, colour, sharpCanvas, tinted, whenSeen } from "./paint.js";
import { GUTTER, RIGHT, plotWidth } from "./view.js";

/** @typedef {import("./data.js").Fault} Fault */
/** @typedef {import("./view.js").View} View */

const LANE = 17, TOP = 4, AXIS = 18, LANES_MAX = 6;

/** @typedef {{fault: Fault, lane: number, left: number, right: number, text: string}} Named */

/** Assign each visible fault a lane with room for its bar and its label. If that takes too many lanes, shorten
 * all labels and try again. @param {CanvasRenderingContext2D} context @param {View} view @param {number} width */
export function named(context, view, width) {
  context.font = `11px ${colour("sans")}`;
  const visible = faults.filter((fault) => fault.ended >= view.from && fault.began <= view.to)
    .sort((one, other) => one.began - other.began);
  const texts = [nameOfFault, (/** @type {Fault} */ fault) => `${fault.number} ${fault.kind}`,
    (/** @type {Fault} */ fault) => `${fault.number}`, () => ""];
  /** @type {Named[]} */
  let found = [];
  for (const textOf of texts) {
    /** @type {number[]} */
    const free = [];
    found = visible.map((fault) => {
      const text = textOf(fault), needed = text ? context.measureText(text).width + 10 : 2;
      const right = Math.min(Math.max(view.xOf(fault.ended, width), GUTTER), width - RIGHT);
      // A label that would cross the right edge goes to the left of its fault.
      const began = Math.max(view.xOf(fault.began, width), GUTTER);
      const left = began + needed <= width - RIGHT ? began : Math.max(began - needed, GUTTER);
      const known = free.findIndex((from) => from <= left), lane = known < 0 ? free.length : known;
      free[lane] = Math.max(right, left + needed);
      return { fault, lane, left, right, text };
    });
    if (free.length <= LANES_MAX) break;
  }
  return { found, height: LANE * found.reduce((most, { lane }) => Math.max(most, lane + 1), 0) };
}

/** @param {CanvasRenderingContext2D} context @param {View} view @param {number} width @param {number} top
 * @param {Named[]} found */
export function drawFaults(context, view, width, top, found) {
  context.font = `11px ${colour("sans")}`;
  context.textBaseline = "middle";
  context.textAlign = "left";
  for (const { fault, lane, left, right, text } of found) {
    const began = view.xOf(fault.began, width), from = Math.max(began, GUTTER), y = top + lane * LANE + 1;
    context.fillStyle = tinted(fault.colour, 0.3);
    context.fillRect(from, y, Math.max(right - from, 2), LANE - 2);
    context.fillStyle = colour(fault.colour);
    if (began >= GUTTER) context.fillRect(from, y, 2, LANE - 2);
    context.fillStyle = colour("ink");
    context.fillText(text, left + 6, y + LANE / 2 - 0.5);
  }
}

/** Shade the visible faults between `top` and `bottom`.
 * @param {CanvasRenderingContext2D} context @param {View} view @param {number} width @param {number} top
 * @param {number} bottom */
export function shadeFaults(context, view, width, top, bottom) {
  clipped(context, GUTTER, top, plotWidth(width), bottom - top, () => {
    for (const fault of faults) {
      if (fault.ended < view.from || fault.began > view.to) continue;
      const left = view.xOf(fault.began, width), right = Math.max(view.xOf(fault.ended, width), left + 1);
      context.fillStyle = tinted("muted", 0.09);
      context.fillRect(left, top, right - left, bottom - top);
    }
  });
}

/** Describe the faults that were active at `moment`. If none was, describe the previous and the next fault.
 * @param {number} moment */
export function faultsAround(moment) {
  const named = (/** @type {Fault} */ fault) => `fault ${nameOfFault(fault).replace(" ", " (")})`;
  const during = faultsDuring(moment, moment);
  if (during.length)
    return during.map((fault) => `${named(fault)} was active${fault.meaning && `: ${fault.meaning}`}`).join("; ");
  const before = faults.reduce((/** @type {Fault | null} */ last, fault) =>
    (fault.ended < moment && fault.ended > (last?.ended ?? -1) ? fault : last), null);
  const after = faults.reduce((/** @type {Fault | null} */ next, fault) =>
    (fault.began > moment && fault.began < (next?.began ?? Infinity) ? fault : next), null);
  return ["no fault was active", ...(before ? [`${named(before)} ended ${duration(moment - before.ended)} before`] : []),
    ...(after ? [`${named(after)} began ${duration(after.began - moment)} later`] : [])].join("; ");
}

/** Draw a vertical line at the selected moment, and a red one at the time of the anomaly.
 * @param {CanvasRenderingContext2D} context @param {View} view @param {number} width @param {number} top
 * @param {number} bottom @param {number} anomaly */
export function markMoment(context, view, width, top, bottom, anomaly = picked.anomaly) {
  const wrong = anomalies[anomaly]?.at ?? -1;
  for (const [at, shade] of /** @type {[number, string][]} */ ([[picked.moment ?? -1, "focus"], [wrong, "evidence"]])) {
    if (at < 0 || at < view.from || at > view.to || (shade === "focus" && at === wrong)) continue;
    context.fillStyle = colour(shade);
    context.fillRect(Math.round(view.xOf(at, width)) - 1, top, 2, bottom - top);
  }
}

export function start() {
  const plot = /** @type {HTMLElement} */ (document.getElementById("faults"));
  const { canvas, begin } = sharpCanvas(plot), view = overview;
  /** @type {Named[]} */
  let found = [];
  let height = 0;
  whenSeen(plot, () => {
    const width = plot.clientWidth, laid = named(begin(width, TOP + height + AXIS), view, width);
    found = laid.found;
    // The plot never shrinks; otherwise the page would jump while the reader pans or zooms.
    height = Math.max(height, laid.height);
    const bottom = TOP + height, context = begin(width, bottom + AXIS);
    view.drawTicks(context, width, TOP, bottom);
    context.textBaseline = "middle";
    context.textAlign = "right";
    if (faults.length) context.fillText("faults", GUTTER - 8, (TOP + bottom) / 2);
    clipped(context, GUTTER, 0, plotWidth(width), bottom, () => markMoment(context, view, width, TOP, bottom));
    drawFaults(context, view, width, TOP, found);
  });
  navigable(plot, view, {
    label: `${faults.length} faults over time`,
    hover: (event) => {
      const box = canvas.getBoundingClientRect(), x = event.clientX - box.left;
      const lane = Math.floor((event.clientY - box.top - TOP) / LANE);
      const under = found.filter((one) => one.lane === lane && one.left - 2 <= x).pop();
      if (!under) return null;
      const { fault } = under;
      return [[nameOfFault(fault), "title"], [fault.meaning, ""], [fault.detail, "dim"],
        [`${instant(fault.began)} for ${duration(fault.ended - fault.began)}`, "dim"]];
    },
    click: (event) => pickMoment(view.timeUnder(event, plot)),
  });
}
