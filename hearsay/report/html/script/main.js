// The report's entry point: starts every plot, and connects the buttons and the keyboard shortcuts.

import * as charts from "./charts.js";
import * as cluster from "./cluster.js";
import * as details from "./details.js";
import * as bands from "./faults.js";
import * as filters from "./filters.js";
import * as logs from "./logs.js";
import * as messages from "./messages.js";
import * as strip from "./strip.js";
import * as timeline from "./timeline.js";
import { BEGIN, CAUSE, END, TIMED, anomalies, completedAt, faults, continuations, ops, rowOf } from "./data.js";
import { CLOSE, closeUp, overview, picked, pickMoment, pickOp } from "./chosen.js";
import { seconds } from "./format.js";
import { moved } from "./navigation.js";
import { always, invalidate, repaint } from "./paint.js";

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** The index of the first anomaly whose time is known, or -1 if there is none. */
const first = anomalies.findIndex((anomaly) => anomaly.at >= 0);

/** Select an anomaly and zoom the plots to the time around it. @param {number} number */
function goTo(number) {
  const { at, from, to, culprit, evidence } = anomalies[number];
  picked.anomaly = number;
  // Nodes change their roles far more slowly than calls are answered, so their violations get more room.
  const pad = Math.max((to - from) * 0.15, !TIMED ? 2 : evidence.length ? 20e6 : 500e6);
  overview.show(from - pad, to + pad);
  const rows = (culprit === null ? evidence : [culprit]).map(rowOf);
  const row = rows.find((one) => one >= 0 && completedAt(one) === at) ?? -1;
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
  };
  for (const button of document.querySelectorAll("[data-do]"))
    button.addEventListener("click", actions[/** @type {HTMLElement} */ (button).dataset.do ?? ""]);
  for (const button of document.querySelectorAll("[data-anomaly]"))
    button.addEventListener("click", () => {
      goTo(Number(/** @type {HTMLElement} */ (button).dataset.anomaly));
      scrollToPlots();
    });
}

function help() {
  const dialog = /** @type {HTMLDialogElement} */ (byId("help"));
  if (dialog.open) dialog.close(); else dialog.showModal();
}

function connectKeys() {
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
    const { target } = event;
    if (event.key === "Escape" && !/** @type {HTMLDialogElement} */ (byId("help")).open) {
      if (target instanceof HTMLInputElement) target.blur(); else pickOp(-1);
      return;
    }
    if (target instanceof HTMLInputElement || target instanceof HTMLSelectElement) return;
    /** @type {Record<string, () => void>} */
    const keys = {
      "?": help, "/": () => byId("search").focus(), "[": () => timeline.step(-1), "]": () => timeline.step(1),
      f: filters.clear,
    };
    if (first >= 0) keys.g = () => { goTo(first); scrollToPlots(); };
    // Arrow keys are left to scroll the page; a plot that has the focus handles them itself.
    if (event.key in keys) keys[event.key]();
    else if (event.key.startsWith("Arrow") || !moved(event, overview)) return;
    event.preventDefault();
  });
}

function connectCopying() {
  if (!navigator.clipboard) return;
  for (const button of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-copy]"))) {
    button.hidden = false;
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(byId(button.dataset.copy ?? "").textContent ?? "");
      button.textContent = "copied";
    });
  }
}

function startPlots() {
  for (const part of [strip, bands, timeline, cluster, logs, messages, filters, charts, details]) part.start();
  connectToolbar();
  connectKeys();
  const meanwhile = document.getElementById("meanwhile"), cause = anomalies[CAUSE]?.at ?? -1;
  if (meanwhile && cause >= 0 && faults.length) meanwhile.textContent = `At ${seconds(cause, 1e6)}, ${bands.faultsAround(cause)}.`;
  if (first >= 0) {
    goTo(first);
    if (continuations.interval) {
      const [from, to] = continuations.interval, pad = Math.max(overview.span * 0.1, 500e6);
      overview.show(Math.min(overview.from, from - pad), Math.max(overview.to, to + pad));
    }
    if (anomalies[first].keys.length === 1) filters.showKey(anomalies[first].keys[0]);
    // In a narrow window, the details of a selection would cover part of the plots.
    if (!matchMedia("(min-width: 1200px)").matches) pickOp(-1);
  } else {
    const at = faults.length ? faults[0].began : BEGIN + CLOSE * 4 / 3;
    closeUp.show(at - CLOSE * 4 / 3, at + CLOSE * 2 / 3);
    // If the cluster did not recover, most of the run may be idle waiting. Then show only the busy part at first.
    const busy = (ops.invoked[Math.floor(ops.count * 0.98)] ?? BEGIN) - BEGIN;
    if (busy > 0 && busy < (END - BEGIN) * 0.6) overview.show(BEGIN, BEGIN + busy * 1.1);
  }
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

connectCopying();
if (document.getElementById("over-time")) startPlots();
/** Exposed for tests and for the browser's console. */
Object.assign(globalThis, { hearsay: { ops, overview, closeUp, picked, pickOp, pickMoment, goTo } });
