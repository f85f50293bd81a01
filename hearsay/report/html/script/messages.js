// The panel of messages around the selected moment, with its controls for the kinds of messages and for their node.

import { remember, rememberControl } from "./address.js";
import { CAUSE, anomalies, faults, messages, names, nodeOf, rowOf } from "./data.js";
import { closeUp, picked } from "./chosen.js";
import { ARROWS_MAX, colourOf, diagram, overlapping, parties, seenOf } from "./diagram.js";
import { counted, instant } from "./format.js";
import { always, invalidate } from "./paint.js";

const BARS_MAX = 8;
/** More messages than this hide each other. If the diagram would begin with more, it shows those of one node. */
const CROWD = 500;
/** The number of messages of each kind. */
const counts = messages.kinds.map(() => 0);
for (const kind of messages.kind) counts[kind]++;
// Gossip would bury the other messages, so it starts switched off unless it is the only kind.
const isAlone = counts.every((number, kind) => !number || messages.kinds[kind] === "gossip");
const usualKinds = messages.kinds.map((kind) => kind !== "gossip" || isAlone || !messages.isRaft);
let shownKinds = [...usualKinds];
/** The index in `names` of the only party whose messages are shown, or -1 for all. */
let only = -1;
const choice = /** @type {HTMLSelectElement} */ (document.getElementById("messages-node"));

/** Return the messages of the close-up that the controls let through. */
const visible = () => overlapping(closeUp, (i) =>
  shownKinds[messages.kind[i]] && (only < 0 || messages.source[i] === only || messages.target[i] === only));

/** @param {HTMLElement} bar */
function toolbar(bar) {
  for (const kind of messages.isRaft ? messages.kinds : [...messages.kinds].sort()) {
    const position = messages.kinds.indexOf(kind);
    if (!counts[position]) continue;
    const label = document.createElement("label"), box = document.createElement("input"), mark = document.createElement("i");
    box.type = "checkbox";
    box.autocomplete = "off";
    always(() => { box.checked = shownKinds[position]; });
    box.addEventListener("change", () => { shownKinds[position] = box.checked; invalidate(); });
    always(() => { mark.style.background = colourOf(kind); });
    label.append(box, mark, kind);
    bar.append(label);
  }
  remember("hidden", () => (String(shownKinds) === String(usualKinds) ? null : messages.kinds.filter((_, i) => !shownKinds[i]).join()), (text) => {
    shownKinds = text === null ? [...usualKinds] : messages.kinds.map((kind) => !`,${text},`.includes(`,${kind},`));
  });
  choice.append(...parties.map((name) => new Option(name, name)));
  rememberControl("messages", choice, () => { only = names.indexOf(choice.value); });
}

/** If the close-up has too many messages to tell apart, show only those of one node. */
export function avoidCrowd() {
  if (!choice || messages.isRaft || visible().length <= CROWD) return;
  choice.value = suspect();
  only = names.indexOf(choice.value);
}

/** Return the node that the diagnosed anomaly names, or that gave its last answer, or that the first fault hit, or n0. */
function suspect() {
  const { nodes: blamed = [], culprit = null, evidence = [] } = anomalies[CAUSE] ?? {};
  const answering = nodeOf(rowOf(culprit ?? evidence[evidence.length - 1] ?? -1));
  return [...blamed, answering, ...faults[0]?.nodes ?? []].find((name) => parties.includes(name)) ?? parties[0];
}

export function start() {
  const plot = document.getElementById("messages");
  if (!plot) return;
  toolbar(/** @type {HTMLElement} */ (document.getElementById("messages-kinds")));
  const range = /** @type {HTMLElement} */ (document.getElementById("messages-range"));
  diagram(plot, closeUp, {
    label: "Messages between clients and nodes around the selected moment",
    bars: () => seenOf(closeUp, [picked.row, ...(anomalies[picked.anomaly]?.evidence ?? []).map(rowOf)], BARS_MAX),
    choose: visible,
    drawn: (count) => {
      const more = count >= ARROWS_MAX ? " (the first ones: zoom in for the others)" : "";
      range.textContent = `${counted(count, "message")}${more} between ${instant(closeUp.from)} and ${instant(closeUp.to)}`;
    },
  });
}
