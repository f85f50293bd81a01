// The whole form of the calls and answers that the plots shorten. hearsay/report/html/op_texts.py explains the format.

import { ops } from "./data.js";

/** @typedef {[isSet: boolean, table: number, bounds: number[]]} Ranges A long list or set */
/** @typedef {{tables: string[][], texts: Record<number, (string | Ranges)[]>}} WholeTexts */

/** @type {WholeTexts | null} */
let parsed = null;

/** Return the tables of elements, and the parts of each shortened text by its index in `ops.texts`.
 * @returns {WholeTexts} */
export const wholeTexts = () => parsed ??= JSON.parse(document.getElementById("whole-texts")?.textContent ?? "");

/** Compare texts so that "k9" comes before "k10". */
export const naturally = new Intl.Collator("en", { numeric: true }).compare;

/** @param {Ranges} ranges */
function printed([isSet, table, bounds]) {
  const all = wholeTexts().tables[table];
  const elements = bounds.flatMap((start, i) => (i % 2 ? [] : all.slice(start, bounds[i + 1])));
  return isSet ? `#{${elements.sort(naturally).join(", ")}}` : `[${elements.join(", ")}]`;
}

/** Return the text with this index in `ops.texts`, without any shortening. @param {number} index */
export function wholeText(index) {
  const parts = wholeTexts().texts[index] ?? [ops.texts[index]];
  return parts.map((part) => (typeof part === "string" ? part : printed(part))).join("");
}

/** Return an element that shows `short`, with a button that shows `whole` instead if that differs.
 * @param {string} short @param {string} whole */
export function expandable(short, whole) {
  const both = document.createElement("span"), text = new Text(short);
  both.append(text);
  if (whole === short) return both;
  const button = Object.assign(document.createElement("button"), { type: "button", className: "expand", textContent: "show all" });
  button.addEventListener("click", () => {
    const isExpanded = text.data === whole;
    text.data = isExpanded ? short : whole;
    button.textContent = isExpanded ? "show all" : "show less";
  });
  both.append(" ", button);
  return both;
}
