// The details panel. It shows the selected operation, its place in a linearization, and the state of every node
// at the selected moment.

import {
  END, anomalies, answerOf, callerOf, callOf, completedAt, explainedBy, faults, faultsDuring, nameOfFault, nodeOf, nodes, ops, rowOf, unavailable,
} from "./data.js";
import { onPicked, picked, pickMoment, pickOp } from "./chosen.js";
import { isKnown, stateAt } from "./cluster.js";
import { faultsAround } from "./faults.js";
import { counted, duration, grouped, instant } from "./format.js";
import { expandable, wholeText } from "./texts.js";

const panel = /** @type {HTMLElement} */ (document.getElementById("picked"));
const AROUND = 4;

/** @param {string} tag @param {string} text @param {string} [kind] */
function element(tag, text, kind) {
  const made = document.createElement(tag);
  made.textContent = text;
  if (kind) made.className = kind;
  return made;
}

/** @param {string} title @param {(Node | string)[]} children */
function part(title, children) {
  const made = document.createElement("section");
  made.append(element("h3", title), ...children);
  return made;
}

/** @param {[string, string | Node][]} pairs Those with an empty text are left out */
function facts(pairs) {
  const list = document.createElement("dl");
  for (const [name, value] of pairs.filter(([, shown]) => shown)) {
    const definition = document.createElement("dd");
    definition.append(value);
    list.append(element("dt", name), definition);
  }
  return list;
}

/** Return a list item with a button that selects an operation.
 * @param {number} index The operation's index in the history @param {string} [kind] */
function link(index, kind) {
  const row = rowOf(index);
  const text = row < 0 ? `#${index}` : `${callerOf(row)}: ${callOf(row)} ${answerOf(row)}`;
  const button = /** @type {HTMLButtonElement} */ (element("button", text, `op ${kind ?? ""}`));
  button.type = "button";
  button.disabled = row < 0;
  button.addEventListener("click", () => pickOp(row));
  const item = document.createElement("li");
  item.append(button);
  return item;
}

/** @param {number} row */
function operation(row) {
  const proves = anomalies.flatMap((one) => (one.evidence.includes(ops.index[row]) ? [one.kind] : []));
  const ended = completedAt(row), begun = ops.invoked[row];
  const text = (/** @type {number} */ index) => expandable(ops.texts[index], wholeText(index));
  const call = element("p", "", "call");
  call.append(text(ops.call[row]), " ", text(ops.answer[row]));
  return part(`Operation #${ops.index[row]}`, [
    call,
    facts([
      ["outcome", ["ok: this was the answer", "failed: it certainly took no effect", "unknown: it may have taken effect, or may yet"][ops.outcome[row]]],
      ["made by", `process ${ops.process[row]}`],
      [["answered by", "failed at", "sent to"][ops.outcome[row]], nodeOf(row) && element("b", nodeOf(row))],
      ["called", instant(begun)],
      ["answered", ended < 0 ? "never" : `${instant(ended)}, after ${duration(ended - begun)}`],
      ["route", ops.trail[row] < 0 ? "" : text(ops.trail[row])],
      ["faults", faultsDuring(begun, ended < 0 ? END : ended).map(nameOfFault).join("; ")],
      ["proves", [...new Set(proves)].join(", ")],
    ]),
  ]);
}

/** Return a section that shows the operation's place in the valid order that leads up to an anomaly's culprit.
 * Return null if it is neither a culprit nor part of such an order. @param {number} row */
function linearization(row) {
  const index = ops.index[row], anomaly = explainedBy(row);
  if (!anomaly) return null;
  const { culprit, order } = anomaly, list = document.createElement("ol");
  list.className = "order";
  const position = index === culprit ? order.length : order.indexOf(index);
  const from = Math.max(0, position - AROUND), to = Math.min(order.length, position + AROUND + 1);
  list.start = from + 1;
  for (const other of order.slice(from, to)) list.append(link(other, other === index ? "here" : ""));
  /** @type {Node[]} */
  const more = [];
  if (culprit !== null) {
    if (to < order.length) more.push(element("p", `… ${grouped(order.length - to)} more, then`, "dim"));
    const broken = document.createElement("ul");
    broken.className = "order";
    broken.append(link(culprit, culprit === index ? "here broken" : "broken"));
    more.push(broken);
  }
  const title = index === culprit ? "The order that explains all answers before it"
    : `Number ${grouped(position + 1)} of ${grouped(order.length)} in the order that explains them`;
  const lead = from > 0 ? [element("p", `${counted(from, "earlier operation")}, then`, "dim")] : [];
  return part(title, [...lead, list, ...more]);
}

/** @param {number} moment */
function cluster(moment) {
  const table = document.createElement("table"), header = table.createTHead().insertRow(), body = table.createTBody();
  const known = (/** @type {unknown} */ _, /** @type {number} */ i) => [true, isKnown("terms"), isKnown("commits"), isKnown("logIndex")][i];
  for (const name of ["node", ...["role", "term", "committed", "last entry"].filter(known)]) header.append(element("th", name));
  for (const node of nodes) {
    const state = stateAt(node, moment), isUp = state.status === "running", row = body.insertRow();
    row.append(element("th", node.name));
    const { status, reason } = state;
    for (const text of [isUp ? state.role || "up" : status, state.term ?? "–", state.commit ?? "–", state.last].filter(known))
      row.insertCell().textContent = String(text);
    row.className = isUp && state.role === "leader" ? "leader" : "";
    const links = [reason, state.source && `copies its log from ${state.source}`, state.links];
    if (!links.some(Boolean)) continue;
    const more = body.insertRow().insertCell();
    more.colSpan = header.cells.length;
    more.className = "dim";
    more.textContent = links.filter(Boolean).join("; ");
  }
  return part(`${nodes.length ? "Nodes at" : "At"} ${instant(moment)}`, [
    ...(nodes.length ? [table] : []), element("p", faults.length ? faultsAround(moment) : "", "dim"),
    ...unavailable.filter(([from, to]) => from <= moment && moment <= to)
      .map(([from, to, circumstances]) => element("p", `No call succeeded for ${duration(to - from)}: ${circumstances}.`, "dim")),
  ]);
}

/** Return the buttons that choose whether the nodes are shown at the operation's invocation or at its completion.
 * @param {number} row */
function moments(row) {
  const chosen = document.createElement("p"), ended = completedAt(row);
  chosen.className = "moments";
  /** @type {[string, number][]} */
  const both = [["when it was called", ops.invoked[row]], ["when it was answered", ended]];
  for (const [name, moment] of both) {
    if (moment < 0) continue;
    const button = /** @type {HTMLButtonElement} */ (element("button", name));
    button.type = "button";
    button.setAttribute("aria-pressed", String(moment === picked.moment));
    button.addEventListener("click", () => pickMoment(moment));
    chosen.append(button);
  }
  return chosen;
}

function show() {
  const { row, moment } = picked;
  panel.classList.toggle("empty", moment === null);
  if (moment === null) return panel.replaceChildren(element("p", "Click on an operation, or on any moment, to see all about it here."));
  const close = /** @type {HTMLButtonElement} */ (element("button", "close (Esc)", "close"));
  close.type = "button";
  close.addEventListener("click", () => pickOp(-1));
  const then = row < 0 || nodes.length ? cluster(moment) : null, order = row < 0 ? null : linearization(row);
  if (row >= 0) then?.append(moments(row));
  return panel.replaceChildren(close, ...(row < 0 ? [] : [operation(row)]), ...(order ? [order] : []), ...(then ? [then] : []));
}

export function start() {
  onPicked(show);
  show();
}
