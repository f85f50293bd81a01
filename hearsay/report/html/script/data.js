// Decode the data that is embedded in the page. hearsay/report/html/payload.py writes it.

/**
 * @typedef {{number: number, kind: string, nodes: string[], detail: string, meaning: string, began: number,
 *   ended: number, colour: string, cuts: [string, string][], degrades: string, pauses: boolean}} Fault
 * @typedef {{at: Float64Array, value: Float64Array}} Track
 * @typedef {{name: string, boots: [number, number, number][], down: [number, number, string][], roles: Track,
 *   terms: Track, commits: Track, logIndex: Track, logTerm: Track, sources: Track}} NodeLife
 * @typedef {{kind: string, at: number, from: number, to: number, evidence: number[], culprit: number | null,
 *   order: number[], nodes: string[], names: Record<string, string>, keys: string[]}} Anomaly `names` maps the
 *   index of each operation in a dependency cycle to the name of its transaction
 */

/** Decode a column of integers that hearsay/report/html/payload.py packed. The text is Base64 of LEB128 numbers: first
 * the column's length, then each value's difference from the previous one, in zigzag coding.
 * @param {string} text @returns {Float64Array} */
export function unpack(text) {
  const raw = atob(text);
  let position = 0;
  const next = () => {
    let value = 0, scale = 1, byte;
    do {
      byte = raw.charCodeAt(position++);
      value += (byte & 127) * scale;
      scale *= 128;
    } while (byte & 128);
    return value;
  };
  const column = new Float64Array(next());
  let last = 0;
  for (let i = 0; i < column.length; i++) {
    const zigzag = next();
    last += zigzag % 2 ? -(zigzag + 1) / 2 : zigzag / 2;
    column[i] = last;
  }
  return column;
}

/** @type {any} */
const raw = JSON.parse(/** @type {HTMLElement} */ (document.getElementById("data")).textContent ?? "{}");

/** @param {{at: string, value: string}} track @returns {Track} */
const unpackTrack = (track) => ({ at: unpack(track.at), value: unpack(track.value) });

/** Whether times are nanoseconds; otherwise they number the events of the history. @type {boolean} */
export const TIMED = raw.timed;
/** When the first call or fault began. @type {number} */
export const BEGIN = raw.begin;
/** @type {number} */
export const END = raw.end;
export const OUTCOMES = ["ok", "failed", "unknown"];
/** The name of the colour for each of `OUTCOMES`. */
export const SHADES = ["ok", "fail", "info"];
/** @type {Fault[]} */
export const faults = raw.faults;
/** @typedef {{name: string, rates: number[][], quantiles: (number | null)[][]}} FunctionSeries */
/** @type {{width: number, all: FunctionSeries, functions: FunctionSeries[]}} */
export const series = raw.series;
/** The periods without answers, each with its circumstances in words. @type {[number, number, string][]} */
export const unavailable = raw.unavailable;
/** @type {Anomaly[]} */
export const anomalies = raw.anomalies;
/** The index of the anomaly that the diagnosis is about, which the picture beside it shows. @type {number} */
export const CAUSE = raw.cause;
/** The result of `hearsay bisect`: for each time, how many continuations were decided, and how many of them failed.
 * @type {{points: {at: number, failed: number, decided: number}[], interval: [number, number] | null}} */
export const continuations = raw.continuations ?? { points: [], interval: null };

const columns = raw.ops;
/** All operations, as one array per column. A `row` is an index into these arrays, which are sorted by
 * invocation. `took` is the latency, or -1 if no answer came. */
export const ops = {
  count: /** @type {number} */ (columns.count),
  index: unpack(columns.index),
  process: unpack(columns.process),
  lane: unpack(columns.lane),
  node: unpack(columns.node),
  invoked: unpack(columns.invoked),
  took: unpack(columns.took),
  outcome: unpack(columns.outcome),
  f: unpack(columns.f),
  keyset: unpack(columns.keyset),
  call: unpack(columns.call),
  answer: unpack(columns.answer),
  trail: unpack(columns.trail),
  clients: /** @type {number[]} */ (columns.clients),
  fs: /** @type {string[]} */ (columns.fs),
  nodes: /** @type {string[]} */ (columns.nodes),
  keys: /** @type {string[]} */ (columns.keys),
  keysets: /** @type {number[][]} */ (columns.keysets),
  stores: /** @type {string[]} */ (columns.stores),
  texts: /** @type {string[]} */ (columns.texts),
  evidence: new Set(/** @type {number[]} */ (columns.evidence)),
};

/** @type {string[]} */
export const ROLES = raw.cluster.roles;
/** The names that sync sources and messages refer to by index: the nodes, the clients, and any other peers. */
export const names = /** @type {string[]} */ (raw.cluster.names);
/** @type {NodeLife[]} */
export const nodes = raw.cluster.nodes.map((/** @type {any} */ node) => ({
  ...node,
  roles: unpackTrack(node.roles), terms: unpackTrack(node.terms), commits: unpackTrack(node.commits),
  logIndex: unpackTrack(node.logIndex), logTerm: unpackTrack(node.logTerm), sources: unpackTrack(node.sources),
}));

/** Lines of the nodes' logs, as columns sorted by time; `node` is an index into `names`. */
export const logs = { at: unpack(raw.logs.at), node: unpack(raw.logs.node), texts: /** @type {string[]} */ (raw.logs.texts) };

const packedMessages = raw.messages;
/** The messages, as columns sorted by departure. `took` is -1 if a message is not known to have arrived. */
export const messages = {
  departed: unpack(packedMessages.departed),
  took: unpack(packedMessages.took),
  source: unpack(packedMessages.source),
  target: unpack(packedMessages.target),
  kind: unpack(packedMessages.kind),
  /** The index of the operation whose request or reply it is, or -1. */
  op: unpack(packedMessages.op),
  text: unpack(packedMessages.text),
  kinds: /** @type {string[]} */ (packedMessages.kinds),
  texts: /** @type {string[]} */ (packedMessages.texts),
  /** Whether the kinds are those of Raft, rather than the types that the system itself gives its messages. */
  isRaft: /** @type {boolean} */ (packedMessages.raft),
};

/** Return whether message `i` is routine traffic of Raft, such as a heartbeat. @param {number} i */
export const isGossip = (i) => messages.isRaft && messages.kinds[messages.kind[i]] === "gossip";

/** Return the index of the last of the sorted `times` that is at most `time`, or -1 if there is none.
 * @param {ArrayLike<number>} times @param {number} time */
export function lastBefore(times, time) {
  let low = 0, high = times.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle] <= time) low = middle + 1; else high = middle;
  }
  return low - 1;
}

/** Return the value of a track (a step function) at `time`, or null before its first step.
 * @param {Track} track @param {number} time */
export function valueAt(track, time) {
  const position = lastBefore(track.at, time);
  return position < 0 ? null : track.value[position];
}

/** Return the row of the operation with this history index, or -1 if there is none. @param {number} index */
export function rowOf(index) {
  const position = lastBefore(ops.index, index);
  return position >= 0 && ops.index[position] === index ? position : -1;
}

/** Return the anomaly whose culprit (first impossible answer) is this operation, or else one whose `order`
 * contains it. @param {number} row */
export function explainedBy(row) {
  const index = ops.index[row];
  return anomalies.find((one) => one.culprit === index) ?? anomalies.find((one) => one.order.includes(index));
}

/** @param {number} row */
export const callOf = (row) => ops.texts[ops.call[row]];
/** @param {number} row */
export const answerOf = (row) => ops.texts[ops.answer[row]];
/** Return the node that answered, or that was asked last if none did; "" if it is unknown. @param {number} row */
export const nodeOf = (row) => ops.nodes[ops.node[row]] ?? "";
/** Name the process and its node: "process 4 at n1". @param {number} row */
export const callerOf = (row) => `process ${ops.process[row]}${nodeOf(row) && ` at ${nodeOf(row)}`}`;
/** Return when the operation was answered, or -1 if it never was. @param {number} row */
export const completedAt = (row) => ops.took[row] < 0 ? -1 : ops.invoked[row] + ops.took[row];
/** @param {Fault} fault */
export const nameOfFault = (fault) => `${fault.number} ${fault.kind} ${fault.nodes.join(", ")}`.trim();
/** @param {number} from @param {number} to */
export const faultsDuring = (from, to) => faults.filter((fault) => fault.began <= to && fault.ended >= from);
