// Keep the reader's view in the address, after the "#", so that it can be reloaded, sent, and left with Back:
//
//     report.html#key=k3&node=n1&op=119&time=3.87..4.05
//
// Each part of the page registers its settings with `remember`. An address is not trusted: its texts are only ever
// compared, or shown as text.

import { always, invalidate } from "./paint.js";

/** Browsers refuse to change the address more than 100 times in ten seconds. */
const PAUSE_MS = 120;
/** The state of each entry of the history that the page has shown. */
const SEEN = "seen";

/** @typedef {{get: () => string | null, set: (text: string | null) => void, isGradual: boolean}} Setting */
/** @type {Map<string, Setting>} */
const settings = new Map();

/** Keep a setting in the address; null stands for its default. Settings are restored in the order of these calls.
 * @param {string} name @param {Setting["get"]} get @param {Setting["set"]} set
 * @param {{isGradual?: boolean}} options A gradual setting changes in many small steps, as in dragging or typing.
 *   Back undoes a series of such steps at once. */
export function remember(name, get, set, { isGradual = false } = {}) {
  settings.set(name, { get, set, isGradual });
}

/** Keep the value of a menu or a text field in the address, and call `changed` whenever it changes.
 * @param {string} name @param {HTMLInputElement | HTMLSelectElement} control @param {() => void} changed */
export function rememberControl(name, control, changed) {
  remember(name, () => control.value || null, (text) => {
    const before = control.value;
    control.value = text ?? "";
    if (control.value === "") control.value = "";  // A menu that lacks the text would be blank; choose its default.
    if (control.value !== before) changed();
  }, { isGradual: control instanceof HTMLInputElement });
  control.addEventListener("input", () => {
    changed();
    invalidate();
  });
}

function current() {
  const found = new URLSearchParams();
  for (const [name, { get }] of settings) {
    const text = get();
    if (text !== null) found.set(name, text);
  }
  return found;
}

/** Return an address that shows the present view. */
export const addressOfView = () => new URL(`#${current()}`, location.href).href;

/** The view that the address stands for. */
let written = new URLSearchParams();
/** The names of the settings that changed last, if all of them are gradual. @type {string[]} */
let changing = [];
let timer = 0;

/** Bring the address up to date, now or after the pause that browsers demand. */
function write() {
  if (timer) return;
  const now = current(), changed = [...settings.keys()].filter((name) => now.get(name) !== written.get(name));
  if (!changed.length) return;
  const isGradual = changed.every((name) => settings.get(name)?.isGradual);
  const goesOn = isGradual && changed.some((name) => changing.includes(name));
  history[goesOn ? "replaceState" : "pushState"](SEEN, "", `#${now}`);
  written = now;
  changing = isGradual ? changed : [];
  timer = setTimeout(() => {
    timer = 0;
    write();
  }, PAUSE_MS);
}

/** Spell the view out in the address even if it has not changed. The reader who asks for the violation, at which the page
 * opened anyway, wants an address that leads straight there. */
export function spellOut() {
  written = new URLSearchParams(location.hash.slice(1));
  invalidate();
}

/** Show the view in the address, and from then on keep the two in step. The present view becomes that of an address
 * without settings.
 * @param {(given: URLSearchParams, isFollowed: boolean) => void} restored Called after settings have been restored.
 *   `isFollowed` is true if the reader has just opened the address, and has not returned to it. */
export function start(restored) {
  const first = written = current();
  const restore = (/** @type {boolean} */ isAtLoad) => {
    const given = new URLSearchParams(location.hash.slice(1)), hasSettings = [...given.keys()].some((name) => settings.has(name));
    if (isAtLoad && !hasSettings) return;
    const view = hasSettings ? given : first;
    for (const [name, { set }] of settings) set(view.get(name));
    // The browser itself restores the scroll position of an entry that was seen before; those have a state.
    restored(view, hasSettings && history.state === null);
    history.replaceState(SEEN, "");
    written = current();
    changing = [];
    invalidate();
  };
  restore(true);
  addEventListener("popstate", () => restore(false));
  always(write);
}
