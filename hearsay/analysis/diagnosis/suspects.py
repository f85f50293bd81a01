"""Say which faults can explain why an answer contradicts an earlier one.

A fault is *blamed* only on evidence: it was the only one between the last good and the first bad
observation, on any node, and it did something to the nodes of those answers that explains them.
For example, n0 acknowledges a write, is killed, and then lacks the write.  If n1 was killed in that
time too, n0 may be a mere router and n1 its store.  Then both kills are only listed as candidates.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import Final, assert_never

from hearsay.analysis.diagnosis.candidates import (
    active_between,
    begun_by,
    describe_calm,
    list_candidates,
    moments_of,
)
from hearsay.analysis.diagnosis.fault_context import describe_damage
from hearsay.analysis.diagnosis.last_good import (
    Intermittent,
    Miss,
    NeverArrived,
    Vanished,
    trace_miss,
)
from hearsay.analysis.diagnosis.races import diagnose_race
from hearsay.base.units import Nanos
from hearsay.checker.by_workload.failed_sources import attempted_writes
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.liveness.aftermath import ended_shortly_before, sole_suspect
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.losses.missed_writes import (
    LASTING_LOSS,
    MISSED_WRITE,
    accesses_of,
)
from hearsay.checker.symptoms import LOST_WRITE, STALE_READ
from hearsay.checker.verdicts.diagnosis import Diagnosis, told_as
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Add, Append, Ok, Txn, Write, item_steps, key_of
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op, precedes
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import (
    describe_duration,
    format_count,
    join_names,
    natural_key,
)
from hearsay.histories.text.notation import (
    TimeFormatter,
    describe_call,
    describe_key,
    time_formatter_for,
)

_MISSES: Final = frozenset({LOST_WRITE, STALE_READ, LASTING_LOSS, MISSED_WRITE, "lost-element"})
"""The kinds and symptoms of anomalies in which an answer is older than it may be."""

_PAIRED_OPS_MAX: Final = 20
"""Only the latest answers of a proof are compared in pairs, as it may have thousands; a guess."""

_STOPS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS


@dataclass(frozen=True, slots=True, kw_only=True)
class _Interval:
    """The time in which a violation arose.

    Attributes:
        since_ns: The time of the last good observation.
        first_bad_ns: The time of the first bad one; a fault that began later is not blamed.
        likeliest_ns: Of many candidates, those nearest to this time are listed.
        faults: The faults, on any node, that may have acted in this time.
        description: A sentence about the two observations, or "".
        remarks: How some of the ``faults`` relate to those observations.
    """

    since_ns: int
    first_bad_ns: int
    likeliest_ns: int
    faults: Sequence[FaultWindow]
    description: str = ""
    remarks: Mapping[FaultWindow, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Harm:
    """A fault, and what it did to ``node``: "was killed", "was cut off from n1"."""

    fault: FaultWindow
    node: str
    phrase: str


def explain_by_faults(history: History, anomaly: Anomaly, culprit: Op) -> Diagnosis:
    """Blame a fault for ``anomaly``, or list the candidates, or say that no fault was active.

    ``culprit`` is the operation with the wrong answer.
    """
    evidence = _evidence_of(history, anomaly, culprit)
    is_miss = not _MISSES.isdisjoint((anomaly.kind, anomaly.symptom))
    if is_miss:
        evidence = _without_writes_seen(evidence, culprit)

    faults = [fault for fault in history.faults if fault.may_have_disturbed]
    clock = time_formatter_for(evidence)
    if is_miss and (miss := trace_miss(history, evidence, culprit)):
        interval = _interval_of_miss(faults, miss, culprit, clock)
    else:
        interval = _interval_of_proof(faults, anomaly, evidence, culprit)
    if is_miss and (race := diagnose_race(history, anomaly, culprit, interval.faults)).description:
        return race
    pairs = _pairs_of(history, evidence, culprit)

    # Blame a fault only if it is the only suspect, and it explains some pair of answers.
    suspect = sole_suspect(_without_harmless_kills(interval.faults), faults, interval.since_ns)
    if suspect is not None and suspect.began <= interval.first_bad_ns:
        for pair in pairs:
            if harm := pair.harm_by(suspect):
                has_missed = (is_miss and pair.later is culprit) or pair.is_antidependency(anomaly)
                story = pair.describe(harm, clock, has_missed=has_missed)
                return told_as(
                    *story, of=Diagnosis(nodes=pair.blamed, moments=moments_of([suspect]))
                )

    # Otherwise list the faults that may be the cause, or say that there were none.
    earlier = ended_shortly_before(faults, interval.since_ns)
    near_ns, remarks = interval.likeliest_ns, interval.remarks
    listed = list_candidates(interval.faults, earlier, near_ns, clock, remarks)
    if listed.candidates:
        return told_as(interval.description, of=listed)

    if pairs and (story := pairs[0].describe_without_faults(has_missed=is_miss)):
        return told_as(*story, of=Diagnosis(nodes=pairs[0].blamed))
    calm = describe_calm(history.faults, interval.first_bad_ns, clock)
    return told_as(interval.description, calm)


def _evidence_of(history: History, anomaly: Anomaly, culprit: Op) -> list[Op]:
    """Return the operations of the proof that bear on when the violation arose."""
    cited = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    if anomaly.kind == "lost-entry":  # The proof also has a later batch, which was not lost.
        return [cited[0], culprit]
    return cited


def _interval_of_proof(
    faults: Sequence[FaultWindow], anomaly: Anomaly, evidence: Sequence[Op], culprit: Op
) -> _Interval:
    """Return the time that the operations of the proof span."""
    if len(evidence) > 1:
        since_ns: int = min(op.invoked for op in evidence)
    else:
        # A single answer, such as a bank's wrong total, does not show since when it has been wrong.
        # Its checker may know that.
        since_ns = anomaly.since or 0
    until_ns = max(op.completed for op in (*evidence, culprit) if op.completed != FOREVER)
    return _Interval(
        since_ns=since_ns,
        first_bad_ns=until_ns,
        likeliest_ns=until_ns,
        faults=active_between(faults, since_ns, until_ns),
    )


def _interval_of_miss(
    faults: Sequence[FaultWindow], miss: Miss, read: Op, clock: TimeFormatter
) -> _Interval:
    """Return the time in which the write that ``read`` misses went missing."""
    at_node = f" at {read.node}" if read.node else ""
    write = miss.write
    written_ns = write.invoked if write.completed == FOREVER else write.completed

    match miss:
        case Vanished(last_good=good, first_bad=bad):
            # A disk that failed during the write shows only at a restart, which may be much later.
            at_write = active_between(faults, write.invoked, written_ns)
            between = active_between(faults, good.invoked, bad.completed)
            return _Interval(
                since_ns=good.invoked,
                first_bad_ns=bad.completed,
                likeliest_ns=bad.completed,
                faults=list(dict.fromkeys((*at_write, *between))),
                description=f"answers{at_node} reflected the write of op {write.index} until"
                f" {clock(good.completed)} (op {good.index}), and no longer at"
                f" {clock(bad.completed)} (op {bad.index})",
                remarks=dict.fromkeys(at_write, "it was active during that write"),
            )
        case Intermittent():
            return _Interval(
                since_ns=0,
                first_bad_ns=written_ns,
                likeliest_ns=written_ns,
                faults=active_between(faults, 0, read.completed),
                description=f"some answers{at_node} reflected the write of op {write.index}, and"
                " others in between did not",
            )
        case NeverArrived() if miss.unseen_tail:
            return _interval_of_unseen_tail(faults, miss, at_node, clock)
        case NeverArrived(last_good_ns=since_ns, first_bad=bad):
            # A job may wait in a queue for long, so any fault up to the proof may have lost it.
            return _Interval(
                since_ns=since_ns,
                first_bad_ns=bad.completed,
                likeliest_ns=written_ns,
                faults=active_between(faults, since_ns, read.completed),
                description=f"no answer{at_node} up to op {read.index} shows the write of op"
                f" {write.index}, which was made at {clock(written_ns)}",
            )
        case _:
            assert_never(miss)


def _interval_of_unseen_tail(
    faults: Sequence[FaultWindow], miss: NeverArrived, at_node: str, clock: TimeFormatter
) -> _Interval:
    """Return the time around the moment from which no write got through any more."""
    first = miss.unseen_tail[0]
    before = begun_by(faults, first.completed)[-1:]
    around = active_between(faults, miss.last_good_ns, first.completed)

    # The cause may come after the first unseen write.  Workers that are 2 s behind and get stuck at
    # 7 s never do the jobs that have waited since 5 s.  And if nobody reads until 90 s, a power
    # loss at 70 s may have dropped all writes since 5 s.  So every fault counts until the newest
    # visible write has arrived and a read has missed the next.  One more fault counts after that.
    unclear_until_ns = max(miss.last_arrival_ns, miss.first_bad.completed)
    later = [fault for fault in faults if fault.began > first.completed]
    after = later[: len(begun_by(later, unclear_until_ns)) + 1]

    remarks = dict.fromkeys(before, "the last fault before that moment")
    remarks |= dict.fromkeys(after[:1], "the first fault after that moment")

    return _Interval(
        since_ns=miss.last_good_ns,
        first_bad_ns=miss.first_bad.completed,
        likeliest_ns=first.completed,
        faults=list(dict.fromkeys((*around, *before, *after))),
        description=f"nothing that was written from {clock(Nanos(first.invoked))} on was ever seen"
        f"{at_node}, although {format_count(len(miss.unseen_tail), 'write')} were acknowledged",
        remarks=remarks,
    )


def _without_harmless_kills(faults: Sequence[FaultWindow]) -> list[FaultWindow]:
    """Leave out the kills that had nothing left to lose.

    n0 acknowledges a write, loses power and with it unsynced data, and is killed later.  A kill
    loses only what a process has in memory, and the process that took the write was gone by then.
    """

    def is_harmless(stop: FaultWindow) -> bool:
        if effects_of(stop.kind) != Effect.ENDS_PROCESS or stop.lost_files:
            return False
        losses = (fault for fault in faults if fault.lost_files and fault.began < stop.began)
        return any(set(stop.nodes) <= set(loss.nodes) for loss in losses)

    return [fault for fault in faults if not is_harmless(fault)]


def _pairs_of(history: History, evidence: Sequence[Op], culprit: Op) -> list[_Pair]:
    """Return the pairs of answers whose nodes are known; those with ``culprit`` come first."""
    named = (node for fault in history.faults for cut in fault.cuts for node in cut)
    nodes = frozenset({op.node for op in history.ops if op.node}.union(named))
    answered = [op for op in evidence if op.node and isinstance(op.outcome, Ok)]
    answered.sort(key=lambda op: (op is culprit, op.completed), reverse=True)
    del answered[_PAIRED_OPS_MAX:]
    return [_Pair(history, nodes, earlier, later) for later, earlier in combinations(answered, 2)]


@dataclass(frozen=True, slots=True)
class _Pair:
    """Two answers, of which ``later`` contradicts ``earlier``, in a run of ``nodes``."""

    history: History
    nodes: frozenset[str]
    earlier: Op
    later: Op

    @property
    def blamed(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((self.earlier.node, self.later.node)))

    def is_antidependency(self, anomaly: Anomaly) -> bool:
        """Return whether the cycle of ``anomaly`` says that the later one missed a write."""
        edges = {(edge.kind, edge.earlier, edge.later) for edge in anomaly.cycle}
        return ("rw", self.later.index, self.earlier.index) in edges

    def harm_by(self, fault: FaultWindow) -> _Harm | None:
        """Return what ``fault`` did that can explain the contradiction, if anything."""
        if not active_between([fault], self.earlier.completed, self.later.completed):
            return None
        losses = (self._loss(fault, node) for node in self.blamed if node in fault.nodes)
        return self._separation(fault) or next(filter(None, losses), None)

    def describe(self, harm: _Harm, clock: TimeFormatter, *, has_missed: bool) -> Sequence[str]:
        """Describe the earlier answer, the ``harm`` and the later answer, in this order."""
        earlier, later, fault = self.earlier, self.later, harm.fault
        opening = self._describe_earlier_and(harm)

        # An answer that was under way when the node stopped is from before its restart.
        was_stopped = harm.node == later.node == earlier.node and effects_of(fault.kind) & _STOPS
        is_restarted = bool(was_stopped) and fault.confirmed < later.invoked
        return (
            f"{opening} ({fault.kind}, {clock(fault.began)} to {clock(fault.ended)})",
            describe_damage(fault, self.blamed),
            self._describe_later(has_missed=has_missed, is_restarted=is_restarted),
            self._describe_survivor(fault) if has_missed else "",
            self._describe_split_brain(fault),
        )

    def describe_without_faults(self, *, has_missed: bool) -> Sequence[str]:
        """Say how the two answers relate, and what that suggests, unless a fault may matter."""
        earlier, later = self.earlier, self.later
        faults = self.history.faults
        begun = [fault for fault in faults if fault.began - FAULT_ONSET_SLACK_NS <= later.completed]

        is_concurrent = not (precedes(earlier, later) or precedes(later, earlier))
        since_ns = min(earlier.invoked, later.invoked)
        if is_concurrent and all(fault.ended < since_ns for fault in begun):
            return (
                f"ops {earlier.index} and {later.index} ran at the same time at"
                f" {join_names(self.blamed)} while no fault was active, which suggests a race",
            )

        if begun or not precedes(earlier, later):
            return ()
        return (
            f"{earlier.node} {_describe_answer(earlier)}",
            self._describe_later(has_missed=has_missed, is_restarted=False),
            "no fault had begun, so the bug needs none",
        )

    def _describe_earlier_and(self, harm: _Harm) -> str:
        """Say "n0 acknowledged k3 = 23 and was killed 55 ms later", or the like."""
        earlier, fault = self.earlier, harm.fault
        answer = f"{earlier.node} {_describe_answer(earlier)}"
        is_same_node = harm.node == earlier.node
        both = f"{answer} and" if is_same_node else f"{answer}, and {harm.node}"
        if fault.began > earlier.completed:
            return (
                f"{both} {harm.phrase} {describe_duration(fault.began - earlier.completed)} later"
            )

        # A node that is stopped or paused does not answer, so its answer was already on its way.
        # And a fault that only may end the process does so at an unknown time.
        effects = effects_of(fault.kind)
        was_under_way = is_same_node and effects & (_STOPS | Effect.PAUSES_PROCESS)
        if was_under_way or effects & Effect.MAY_END_PROCESS:
            return f"{both} {harm.phrase}"
        return f"{answer} while {'it' if is_same_node else harm.node} {harm.phrase}"

    def _separation(self, fault: FaultWindow) -> _Harm | None:
        """Return how ``fault`` may have kept the earlier operation from reaching other nodes."""
        source, target = self.earlier.node, self.later.node
        was_active_at_answer = fault.confirmed <= self.earlier.completed
        effects = effects_of(fault.kind)
        cut_off = {node for cut in fault.cuts if source in cut for node in cut} - {source}
        is_degraded = effects & Effect.DEGRADES_LINKS
        how = "had a poor connection to" if is_degraded else "was cut off from"

        if source == target:
            # A node without a majority may have to undo later what it acknowledges now.
            lacks_majority = 2 * len(cut_off) >= len(self.nodes)
            if not (was_active_at_answer and lacks_majority):
                return None
            return _Harm(fault, source, f"{how} {join_names(sorted(cut_off, key=natural_key))}")

        if target in cut_off:
            return _Harm(fault, source, f"{how} {target}")
        if effects & Effect.PAUSES_PROCESS:
            # Either the target was paused during the earlier call, or the source was after it.
            paused = target if was_active_at_answer else source
            return _Harm(fault, paused, "was paused") if paused in fault.nodes else None
        if was_active_at_answer and effects & Effect.ENDS_PROCESS and target in fault.nodes:
            return _Harm(fault, target, "was down")
        return None

    def _loss(self, fault: FaultWindow, node: str) -> _Harm | None:
        """Return how ``fault`` may have made ``node``, which it hit, lose what it knew."""
        effects = effects_of(fault.kind)
        if effects & Effect.DEGRADES_DISK:
            has_failed = fault.began < self.earlier.completed and fault.kind != "disk:slow"
            return _Harm(fault, node, "had a failing disk") if has_failed else None

        # A client may get its answer just after the node has been stopped, so a kill counts unless
        # it was confirmed before the call began.  A fault that only may end the process can have
        # done so at any time.
        was_killed_since = effects & Effect.ENDS_PROCESS and fault.confirmed >= self.earlier.invoked
        if was_killed_since or effects & Effect.MAY_END_PROCESS:
            return _Harm(fault, node, _describe_stop(fault))
        return None

    def _describe_later(self, *, has_missed: bool, is_restarted: bool) -> str:
        later = self.later
        when = "After the restart" if is_restarted else "Afterwards"
        written = [access for access in accesses_of(self.earlier) if access.is_write]
        if not has_missed or not written:
            return f"{when}, {later.node} {_describe_answer(later)}"

        # The older value is quoted only if one plain write and one read concern the same key.
        read = next((access for access in accesses_of(later) if not access.is_write), None)
        is_simple = len(written) == len(steps_of(later.call)) == 1 and not written[0].is_element
        if read is None or not is_simple or read.key != written[0].key:
            return f"{when}, {later.node} answered op {later.index} without that write"

        key, value = describe_key(read.key), abridge(read.value)
        if is_restarted:
            return f"{when}, {key} was {value} again"
        return f"{when}, {later.node} returned the older value {key} = {value}"

    def _describe_survivor(self, fault: FaultWindow) -> str:
        """Name a newer write that outlived a stop, which tells a hole from a lost tail.

        For example, n0 acknowledges x = 1 and then y = 2, and is killed.  If it lacks x afterwards,
        but still has y, it has not simply lost the end of its log.
        """
        if not effects_of(fault.kind) & _STOPS:
            return ""

        # An item is a key with a value.
        writes = [
            (op, (key, fast_value_key(value)))
            for op in self.history.ops
            for key, value, _ in attempted_writes(op)
        ]
        counts = Counter(item for _, item in writes)
        items_read_after_fault = {
            (key_of(step), value)
            for op in self.history.ops
            if op.invoked > fault.confirmed and op.node == self.later.node
            for step, answer in item_steps(op.call, op.outcome)
            for value in identities_of(elements_of(answer))
        }

        for op, item in writes:
            is_between = precedes(self.earlier, op) and op.completed < fault.began
            # A value that was written twice does not tell which of the writes has survived.
            has_survived = counts[item] == 1 and item in items_read_after_fault
            if op.node == self.earlier.node and is_between and has_survived:
                return (
                    f"op {op.index} ({describe_call(op.call)}) came later, but survived that fault,"
                    " so what is missing is not simply the newest writes"
                )
        return ""

    def _describe_split_brain(self, fault: FaultWindow) -> str:
        """Say that the earlier operation's node and one across a partition both took writes."""
        node, cuts = self.earlier.node, set(fault.cuts)
        if not cuts:
            return ""
        writes = Counter(
            op.node
            for op in self.history.ops
            if fault.confirmed <= op.invoked and op.completed <= fault.ended and _has_written(op)
        )
        if not writes[node]:
            return ""

        for other, count in writes.most_common():
            is_cut_both_ways = (node, other) in cuts and (other, node) in cuts
            # A third node that both can reach could have relayed the writes.
            unreachable = {target for source, target in cuts if source in (node, other)}
            has_bridge = bool(self.nodes - unreachable)
            if is_cut_both_ways and not has_bridge:
                return (
                    f"both sides of the partition accepted writes: {node} accepted"
                    f" {format_count(writes[node], 'write')}, and {other} accepted {count:,}"
                )
        return ""


def _without_writes_seen(evidence: Sequence[Op], read: Op) -> list[Op]:
    """Leave out the writes that ``read`` has returned, and the operations before those.

    If a read returns 2 after the writes of 1, 2 and 3, only the write of 3 has gone missing.
    """
    seen = [op for op in evidence if _was_seen_by(op, read)]
    return [op for op in evidence if not any(op is last or precedes(op, last) for last in seen)]


def _was_seen_by(op: Op, reader: Op) -> bool:
    """Return whether ``reader`` read values that ``op`` wrote, and missed none of its writes."""
    if op is reader:
        return False
    seen = {read.key: read.value for read in accesses_of(reader) if not read.is_write}
    writes = [access for access in accesses_of(op) if access.is_write and access.key in seen]
    return bool(writes) and all(seen[write.key] == write.value for write in writes)


def _describe_stop(fault: FaultWindow) -> str:
    effects = effects_of(fault.kind)
    if fault.is_power_loss:
        return "lost power"
    if effects & Effect.LOSES_DATA:
        return "had its files damaged"
    if effects & Effect.TRANSFERS_LEADERSHIP:
        return "was shut down"
    return "was killed" if fault.kind == "kill" else "crashed"


def _describe_answer(op: Op) -> str:
    """Say what a node did by answering ``op``: "acknowledged k3 = 23", "returned k3 = 21"."""
    accesses = [*accesses_of(op)]
    if isinstance(op.call, Txn):
        return f"answered the transaction in op {op.index}"
    if not accesses:
        return f"answered op {op.index} ({describe_call(op.call)})"
    last = accesses[-1]
    key, value = describe_key(last.key), abridge(last.value)
    if last.is_element:
        return f"acknowledged the addition of {value} to {key}"
    return f"{'acknowledged' if last.is_write else 'returned'} {key} = {value}"


def _has_written(op: Op) -> bool:
    steps = steps_of(op.call)
    return isinstance(op.outcome, Ok) and any(isinstance(s, Add | Append | Write) for s in steps)
