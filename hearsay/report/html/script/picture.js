// The picture beside the diagnosis. It shows the step that the diagnosis tells, and follows no selection or filter.

import { CAUSE, anomalies, completedAt, isGossip, messages, names, ops, rowOf } from "./data.js";
import { overview } from "./chosen.js";
import { clients, diagram, isOf, overlapping, seenOf } from "./diagram.js";
import { cut, seconds } from "./format.js";
import { stepOf } from "./step.js";
import { expandable } from "./texts.js";
import { View } from "./view.js";

/** The picture has at most this many messages. The list below it shortens their texts to LISTED_LENGTH characters. */
const TOLD_MAX = 8, LISTED_LENGTH = 120;
/** In an interval longer than this (ns), single messages can no longer be told apart. */
const LONG = 10e9;

/** Return the first word of a message, which tells its type: "PullEntries", "votes". @param {number} i */
const wordOf = (i) => messages.texts[messages.text[i]].split(" ", 1)[0];

/** Return when message `i` arrived, or else when it was sent. @param {number} i */
const endOf = (i) => messages.departed[i] + Math.max(messages.took[i], 0);

/** Return the messages between nodes, those first that best explain the anomaly: they are of a rare type, to or from its
 * nodes, and close to its moment or to `began`. @param {View} view @param {number} began */
function telling(view, began) {
  const { at, nodes: concerned } = anomalies[CAUSE], { departed, source, target } = messages;
  /** @type {Map<string, number>} */
  const usual = new Map();
  for (let i = 0; i < departed.length; i++) usual.set(wordOf(i), (usual.get(wordOf(i)) ?? 0) + 1);
  const far = (/** @type {number} */ i) => {
    const moments = [departed[i], endOf(i)].flatMap((one) => [Math.abs(one - at), Math.abs(one - began)]);
    const isNear = concerned.includes(names[source[i]]) || concerned.includes(names[target[i]]);
    return (Math.min(...moments) + 1e6) * (isNear ? 1 : 4) * (usual.get(wordOf(i)) ?? 1);
  };
  const isTelling = (/** @type {number} */ i) => source[i] !== clients && target[i] !== clients && !isGossip(i);
  return overlapping(view, isTelling).map((i) => ({ i, off: far(i) })).sort((one, other) => one.off - other.off).map(({ i }) => i);
}

/** Return the interval of the picture, without margins. @param {number} row @param {number[]} step */
function intervalOf(row, step) {
  const { at, from, to, evidence } = anomalies[CAUSE];
  const since = row >= 0 ? ops.invoked[row] : evidence.length ? at : from;
  // Nodes that never settle repeat the same votes or pulls, so the last second of a long interval is enough.
  const began = at - since > LONG ? at - 1e9 : since;
  // If no operation is at stake, nodes may have got stuck. That shows only afterwards, so include up to 2 s more.
  const ended = evidence.length || row >= 0 ? at : Math.min(to, at + 2e9);
  // A message that was under way for seconds would squeeze the step itself into a line.
  const times = step.flatMap((i) => [messages.departed[i], endOf(i)]).filter((time) => Math.abs(time - at) < 1e9);
  if (row >= 0 && completedAt(row) >= 0 && completedAt(row) - at < 1e9) times.push(completedAt(row));
  return [Math.min(began, ...times), Math.max(ended, ...times)];
}

/** Return a list of the step's messages in words, since a label in the picture may be too short. @param {number[]} step */
function listOf(step) {
  const list = Object.assign(document.createElement("ul"), { id: "step" });
  for (const i of [...step].sort((one, other) => one - other)) {
    const item = document.createElement("li"), text = messages.texts[messages.text[i]];
    const route = `${names[messages.source[i]]} → ${names[messages.target[i]]}`;
    item.append(`${seconds(messages.departed[i], 1e6)}, ${route}: `, expandable(cut(text, LISTED_LENGTH), text));
    list.append(item);
  }
  return list;
}

export function start() {
  const plot = document.getElementById("moment");
  if (!plot) return;
  const anomaly = anomalies[CAUSE], { handled, row } = stepOf(anomaly);
  const own = row < 0 ? [] : [...messages.op.keys()].filter((i) => isOf(i, row));
  // An operation may have asked many nodes. Its step is the last request to a blamed node, with the reply.
  const isAtBlamed = (/** @type {number} */ i) => [messages.source[i], messages.target[i]].some((name) => anomaly.nodes.includes(names[name]));
  const exchange = (own.some(isAtBlamed) ? own.filter(isAtBlamed) : own).slice(-2);
  const step = [...new Set([...handled.filter((i) => row < 0 || isOf(i, row)), ...exchange])];

  const [began, ended] = intervalOf(row, step);
  // An exchange of a few milliseconds needs a narrow margin, or its two arrows would coincide.
  const pad = Math.max((ended - began) * 0.3, row >= 0 && step.length ? 1e6 : 40e6);
  const view = new View(overview.whole.from, overview.whole.to, overview.shortest);
  view.show(began - pad, ended + pad);
  diagram(plot, view, {
    label: "Nodes, faults and a few messages around the violation", step,
    bars: () => seenOf(view, [row, ...anomaly.evidence.map(rowOf).reverse()], 2),
    choose: (bars) => {
      const ofBars = overlapping(view, (i) => bars.some((bar) => isOf(i, bar))).reverse();
      return [...new Set([...step, ...ofBars.length ? ofBars : telling(view, began)])].slice(0, TOLD_MAX);
    },
  });
  plot.after(listOf(step));
}
