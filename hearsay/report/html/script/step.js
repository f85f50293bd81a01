// Find the step in which an anomaly happened: the messages that its nodes handled then, and the operation at stake.

import { completedAt, isGossip, messages, names, nodeOf, ops, rowOf } from "./data.js";

/** A node may answer one message with many, as a new leader does. The first few of them tell enough. */
const MESSAGES_MAX = 3;

/** Return the messages that the anomaly's nodes received at its moment, and then those that they sent then.
 * @param {import("./data.js").Anomaly} anomaly */
function messagesAt({ at, nodes }) {
  const { departed, took, source, target } = messages, received = [], others = [];
  for (let i = 0; i < departed.length && departed[i] <= at; i++) {
    const hasArrived = took[i] >= 0 && departed[i] + took[i] === at;
    if (!hasArrived && departed[i] !== at) continue;
    const isToThem = nodes.includes(names[target[i]]);
    if (hasArrived && isToThem) received.push(i);
    // Heartbeats that merely leave at that moment explain nothing. Nor does a message that took seconds: it was inferred
    // from traces, and the moment is only the earliest at which it may have left.
    else if (isGossip(i) || (took[i] > 1e9 && !hasArrived)) continue;
    // A diagnosis may also date a request by its sending, and an answer by its arrival at the client.
    else if (isToThem || nodes.includes(names[source[i]])) others.push(i);
  }
  return [...received, ...others].slice(0, MESSAGES_MAX);
}

/** Return the messages of the step, and the row of its operation, or -1 if it has none.
 * @param {import("./data.js").Anomaly} anomaly */
export function stepOf(anomaly) {
  const { at, nodes, culprit, evidence } = anomaly, handled = messagesAt(anomaly);
  const served = handled.map((i) => rowOf(messages.op[i])).filter((row) => row >= 0);
  // An audit cites no operation, but the request that the node got wrong has one. A request that merely reached the node
  // at that moment, and that another node answered, has nothing to do with the step.
  if (!evidence.length) return { handled, row: served.find((one) => ["", ...nodes].includes(nodeOf(one))) ?? -1 };

  // The moment may be that of an answer, or of a node's mistake while operations were open. In a cycle, several
  // transactions are open at once, and the one that the blamed node served is meant.
  const proof = [...culprit === null ? [] : [culprit], ...[...evidence].reverse()].map(rowOf).filter((row) => row >= 0);
  const open = proof.filter((row) => ops.invoked[row] <= at && (completedAt(row) < 0 || at < completedAt(row)));
  const row = proof.find((one) => served.includes(one)) ?? proof.find((one) => completedAt(one) === at)
    ?? open.find((one) => nodes.includes(nodeOf(one))) ?? open.find((one) => completedAt(one) >= 0) ?? -1;
  return { handled, row };
}
