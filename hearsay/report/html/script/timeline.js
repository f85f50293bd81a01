// The timeline of operations, one lane per client. For speed, it draws only visible bars and merges narrow ones.
//
// Operations are sorted by invocation, and `reach[i]` is the latest end among operations 0..i. Since `reach` never
// decreases, a binary search finds the first operation that may overlap the visible interval.

import {
  END, OUTCOMES, SHADES, anomalies, answerOf, callerOf, callOf, completedAt, explainedBy, faultsDuring, nameOfFault, nodeOf, ops, rowOf,
} from "./data.js";
import { isKept, isProof, keptMask, onPicked, overview, pickOp, picked } from "./chosen.js";
import { markMoment, shadeFaults } from "./faults.js";
import { cut, duration, instant } from "./format.js";
import { navigable } from "./navigation.js";
import { clipped, colour, invalidate, sharpCanvas, tinted, whenSeen } from "./paint.js";
import { GUTTER, RIGHT, plotWidth } from "./view.js";

/** @typedef {import("./tooltip.js").Line} Line */

const AXIS = 22, TOP = 6, LABELS_MAX = 120, NAME_MAX = 36, APART_MIN = 12, { count } = ops, view = overview;
/** An operation that matches the filters is at least this many pixels wide, at any zoom. */
const MATCH_MIN = 3;
const KINDS = 2 * OUTCOMES.length;
const lanes = ops.clients.length;
const rowHeight = Math.max(9, Math.min(24, Math.floor(520 / lanes)));
const bar = Math.max(4, rowHeight - 5), pad = (rowHeight - bar) / 2;
/** The most pixels of lanes shown at once, on screen and in print. `shift` is how far the lanes are scrolled. */
const HEIGHT_MAX = 620, PRINTED_MAX = 4000;
let bottom = TOP + Math.min(lanes * rowHeight, HEIGHT_MAX), shift = 0;
/** @param {number} lane */
const topOf = (lane) => TOP + lane * rowHeight - shift;
const ends = new Float64Array(count), reach = new Float64Array(count), isEvidence = new Uint8Array(count);

/** Fill `ends`, `reach` and `isEvidence`. The bar of an unanswered operation ends at its client's next call, or at the
 * end of the run. */
function prepare() {
  const rowTakenAt = new Float64Array(lanes).fill(END);
  for (let i = count - 1; i >= 0; i--) {
    const answered = completedAt(i);
    ends[i] = answered < 0 ? Math.max(rowTakenAt[ops.lane[i]], ops.invoked[i]) : answered;
    rowTakenAt[ops.lane[i]] = ops.invoked[i];
  }
  let latest = 0;
  for (let i = 0; i < count; i++) {
    reach[i] = latest = Math.max(latest, ends[i]);
    isEvidence[i] = ops.evidence.has(ops.index[i]) ? 1 : 0;
  }
}

/** Return the row of the first operation that ends at `time` or later. @param {number} time */
function firstReaching(time) {
  let low = 0, high = count;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (reach[middle] < time) low = middle + 1; else high = middle;
  }
  return low;
}

/** Rectangles of one colour. They are filled one by one, because a single path of thousands is far slower. */
class Batch {
  constructor() { this.sides = /** @type {number[]} */ ([]); }
  /** @param {number} x @param {number} y @param {number} width @param {number} height */
  add(x, y, width, height) { this.sides.push(x, y, width, height); }
  /** @param {CanvasRenderingContext2D} context @param {string} style */
  paint(context, style) {
    const { sides } = this;
    context.fillStyle = style;
    for (let i = 0; i < sides.length; i += 4) context.fillRect(sides[i], sides[i + 1], sides[i + 2], sides[i + 3]);
  }
}

/** @typedef {[row: number, left: number, y: number, right: number]} Box */

/** Lay out the visible bars. Return their rectangles by outcome (`batches`), the bars that need a frame (`marked`),
 * and the bars that have room for a label (`wide`). */
function layOut(/** @type {number} */ width) {
  const batches = [0, 1, 2].map(() => ({ in: new Batch(), out: new Batch(), edge: new Batch(), match: new Batch() }));
  const matchEnds = new Float64Array(lanes);
  // Each lane has six kinds of bars: three outcomes, which match the filters or do not. For each, `from` and `to` are the
  // edges of the bar that is still growing. If the kinds shared one, a filter for every other call would merge nothing.
  const from = new Float64Array(lanes * KINDS), to = new Float64Array(lanes * KINDS).fill(-Infinity);
  const scale = plotWidth(width) / view.span, origin = GUTTER - view.from * scale;
  /** @type {Box[]} */
  const marked = [];
  /** @type {Box[]} */
  const wide = [];
  const flush = (/** @type {number} */ slot) => {
    if (to[slot] === -Infinity) return;
    const kind = slot % KINDS, { in: inside, out } = batches[kind >> 1];
    (kind & 1 ? out : inside).add(from[slot], topOf((slot - kind) / KINDS) + pad, to[slot] - from[slot], bar);
  };
  const mask = keptMask(), last = view.to;
  const highest = Math.floor(shift / rowHeight), lowest = Math.floor((shift + bottom - TOP) / rowHeight);
  for (let i = firstReaching(view.from); i < count && ops.invoked[i] <= last; i++) {
    if (ends[i] < view.from) continue;
    const lane = ops.lane[i], outcome = ops.outcome[i];
    if (lane < highest || lane > lowest) continue;
    const left = ops.invoked[i] * scale + origin, right = Math.max(ends[i] * scale + origin, left + 1.5);
    const kind = outcome * 2 + (mask !== null && !mask[i] ? 1 : 0);
    const isMarked = i === picked.row || isEvidence[i] === 1;
    // Merge a narrow bar into the previous one if they look alike and touch. Wider bars end with a half-pixel gap.
    const slot = lane * KINDS + kind;
    if (left <= to[slot] + 0.5 && right - left < 3 && !isMarked) {
      if (right > to[slot]) to[slot] = right;
    } else {
      flush(slot);
      from[slot] = Math.max(left, Math.min(to[slot], right));
      to[slot] = right - left < 3 ? right : right - 0.5;
    }
    if (right - left > 3 && kind === 4) {
      const y = topOf(lane) + pad;
      batches[2].edge.add(left, y, Math.min(3, right - left), bar);
      batches[2].edge.add(left, y + bar - 1.5, right - left, 1.5);
    }
    const y = topOf(lane) + pad;
    // A narrow match would drown among its neighbours, so it gets a mark of its own, unless one is there already.
    if (mask?.[i] && right - left < 2 * MATCH_MIN && left >= matchEnds[lane]) {
      const length = Math.max(right - left, MATCH_MIN), begin = Math.min(left, width - RIGHT - length);
      batches[outcome].match.add(begin, y - 1, length, bar + 2);
      matchEnds[lane] = left + length - 1;
    }
    if (isMarked) marked.push([i, left, y, right]);
    if (right - left > 44 && rowHeight >= 13 && !(kind & 1) && !isProof(i)) wide.push([i, left, y, right]);
  }
  for (let slot = 0; slot < to.length; slot++) flush(slot);
  return { batches, marked, wide };
}

/** @param {CanvasRenderingContext2D} context @param {number} width */
function drawBars(context, width) {
  const { batches, marked, wide } = layOut(width);
  SHADES.forEach((name, outcome) => batches[outcome].out.paint(context, tinted(name, 0.15)));
  batches[0].in.paint(context, colour("ok"));
  batches[1].in.paint(context, colour("fail"));
  batches[2].in.paint(context, tinted("info", view.span > END / 2 ? 0.35 : 0.22));
  batches[2].edge.paint(context, colour("info"));
  SHADES.forEach((name, outcome) => batches[outcome].match.paint(context, colour(`${name}-match`)));
  context.font = `${Math.min(11.5, rowHeight * 0.56)}px ${colour("mono")}`;
  context.textBaseline = "middle";
  context.textAlign = "left";
  const letter = context.measureText("m").width;
  // Too many labels would clutter the plot and be slow to draw, so draw none in that case.
  for (const [i, left, y, right] of wide.length > LABELS_MAX ? [] : wide) {
    const begin = Math.max(left, GUTTER) + 5, room = Math.min(right, width - RIGHT) - begin - 4;
    const text = [`${callOf(i)} ${answerOf(i)}`, callOf(i)].find((option) => option.length * letter <= room);
    if (!text) continue;
    context.fillStyle = colour("ink");
    context.fillText(text, begin, y + bar / 2 + 0.5);
  }
  drawMarks(context, marked, width, letter);
}

/** Frame the selected operation and all evidence. The evidence of the selected anomaly is red and labelled; other
 * evidence gets a thin grey frame.
 * @param {CanvasRenderingContext2D} context @param {Box[]} marked @param {number} width @param {number} letter */
function drawMarks(context, marked, width, letter) {
  const { culprit = null, names = {} } = anomalies[picked.anomaly] ?? {};
  const isCulprit = (/** @type {number} */ row) => ops.index[row] === culprit;
  // The impossible answer is labelled first, so that no other label takes its space.
  const proofs = marked.filter(([row]) => isProof(row)).sort(([one], [other]) => Number(isCulprit(other)) - Number(isCulprit(one)));
  const taken = proofs.map(([, left, y, right]) => ({ from: left - 1, to: right + 1, y }));
  for (const [row, left, y, right] of marked) {
    const isRed = isProof(row), length = Math.max(right - left, 3);
    context.lineWidth = isRed || row === picked.row ? 2 : 1;
    context.strokeStyle = colour(isRed ? "evidence" : row === picked.row ? "focus" : "muted");
    if (isRed) {
      context.fillStyle = colour("paper");
      context.fillRect(left, y, length, bar);
      context.fillStyle = tinted("evidence", isCulprit(row) ? 1 : 0.2);
      context.fillRect(left, y, length, bar);
    }
    context.strokeRect(left - 1, y - 1, length + 2, bar + 2);
  }
  context.textAlign = "left";
  for (const [row, left, y, right] of rowHeight < 13 ? [] : proofs) {
    const begin = Math.max(left, GUTTER), room = (Math.min(right, width - RIGHT) - begin - 10) / letter;
    // A transaction of a cycle goes by its name, as in the explanation.
    const label = [names[ops.index[row]], nodeOf(row)].filter(Boolean).join(" at "), prefix = label && `${label}: `;
    const texts = [`${prefix}${callOf(row)} ${answerOf(row)}`, ...(isCulprit(row) ? [] : [`${prefix}${callOf(row)}`])];
    if (names[ops.index[row]]) texts.push(label);
    const inside = texts.find((text) => text.length <= room), isInside = inside !== undefined;
    const name = inside ?? (names[ops.index[row]] ? label : cut(texts[0], NAME_MAX)), needed = name.length * letter + 10;
    const x = isInside ? begin : [right + 3, left - 3 - needed].find((at) => at >= GUTTER && at + needed < width - RIGHT
      && !taken.some((other) => other.y === y && other.from < at + needed && at < other.to));
    if (x === undefined) continue;
    taken.push({ from: x, to: x + needed, y });
    context.fillStyle = tinted("paper", 0.9);
    if (!isInside) context.fillRect(x, y, needed, bar);
    context.fillStyle = colour(isInside && isCulprit(row) ? "paper" : "evidence");
    context.fillText(name, x + 5, y + bar / 2 + 0.5);
  }
}

/** Draw the linearization that leads up to the impossible answer, as a path through the operations. A tick marks
 * the earliest time at which each operation may have taken effect.
 * @param {CanvasRenderingContext2D} context @param {number} width */
function drawOrder(context, width) {
  const order = picked.row < 0 ? [] : explainedBy(picked.row)?.order ?? [];
  let at = 0;
  const points = order.map(rowOf).filter((row) => row >= 0).map((row) => {
    at = Math.max(at, ops.invoked[row]);
    return [view.xOf(at, width), topOf(ops.lane[row]) + pad];
  });
  // When zoomed far out, the path would be a tangle that hides the operations.
  if (points.length && points[points.length - 1][0] - points[0][0] < points.length * APART_MIN) return;
  context.fillStyle = context.strokeStyle = colour("ink");
  context.lineWidth = 1;
  context.beginPath();
  for (const [x, y] of points) context.lineTo(x, y + bar / 2);
  context.stroke();
  for (const [x, y] of points) context.fillRect(x - 1, y, 2, bar);
}

/** @param {CanvasRenderingContext2D} context */
function drawLabels(context) {
  context.font = `${Math.max(9, Math.min(11.5, rowHeight * 0.6))}px ${colour("sans")}`;
  context.fillStyle = colour("muted");
  context.textAlign = "right";
  context.textBaseline = "middle";
  // After a call without an answer, a new process takes over the row. Name those that are in view.
  const first = [...ops.clients], last = [...ops.clients];
  for (let row = 0; row < ops.count && ops.invoked[row] <= view.to; row++) {
    if (ops.invoked[row] <= view.from) first[ops.lane[row]] = ops.process[row];
    last[ops.lane[row]] = ops.process[row];
  }
  first.forEach((process, lane) => {
    if (topOf(lane + 1) < TOP || topOf(lane) > bottom - rowHeight / 2) return;
    const name = process === last[lane] ? `process ${process}` : `p${process} … p${last[lane]}`;
    context.fillText(name, GUTTER - 8, topOf(lane + 0.5));
  });
}

/** Describe an operation in a few lines of text. @param {number} row @returns {Line[]} */
export function described(row) {
  const begun = ops.invoked[row], ended = completedAt(row), during = faultsDuring(begun, ends[row]);
  const evidence = ops.evidence.has(ops.index[row]) ? " · evidence of a violation" : "";
  return [
    [`${callOf(row)}  ${answerOf(row)}`, "title"],
    [`#${ops.index[row]} · ${callerOf(row)} · ${OUTCOMES[ops.outcome[row]]}${evidence}`, ""],
    [ended < 0 ? `called at ${instant(begun)}, never answered: may take effect at any later time`
      : `${instant(begun)} to ${instant(ended)}, ${duration(ended - begun)}`, "dim"],
    .../** @type {Line[]} */ (during.length ? [[`during ${during.map(nameOfFault).join("; ")}`, "dim"]] : []),
  ];
}

/** Select the next or previous operation that passes the filters, in order of invocation. After the last one comes the
 * first. Without a selection, begin at the left edge of the view. @param {number} by 1 or -1 */
export function step(by) {
  const start = picked.row < 0 ? firstReaching(view.from) - Math.max(by, 0) : picked.row;
  for (let steps = 1; steps <= count; steps++) {
    const row = (start + by * steps + count) % count;
    if (isKept(row)) return pickOp(row);
  }
}

/** Select the same client's next or previous operation that passes the filters. @param {number} by */
function stepInLane(by) {
  const lane = ops.lane[picked.row];
  let row = picked.row;
  do row += by; while (row >= 0 && row < count && (ops.lane[row] !== lane || !isKept(row)));
  if (row >= 0 && row < count) pickOp(row);
}

/** Move the selection one lane up or down, to the operation that is nearest in time. @param {number} by */
function changeLane(by) {
  const time = ops.invoked[picked.row];
  for (let lane = ops.lane[picked.row] + by; lane >= 0 && lane < lanes; lane += by) {
    let best = -1;
    for (let i = 0; i < count; i++) {
      if (ops.lane[i] !== lane || !isKept(i)) continue;
      if (best < 0 || Math.abs(ops.invoked[i] - time) < Math.abs(ops.invoked[best] - time)) best = i;
      else if (ops.invoked[i] > time) break;
    }
    if (best >= 0) return pickOp(best);
  }
}

/** @param {KeyboardEvent} event */
function keyed(event) {
  if (picked.row < 0) {
    if (event.key === "ArrowDown" || event.key === "ArrowUp" || event.key === "Enter") { step(1); return true; }
    return false;
  }
  if (event.shiftKey) return false;
  switch (event.key) {
    case "ArrowLeft": stepInLane(-1); return true;
    case "ArrowRight": stepInLane(1); return true;
    case "ArrowUp": changeLane(-1); return true;
    case "ArrowDown": changeLane(1); return true;
    default: return false;
  }
}

export function start() {
  const plot = /** @type {HTMLElement} */ (document.getElementById("timeline"));
  prepare();
  const scroll = document.createElement("div");
  scroll.className = "scroll";
  plot.append(scroll);
  // The canvas is sticky and does not scroll. The empty element `behind` adds the height that the scroll bar needs.
  const { canvas, begin } = sharpCanvas(scroll), behind = document.createElement("div");
  behind.style.height = `${Math.max(0, lanes * rowHeight - HEIGHT_MAX)}px`;
  scroll.append(behind);
  scroll.style.maxHeight = `${TOP + HEIGHT_MAX + AXIS}px`;
  scroll.addEventListener("scroll", invalidate);
  onPicked(() => {
    if (picked.row < 0 || lanes * rowHeight <= HEIGHT_MAX) return;
    const top = ops.lane[picked.row] * rowHeight;
    if (top < scroll.scrollTop || top + rowHeight > scroll.scrollTop + HEIGHT_MAX) scroll.scrollTop = top - HEIGHT_MAX / 2;
  });
  whenSeen(plot, () => {
    const isPrinting = document.documentElement.classList.contains("printing");
    bottom = TOP + Math.min(lanes * rowHeight, isPrinting ? PRINTED_MAX : HEIGHT_MAX);
    shift = isPrinting ? 0 : scroll.scrollTop;
    const width = plot.clientWidth, context = begin(width, bottom + AXIS);
    context.fillStyle = colour("raised");
    clipped(context, GUTTER, TOP, plotWidth(width), bottom - TOP, () => {
      for (let lane = 0; lane < lanes; lane += 2) context.fillRect(GUTTER, topOf(lane), plotWidth(width), rowHeight);
    });
    view.drawTicks(context, width, TOP, bottom);
    shadeFaults(context, view, width, TOP, bottom);
    clipped(context, GUTTER, shift ? TOP : 0, plotWidth(width), shift ? bottom - TOP : bottom, () => {
      markMoment(context, view, width, TOP, bottom);
      drawBars(context, width);
      drawOrder(context, width);
    });
    drawLabels(context);
  });

  /** Return the row of the nearest operation within two pixels of the pointer, or -1. @param {PointerEvent} event */
  function at(event) {
    const box = canvas.getBoundingClientRect(), width = plot.clientWidth;
    const x = event.clientX - box.left, lane = Math.floor((event.clientY - box.top - TOP + shift) / rowHeight);
    if (event.clientY - box.top > bottom || lane < 0 || lane >= lanes || x < GUTTER) return -1;
    const time = view.timeAt(x, width), slack = view.timeAt(x + 2, width) - time;
    let found = -1, best = Infinity;
    for (let i = firstReaching(time - slack); i < count && ops.invoked[i] <= time + slack; i++) {
      if (ops.lane[i] !== lane || ends[i] < time - slack) continue;
      const off = Math.max(ops.invoked[i] - time, time - ends[i], 0);
      if (off <= best) [found, best] = [i, off];
    }
    return found;
  }
  navigable(plot, view, {
    label: `Timeline of ${count} operations by client`,
    hover: (event) => { const row = at(event); return row < 0 ? null : described(row); },
    click: (event) => {
      const row = at(event);
      pickOp(row, row < 0 ? view.timeUnder(event, plot) : null);
    },
    key: keyed,
  });
}
