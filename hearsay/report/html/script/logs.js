// The lines of the nodes' logs around the selected moment, with the faults that began and ended among them.

import { rememberControl } from "./address.js";
import { BEGIN, anomalies, faults, lastBefore, logs, nameOfFault, names } from "./data.js";
import { onPicked, picked, pickMoment } from "./chosen.js";
import { counted, cut, seconds } from "./format.js";
import { nodeColour } from "./paint.js";
import { expandable } from "./texts.js";

/** @typedef {{at: number, node: number, text: string, kind: string}} Entry `node` is -1 for a fault or a moment */

/** The list holds this many lines before the moment, and as many after it. */
const AROUND = 150;
/** A longer line is shown whole only on request. */
const LINE_MAX = 500;

const byId = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/** @type {Entry[]} */
const entries = [
  ...logs.texts.map((text, i) => ({ at: logs.at[i], node: logs.node[i], text, kind: "" })),
  ...faults.flatMap((fault) => [
    { at: fault.began, node: -1, text: `fault ${nameOfFault(fault)} begins${fault.meaning && `: ${fault.meaning}`}`, kind: "fault" },
    { at: fault.ended, node: -1, text: `fault ${nameOfFault(fault)} ends`, kind: "fault" }]),
].sort((one, other) => one.at - other.at);

/** @param {string} tag @param {string} text */
const element = (tag, text) => Object.assign(document.createElement(tag), { textContent: text });

/** @param {Entry} entry */
function item({ at, node, text, kind }) {
  const made = document.createElement("li"), who = element("b", names[node] ?? "");
  if (node >= 0) who.style.color = `var(--${nodeColour(node)})`;
  made.className = kind;
  made.append(element("time", seconds(at, 1e6)), who, expandable(cut(text, LINE_MAX), text));
  return made;
}

/** Return a list item with a button that moves on to `at`. @param {string} text @param {number} at */
function further(text, at) {
  const made = document.createElement("li"), button = element("button", text);
  button.addEventListener("click", () => pickMoment(at));
  made.className = "further";
  made.append(button);
  return made;
}

function show() {
  const list = byId("logs"), node = byId("logs-node").value, words = byId("logs-search").value.toLowerCase();
  const anomaly = anomalies[picked.anomaly], at = picked.moment ?? (anomaly?.at >= 0 ? anomaly.at : faults[0]?.began ?? BEGIN);
  const kept = entries.filter((one) => one.node < 0 || ((!node || names[one.node] === node) && one.text.toLowerCase().includes(words)));
  const position = lastBefore(kept.map((one) => one.at), at) + 1, from = Math.max(0, position - AROUND), to = position + AROUND;
  const mark = item(at === anomaly?.at ? { at, node: -1, text: `violation: ${anomaly.kind}`, kind: "violation" }
    : { at, node: -1, text: picked.moment === null ? "click on a plot to see the lines of another moment" : "the selected moment", kind: "moment" });
  list.replaceChildren(
    ...(from ? [further(counted(from, "earlier line"), kept[from - 1].at - 1)] : []),
    ...kept.slice(from, position).map(item), mark, ...kept.slice(position, to).map(item),
    ...(to < kept.length ? [further(counted(kept.length - to, "later line"), kept[to].at)] : []));
  list.scrollTop = mark.offsetTop - list.clientHeight * 0.7;
}

export function start() {
  if (!byId("logs")) return;
  for (const node of [...new Set(logs.node)].sort((a, b) => a - b)) byId("logs-node").append(new Option(names[node]));
  rememberControl("log", byId("logs-node"), show);
  rememberControl("log-search", byId("logs-search"), show);
  onPicked(show);
  show();
}
