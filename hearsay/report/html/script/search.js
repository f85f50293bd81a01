// Find the operations that match the words of a search.
//
// A word matches only a whole key, value or word: "k3" does not find k30, and "3" finds neither -3 nor 3.5.
// Many operations share their texts, so each distinct text and each element of a long list is tested only once.

import { OUTCOMES, ops } from "./data.js";
import { wholeTexts } from "./texts.js";

/** The characters of which words are made. A dot or a colon belongs to a word only between two of these. */
const LETTER = String.raw`[\p{L}\p{N}\p{M}_/@+\-]`;
const BEGINS = `(?<!${LETTER}[.:]?)`, ENDS = `(?![.:]?${LETTER})`, WILDCARD = `(?:${LETTER}|[.:])*`;

/** Return `text` without differences of case, or of how an accented letter is encoded. @param {string} text */
const folded = (text) => text.normalize().toLowerCase();

/** Split a search into its words. The page itself writes "process 12" and "op 417", so these are single words.
 * @param {string} search */
function wordsOf(search) {
  const words = folded(search).matchAll(/"((?:[^"\\]|\\.)*)"|process\s+(\d+)(?!\S)|op(?:eration)?\s+#?(\d+)(?!\S)|"?(\S+)/gu);
  return [...words].map(([, phrase, process, op, word]) => {
    if (process) return `p${process}`;
    if (op) return `#${op}`;
    return word ?? (phrase || '""');
  });
}

/** Return a test of whether a folded text contains `word` as a whole. @param {string} word */
function testOf(word) {
  // A text value is printed as JSON, so the value a\b stands there as a\\b.
  const spellings = [...new Set([word, JSON.stringify(word).slice(1, -1)])].map((spelling) => spelling.split("*"));
  const escaped = (/** @type {string} */ piece) => piece.replace(/[\\^$.+?()[\]{}|]/g, "\\$&");
  const choices = spellings.map((pieces) => pieces.map(escaped).join(WILDCARD));
  const pattern = new RegExp(`${BEGINS}(?:${choices.join("|")})${ENDS}`, "u");
  // The pattern is slow, and most texts lack even the characters of the word.
  const needed = word.split(/[*"\\]/).reduce((longest, piece) => (piece.length > longest.length ? piece : longest));
  return (/** @type {string} */ text) => text.includes(needed) && pattern.test(text);
}

/** @type {{texts: string[], tables: string[][]} | null} */
let searchable = null;

/** Fold all texts, and the elements of long lists. Of a shortened text, keep all parts but those lists. */
function prepare() {
  const { tables, texts } = wholeTexts();
  return {
    texts: ops.texts.map((short, index) => folded(texts[index]?.filter((part) => typeof part === "string").join(" ") ?? short)),
    tables: tables.map((table) => table.map(folded)),
  };
}

/** Return 1 for each of `ops.texts` whose whole form passes `test`. @param {(text: string) => boolean} test */
function matchingTexts(test) {
  const { texts, tables } = searchable ??= prepare();
  const found = new Uint8Array(texts.length);
  for (let i = 0; i < texts.length; i++) if (test(texts[i])) found[i] = 1;

  // `before[t][i]` counts the matches among the first i elements of table t, so a range of any length takes one step.
  const before = tables.map((table) => {
    const counts = new Uint32Array(table.length + 1);
    table.forEach((element, i) => { counts[i + 1] = counts[i] + Number(test(element)); });
    return counts;
  });
  const hasMatch = (/** @type {import("./texts.js").Ranges} */ [, table, bounds]) =>
    bounds.some((start, i) => i % 2 === 0 && before[table][bounds[i + 1]] > before[table][start]);
  for (const [index, parts] of Object.entries(wholeTexts().texts))
    if (parts.some((part) => typeof part !== "string" && hasMatch(part))) found[Number(index)] = 1;
  return found;
}

/** Set `mask` to 0 for each operation that does not match `word`. @param {Uint8Array} mask @param {string} word */
function narrow(mask, word) {
  const test = testOf(word), inText = matchingTexts(test);
  const isNode = ops.nodes.map((node) => node !== "" && test(folded(node))), namesNode = isNode.includes(true);
  const isOutcome = OUTCOMES.map(test);
  // An explanation writes bank/x for the key x in "txn bank { read x }".
  const hasKey = ops.stores.map((store, i) => store !== "" && ops.keysets[i].some((key) => test(folded(`${store}/${ops.keys[key]}`))));
  const process = Number(/^p(\d+)$/.exec(word)?.[1]), index = Number(/^#(\d+)$/.exec(word)?.[1]);
  for (let row = 0; row < ops.count; row++) {
    if (!mask[row]) continue;
    // Somebody who looks for n1 wants what n1 did, and not the error "n1 is the leader" from n2.
    const inAnswer = inText[ops.answer[row]] && !(namesNode && ops.outcome[row] !== 0);
    const matches = inText[ops.call[row]] || inAnswer || isNode[ops.node[row]] || isOutcome[ops.outcome[row]]
      || hasKey[ops.keyset[row]] || ops.process[row] === process || ops.index[row] === index;
    if (!matches) mask[row] = 0;
  }
}

/** Return 1 for each operation that matches all words of `search`, or null if it has no words. @param {string} search */
export function matching(search) {
  const words = wordsOf(search);
  if (!words.length) return null;
  const mask = new Uint8Array(ops.count).fill(1);
  for (const word of words) narrow(mask, word);
  return mask;
}
