// A strip of the whole run. A window on it marks the interval that the plots show, and can be moved and resized.

import { BEGIN, anomalies, faults, ops, series } from "./data.js";
import { keptMask, overview, picked } from "./chosen.js";
import { clipped, colour, sharpCanvas, tinted, whenSeen } from "./paint.js";
import { GUTTER, RIGHT, View, plotWidth } from "./view.js";

const HEIGHT = 34, FAULTS = 5, EDGE = 7, BELOW = 8, MATCH = 10;
const whole = new View(overview.whole.from, overview.whole.to, 1);

/** Draw the rate of ok operations over time. @param {CanvasRenderingContext2D} context @param {number} width */
function drawRate(context, width) {
  const [rates] = series.all.rates, top = calm(rates), room = HEIGHT - FAULTS - 4;
  context.fillStyle = tinted("ok", 0.55);
  rates.forEach((rate, i) => {
    const left = whole.xOf(BEGIN + i * series.width, width), right = whole.xOf(BEGIN + (i + 1) * series.width, width);
    const height = Math.min(rate / top, 1) * room;
    context.fillRect(left, HEIGHT - FAULTS - height, right - left + 0.3, height);
  });
}

/** The x positions of the operations that pass the filters. They are kept, since panning redraws the strip.
 * @type {{mask: Uint8Array | null, width: number, positions: number[]}} */
let matches = { mask: null, width: 0, positions: [] };

/** Mark the operations that pass the filters, so that those outside the window can be seen too.
 * @param {CanvasRenderingContext2D} context @param {number} width */
function drawMatches(context, width) {
  const mask = keptMask();
  if (mask !== matches.mask || width !== matches.width) {
    const positions = new Set();
    for (let row = 0; mask && row < ops.count; row++) if (mask[row]) positions.add(Math.round(whole.xOf(ops.invoked[row], width)));
    matches = { mask, width, positions: [...positions] };
  }
  context.fillStyle = colour("ok-match");
  for (const x of matches.positions) context.fillRect(x - 1, HEIGHT - FAULTS - MATCH, 2, MATCH);
}

/** Return the top of a scale for `values`: their maximum, or less if a few outliers would flatten all the others.
 * @param {number[]} values */
export function calm(values) {
  const sorted = [...values].sort((a, b) => a - b), most = sorted[sorted.length - 1] ?? 1;
  const usual = sorted[Math.floor(sorted.length * 0.95)] ?? most;
  return Math.max(usual > 0 && most > 2 * usual ? 1.4 * usual : most, 1e-9);
}

/** @param {CanvasRenderingContext2D} context @param {number} width */
function draw(context, width) {
  const bottom = HEIGHT - 1, [left, right] = [whole.xOf(overview.from, width), whole.xOf(overview.to, width)];
  context.fillStyle = colour("raised");
  context.fillRect(GUTTER, 0, plotWidth(width), HEIGHT);
  drawRate(context, width);
  for (const fault of faults) {
    const began = whole.xOf(fault.began, width);
    context.fillStyle = colour(fault.colour);
    context.fillRect(began, HEIGHT - FAULTS + 1, Math.max(whole.xOf(fault.ended, width) - began, 1), FAULTS - 1);
  }
  context.fillStyle = tinted("paper", 0.7);
  context.fillRect(GUTTER, 0, left - GUTTER, HEIGHT);
  context.fillRect(right, 0, width, HEIGHT);
  drawMatches(context, width);
  anomalies.forEach(({ at }, position) => {
    if (at < 0 || position === picked.anomaly) return;
    context.fillStyle = colour("muted");
    context.fillRect(whole.xOf(at, width) - 0.5, 0, 1, 12);
  });
  const at = anomalies[picked.anomaly]?.at ?? -1;
  context.fillStyle = colour("evidence");
  if (at >= 0) context.fillRect(whole.xOf(at, width) - 1, 0, 2.5, HEIGHT);
  context.strokeStyle = context.fillStyle = colour("focus");
  context.strokeRect(left + 0.5, 0.5, Math.max(right - left - 1, 2), bottom);
  for (const x of [left, right]) context.fillRect(x - 2, HEIGHT / 2 - 7, 4, 14);
}

export function start() {
  const plot = /** @type {HTMLElement} */ (document.getElementById("whole")), { begin } = sharpCanvas(plot);
  whenSeen(plot, () => {
    const width = plot.clientWidth, context = begin(width, HEIGHT + BELOW);
    clipped(context, GUTTER - 3, 0, plotWidth(width) + 6, HEIGHT, () => draw(context, width));
    context.fillStyle = colour("muted");
    context.font = `11px ${colour("sans")}`;
    context.textAlign = "right";
    context.textBaseline = "middle";
    context.fillText("whole run", GUTTER - 8, HEIGHT / 2, GUTTER - 8);
    if (overview.span >= whole.span * 0.999) return;
    // Join the window's edges to those of the plots below, to make clear that the plots show only the window.
    context.strokeStyle = colour("focus");
    context.beginPath();
    for (const [at, edge] of [[overview.from, GUTTER], [overview.to, width - RIGHT]]) {
      context.moveTo(whole.xOf(at, width), HEIGHT);
      context.lineTo(edge, HEIGHT + BELOW);
    }
    context.stroke();
  });
  /** The drag in progress. If it moves the window, `at` is where it began, and `from` and `to` are the window's edges
   * at that time. If it resizes the window or draws a new one, `at` is the edge that stays, and `from` and `to` are 0.
   * @type {{at: number, from: number, to: number} | null} */
  let held = null;
  plot.addEventListener("pointerdown", (event) => {
    const at = whole.timeUnder(event, plot), slack = whole.timeAt(EDGE, plot.clientWidth) - whole.timeAt(0, plot.clientWidth);
    const { from, to } = overview, isWhole = to - from >= whole.span * 0.999;
    if (Math.abs(at - from) < slack) held = { at: to, from: 0, to: 0 };
    else if (Math.abs(at - to) < slack) held = { at: from, from: 0, to: 0 };
    else held = from < at && at < to && !isWhole ? { at, from, to } : { at, from: 0, to: 0 };
    try { plot.setPointerCapture(event.pointerId); } catch { /* The pointer is gone already. */ }
  });
  plot.addEventListener("pointermove", (event) => {
    if (!held) return;
    const now = whole.timeUnder(event, plot), by = now - held.at;
    if (held.to) overview.show(held.from + by, held.to + by);
    else if (Math.abs(by) > whole.span / 200) overview.show(Math.min(now, held.at), Math.max(now, held.at));
  });
  const release = () => { held = null; };
  plot.addEventListener("pointerup", release);
  plot.addEventListener("pointercancel", release);
  plot.addEventListener("dblclick", () => overview.showAll());
}
