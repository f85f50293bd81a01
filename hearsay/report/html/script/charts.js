// Charts of latency, call rates and commit points over time, drawn by uPlot.
//
// uPlot's own zooming is off: the shared view `overview` sets the time axis of every chart.

import uPlot from "uplot";
import { rememberControl } from "./address.js";
import { BEGIN, END, OUTCOMES, SHADES, faultsDuring, continuations, lastBefore, nameOfFault, nodes, names, ops, series, unavailable } from "./data.js";
import { isKept, overview, pickMoment, pickOp } from "./chosen.js";
import { markMoment, shadeFaults } from "./faults.js";
import { chosenFunction, onFiltered } from "./filters.js";
import { duration, grouped, roundDuration, seconds } from "./format.js";
import { navigable } from "./navigation.js";
import { colour, nodeColour, tinted, whenSeen } from "./paint.js";
import { calm } from "./strip.js";
import { described as operation } from "./timeline.js";
import { GUTTER, RIGHT } from "./view.js";

/** @typedef {import("./tooltip.js").Line} Line */
/** @typedef {{left: number, top: number, right: number, bottom: number}} Box */
/** @typedef {{name: string, colour: string, dash?: number[], width?: number, fill?: boolean}} Series */
/** @typedef {(number | null)[]} Values */
/** @typedef {(context: CanvasRenderingContext2D, plot: uPlot, box: Box) => void} Paint */

const AXIS = 26, view = overview;
const FUNCTION_COLOURS = ["node-0", "node-1", "node-2", "node-3", "node-4", "node-5"];
const steppedAfter = /** @type {any} */ (uPlot.paths).stepped({ align: 1 });
const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Return the indices of the values that lie between two gaps. They get a dot, since no line shows them.
 * @param {uPlot} plot @param {number} at */
function lonely(plot, at) {
  const values = /** @type {Values} */ (plot.data[at]), found = [];
  const missing = (/** @type {number} */ i) => values[i] === null || values[i] === undefined;
  for (let i = 0; i < values.length; i++) if (!missing(i) && missing(i - 1) && missing(i + 1)) found.push(i);
  return found;
}

/** Run `paint` with coordinates in CSS pixels; uPlot's canvas uses device pixels.
 * @param {uPlot} plot @param {(context: CanvasRenderingContext2D, box: Box) => void} paint */
function onPixels(plot, paint) {
  const ratio = uPlot.pxRatio, { ctx, bbox } = plot;
  ctx.save();
  ctx.setTransform(ratio, 0, 0, ratio, 0, 0);
  paint(ctx, { left: bbox.left / ratio, top: bbox.top / ratio,
    right: (bbox.left + bbox.width) / ratio, bottom: (bbox.top + bbox.height) / ratio });
  ctx.restore();
}

/** Fill in a chart's legend. @param {string} id @param {[string, string][]} parts Names and colours */
function key(id, parts) {
  byId(id).replaceChildren(...parts.map(([name, shade]) => {
    // A colour and its name share one element, so that the line never breaks between them.
    const both = document.createElement("span"), mark = document.createElement("i");
    mark.style.background = `var(--${shade})`;
    both.append(mark, name);
    return both;
  }));
}

/** @param {ArrayLike<number>} instants @param {number} time */
function nearest(instants, time) {
  const at = lastBefore(instants, time);
  if (at < 0) return instants.length ? 0 : -1;
  return at + 1 < instants.length && instants[at + 1] - time < time - instants[at] ? at + 1 : at;
}

/**
 * @typedef {{label: string, height: number, instants: number[], values: Values[], lines: Series[], scale: object,
 *   format: (value: number, short: boolean) => string, under?: Paint, over?: Paint, stepped?: boolean,
 *   splits?: () => number[], callAt?: (plot: uPlot, event: PointerEvent) => number}} Chart `values`: one array for
 *   each line; `callAt`: the row of the operation under the pointer, or -1
 */
/** @type {Map<string, {plot: HTMLElement, host: HTMLElement, chart: Chart, drawn: uPlot}>} */
const charts = new Map();
/** The plots that have been near the screen. uPlot draws each chart at once, but 100,000 dots far below would delay the page. */
const seen = new Set();

/** Draw a chart in the element `id`, replacing any earlier one. @param {string} id @param {Chart} chart */
function show(id, chart) {
  const known = charts.get(id);
  if (known) {
    known.drawn.destroy();
    known.chart = chart;
    known.drawn = draw(known.plot, known.host, chart);
    return;
  }
  const plot = byId(id), host = document.createElement("div");
  plot.append(host);
  const shown = { plot, host, chart, drawn: draw(plot, host, chart) };
  charts.set(id, shown);
  whenSeen(plot, () => {
    const { drawn } = shown;
    seen.add(plot);
    if (drawn.width !== plot.clientWidth) drawn.setSize({ width: plot.clientWidth, height: shown.chart.height });
    drawn.batch(() => {
      drawn.setScale("x", { min: view.from, max: view.to });
      drawn.redraw(false, true);
    });
  }, { hasSize: true });
  const callAt = (/** @type {PointerEvent} */ event) => shown.chart.callAt?.(shown.drawn, event) ?? -1;
  navigable(plot, view, {
    label: chart.label,
    hover: (event) => {
      const row = callAt(event);
      return row < 0 ? described(shown.chart, view.timeUnder(event, plot)) : operation(row);
    },
    click: (event) => {
      const row = callAt(event);
      if (row < 0) pickMoment(view.timeUnder(event, plot)); else pickOp(row);
    },
  });
}

/** Return the tooltip for `time`: the value of each line, and the active faults.
 * @param {Chart} chart @param {number} time @returns {Line[] | null} */
function described({ instants, values, lines, format, stepped }, time) {
  const at = stepped ? lastBefore(instants, time) : nearest(instants, time);
  if (time < view.from || time > view.to || at < 0) return null;
  const readings = lines.flatMap((one, i) => {
    const value = values[i][at];
    return value === null || value === undefined ? [] : [/** @type {Line} */ ([`${one.name}  ${format(value, false)}`, ""])];
  });
  const during = faultsDuring(time, time).map((fault) => /** @type {Line} */ ([nameOfFault(fault), "dim"]));
  return [[seconds(time, view.span / 1000), "title"], ...readings, ...during];
}

/** @param {HTMLElement} plot @param {HTMLElement} host @param {Chart} chart */
function draw(plot, host, { height, instants, values, lines, scale, format, under, over, stepped, splits }) {
  const axis = {
    stroke: () => colour("muted"), grid: { stroke: () => colour("grid"), width: 1 }, ticks: { show: false },
    font: "11px system-ui, sans-serif",
  };
  const options = {
    width: plot.clientWidth, height, padding: [8, RIGHT, 0, 0], legend: { show: false },
    cursor: { drag: { x: false, y: false }, x: false, y: false, points: { size: 7 }, bind: { dblclick: () => null } },
    scales: { x: { time: false, auto: false, min: view.from, max: view.to }, y: scale },
    axes: [
      { ...axis, size: AXIS, gap: 4,
        splits: () => view.ticks(plot.clientWidth).found,
        values: (/** @type {uPlot} */ _, /** @type {number[]} */ at) => {
          const { step } = view.ticks(plot.clientWidth);
          return at.map((time) => seconds(time, step));
        } },
      { ...axis, size: GUTTER, gap: 8, splits,
        values: (/** @type {uPlot} */ _, /** @type {Values} */ at) => at.map((v) => (v === null ? null : format(v, true))) },
    ],
    series: [{}, ...lines.map((one) => ({
      label: one.name, stroke: () => colour(one.colour), width: one.width ?? 1.6, dash: one.dash,
      points: { show: !stepped, size: 4, filter: lonely },
      fill: one.fill ? () => tinted(one.colour, 0.14) : undefined, paths: stepped ? steppedAfter : undefined,
      spanGaps: false,
    }))],
    hooks: {
      drawClear: [(/** @type {uPlot} */ u) => onPixels(u, (context, box) => {
        shadeFaults(context, view, plot.clientWidth, box.top, box.bottom);
        if (seen.has(plot)) under?.(context, u, box);
      })],
      draw: [(/** @type {uPlot} */ u) => onPixels(u, (context, box) => {
        over?.(context, u, box);
        markMoment(context, view, plot.clientWidth, box.top, box.bottom);
      })],
    },
  };
  return new uPlot(/** @type {any} */ (options), /** @type {any} */ ([instants, ...values]), host);
}

/** Return the quantiles and rates of the named function, or of all calls if no function has that name.
 * @param {string | null} name */
const seriesOf = (name) => series.functions.find((one) => one.name === name) ?? series.all;

function startLatency() {
  if (!document.getElementById("latency")) return;
  const { width } = series, { quantiles, rates } = seriesOf(chosenFunction());
  const instants = rates[0].map((_, i) => BEGIN + (i + 0.5) * width);
  let least = Infinity, most = 0;
  for (const took of ops.took) if (took >= 0) { least = Math.min(least, took); most = Math.max(most, took); }
  least = Math.max(least, 1);
  const range = [least * 0.7, Math.max(most, least) * 1.5], marks = /** @type {number[]} */ ([]);
  for (let decade = 10 ** Math.floor(Math.log10(range[0])); decade <= range[1]; decade *= 10)
    for (const at of range[1] > range[0] * 100 ? [decade] : [decade, 2 * decade, 5 * decade])
      if (at >= range[0] && at <= range[1]) marks.push(at);
  show("latency", {
    label: "Latency over time, logarithmic", height: 270, instants, values: quantiles.slice(0, 3),
    lines: [["median", "p50"], ["95 %", "p95"], ["99 %", "p99"]].map(([name, shade]) => ({ name, colour: shade, width: 2 })),
    splits: () => marks, scale: { distr: 3, log: 10, range: () => range },
    format: (value, short) => (short ? roundDuration(value) : duration(value)), under: scatter, callAt: dotAt,
  });
  key("latency-key", [["median", "p50"], ["95 %", "p95"], ["99 %", "p99"], ["a call that ended ok", "ok"],
    ["that failed", "fail"], ["unknown (at the top)", "info"]]);
}

/** Return a function that gives the position of a call's dot in CSS pixels, or null if the dot is not visible.
 * @param {uPlot} plot @param {Box} box */
function dots(plot, box) {
  const [low, high] = [plot.scales.y.min, plot.scales.y.max].map((end) => Math.log(/** @type {number} */ (end)));
  const across = (box.right - box.left) / view.span, up = (box.bottom - box.top) / (high - low);
  return (/** @type {number} */ row) => {
    const isOpen = ops.outcome[row] === 2, at = isOpen ? ops.invoked[row] : ops.invoked[row] + ops.took[row];
    if (!isKept(row) || at < view.from || at > view.to) return null;
    const height = (Math.log(Math.max(ops.took[row], 1)) - low) * up;
    return { x: box.left + (at - view.from) * across, y: isOpen ? box.top : box.bottom - Math.max(0, height) };
  };
}

/** Return the row of the call whose dot is under the pointer, or -1.
 * @param {uPlot} plot @param {PointerEvent} event */
function dotAt(plot, event) {
  const area = plot.root.getBoundingClientRect(), x = event.clientX - area.left, y = event.clientY - area.top;
  let found = -1, best = 6;
  onPixels(plot, (_, box) => {
    const dotOf = dots(plot, box);
    eachVisible((row) => {
      const dot = dotOf(row), off = dot ? Math.hypot(dot.x - x, dot.y - y) : Infinity;
      if (off < best) [found, best] = [row, off];
    });
  });
  return found;
}

/** @param {(row: number) => void} visit */
function eachVisible(visit) {
  for (let i = Math.max(0, lastBefore(ops.invoked, view.from - longest)); i < ops.count && ops.invoked[i] <= view.to; i++) visit(i);
}

/** Draw a dot for each call, unless a dot with the same or a worse outcome already covers that spot.
 * Indeterminate calls are drawn at the top edge, at the time of their invocation.
 * @type {Paint} */
function scatter(context, plot, box) {
  const visible = ops.count * view.span / (END - BEGIN);
  const size = visible > 20000 ? 2 : visible > 2000 ? 2.5 : visible > 200 ? 4 : 5;
  const columns = Math.ceil((box.right - box.left) / size) + 1, tall = Math.ceil((box.bottom - box.top) / size) + 1;
  const styles = [tinted("ok", visible > 2000 ? 0.6 : 0.95), tinted("fail", 0.9), tinted("info", 0.9)];
  const taken = new Uint8Array(columns * tall), sides = styles.map(() => /** @type {number[]} */ ([]));
  const dotOf = dots(plot, box);
  eachVisible((row) => {
    const dot = dotOf(row), outcome = ops.outcome[row];
    if (!dot) return;
    const cell = Math.floor((dot.y - box.top) / size) * columns + Math.floor((dot.x - box.left) / size);
    if (taken[cell] > outcome) return;
    taken[cell] = outcome + 1;
    sides[outcome].push(dot.x - size / 2, dot.y - size / 2, size, outcome === 2 ? 9 : size);
  });
  sides.forEach((side, outcome) => {
    context.fillStyle = styles[outcome];
    for (let i = 0; i < side.length; i += 4) context.fillRect(side[i], side[i + 1], side[i + 2], side[i + 3]);
  });
}
let longest = 0;
for (const took of ops.took) longest = Math.max(longest, took);

/** @param {number} value */
const perSecond = (value) => `${value >= 100 ? grouped(Math.round(value)) : Math.round(value * 10) / 10}/s`;
const rateSplit = /** @type {HTMLSelectElement} */ (byId("rate-split"));

function startRate() {
  const { width, functions } = series, { rates } = seriesOf(chosenFunction());
  const total = (/** @type {number[][]} */ of) => of[0].map((_, i) => of.reduce((sum, rate) => sum + rate[i], 0));
  const splitByFunction = rateSplit.value === "call";
  const lines = splitByFunction
    ? functions.map((one, i) => ({ name: one.name, colour: FUNCTION_COLOURS[i % FUNCTION_COLOURS.length], width: 2 }))
    : OUTCOMES.map((name, i) => ({ name, colour: SHADES[i], width: i ? 2 : 1.6, fill: i === 0 }));
  const drawn = splitByFunction ? functions.map((one) => total(one.rates)) : rates;
  const instants = [...drawn[0].map((_, i) => BEGIN + i * width), END];
  const top = () => 1.08 * Math.max(1, ...drawn.map((rate) => calm(inSight(instants, rate))));
  show("rate", {
    label: "Calls ended per second", height: 190, stepped: true, lines,
    instants, values: drawn.map((rate) => [...rate, rate[rate.length - 1]]),
    scale: { range: () => [0, top()] }, format: perSecond,
    over: (context, plot, box) => {
      tellPeaks(context, plot, box, instants, drawn, top());
      context.fillStyle = colour("ink");
      for (const [began, ended] of unavailable) {
        const left = Math.max(view.xOf(began, plot.width), box.left);
        const right = Math.min(view.xOf(ended, plot.width), box.right);
        if (right > left) context.fillRect(left, box.bottom - 4, right - left, 4);
      }
    },
  });
  key("rate-key", [...lines.map((one) => /** @type {[string, string]} */ ([one.name, one.colour])),
    .../** @type {[string, string][]} */ (unavailable.length ? [["no answers", "ink"]] : [])]);
}

/** Return the values that a step function takes in the visible interval.
 * @template T @param {number[]} instants @param {T[]} values */
const inSight = (instants, values) =>
  values.slice(Math.max(0, lastBefore(instants, view.from)), lastBefore(instants, view.to) + 1);

/** Label the peaks that are cut off at the top of the chart with their rates.
 * @param {CanvasRenderingContext2D} context @param {uPlot} plot @param {Box} box @param {number[]} instants
 * @param {number[][]} rates @param {number} top */
function tellPeaks(context, plot, box, instants, rates, top) {
  context.font = `11px ${colour("sans")}`;
  context.fillStyle = colour("ink");
  context.textBaseline = "top";
  context.textAlign = "right";
  let free = 0;
  rates[0].forEach((_, i) => {
    const rate = Math.max(...rates.map((each) => each[i])), x = view.xOf(instants[i], plot.width) - 4;
    if (rate <= top || x < Math.max(free, box.left) + 50 || x > box.right) return;
    context.fillText(`${perSecond(rate)} ↗`, x, box.top + 2);
    free = x;
  });
}

function startCommits() {
  const instants = [...new Set([...nodes.flatMap((node) => [...node.commits.at]), END])].sort((a, b) => a - b);
  const values = nodes.map((node) => {
    const { at, value } = node.commits;
    let position = -1;
    return instants.map((time) => {
      while (position + 1 < at.length && at[position + 1] <= time) position++;
      return position < 0 ? null : value[position];
    });
  });
  const range = () => {
    const seen = values.flatMap((one) => inSight(instants, one)).filter((value) => value !== null);
    const [least, most] = seen.reduce(([low, high], value) => [Math.min(low, value), Math.max(high, value)], [Infinity, 0]);
    const margin = Math.max((most - least) * 0.08, 1);
    return seen.length ? [Math.max(least - margin, 0), most + margin] : [0, 1];
  };
  const lines = nodes.map(({ name }, i) => ({
    name, colour: nodeColour(names.indexOf(name)), dash: i ? [8, 3 + 2 * i] : undefined,
  }));
  show("commits", {
    label: "Number of committed entries that each node knows", height: 190, instants, values, stepped: true, lines,
    scale: { range }, format: (value) => grouped(Math.round(value)),
  });
  key("commits-key", lines.map((one) => [one.name, one.colour]));
}

function startContinuations() {
  const { points, interval } = continuations, shares = points.map((point) => point.failed / point.decided);
  show("continuations", {
    label: "Share of failing continuations, by the time at which they branch off", height: 150,
    instants: points.map((point) => point.at), values: [shares], lines: [{ name: "failing", colour: "evidence", width: 1 }],
    scale: { range: () => [-0.1, 1.1] }, splits: () => [0, 0.5, 1], format: (share) => `${Math.round(100 * share)} %`,
    under: (context, plot, box) => {
      const xOf = (/** @type {number} */ time) => view.xOf(time, plot.width), height = box.bottom - box.top;
      context.beginPath();
      context.rect(box.left, box.top, box.right - box.left, height);
      context.clip();
      context.fillStyle = tinted("focus", 0.3);
      if (interval) context.fillRect(xOf(interval[0]), box.top, Math.max(2, xOf(interval[1]) - xOf(interval[0])), height);
      context.fillStyle = colour("evidence");
      points.forEach(({ at, decided }, i) => {
        context.beginPath();
        context.arc(xOf(at), box.top + plot.valToPos(shares[i], "y"), 2.2 * Math.sqrt(decided), 0, 2 * Math.PI);
        context.fill();
      });
    },
  });
  if (interval) key("continuations-key", [["the failure became nearly certain", "focus"]]);
}

export function start() {
  if (document.getElementById("continuations")) startContinuations();
  if (document.getElementById("commits")) startCommits();
  if (!document.getElementById("rate")) return;
  startLatency();
  startRate();
  rememberControl("rate-by", rateSplit, startRate);
  let drawnFunction = chosenFunction();
  onFiltered(() => {
    if (drawnFunction === chosenFunction()) return;
    drawnFunction = chosenFunction();
    startLatency();
    startRate();
  });
}
