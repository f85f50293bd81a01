// Draw a space-time diagram (Lamport 1978): the messages between clients and nodes in a short interval.
// picture.js makes the one beside the diagnosis, and messages.js the one among the plots.

import {
  CAUSE, SHADES, anomalies, answerOf, callerOf, callOf, completedAt, lastBefore, messages, names, nodeOf, nodes, ops,
} from "./data.js";
import { isProof, picked, pickOp, pickMoment } from "./chosen.js";
import { BAND, drawTimeline, rowLabel } from "./cluster.js";
import { drawFaults, markMoment, named, shadeFaults } from "./faults.js";
import { cut, duration, instant, seconds } from "./format.js";
import { navigable } from "./navigation.js";
import { clipped, colour, nodeColour, sharpCanvas, tinted, whenSeen } from "./paint.js";
import { GUTTER, RIGHT, plotWidth } from "./view.js";

/** @typedef {import("./view.js").View} View */
/** @typedef {import("./tooltip.js").Line} Line */

const BAR = 17, TOP = 4, AXIS = 22, LABEL_MAX = 40;
export const ARROWS_MAX = 3000;
/** The most characters in the label of a message. */
const TOLD_LENGTH = 46;
/** The distance between nodes in pixels: ROW without labels on the messages, TOLD_ROW with them. */
const ROW = 66, TOLD_ROW = 80;
/** Many nodes move closer together to fit into HEIGHT pixels, but no closer than ROW_MIN. */
const HEIGHT = 640, ROW_MIN = BAND + 10;
/** At most this many other parties, such as services, get a line below the nodes. */
const SERVICES_MAX = 6;
export const clients = names.indexOf("clients");
const services = [...new Set([...messages.source, ...messages.target])].map((name) => names[name])
  .filter((name) => name !== "clients" && !nodes.some((node) => node.name === name)).sort().slice(0, SERVICES_MAX);
export const parties = [...nodes.map((node) => node.name), ...services];
const rows = new Map(parties.map((name, row) => [names.indexOf(name), row]));
/** The types of messages, without the "_ok" that marks a reply. */
const requests = [...new Set(messages.kinds.map((kind) => kind.replace(/_ok$/, "")))];
let longest = 0;
for (const took of messages.took) longest = Math.max(longest, took);

/** Return the first `most` of the operations `wanted` that overlap the view, as sorted rows.
 * @param {View} view @param {number[]} wanted @param {number} most */
export const seenOf = (view, wanted, most) => [...new Set(wanted)].filter((row) => {
  if (row < 0) return false;
  const ended = completedAt(row) < 0 ? view.to : completedAt(row);
  return ops.invoked[row] <= view.to && ended >= view.from;
}).slice(0, most).sort((one, other) => one - other);

/** The positions in a diagram. From top to bottom, it shows the faults, the operations (`rows`), one line for all
 * clients (which may be left out), a bar for each node, and a line for each service.
 * `anomaly` is the anomaly whose evidence is drawn in red, as are the messages in `step`.
 * @typedef {{view: View, width: number, anomaly: number, step: number[], rows: number[], rowsAt: number, clientsAt: number,
 *   nodesAt: number, apart: number}} Layout */

/** @param {Layout} layout @param {number} name The index in `names` of a node, or `clients` */
function yOf({ clientsAt, nodesAt, apart }, name) {
  if (name === clients) return clientsAt;
  const row = rows.get(name);
  return row === undefined ? null : nodesAt + row * apart;
}

/** Return the messages that overlap the view and pass `isWanted`, up to ARROWS_MAX of them.
 * @param {View} view @param {(i: number) => boolean} isWanted */
export function overlapping(view, isWanted) {
  const found = [];
  for (let i = Math.max(0, lastBefore(messages.departed, view.from - longest)); i < messages.departed.length; i++) {
    if (messages.departed[i] > view.to || found.length >= ARROWS_MAX) break;
    if (messages.departed[i] + Math.max(messages.took[i], 0) >= view.from && isWanted(i)) found.push(i);
  }
  return found;
}

/** Return whether message `i` is a request or a reply of an operation. @param {number} i @param {number} row */
export const isOf = (i, row) => messages.op[i] === ops.index[row];

/** Return the end points of a message's arrow. If no arrival is known, the arrow stops about halfway.
 * @param {number} i @param {Layout} layout */
function lineOf(i, layout) {
  const { view, width } = layout, from = yOf(layout, messages.source[i]), to = yOf(layout, messages.target[i]);
  if (from === null || to === null) return null;
  // An arrow begins and ends at the edges of the nodes' bars, so that it does not cover them, unless bars nearly touch.
  const edge = layout.apart < 2 * BAND ? 0 : Math.sign(to - from) * BAND / 2;
  const hasBar = (/** @type {number} */ name) => (rows.get(name) ?? Infinity) < nodes.length;
  const y1 = hasBar(messages.source[i]) ? from + edge : from, y2 = hasBar(messages.target[i]) ? to - edge : to;
  const x1 = view.xOf(messages.departed[i], width), arrived = messages.departed[i] + messages.took[i];
  if (messages.took[i] >= 0) return { x1, y1, x2: view.xOf(arrived, width), y2, arrived: true };
  return { x1, y1, x2: x1 + 14, y2: y1 + (y2 - y1) * 0.45, arrived: false };
}

/** Draw the messages `found`, with thicker arrows for those that belong to the layout's operations.
 * @param {CanvasRenderingContext2D} context @param {Layout} layout @param {number[]} found */
function drawArrows(context, layout, found) {
  for (const i of found) {
    const line = lineOf(i, layout);
    if (!line) continue;
    const { x1, y1, x2, y2, arrived } = line;
    context.lineWidth = layout.step.includes(i) || layout.rows.some((row) => isOf(i, row)) ? 2.5 : found.length > 400 ? 0.8 : 1.2;
    context.strokeStyle = context.fillStyle = shadeOf(i, layout);
    context.setLineDash(arrived ? [] : [3, 3]);
    context.beginPath();
    context.moveTo(x1, y1);
    context.lineTo(x2, y2);
    context.stroke();
    context.setLineDash([]);
    if (arrived) head(context, x1, y1, x2, y2);
    else cross(context, x2, y2);
  }
}

/** Return the colour of a kind of messages. @param {string} kind */
export function colourOf(kind) {
  if (messages.isRaft) return colour(`message-${kind}`);
  const request = kind.replace(/_ok$/, "");
  return tinted(nodeColour(requests.indexOf(request)), request === kind ? 1 : 0.45);
}

/** @param {number} i @param {Layout} layout */
function shadeOf(i, layout) {
  if (layout.step.includes(i)) return colour("evidence");
  const own = layout.rows.find((row) => isOf(i, row));
  return own === undefined ? colourOf(messages.kinds[messages.kind[i]]) : colour(isProof(own, layout.anomaly) ? "evidence" : "focus");
}

/** Return whether an arrow passes through a label.
 * @param {{x1: number, y1: number, x2: number, y2: number}} line
 * @param {number} left @param {number} length @param {number} y */
function crosses({ x1, y1, x2, y2 }, left, length, y) {
  const share = (y - y1) / (y2 - y1), x = x1 + (x2 - x1) * share;
  return share >= 0 && share <= 1 && left < x && x < left + length;
}

/** Label each arrow with the text of its message. A label may cover one arrow, but no other label, no node's bar and
 * not the line that marks the violation. If there is no such place, the label is left out, unless the message is
 * part of the step that the diagnosis tells.
 * @param {CanvasRenderingContext2D} context @param {Layout} layout @param {number[]} found */
function nameArrows(context, layout, found) {
  const { view, width } = layout, wrong = view.xOf(anomalies[CAUSE].at, width);
  const taken = nodes.map((node) => ({ left: 0, right: width, y: yOf(layout, names.indexOf(node.name)) ?? 0, high: BAND / 2 + 6 }));
  taken.push({ left: wrong - 2, right: wrong + 2, y: 0, high: Infinity });
  const lines = found.flatMap((i) => lineOf(i, layout) ?? []);
  context.font = `11px ${colour("sans")}`;
  context.textBaseline = "middle";
  context.textAlign = "left";
  for (const i of found) {
    const line = lineOf(i, layout), text = cut(messages.texts[messages.text[i]], TOLD_LENGTH);
    if (!line) continue;
    const length = context.measureText(text).width + 6, wide = line.x2 - line.x1 || 1, high = line.y2 - line.y1;
    // The visible part of the arrow, as fractions of its length.
    const [first, last] = [GUTTER, width - RIGHT].map((x) => Math.min(Math.max((x - line.x1) / wide, 0), 1)).sort((one, other) => one - other);
    const places = [0.5, 0.3, 0.7, 0.15, 0.85].map((share) => first + (last - first) * share)
      .flatMap((share) => [4, -4 - length].map((off) => ({ left: line.x1 + wide * share + off, y: line.y1 + high * share })));
    const free = places
      .filter(({ left, y }) => left >= GUTTER && left + length <= width - RIGHT
        && !taken.some((one) => Math.abs(one.y - y) < one.high && one.left < left + length && left < one.right))
      .map((position) => ({ ...position, hidden: lines.filter((one) => crosses(one, position.left, length, position.y)).length }))
      .filter(({ hidden }) => hidden <= 1).sort((one, other) => one.hidden - other.hidden)[0];
    // The step's label may cover arrows and the line, so it only has to avoid other labels and the nodes' bars.
    const forced = () => places.map(({ left, y }) => ({ left: Math.max(GUTTER, Math.min(left, width - RIGHT - length)), y }))
      .find(({ left, y }) => !taken.some((one) => one.high < Infinity && Math.abs(one.y - y) < one.high && one.left < left + length && left < one.right));
    const place = free ?? (layout.step.includes(i) ? forced() ?? { left: GUTTER, y: (line.y1 + line.y2) / 2 } : null);
    if (!place) continue;
    const { left, y } = place;
    taken.push({ left, right: left + length, y, high: 13 });
    context.fillStyle = colour("paper");
    context.fillRect(left, y - 7, length, 14);
    context.fillStyle = shadeOf(i, layout);
    context.fillText(text, left + 3, y);
  }
}

/** Write the time of the diagnosed anomaly on the axis, and put a dot on each node involved.
 * @param {CanvasRenderingContext2D} context @param {Layout} layout @param {number} bottom */
function nameMoment(context, layout, bottom) {
  const { at, nodes: concerned } = anomalies[CAUSE], x = layout.view.xOf(at, layout.width), text = seconds(at, 1e6);
  context.font = `600 12px ${colour("sans")}`;
  context.textAlign = "center";
  context.textBaseline = "top";
  context.fillStyle = colour("evidence");
  context.fillText(text, Math.min(x, layout.width - context.measureText(text).width / 2), bottom + 4);
  for (const name of concerned) {
    const y = yOf(layout, names.indexOf(name));
    if (y === null) continue;
    context.beginPath();
    context.arc(x, y - BAND / 2, 5, 0, 7);
    context.fill();
  }
}

/** @param {CanvasRenderingContext2D} context @param {number} x1 @param {number} y1 @param {number} x2 @param {number} y2 */
function head(context, x1, y1, x2, y2) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  context.beginPath();
  context.moveTo(x2, y2);
  context.lineTo(x2 - 8 * Math.cos(angle - 0.35), y2 - 8 * Math.sin(angle - 0.35));
  context.lineTo(x2 - 8 * Math.cos(angle + 0.35), y2 - 8 * Math.sin(angle + 0.35));
  context.fill();
}
/** @param {CanvasRenderingContext2D} context @param {number} x @param {number} y */
function cross(context, x, y) {
  context.beginPath();
  context.moveTo(x - 4, y - 4);
  context.lineTo(x + 4, y + 4);
  context.moveTo(x + 4, y - 4);
  context.lineTo(x - 4, y + 4);
  context.stroke();
}

/** @param {CanvasRenderingContext2D} context @param {Layout} layout */
function drawOps(context, { view, width, anomaly, rows: bars, rowsAt }) {
  context.font = `11px ${colour("mono")}`;
  context.textBaseline = "middle";
  context.textAlign = "left";
  bars.forEach((row, position) => {
    const y = rowsAt + position * (BAR + 4), ended = completedAt(row);
    const left = view.xOf(ops.invoked[row], width);
    const right = Math.max(ended < 0 ? width : view.xOf(ended, width), left + 3);
    const shade = isProof(row, anomaly) ? "evidence" : SHADES[ops.outcome[row]];
    context.fillStyle = colour("paper");
    context.fillRect(left, y, right - left, BAR);
    context.fillStyle = tinted(shade, ops.index[row] === anomalies[anomaly]?.culprit ? 0.6 : 0.2);
    context.fillRect(left, y, right - left, BAR);
    context.strokeStyle = colour(row === picked.row && !isProof(row, anomaly) ? "focus" : shade);
    context.lineWidth = 1.5;
    context.strokeRect(left, y, right - left, BAR);
    const name = anomalies[anomaly]?.names[ops.index[row]] ?? `#${ops.index[row]}`;
    const caption = cut(`${callOf(row)} ${answerOf(row)}`, LABEL_MAX);
    const begin = Math.max(left, GUTTER), end = Math.min(right, width - RIGHT);
    // Use the longest text that fits inside the bar, to its right or to its left.
    for (const text of [`${name} ${callerOf(row)}: ${caption}`, `${name}${nodeOf(row) && ` at ${nodeOf(row)}`}: ${caption}`, `${name} ${caption}`, name]) {
      const length = context.measureText(text).width + 8;
      const x = end - begin > length ? begin : end + length < width - RIGHT ? end : begin - length;
      if (x < GUTTER) continue;
      context.fillStyle = colour("paper");
      if (x !== begin) context.fillRect(x + 2, y + 1, length - 3, BAR - 2);
      context.fillStyle = colour("ink");
      context.fillText(text, x + 5, y + BAR / 2 + 0.5);
      break;
    }
  });
}

/** Set up a space-time diagram that shows the interval of `view`. `choose` picks the messages to draw.
 * @param {HTMLElement} plot @param {View} view
 * @param {{label: string, step?: number[], bars: () => number[], choose: (bars: number[]) => number[],
 *   drawn?: (count: number) => void}} options `bars`: the operations to draw; `step`: the messages of the step that the
 *   diagnosis tells. With it, arrows get labels. */
export function diagram(plot, view, { label, step, bars: rowsOf, choose, drawn }) {
  const { canvas, begin } = sharpCanvas(plot), isNamed = step !== undefined;
  /** @type {Layout} */
  let layout;
  /** @type {number[]} */
  let found = [];
  whenSeen(plot, () => {
    const width = plot.clientWidth, bars = rowsOf(), bands = named(begin(width, canvas.clientHeight), view, width);
    found = choose(bars);
    const hasClients = !isNamed || found.some((i) => messages.source[i] === clients || messages.target[i] === clients);
    const apart = Math.max(Math.min(isNamed ? TOLD_ROW : ROW, Math.floor(HEIGHT / parties.length)), ROW_MIN);
    const rowsAt = TOP + bands.height + 4, clientsAt = rowsAt + bars.length * (BAR + 4) + 6;
    const nodesAt = clientsAt + (hasClients ? Math.max(apart, ROW) - BAND / 2 : BAND / 2), bottom = nodesAt + (parties.length - 1) * apart + BAND / 2 + 6;
    layout = { view, width, anomaly: isNamed ? CAUSE : picked.anomaly, step: step ?? [], rows: bars, rowsAt, clientsAt, nodesAt, apart };
    const context = begin(width, bottom + AXIS);
    view.drawTicks(context, width, TOP, bottom, isNamed ? anomalies[CAUSE].at : null);
    shadeFaults(context, view, width, TOP + bands.height, bottom);
    drawFaults(context, view, width, TOP, bands.found);
    if (hasClients) rowLabel(context, "clients", clientsAt);
    for (const name of parties)
      rowLabel(context, name, yOf(layout, names.indexOf(name)) ?? 0, isNamed && anomalies[CAUSE].nodes.includes(name) ? "evidence" : "ink");
    clipped(context, GUTTER, 0, plotWidth(width), bottom, () => {
      context.fillStyle = colour("muted");
      if (hasClients) context.fillRect(GUTTER, clientsAt - 0.5, plotWidth(width), 1);
      for (const name of services) context.fillRect(GUTTER, (yOf(layout, names.indexOf(name)) ?? 0) - 0.5, plotWidth(width), 1);
      // Lines go behind everything that has a label.
      markMoment(context, view, width, TOP + bands.height, bottom, layout.anomaly);
      drawArrows(context, layout, found);
      nodes.forEach((node, position) => drawTimeline(context, view, width, position, (yOf(layout, names.indexOf(node.name)) ?? 0) - BAND / 2));
      drawOps(context, layout);
      if (isNamed) nameArrows(context, layout, found);
    });
    if (isNamed) nameMoment(context, layout, bottom);
    drawn?.(found.length);
  });

  /** Return the message whose arrow is under the pointer, or -1. @param {number} x @param {number} y */
  function arrowAt(x, y) {
    let nearest = -1, best = 7;
    for (const i of found) {
      const line = lineOf(i, layout);
      if (!line) continue;
      const dx = line.x2 - line.x1, dy = line.y2 - line.y1;
      const along = Math.max(0, Math.min(1, ((x - line.x1) * dx + (y - line.y1) * dy) / (dx * dx + dy * dy || 1)));
      const off = Math.hypot(x - line.x1 - along * dx, y - line.y1 - along * dy);
      if (off < best) [nearest, best] = [i, off];
    }
    return nearest;
  }
  navigable(plot, view, {
    label,
    hover: (event) => {
      const area = canvas.getBoundingClientRect(), i = arrowAt(event.clientX - area.left, event.clientY - area.top);
      if (i < 0) return null;
      const gone = messages.departed[i], took = messages.took[i];
      return /** @type {Line[]} */ ([
        [messages.texts[messages.text[i]], "title"],
        [`${names[messages.source[i]]} to ${names[messages.target[i]]}, ${messages.kinds[messages.kind[i]]}`, ""],
        [took < 0 ? `sent at ${instant(gone)}; it never arrived, as far as is known`
          : `${instant(gone)} to ${instant(gone + took)}, ${duration(took)}`, "dim"],
      ]);
    },
    click: (event) => {
      const down = event.clientY - canvas.getBoundingClientRect().top - layout.rowsAt;
      const row = layout.rows[Math.floor(down / (BAR + 4))];
      if (row !== undefined) pickOp(row);
      else pickMoment(view.timeUnder(event, plot));
    },
  });
}
