"""Find the faults that can explain why an answer contradicts an earlier one, and describe them.

For example, n0 acknowledges a write, loses power, is killed, and then lacks the write.  The power
loss is a *suspect*.  The kill is not: a kill loses only what a process has in memory, and the
process that took the write was gone by then.  In the opposite order both faults are suspects,
provided that the power loss found unsynced data, and the diagnosis names both.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations, islice
from typing import Final

from hearsay.analysis.diagnosis.fault_context import describe_damage, destroys_data
from hearsay.checker.by_workload.failed_sources import attempted_writes
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.losses.missed_writes import (
    LASTING_LOSS,
    MISSED_WRITE,
    accesses_of,
)
from hearsay.checker.symptoms import LOST_WRITE, STALE_READ
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Add, Append, Ok, Txn, Write, item_steps, key_of
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import (
    describe_duration,
    format_count,
    join_names,
    join_sentences,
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

_SUSPECTS_MAX: Final = 3

_STOPS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS


@dataclass(frozen=True, slots=True)
class _Suspect:
    """A fault, and what it did to ``node``: "was killed", "was cut off from n1"."""

    fault: FaultWindow
    node: str
    predicate: str


def explain_by_faults(
    history: History, anomaly: Anomaly, culprit: Op, answered: Sequence[Op]
) -> tuple[str, tuple[str, ...]] | None:
    """Describe the faults between two of the ``answered`` operations that prove ``anomaly``.

    If the anomaly needs no fault, say what that suggests.  Return the description and the nodes of
    the two operations, or ``None`` if nothing is known.
    ``culprit`` is the operation with the wrong answer.
    """
    if anomaly.kind == "lost-entry":  # The proof also has a later batch, which was not lost.
        answered = (answered[0], culprit)
    is_miss = not _MISSES.isdisjoint((anomaly.kind, anomaly.symptom))
    # What matters to a stale answer is the newer write, and the faults that came after that one.
    seen = [op for op in answered if is_miss and _was_seen_by(op, culprit)]
    ops = [op for op in answered if not any(op is it or precedes(op, it) for it in seen)]
    since_ns = max((op.completed for op in ops if is_miss and precedes(op, culprit)), default=0)
    faults = [it for it in history.faults if it.may_have_disturbed and it.ended >= since_ns]
    named = (node for fault in faults for cut in fault.cuts for node in cut)
    nodes = frozenset({op.node for op in history.ops if op.node}.union(named))
    latest_first = sorted(ops, key=lambda op: (op is culprit, op.completed), reverse=True)
    pairs = [
        _Pair(history, nodes, faults, earlier, later)
        for later, earlier in combinations([op for op in latest_first if op.node], 2)
    ]
    for pair in pairs:
        if suspects := pair.suspects():
            has_missed = (is_miss and pair.later is culprit) or any(
                (edge.kind, edge.earlier, edge.later)
                == ("rw", pair.later.index, pair.earlier.index)
                for edge in anomaly.cycle
            )
            clock = time_formatter_for(answered)
            return pair.describe(suspects, clock, has_missed=has_missed), pair.blamed
    if pairs and (text := pairs[0].describe_without_faults(has_missed=is_miss)):
        return text, pairs[0].blamed
    return None


@dataclass(frozen=True, slots=True)
class _Pair:
    """Two answers, of which ``later`` contradicts ``earlier``, in a run of ``nodes``."""

    history: History
    nodes: frozenset[str]
    faults: Sequence[FaultWindow]
    earlier: Op
    later: Op

    @property
    def blamed(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((self.earlier.node, self.later.node)))

    def suspects(self) -> list[_Suspect]:
        """Return the faults that can explain the contradiction, in the order of time."""
        between = [
            fault
            for fault in self.faults
            if fault.began <= self.later.completed and self.earlier.completed <= fault.ended
        ]
        if not (found := self._suspects_among(between)):
            return []
        intact_periods = self._intact_periods()
        uncleared = [
            fault
            for fault in between
            if not any(
                written <= fault.confirmed and fault.ended <= read
                for written, read in intact_periods
            )
        ]
        return self._suspects_among(uncleared) or found

    def describe(
        self, suspects: Sequence[_Suspect], clock: TimeFormatter, *, has_missed: bool
    ) -> str:
        """Describe the earlier answer, the ``suspects`` and the later answer, in this order."""
        earlier, later = self.earlier, self.later

        def label(fault: FaultWindow) -> str:
            return f"({fault.kind}, {clock(fault.began)} to {clock(fault.ended)})"

        first, *others = shown = suspects[:_SUSPECTS_MAX]
        omitted = len(suspects) - len(shown)
        opening = f"{earlier.node} {_describe_answer(earlier)}"
        is_own = first.node == earlier.node
        conjunction = " and" if is_own else f", and {first.node}"
        if first.fault.began > earlier.completed:
            delay = describe_duration(first.fault.began - earlier.completed)
            opening += f"{conjunction} {first.predicate} {delay} later"
        elif effects_of(first.fault.kind) & (_STOPS if is_own else Effect.MAY_END_PROCESS):
            opening += f"{conjunction} {first.predicate}"  # The exact time of the stop is unknown.
        else:
            opening += f" while {'it' if is_own else first.node} {first.predicate}"
        # An answer that was under way when the node stopped is from before its restart.
        is_restarted = any(
            it.node == later.node == earlier.node
            and effects_of(it.fault.kind) & _STOPS
            and it.fault.confirmed < later.invoked
            for it in suspects
        )
        involved = (earlier.node, later.node)
        return join_sentences(
            f"{opening} {label(first.fault)}",
            *(f"In addition, {it.node} {it.predicate} {label(it.fault)}" for it in others),
            f"{format_count(omitted, 'more fault')} hit these nodes later" if omitted else "",
            *(describe_damage(it.fault, involved) for it in shown),
            self._describe_later(has_missed=has_missed, is_restarted=is_restarted),
            self._describe_survivor(shown[-1].fault) if has_missed else "",
            *(self._describe_split_brain(it.fault) for it in shown),
            "the history does not show which of these faults is the cause" if others else "",
        )

    def describe_without_faults(self, *, has_missed: bool) -> str:
        """Say how the two answers relate, and what that suggests; "" if a fault may matter."""
        earlier, later = self.earlier, self.later
        begun = [
            it for it in self.history.faults if it.began - FAULT_ONSET_SLACK_NS <= later.completed
        ]
        is_concurrent = not (precedes(earlier, later) or precedes(later, earlier))
        if is_concurrent and all(it.ended < min(earlier.invoked, later.invoked) for it in begun):
            return (
                f"ops {earlier.index} and {later.index} ran at the same time at"
                f" {join_names(self.blamed)} while no fault was active, which suggests a race"
            )
        if begun or not precedes(earlier, later):
            return ""
        suspicion = f"which suggests that {later.node} answers without waiting for {earlier.node}"
        return join_sentences(
            f"{earlier.node} {_describe_answer(earlier)}",
            self._describe_later(has_missed=has_missed, is_restarted=False),
            f"no fault had begun, {suspicion if self.blamed[1:] else 'so the bug needs none'}",
        )

    def _suspects_among(self, faults: Sequence[FaultWindow]) -> list[_Suspect]:
        found = [*islice(self._separations(faults), 1)]
        for node in self.blamed:
            found += self._losses(faults, node)
        by_fault = {suspect.fault: suspect for suspect in reversed(found)}
        return sorted(by_fault.values(), key=lambda suspect: suspect.fault.began)

    def _separations(self, faults: Sequence[FaultWindow]) -> Iterator[_Suspect]:
        """Yield the faults that may have kept the earlier operation from reaching other nodes."""
        source, target = self.earlier.node, self.later.node
        for fault in faults:
            was_active = fault.confirmed <= self.earlier.completed
            effects = effects_of(fault.kind)
            cut_off = {node for cut in fault.cuts if source in cut for node in cut} - {source}
            if source == target:
                # A node without a majority may have to undo later what it acknowledges now.
                if was_active and cut_off and 2 * len(cut_off) >= len(self.nodes):
                    others = join_names(sorted(cut_off, key=natural_key))
                    yield _Suspect(fault, source, f"was cut off from {others}")
            elif target in cut_off:
                yield _Suspect(fault, source, f"was cut off from {target}")
            elif effects & Effect.PAUSES_PROCESS:
                if (paused := target if was_active else source) in fault.nodes:
                    yield _Suspect(fault, paused, "was paused")
            elif was_active and effects & Effect.ENDS_PROCESS and target in fault.nodes:
                yield _Suspect(fault, target, "was down")
            if effects & Effect.ENDS_PROCESS and source in fault.nodes and not was_active:
                return  # What had not left the node by then is explained by this stop.

    def _losses(self, faults: Sequence[FaultWindow], node: str) -> Iterator[_Suspect]:
        """Yield the faults that may have made ``node`` lose what it knew."""
        is_in_memory = is_unsynced = True
        for fault in (fault for fault in faults if node in fault.nodes):
            effects = effects_of(fault.kind)
            # A client may get its answer just after the node has been stopped.
            was_active = fault.confirmed < self.earlier.invoked
            if effects & Effect.DEGRADES_DISK:
                if fault.began < self.earlier.completed and fault.kind != "disk:slow":
                    yield _Suspect(fault, node, "had a failing disk")
            elif effects & (Effect.MAY_END_PROCESS if was_active else _STOPS):
                destroys = destroys_data(fault, node) and (is_unsynced or not fault.is_power_loss)
                if is_in_memory or destroys:
                    yield _Suspect(fault, node, _describe_stop(fault))
                # A fault without any known effect is too weak a reason to clear the next one.
                is_in_memory &= fault.effect is False
                is_unsynced &= not fault.is_power_loss or fault.effect is False

    def _intact_periods(self) -> list[tuple[int, int]]:
        """Return (written, read) times for each answer that still showed the earlier write.

        Only answers of the later operation's node count.  They may also show a value that replaced
        the earlier write.  A fault between the two times has not lost that write.
        """
        keys = {it.key for it in accesses_of(self.later) if not it.is_write}
        keys &= {it.key for it in accesses_of(self.earlier) if it.is_write}
        if len(keys) != 1:  # Of several keys, it is unknown which one was lost.
            return []
        ops = (op for op in self.history.ops if op.invoked <= self.later.invoked)
        accesses = [it for op in ops for it in accesses_of(op) if it.key in keys]
        writers = Counter(fast_value_key(it.value) for it in accesses if it.is_write)
        written_ns = {
            fast_value_key(it.value): 0 if it.op is self.earlier else it.op.completed
            for it in accesses
            if it.is_write and writers[fast_value_key(it.value)] == 1
            if it.op is self.earlier or (precedes(self.earlier, it.op) and not it.is_element)
        }
        return [
            (written_ns[value], it.op.invoked)
            for it in accesses
            if not it.is_write and it.op.node == self.later.node and precedes(it.op, self.later)
            for value in written_ns.keys() & identities_of(elements_of(it.value))
        ]

    def _describe_later(self, *, has_missed: bool, is_restarted: bool) -> str:
        later = self.later
        when = "After the restart" if is_restarted else "Afterwards"
        written = [it for it in accesses_of(self.earlier) if it.is_write]
        if not has_missed or not written:
            return f"{when}, {later.node} {_describe_answer(later)}"
        read = next((it for it in accesses_of(later) if not it.is_write), None)
        is_simple = len(written) == len(steps_of(later.call)) == 1 and not written[0].is_element
        if read is None or not is_simple or read.key != written[0].key:
            return f"{when}, {later.node} answered op {later.index} without that write"
        key, value = describe_key(read.key), abridge(read.value)
        if is_restarted:
            return f"{when}, {key} was {value} again"
        return f"{when}, {later.node} returned the older value {key} = {value}"

    def _describe_survivor(self, fault: FaultWindow) -> str:
        """Name a newer write that outlived a stop, which tells a hole from a lost tail."""
        writes = [
            (op, (key, fast_value_key(value)))
            for op in self.history.ops
            for key, value, _ in attempted_writes(op)
        ]
        counts = Counter(value for _, value in writes)
        seen = {
            (key_of(step), value)
            for op in self.history.ops
            if op.invoked > fault.confirmed and op.node == self.later.node
            for step, answer in item_steps(op.call, op.outcome)
            for value in identities_of(elements_of(answer))
        }
        survivors = (
            op
            for op, value in writes
            if precedes(self.earlier, op) and op.completed < fault.began
            if op.node == self.earlier.node and counts[value] == 1 and value in seen
        )
        if not effects_of(fault.kind) & _STOPS or (op := next(survivors, None)) is None:
            return ""
        return (
            f"op {op.index} ({describe_call(op.call)}) came later, but survived that fault. So what"
            " is missing is not simply the newest writes"
        )

    def _describe_split_brain(self, fault: FaultWindow) -> str:
        """Say that the earlier operation's node and one across a partition both took writes."""
        node, cuts = self.earlier.node, set(fault.cuts)
        writes = Counter(
            op.node
            for op in (self.history.ops if cuts else ())
            if fault.confirmed <= op.invoked and op.completed <= fault.ended and _has_written(op)
        )
        if not writes[node]:
            return ""
        for other, count in writes.most_common():
            # A third node that reaches both could have relayed the writes.
            bridges = self.nodes - {name for end, name in cuts if end in (node, other)}
            if {(node, other), (other, node)} <= cuts and not bridges:
                return (
                    f"both sides of the partition accepted writes: {node} accepted"
                    f" {format_count(writes[node], 'write')}, and {other} accepted {count:,}"
                )
        return ""


def _was_seen_by(op: Op, reader: Op) -> bool:
    """Return whether ``reader`` read values that ``op`` wrote, and missed none of its writes."""
    seen = {it.key: it.value for it in accesses_of(reader) if not it.is_write}
    writes = [it for it in accesses_of(op) if it.is_write and it.key in seen]
    return op is not reader and bool(writes) and all(seen[it.key] == it.value for it in writes)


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
