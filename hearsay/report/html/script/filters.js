// The toolbar's filters: menus for the node, process, key, function and outcome, and the search.

import { remember } from "./address.js";
import { OUTCOMES, ops } from "./data.js";
import { keep, keptMask, onPicked, picked } from "./chosen.js";
import { grouped } from "./format.js";
import { matching } from "./search.js";
import { naturally } from "./texts.js";

/** A longer menu gets its options only when the reader turns to it, because making them would delay the page. */
const LISTED_AT_ONCE_MAX = 2000;

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const field = /** @type {HTMLInputElement} */ (byId("search"));

/** A menu that chooses one of many texts, or null for all. "" is a text too: the key of calls that have none. */
class Menu {
  /** @param {string} id @param {string[]} texts
   * @param {(text: string) => (row: number) => boolean} testOf Makes the test of the operations that have a text */
  constructor(id, texts, testOf) {
    this.select = /** @type {HTMLSelectElement} */ (byId(id));
    this.texts = texts;
    this.testOf = testOf;
    /** @type {string | null} */
    this.chosen = null;
    /** The texts that have an option, in their order. The option "all" comes before them. @type {string[]} */
    this.listed = [];
    this.isComplete = false;
    this.list([]);
    if (texts.length <= LISTED_AT_ONCE_MAX) this.complete();
    for (const kind of ["focus", "pointerdown"]) this.select.addEventListener(kind, () => this.complete());
    this.select.addEventListener("change", () => {
      this.choose(this.listed[this.select.selectedIndex - 1] ?? null);
      apply();
    });
  }

  /** @param {string[]} texts */
  list(texts) {
    this.listed = texts;
    const options = new DocumentFragment();
    options.append(new Option("all", ""));
    for (const text of texts) options.append(new Option(text || "(none)"));
    this.select.replaceChildren(options);
  }

  complete() {
    if (this.isComplete) return;
    this.isComplete = true;
    this.list([...this.texts].sort(naturally));
    this.choose(this.chosen);
  }

  /** Choose `text`. An address may name one that no operation has; the menu shows that too.
   * @param {string | null} text */
  choose(text) {
    this.chosen = text;
    if (text !== null && !this.listed.includes(text)) this.list([...this.listed, text]);
    this.select.selectedIndex = text === null ? 0 : this.listed.indexOf(text) + 1;
    this.select.classList.toggle("active", text !== null);
  }
}

/** The menus, by their names in the address. @type {Record<"node" | "process" | "key" | "call" | "outcome", Menu>} */
let menus;
/** The key that the page chose for a violation, unless the reader has chosen one since. @type {string | null} */
let suggestedKey = null;
/** @type {(() => void)[]} */
const listeners = [];

/** @param {() => void} listener Called whenever the filters change */
export const onFiltered = (listener) => { listeners.push(listener); };
/** Return the name of the function whose calls are shown, or null for all. */
export const chosenFunction = () => menus.call.chosen;

/** Find the operations that pass all filters, and show them. */
export function apply() {
  const tests = Object.values(menus).flatMap(({ chosen, testOf }) => (chosen === null ? [] : [testOf(chosen)]));
  const mask = matching(field.value) ?? (tests.length ? new Uint8Array(ops.count).fill(1) : null);
  if (mask) for (const test of tests) for (let row = 0; row < ops.count; row++) if (mask[row] && !test(row)) mask[row] = 0;
  keep(mask);
  showCounts();
  for (const listener of listeners) listener();
}

/** Say how many operations match, and which of them is selected. */
function showCounts() {
  const mask = keptMask();
  let count = 0, position = 0;
  for (let row = 0; mask && row < ops.count; row++) {
    count += mask[row];
    if (row === picked.row && mask[row]) position = count;
  }
  byId("matches").hidden = mask === null;
  byId("filtered").textContent = mask ? `${grouped(count)} of ${grouped(ops.count)}` : "";
  byId("match").textContent = position ? `match ${grouped(position)}` : "";
}

/** Replace all filters by one for `key`; null, or the only key of the history, shows all operations.
 * @param {string | null} key */
export function showOnly(key) {
  for (const menu of Object.values(menus)) menu.choose(null);
  field.value = "";
  suggestedKey = ops.keys.length < 2 ? null : key;
  menus.key.choose(suggestedKey);
  apply();
}

/** Make the test of a column that holds indices into `texts`. @param {Float64Array} column @param {string[]} texts */
const indexing = (column, texts) => (/** @type {string} */ text) => {
  const wanted = texts.indexOf(text);
  return (/** @type {number} */ row) => column[row] === wanted;
};

export function start() {
  const nodes = ops.nodes.filter(Boolean);
  menus = {
    node: new Menu("by-node", nodes, indexing(ops.node, ops.nodes)),
    process: new Menu("by-process", [...new Set(ops.process)].map(String), (text) => (row) => ops.process[row] === Number(text)),
    key: new Menu("by-key", ops.keys, (text) => {
      const wanted = ops.keys.indexOf(text), hasKey = ops.keysets.map((keys) => keys.includes(wanted));
      return (row) => hasKey[ops.keyset[row]];
    }),
    call: new Menu("by-f", ops.fs, indexing(ops.f, ops.fs)),
    outcome: new Menu("by-outcome", OUTCOMES, indexing(ops.outcome, OUTCOMES)),
  };
  // Many files do not say which node answered.
  /** @type {HTMLElement} */ (menus.node.select.parentElement).hidden = !nodes.length;
  for (const [name, menu] of Object.entries(menus)) remember(name, () => menu.chosen, (text) => menu.choose(text));
  remember("search", () => field.value || null, (text) => { field.value = text ?? ""; }, { isGradual: true });

  menus.key.select.addEventListener("change", () => { suggestedKey = null; });
  field.addEventListener("input", () => {
    // The page opens on the key of the failure, say k13. A search for k3 must not come up empty because of that.
    if (suggestedKey !== null && menus.key.chosen === suggestedKey) menus.key.choose(null);
    apply();
  });
  onPicked(showCounts);
}
