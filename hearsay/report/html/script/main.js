// The report's entry point: starts every plot, and connects the buttons and the keyboard shortcuts.

import * as address from "./address.js";
import * as charts from "./charts.js";
import * as chosen from "./chosen.js";
import * as cluster from "./cluster.js";
import * as details from "./details.js";
import * as bands from "./faults.js";
import * as filters from "./filters.js";
import * as logs from "./logs.js";
import * as messages from "./messages.js";
import * as picture from "./picture.js";
import * as strip from "./strip.js";
import * as timeline from "./timeline.js";
import { BEGIN, CAUSE, END, TIMED, anomalies, faults, continuations, ops, rowOf } from "./data.js";
import { CLOSE, closeUp, isProof, overview, picked, pickMoment, pickOp } from "./chosen.js";
import { seconds } from "./format.js";
import { moved } from "./navigation.js";
import { always, invalidate, repaint } from "./paint.js";
import { stepOf } from "./step.js";

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** The index of the first anomaly whose time is known, or -1 if there is none. */
const first = anomalies.findIndex((anomaly) => anomaly.at >= 0);

/** Select an anomaly, show the operations on its key, and zoom the plots to the time around it. @param {number} number */
function goTo(number) {
  const { at, from, to, evidence, keys } = anomalies[number];
  picked.anomaly = number;
  filters.showOnly(keys.length === 1 ? keys[0] : null);
  // Nodes change their roles far more slowly than calls are answered, so their violations get more room.
  const pad = Math.max((to - from) * 0.15, !TIMED ? 2 : evidence.length ? 20e6 : 500e6);
  overview.show(from - pad, to + pad);
  const { row } = stepOf(anomalies[number]);
  if (row >= 0) pickOp(row, at); else { picked.row = -1; pickMoment(at); }
}

function scrollToPlots() {
  const calm = matchMedia("(prefers-reduced-motion: reduce)").matches;
  byId("over-time").scrollIntoView({ behavior: calm ? "auto" : "smooth" });
}

function connectToolbar() {
  const range = byId("range");
  always(() => {
    const step = overview.span / 500;
    range.textContent = `${seconds(Math.max(overview.from, BEGIN), step)} to ${seconds(Math.min(overview.to, END), step)}`
      + (overview.span < (END - BEGIN) * 0.99 ? ` of ${seconds(END, (END - BEGIN) / 500)}` : "");
  });
  /** @type {Record<string, () => void>} */
  const actions = {
    in: () => overview.zoom(0.5), out: () => overview.zoom(2), all: () => overview.showAll(),
    closer: () => closeUp.zoom(0.5), wider: () => closeUp.zoom(2), help,
    clear: () => filters.showOnly(null), previous: () => timeline.step(-1), next: () => timeline.step(1),
  };
  for (const button of document.querySelectorAll("[data-do]"))
    button.addEventListener("click", actions[/** @type {HTMLElement} */ (button).dataset.do ?? ""]);
  for (const button of document.querySelectorAll("[data-anomaly]"))
    button.addEventListener("click", () => {
      goTo(Number(/** @type {HTMLElement} */ (button).dataset.anomaly));
      address.spellOut();
      scrollToPlots();
    });
}

function help() {
  const dialog = /** @type {HTMLDialogElement} */ (byId("help"));
  if (dialog.open) dialog.close(); else dialog.showModal();
}

function focusSearch() {
  const field = /** @type {HTMLInputElement} */ (byId("search"));
  field.focus();
  field.select();
}

function connectKeys() {
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
    const { target } = event;
    if (event.key === "Escape" && !/** @type {HTMLDialogElement} */ (byId("help")).open) {
      if (target instanceof HTMLInputElement) target.blur(); else pickOp(-1);
      return;
    }
    if (event.key === "Enter" && target === byId("search") && !event.isComposing) timeline.step(event.shiftKey ? -1 : 1);
    if (target instanceof HTMLInputElement || target instanceof HTMLSelectElement) return;
    /** @type {Record<string, () => void>} */
    const keys = {
      "?": help, "/": focusSearch, "[": () => timeline.step(-1), "]": () => timeline.step(1),
      f: () => filters.showOnly(null),
    };
    if (first >= 0) keys.g = () => { goTo(first); scrollToPlots(); };
    // Arrow keys are left to scroll the page; a plot that has the focus handles them itself.
    if (event.key in keys) keys[event.key]();
    else if (event.key.startsWith("Arrow") || !moved(event, overview)) return;
    event.preventDefault();
  });
}

/** Let `button` copy a text. @param {HTMLElement} button @param {() => string} text */
function connectCopy(button, text) {
  const label = button.textContent;
  button.hidden = false;
  button.addEventListener("click", () => {
    // The sandbox of "hearsay serve" forbids `navigator.clipboard`, but not this older way.
    const write = (/** @type {ClipboardEvent} */ event) => {
      event.clipboardData?.setData("text/plain", text());
      event.preventDefault();
    };
    document.addEventListener("copy", write);
    button.textContent = document.execCommand("copy") ? "copied" : "could not copy";
    document.removeEventListener("copy", write);
  });
  button.addEventListener("blur", () => { button.textContent = label; });
}

/** Choose the view of an address without settings: the first violation, or else the run from its start. */
function showFirstView() {
  if (first >= 0) {
    goTo(first);
    // The diagnosis may tell of an earlier step, but the reader wants to see the wrong answer first.
    const wrong = rowOf(anomalies[first].culprit ?? -1);
    if (wrong >= 0 && wrong !== picked.row) pickOp(wrong);
    if (continuations.interval) {
      const [from, to] = continuations.interval, pad = Math.max(overview.span * 0.1, 500e6);
      overview.show(Math.min(overview.from, from - pad), Math.max(overview.to, to + pad));
    }
    // In a narrow window, the details of a selection would cover part of the plots.
    if (!matchMedia("(min-width: 1200px)").matches) pickOp(-1);
  } else {
    const at = faults.length ? faults[0].began : BEGIN + CLOSE * 4 / 3;
    closeUp.show(at - CLOSE * 4 / 3, at + CLOSE * 2 / 3);
    // If the cluster did not recover, most of the run may be idle waiting. Then show only the busy part at first.
    const busy = (ops.invoked[Math.floor(ops.count * 0.98)] ?? BEGIN) - BEGIN;
    if (busy > 0 && busy < (END - BEGIN) * 0.6) overview.show(BEGIN, BEGIN + busy * 1.1);
  }
  messages.avoidCrowd();
}

/** Finish showing the view of an address. @param {URLSearchParams} given @param {boolean} isFollowed */
function showRestored(given, isFollowed) {
  filters.apply();
  const { row } = picked;
  // An address may name only an operation, as the links in a proof do. Show it with its violation, if it has one.
  if (row >= 0 && given.size === 1) {
    const proved = anomalies.findIndex((anomaly, number) => anomaly.at >= 0 && isProof(row, number));
    const room = Math.max(ops.took[row] * 3, CLOSE);
    if (proved >= 0) goTo(proved); else overview.show(ops.invoked[row] - room, ops.invoked[row] + room);
    pickOp(row);
  }
  if (isFollowed) byId("over-time").scrollIntoView();
}

function startPlots() {
  for (const part of [chosen, filters, strip, bands, timeline, cluster, logs, picture, messages, charts, details]) part.start();
  connectToolbar();
  connectKeys();
  connectCopy(byId("copy-address"), address.addressOfView);
  const meanwhile = document.getElementById("meanwhile"), cause = anomalies[CAUSE]?.at ?? -1;
  if (meanwhile && cause >= 0 && faults.length) meanwhile.textContent = `At ${seconds(cause, 1e6)}, ${bands.faultsAround(cause)}.`;
  showFirstView();
  address.start(showRestored);
  new ResizeObserver(() => invalidate()).observe(byId("panels"));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => repaint());
  const printing = (/** @type {boolean} */ on) => {
    document.documentElement.classList.toggle("printing", on);
    repaint(true);
  };
  addEventListener("beforeprint", () => printing(true));
  addEventListener("afterprint", () => printing(false));
  invalidate();
}

for (const button of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-copy]")))
  connectCopy(button, () => byId(button.dataset.copy ?? "").textContent ?? "");
if (document.getElementById("over-time")) startPlots();
/** Exposed for tests and for the browser's console. */
Object.assign(globalThis, { hearsay: { ops, overview, closeUp, picked, pickOp, pickMoment, goTo } });
