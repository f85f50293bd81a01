"""Find the cause of a wrong answer of the built-in cluster, as far as its traces prove it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec.structs import replace

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults
from hearsay.built_in_cluster.adapter.client_log import ANSWERED, Attempt
from hearsay.built_in_cluster.diagnosis import kept_writes
from hearsay.built_in_cluster.diagnosis.kept_writes import AcknowledgedEntry
from hearsay.built_in_cluster.diagnosis.node_anomalies import NodeDiagnoser
from hearsay.checker.linearizability.explanation.phrases import OpDescriber
from hearsay.checker.symptoms import DUPLICATE
from hearsay.checker.verdicts.concurrent_writes import wrong_answer_of
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis, told_as
from hearsay.checker.verdicts.proofs import Outage
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Append, Failed, Read
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    NodeEvent,
    RoleChanged,
    SnapshotInstalled,
    describe_session,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.formatting import format_times
from hearsay.histories.text.notation import time_formatter_for

RULE_DEFINITE_FAILURE: Final = (
    "a client may report a write as failed only if each of its requests was refused or never sent"
)


@dataclass(frozen=True, slots=True)
class _State:
    """A node's state when a request was sent to it: its last applied index, and its role in words.

    ``description`` is "" if the node restarted or changed its role before it answered.
    ``may_lead`` is false only if the node certainly was no leader during the whole request.
    """

    applied: int
    description: str
    may_lead: bool = True


class _Replayed(NamedTuple):
    applied: int
    role: str | None
    term: int


class TraceDiagnoser:
    """Explains the anomalies of one run.

    Args:
        history: The operations, and the faults that took effect.
        traces: The events of every node; their times are on the clock of the history.
        writes: The index in ``history`` of each write request, by client and sequence number.
        attempts: The requests that clients sent for each operation, in order of time.
    """

    def __init__(
        self,
        history: History,
        traces: Mapping[str, Sequence[NodeEvent]],
        writes: Mapping[tuple[str, int], int],
        attempts: Mapping[int, Sequence[Attempt]],
    ) -> None:
        self._history = history
        self._traces = traces
        self._writes = writes
        self._attempts = attempts
        self._node_diagnoser = NodeDiagnoser(history.effective_faults, traces)
        self._entries: dict[int, AcknowledgedEntry] = {}
        """The entry of each acknowledged write, by the index of its operation."""
        self._applied: dict[int, dict[int, str]] = {}
        """A node that applied an entry, by log index and then by term.  Two terms are a bug."""
        for node in sorted(traces):
            for event in traces[node]:
                if isinstance(event, Applied):
                    self._applied.setdefault(event.index, {}).setdefault(event.term, node)
                elif isinstance(event, Answered):
                    op_index = writes.get((event.client, event.sequence))
                    if op_index is not None:
                        entry = AcknowledgedEntry(
                            history.op(op_index), node, event.index, event.term
                        )
                        self._entries.setdefault(op_index, entry)

    def diagnose(self, anomaly: Anomaly) -> Diagnosis:
        """Return the diagnosis of ``anomaly``; its text is empty if no cause is known."""
        if not anomaly.evidence:
            found = self._node_diagnoser.explain(anomaly)
            is_unexplained_outage = isinstance(anomaly.proof, Outage) and not found.description
            return diagnose_by_faults(self._history, anomaly) if is_unexplained_outage else found

        count = len(self._history.ops)
        ops = [self._history.op(index) for index in anomaly.evidence if index < count]
        describer = OpDescriber(time_formatter_for(ops))
        if (found := self._diagnose_false_failure(ops, describer)) is not NO_DIAGNOSIS:
            return found
        if not self._traces:
            return diagnose_by_faults(self._history, anomaly)
        return self._diagnose_by_traces(anomaly, ops, describer)

    def _diagnose_by_traces(
        self, anomaly: Anomaly, ops: Sequence[Op], describer: OpDescriber
    ) -> Diagnosis:
        """Look for a write that was lost, applied twice or ignored; else describe the node."""
        # The culprit is the operation that got the impossible answer.
        if (culprit := wrong_answer_of(anomaly, self._history)) is None:
            return NO_DIAGNOSIS

        entries = [self._entries[op.index] for op in ops if op.index in self._entries]
        entries.sort(key=lambda entry: entry.index, reverse=True)
        # A transaction that only reads has an entry too, but nothing is lost with it.
        writing = [entry for entry in entries if not _only_reads(entry.op)]
        for entry in writing:
            if (found := self._diagnose_lost_write(entry, describer)) is not NO_DIAGNOSIS:
                return found

        if anomaly.cycle:  # No single answer is wrong.
            return NO_DIAGNOSIS
        if (found := self._diagnose_double_apply(anomaly, entries, describer)) is not NO_DIAGNOSIS:
            return found
        found = self._diagnose_kept_write(anomaly, culprit, writing, describer)
        if found is not NO_DIAGNOSIS:
            return found
        # This is the newest entry that was acknowledged before the culprit began.
        missed_write = next((entry for entry in entries if precedes(entry.op, culprit)), None)
        return self._diagnose_answer(
            culprit, missed_write, describer, self._describe_retry(anomaly, ops, describer)
        )

    def _diagnose_false_failure(self, ops: Sequence[Op], describer: OpDescriber) -> Diagnosis:
        """Name the attempt by which an operation took effect although it was reported as failed.

        Example: an anomaly cites a failed write and a read that saw its value; both are in ``ops``.
        If a node refused that attempt, the node is to blame.  If none answered it, the client is.
        """
        for op in ops:
            if not isinstance(op.outcome, Failed) or not self._attempts.get(op.index):
                continue
            suspects = self._suspect_attempts(op)
            reasons = " and ".join(dict.fromkeys(map(_describe_failure, suspects)))
            text = f"{describer.brief_noun_phrase(op)} took effect, although {reasons}"
            answered = [attempt for attempt in suspects if attempt.returned is not None]
            if not answered:
                return Diagnosis(text, at=suspects[-1].departed, rule=RULE_DEFINITE_FAILURE)
            nodes = tuple(dict.fromkeys(attempt.node for attempt in answered))
            return Diagnosis(text, nodes, at=answered[-1].returned)
        return NO_DIAGNOSIS

    def _suspect_attempts(self, op: Op) -> Sequence[Attempt]:
        """Return the attempts at the write ``op`` that the traces do not rule out; at least one.

        Only a leader executes writes, and only those that were sent before it appended them.  If
        no attempt went to a leader, then a node forwarded one; most likely one it did not answer.
        """
        sent = self._attempts[op.index]
        if (origin := self._origin_of(op)) is not None:
            leader, appended_at = origin
            sent = _narrow(sent, lambda attempt: attempt.departed <= appended_at)
            sent = _narrow(sent, lambda attempt: attempt.node == leader)

        if to_leaders := [attempt for attempt in sent if self._may_have_met_leader(attempt, op)]:
            return to_leaders
        return _narrow(sent, lambda attempt: attempt.returned is None)

    def _may_have_met_leader(self, attempt: Attempt, op: Op) -> bool:
        # An unanswered request may have arrived at any time until its operation ended.
        state = self._state_of(replace(attempt, returned=attempt.returned or op.completed))
        return state is None or state.may_lead

    def _origin_of(self, op: Op) -> tuple[str, int] | None:
        """Return the node that first appended an applied entry of ``op``, and when, if known."""
        sessions = {
            describe_session(*write) for write, index in self._writes.items() if index == op.index
        }
        copies = [
            (event.at, node)
            for node, trace in self._traces.items()
            for event in trace
            if isinstance(event, Appended)
            and event.session in sessions
            and event.term in self._applied.get(event.index, ())
        ]
        # The first copy is the leader's, but a wrong clock hides which one is the first.
        if not copies or any(node in self._node_diagnoser.skewed_nodes for _, node in copies):
            return None
        appended_at, node = min(copies)
        return node, appended_at

    def _diagnose_answer(
        self,
        culprit: Op,
        missed_write: AcknowledgedEntry | None,
        describer: OpDescriber,
        retry_note: str,
    ) -> Diagnosis:
        """Say which node gave the impossible answer in operation ``culprit``, and in what state.

        Args:
            missed_write: The log entry of a write that the answer should have reflected, if known.
            describer: Describes operations in words.
            retry_note: Text with which the diagnosis begins, or "". It says that an append took
                effect more than once because its client sent it again.
        """
        attempt = self._answered_attempt(culprit)
        own = self._entries.get(culprit.index)
        node = self._answering_node(culprit)
        if not node:
            return Diagnosis(retry_note)
        message = f"{node} answered {describer.brief_noun_phrase(culprit)}"
        if attempt is not None and attempt.node == node and (state := self._state_of(attempt)):
            message += f" as {state.description}" if state.description else ""
            # An operation with its own entry went through the log, so lag cannot explain it.
            if own is None and missed_write is not None and state.applied < missed_write.index:
                missed = f"{describer.noun_phrase(missed_write.op)} (entry {missed_write.index})"
                message += f". When the request was sent, {node} had not yet applied {missed}"
        sent_ns = culprit.completed if attempt is None else attempt.departed
        faults = self._node_diagnoser.describe_circumstances([node], sent_ns)
        return told_as(retry_note, message, faults, of=Diagnosis(nodes=(node,)))

    def _answering_node(self, op: Op) -> str:
        """Return the node that answered ``op``; "" if that is unknown."""
        if own := self._entries.get(op.index):  # The node asked may have forwarded the request.
            return own.node
        attempt = self._answered_attempt(op)
        return op.node or ("" if attempt is None else attempt.node)

    def _diagnose_double_apply(
        self, anomaly: Anomaly, entries: Sequence[AcknowledgedEntry], describer: OpDescriber
    ) -> Diagnosis:
        """Explain a duplicate list element, if a node applied the same append twice.

        Return ``NO_DIAGNOSIS`` if the anomaly is of another kind, or the traces do not show this.
        """
        appends = [entry for entry in entries if isinstance(entry.op.call, Append)]
        if anomaly.symptom != DUPLICATE or len(appends) != 1:
            return NO_DIAGNOSIS
        entry, trace = appends[0], self._traces[appends[0].node]
        # Copies of one request have the same digest, wherever they stand in the log.
        digests = {
            (event.index, event.term): event.digest
            for event in trace
            if isinstance(event, Appended)
        }
        digest = digests.get((entry.index, entry.term))
        if digest is None:
            return NO_DIAGNOSIS
        copies: dict[int, int] = {}  # The time at which each copy was applied, by its log index.
        for event in trace:
            if isinstance(event, Applied) and digests.get((event.index, event.term)) == digest:
                copies.setdefault(event.index, event.at)
        if len(copies) < 2:
            return NO_DIAGNOSIS
        first, second, *_ = copies
        return Diagnosis(
            f"{entry.node} executed {describer.brief_noun_phrase(entry.op)} as entry {first},"
            " and again as entry"
            f" {second}: it did not notice that the request was repeated",
            (entry.node,),
            None if entry.node in self._node_diagnoser.skewed_nodes else copies[second],
        )

    def _describe_retry(self, anomaly: Anomaly, ops: Sequence[Op], describer: OpDescriber) -> str:
        """Explain a duplicate list element by a client's retry; "" if there was no retry."""
        appends = [op for op in ops if isinstance(op.call, Append)]
        if anomaly.symptom != DUPLICATE or len(appends) != 1:
            return ""
        sent = self._attempts.get(appends[0].index, ())
        if len(sent) < 2:
            return ""
        return (
            f"{describer.brief_noun_phrase(appends[0])} took effect more than once: its client"
            f" sent it {format_times(len(sent))}, first to {sent[0].node} and last to"
            f" {sent[-1].node}"
        )

    def _diagnose_lost_write(self, entry: AcknowledgedEntry, describer: OpDescriber) -> Diagnosis:
        """Say that an acknowledged write was lost: a node applied another entry at its index.

        Return ``NO_DIAGNOSIS`` if the traces do not show this.
        """
        for term, node in self._applied.get(entry.index, {}).items():
            if term != entry.term:
                return Diagnosis(
                    f"{describer.noun_phrase(entry.op)} was lost:"
                    f" {entry.node} acknowledged it as entry"
                    f" {entry.index} of term {entry.term}, but {node} applied another entry"
                    f" at that index, of term {term}",
                    tuple(dict.fromkeys((entry.node, node))),
                )
        return NO_DIAGNOSIS

    def _diagnose_kept_write(
        self,
        anomaly: Anomaly,
        culprit: Op,
        writes: Sequence[AcknowledgedEntry],
        describer: OpDescriber,
    ) -> Diagnosis:
        """Say that one of ``writes`` seems lost but is in the logs, if the traces show that."""
        if (entry := kept_writes.entry_that_seems_lost(anomaly, culprit, writes)) is None:
            return NO_DIAGNOSIS
        if entry.op.index == culprit.index:
            return kept_writes.diagnose_missing_answer(self._traces, entry, describer)

        node = self._answering_node(culprit)
        if node in self._node_diagnoser.skewed_nodes:
            return NO_DIAGNOSIS  # Its trace cannot say what it had applied at the time.
        is_logged = culprit.index in self._entries
        return kept_writes.diagnose_wrong_answer(
            self._traces, entry, anomaly, culprit, describer, node=node, is_logged=is_logged
        )

    def _answered_attempt(self, op: Op) -> Attempt | None:
        """Return the client's last attempt at ``op`` if it got a result, else ``None``."""
        attempts = self._attempts.get(op.index)
        return attempts[-1] if attempts and attempts[-1].answer == ANSWERED else None

    def _state_of(self, attempt: Attempt) -> _State | None:
        """Return the state of a node when the request ``attempt`` was sent to it, if known."""
        if attempt.returned is None or attempt.node not in self._traces:
            return None
        if attempt.node in self._node_diagnoser.skewed_nodes:
            return None

        applied, role, term = _replay_state(
            self._traces[attempt.node], attempt.departed, attempt.returned
        )
        if role is None:
            return _State(applied, "")
        if role != "leader":
            return _State(applied, f"a {role.replace('_', '-')}", may_lead=False)
        newest = self._node_diagnoser.leader(attempt.departed)
        if newest is None or newest.term <= term:
            return _State(applied, f"the leader of term {term}")
        by_then = f"{newest.node} was already the leader of term {newest.term}"
        return _State(applied, f"the deposed leader of term {term} ({by_then})")


def _narrow(attempts: Sequence[Attempt], test: Callable[[Attempt], bool]) -> Sequence[Attempt]:
    """Return the attempts that pass ``test``, or all of them if none does."""
    return [attempt for attempt in attempts if test(attempt)] or attempts


def _only_reads(op: Op) -> bool:
    return all(type(step) is Read for step in steps_of(op.call))


def _replay_state(trace: Sequence[NodeEvent], sent_ns: int, returned_ns: int) -> _Replayed:
    """Return the applied index, the role and the term that a node had at ``sent_ns``.

    The role is ``None`` if the node restarted or changed its role before ``returned_ns``.
    """
    applied, role, term = 0, "follower", 0
    for event in trace:
        if event.at > returned_ns:
            break
        if event.at > sent_ns:
            if isinstance(event, Booted | RoleChanged):
                return _Replayed(applied, None, term)
        elif isinstance(event, Booted):
            applied, role = event.snapshot_index, "follower"
        elif isinstance(event, Applied | SnapshotInstalled):
            applied = event.index
        elif isinstance(event, RoleChanged):
            role, term = event.role, event.term
    return _Replayed(applied, role, term)


def _describe_failure(attempt: Attempt) -> str:
    """Say why the client treated an attempt as failed."""
    if attempt.returned is None:
        reason = f' ("{attempt.answer}")' if attempt.answer else ""
        return f"its client treated an unanswered request to {attempt.node} as a failure{reason}"
    if attempt.answer == ANSWERED:
        return f"{attempt.node} had reported that it failed"
    return f'{attempt.node} had answered "{attempt.answer}"'
