// The plot of the nodes over time. It shows each node's role and term, its outages, its sync source, its
// links that were cut or degraded, and when it logged.

import { ROLES, END, anomalies, faults, faultsDuring, lastBefore, logs, nameOfFault, names, nodes, valueAt } from "./data.js";
import { overview, pickMoment, picked } from "./chosen.js";
import { markMoment, shadeFaults } from "./faults.js";
import { grouped, instant, seconds } from "./format.js";
import { navigable } from "./navigation.js";
import { clipped, colour, fitted, nodeColour, sharpCanvas, tinted, whenSeen } from "./paint.js";
import { GUTTER, RIGHT, plotWidth } from "./view.js";

/** @typedef {import("./data.js").NodeLife} NodeLife */
/** @typedef {import("./data.js").Track} Track */
/** @typedef {import("./tooltip.js").Line} Line */
/** @typedef {{from: number, to: number, status: string, reason: string, role: string, term: number | null}} Stretch */

/** Whether anything is known of this for any node. @param {"roles" | "terms" | "commits" | "logIndex" | "sources"} track */
export const isKnown = (track) => nodes.some((node) => node[track].at.length > 0);

const TICK = 4, STRIP = 12, SOURCES = isKnown("sources") ? STRIP + 1 : 0, ROW = 46 + SOURCES;
const TOP = anomalies.length ? 20 : 6, AXIS = 22, view = overview;
/** The height of the bar that shows a node's role and term. */
export const BAND = 20;
const bottom = TOP + nodes.length * ROW;

/** Return the faults that cut a node's links. For each fault, `silent` lists the peers that the node could not hear,
 * and `deaf` the peers that could not hear the node. @param {NodeLife} node */
const cutsOf = ({ name }) => faults.filter((fault) => !fault.degrades).map((fault) => ({
  fault, silent: fault.cuts.filter(([, to]) => to === name).map(([from]) => from),
  deaf: fault.cuts.filter(([from]) => from === name).map(([, to]) => to),
})).filter(({ silent, deaf }) => silent.length || deaf.length);
const cuts = new Map(nodes.map((node) => [node.name, cutsOf(node)]));

/** Describe which of a node's links were cut at `time`: "cut off from n1; does not hear n2".
 * @param {NodeLife} node @param {number} time */
function cutOffAt(node, time) {
  const now = (cuts.get(node.name) ?? []).filter(({ fault }) => fault.began <= time && time < fault.ended);
  const silent = new Set(now.flatMap((one) => one.silent)), deaf = new Set(now.flatMap((one) => one.deaf));
  const others = [...new Set([...silent, ...deaf])].sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
  /** @type {[string, string[]][]} */
  const description = [["cut off from", others.filter((other) => silent.has(other) && deaf.has(other))],
    ["does not hear", others.filter((other) => !deaf.has(other))], ["not heard by", others.filter((other) => !silent.has(other))]];
  return description.filter(([, who]) => who.length).map(([how, who]) => `${how} ${who.join(", ")}`).join("; ");
}

/** The faults that degrade the links of each node, and what they do: "slow", "limited to 100 bytes/s with n1". */
const degraded = new Map(nodes.map(({ name }) => [name, faults.flatMap((fault) => {
  const peers = [...new Set(fault.cuts.filter((link) => link.includes(name)).flat())].filter((peer) => peer !== name);
  const isHit = fault.degrades && (fault.cuts.length ? peers.length : fault.nodes.includes(name));
  return isHit ? [{ fault, description: `links${peers.length ? ` with ${peers.join(", ")}` : ""}: ${fault.degrades}` }] : [];
})]));

/** Describe which of a node's links were cut or degraded at `time`. @param {NodeLife} node @param {number} time */
const linksAt = (node, time) => [cutOffAt(node, time), ...(degraded.get(node.name) ?? [])
  .filter(({ fault }) => fault.began <= time && time < fault.ended).map(({ description }) => description)].filter(Boolean).join("; ");

const paused = new Map(nodes.map((node) => [node.name, faults.filter((fault) => fault.pauses && fault.nodes.includes(node.name))]));

/** Return "down: kill", or just the status. @param {string} status @param {string} reason */
const withReason = (status, reason) => (reason ? `${status}: ${reason}` : status);

/** Return the state of a node at `time`. @param {NodeLife} node @param {number} time */
export function stateAt(node, time) {
  const down = node.down.find(([from, to]) => from <= time && time < to);
  const isUnborn = node.boots.length > 0 && time < node.boots[0][0];
  const isPaused = (paused.get(node.name) ?? []).some((fault) => fault.began <= time && time < fault.ended);
  const role = valueAt(node.roles, time), source = valueAt(node.sources, time);
  const index = valueAt(node.logIndex, time), term = valueAt(node.logTerm, time);
  const isUp = !down && !isUnborn;
  // A node that has been restarted, and has not told its role yet, need not have the term that it had before.
  const isStarting = isUp && role !== null && !ROLES[role] && node.roles.value.some((one) => ROLES[one] === "follower");
  return {
    status: isUnborn ? "not started" : down ? "down" : isPaused ? "paused" : "running",
    reason: down && !isUnborn ? down[2] : "",
    role: isUp && role !== null ? ROLES[role].replace("_", "-") : "",
    term: isStarting ? null : valueAt(node.terms, time),
    commit: valueAt(node.commits, time),
    last: index === null ? "–" : `${grouped(index)} (term ${term})`,
    source: isUp && role !== null && ROLES[role] === "follower" && source !== null ? names[source] : "",
    links: linksAt(node, time),
  };
}

/** Split a node's timeline into stretches in which its role, term and `status` (running, down, …) stay the same.
 * @param {NodeLife} node */
function stretchesOf(node) {
  const turns = [node.boots[0]?.[0] ?? 0, ...node.roles.at, ...node.terms.at, ...node.down.flatMap(([from, to]) => [from, to]),
    ...(paused.get(node.name) ?? []).flatMap((fault) => [fault.began, fault.ended])].filter((at) => at < END);
  /** @type {Stretch[]} */
  const found = [];
  for (const from of [...new Set(turns)].sort((a, b) => a - b)) {
    const { status, reason, role, term } = stateAt(node, from), last = found[found.length - 1];
    if (last && last.status === status && last.reason === reason && last.role === role && last.term === term) continue;
    if (last) last.to = from;
    found.push({ from, to: END, status, reason, role, term });
  }
  return found;
}
const stretches = nodes.map(stretchesOf);

/** Return the intervals in which a node had cut or degraded links, each with a description. Faults may overlap, so an interval
 * ends wherever one of them begins or ends. @param {NodeLife} node */
function absencesOf(node) {
  const turns = [...cuts.get(node.name) ?? [], ...degraded.get(node.name) ?? []].flatMap(({ fault }) => [fault.began, fault.ended]).sort((a, b) => a - b);
  return turns.map((from, i) => ({ from, to: turns[i + 1] ?? from, description: linksAt(node, from), shade: cutOffAt(node, from) ? "cut" : "other" }))
    .filter(({ from, to, description }) => to > from && description);
}
const absences = nodes.map(absencesOf);

/** Call `visit` for each visible stretch of a node, with its left and right edge in pixels.
 * @param {number} nodeIndex Index into `nodes` @param {import("./view.js").View} shown @param {number} width
 * @param {(stretch: Stretch, left: number, right: number) => void} visit */
function eachStretch(nodeIndex, shown, width, visit) {
  for (const stretch of stretches[nodeIndex]) {
    if (stretch.to < shown.from || stretch.from > shown.to) continue;
    const left = Math.max(shown.xOf(stretch.from, width), GUTTER);
    visit(stretch, left, Math.max(Math.min(shown.xOf(stretch.to, width), width - RIGHT), left + 1));
  }
}

/** Draw a node's role and term over time as a bar.
 * @param {CanvasRenderingContext2D} context @param {import("./view.js").View} shown @param {number} width
 * @param {number} nodeIndex Index into `nodes` @param {number} top */
export function drawTimeline(context, shown, width, nodeIndex, top) {
  const own = nodeColour(names.indexOf(nodes[nodeIndex].name));
  context.textAlign = "left";
  context.textBaseline = "middle";
  eachStretch(nodeIndex, shown, width, ({ status, reason, role, term }, left, right) => {
    const isLeader = role === "leader", isUp = status === "running", isPlain = !isLeader && !role.includes("candidate");
    // The tints are translucent, and no line behind the bar may show through its label.
    context.fillStyle = colour("paper");
    context.fillRect(left, top, right - left - 0.5, BAND);
    context.fillStyle = status === "paused" ? tinted("pause", 0.3) : !isUp ? colour("paper") : isLeader ? colour(own) : isPlain ? tinted("muted", 0.14) : tinted(own, 0.4);
    context.fillRect(left, top, right - left - 0.5, BAND);
    if (!isUp) {
      context.lineWidth = 1;
      context.strokeStyle = colour("muted");
      context.setLineDash([3, 3]);
      context.strokeRect(left + 0.5, top + 0.5, right - left - 1.5, BAND - 1);
      context.setLineDash([]);
    }
    context.fillStyle = colour(isLeader && isUp ? "on-bar" : isPlain || !isUp ? "muted" : "ink");
    context.font = `${isLeader && isUp ? 600 : 400} 11.5px ${colour("sans")}`;
    const captions = !isUp ? [withReason(status, reason), status] : term === null ? [role || "up"]
      : [`${role || "up"}, term ${term}`, `term ${term}`, `${term}`];
    fitted(context, captions, left + 4, right - 3, top + BAND / 2 + 0.5);
  });
}

/** @param {CanvasRenderingContext2D} context @param {number} width @param {number} nodeIndex */
function drawNode(context, width, nodeIndex) {
  const node = nodes[nodeIndex], top = TOP + nodeIndex * ROW + 3;
  drawTimeline(context, view, width, nodeIndex, top);
  eachStretch(nodeIndex, view, width, ({ status, role, from, to }) => {
    if (status === "running" && role === "follower") drawSources(context, width, node, top + BAND + TICK + 1, from, to);
  });
  for (const { from, to, description, shade } of absences[nodeIndex])
    strip(context, width, shade, [description, description.replace(/cut off from |does not hear |not heard by |links.*?: /g, "")], top + BAND + TICK + SOURCES + 1, from, to);
  context.fillStyle = colour("muted");
  logs.at.forEach((at, i) => {
    if (names[logs.node[i]] === node.name && view.from <= at && at <= view.to)
      context.fillRect(Math.round(view.xOf(at, width)), top + BAND, 1, TICK);
  });
}

/** Write the selected anomaly's name above the rows, where it hides nothing, and mark the nodes involved.
 * @param {CanvasRenderingContext2D} context @param {number} width */
function drawAnomaly(context, width) {
  const anomaly = anomalies[picked.anomaly];
  if (!anomaly || anomaly.at < view.from || anomaly.at > view.to) return;
  const x = view.xOf(anomaly.at, width);
  context.font = `600 11.5px ${colour("sans")}`;
  context.fillStyle = colour("evidence");
  const length = context.measureText(anomaly.kind).width;
  context.fillText(anomaly.kind, x + length + 6 < width - RIGHT ? x + 5 : x - length - 5, TOP / 2);
  nodes.forEach((node, nodeIndex) => {
    if (!anomaly.nodes.includes(node.name)) return;
    context.beginPath();
    context.arc(x, TOP + nodeIndex * ROW + 2, 4, 0, 7);
    context.fill();
  });
}

/** Draw a strip for each sync source that a node had between `from` and `to`.
 * @param {CanvasRenderingContext2D} context @param {number} width @param {NodeLife} node
 * @param {number} y @param {number} from @param {number} to */
function drawSources(context, width, node, y, from, to) {
  const { at, value } = node.sources;
  for (let i = Math.max(0, lastBefore(at, Math.max(from, view.from))); i < at.length && at[i] < Math.min(to, view.to); i++)
    strip(context, width, nodeColour(value[i]), [`from ${names[value[i]]}`, names[value[i]]], y, Math.max(at[i], from), Math.min(at[i + 1] ?? END, to));
}

/** @param {CanvasRenderingContext2D} context @param {number} width @param {string} shade @param {string[]} texts
 * @param {number} y @param {number} from @param {number} to */
function strip(context, width, shade, texts, y, from, to) {
  const left = Math.max(view.xOf(from, width), GUTTER), right = Math.min(view.xOf(to, width), width - RIGHT);
  if (right <= left) return;
  context.fillStyle = tinted(shade, 0.3);
  context.fillRect(left, y, Math.max(right - left - 0.5, 1), STRIP);
  context.fillStyle = colour("ink");
  context.font = `10px ${colour("sans")}`;
  fitted(context, texts, left + 4, right - 2, y + STRIP / 2 + 0.5);
}

/** Draw a label, such as a node's name, to the left of a row.
 * @param {CanvasRenderingContext2D} context @param {string} text @param {number} y @param {string} shade */
export function rowLabel(context, text, y, shade = "ink") {
  context.fillStyle = colour(shade);
  context.textAlign = "right";
  context.textBaseline = "middle";
  context.font = `600 12px ${colour("sans")}`;
  context.fillText(text.length > 10 ? `${text.slice(0, 9)}…` : text, GUTTER - 12, y);
  context.textAlign = "left";
}

export function start() {
  const plot = document.getElementById("cluster");
  if (!plot) return;
  const { canvas, begin } = sharpCanvas(plot);
  whenSeen(plot, () => {
    const width = plot.clientWidth, context = begin(width, bottom + AXIS);
    view.drawTicks(context, width, TOP, bottom);
    shadeFaults(context, view, width, TOP, bottom);
    clipped(context, GUTTER, 0, plotWidth(width), bottom, () => markMoment(context, view, width, TOP, bottom));
    nodes.forEach((node, nodeIndex) => {
      const top = TOP + nodeIndex * ROW;
      rowLabel(context, node.name, top + 3 + BAND / 2);
      context.fillStyle = colour(nodeColour(names.indexOf(node.name)));
      context.fillRect(GUTTER - 7, top + 3, 4, BAND);
      drawNode(context, width, nodeIndex);
    });
    clipped(context, GUTTER, 0, plotWidth(width), bottom, () => drawAnomaly(context, width));
  });
  navigable(plot, view, {
    label: `Roles, terms and partitions of ${nodes.length} nodes`,
    hover: (event) => {
      const area = canvas.getBoundingClientRect(), x = event.clientX - area.left;
      const node = nodes[Math.floor((event.clientY - area.top - TOP) / ROW)];
      if (node === undefined || x < GUTTER) return null;
      const time = view.timeAt(x, plot.clientWidth), state = stateAt(node, time);
      return /** @type {Line[]} */ ([
        [`${node.name} at ${seconds(time, view.span / 1000)}`, "title"],
        [[withReason(state.status, state.reason), state.role].filter(Boolean).join(", ") + (state.term === null ? "" : ` in term ${state.term}`), ""],
        ...(isKnown("logIndex") ? [[`log ends with entry ${state.last}`, ""]] : []),
        ...(state.commit === null ? [] : [[`committed up to ${state.commit}`, ""]]),
        ...(state.source ? [[`copies its log from ${state.source}`, ""]] : []),
        ...(state.links ? [[state.links, ""]] : []),
        ...node.boots.filter(([at]) => Math.abs(view.xOf(at, plot.clientWidth) - x) < 8)
          .map(([at, incarnation, term]) => [`started at ${instant(at)}, incarnation ${incarnation}${term < 0 ? "" : `, term ${term}`}`, ""]),
        ...faultsDuring(time, time).map((fault) => [nameOfFault(fault), "dim"]),
      ]);
    },
    click: (event) => pickMoment(view.timeUnder(event, plot)),
  });
}
