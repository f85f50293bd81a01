"""Check sets to which elements are only added (Jepsen's set and set-full)."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from typing import Literal

from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import Tally, anomaly
from hearsay.checker.verdict import Anomaly, Cause, Inconclusive, Verdict, concluded
from hearsay.histories.call import Add, Contains, Failed, Ok, Read, Remove, Value
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, describe_key, describe_value
from hearsay.histories.op import FOREVER, Nanos, Op, precedes
from hearsay.histories.quantities import counted
from hearsay.histories.values import identity


@dataclass(slots=True)
class _Element:
    """The facts known about one element of a set.

    Attributes:
        known_at: The time at which ``known_by`` completed.
        known_by: The first operation to prove that the element is in the set: an add or a read.
        missed: The reads that began after ``known_at`` but did not return the element.
        last_seen: The last read, by completion time, that returned the element.
    """

    value: Value
    adds: list[Op] = field(default_factory=list)
    certain: bool = False
    known_at: Nanos = FOREVER
    known_by: Op | None = None
    missed: list[Op] = field(default_factory=list)
    last_seen: Op | None = None
    is_removed: bool = False


@dataclass(frozen=True, slots=True)
class SetChecker:
    """Check that each set's last read has all acknowledged elements, and no invented ones.

    Only the read that completed last is checked. An element counts as lost only if it was added
    before that read began. In a Hearsay run, a set without a final read is not checked.
    """

    name: str = "set"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n) needs no budget.
        found: list[Anomaly] = []
        tally = Tally("elements in the last read of a set")
        recovered = 0
        for key, part in history.by_key().items():
            elements = _added(part, tally)
            reads = [
                op
                for op in part.ops
                if op.invoked >= history.last_reads_from and _members(op) is not None
            ]
            if not reads:
                tally.left_out["elements whose set had no final read"] += len(elements)
                continue
            last = max(reads, key=lambda op: op.completed)
            members = {identity(value): value for value in _members(last) or ()}
            tally.used += len(members)
            for name, value in members.items():
                if name not in elements:
                    text = f"{describe_value(value)} is in {describe_key(key)}, but nobody added it"
                    found.append(anomaly("unexpected-element", "Jepsen, set", (last,), text))
            for name, element in elements.items():
                recovered += not element.certain and name in members
                if not element.certain or name in members or element.is_removed:
                    continue
                if element.known_at >= last.invoked:
                    tally.left_out["elements added after the last read began"] += 1
                else:
                    text = (
                        f"{describe_value(element.value)} was added to {describe_key(key)}, but "
                        f"is missing in the last read"
                    )
                    found.append(
                        anomaly("lost-element", "Jepsen, set", (*element.adds, last), text)
                    )
        note = f"{recovered:,} recovered from adds of unknown outcome"
        return concluded(found, tally.observed(history), note)


@dataclass(frozen=True, slots=True)
class SetFullChecker:
    """Check that every read has the elements that were known to be in the set when it began.

    An element that a read misses is *stale* if a later read returns it again, and *lost* if none
    does. In a Hearsay run, only a final read can prove a loss; without one, the element counts as
    stale. If the final reads of a Hearsay run show the element on some nodes but not on others, the
    verdict is inconclusive.

    Attributes:
        linearizable: True if stale elements are violations. If false, or if a worse violation is
            found, stale elements are only counted.
    """

    linearizable: bool = False
    name: str = "set-full"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n * reads) needs no budget.
        found: list[Anomaly] = []
        tally = Tally("elements read")
        stale: list[Anomaly] = []
        disputed: list[str] = []
        for key, part in history.by_key().items():
            elements = _added(part, tally)
            reads = sorted(
                (op for op in part.ops if _members(op) is not None), key=lambda op: op.completed
            )
            found += _look(key, reads, elements)
            final = {op.node: op for op in reads if 0 < history.last_reads_from <= op.invoked}
            for element in elements.values():
                if element.is_removed:
                    continue
                state = _state(element)
                if state == "lost" and not self.linearizable and _may_lag(element, history):
                    state = "stale"
                tally.used += state in {"stable", "stale"}
                tally.left_out["elements added after the last read began"] += state == "never read"
                if state == "lost" and _last_missed(element).invoked < history.last_reads_from:
                    unknown = "elements missed only before the final reads"
                    tally.left_out[unknown] += not self.linearizable
                    stale.append(_stale(key, element))
                elif state == "lost":
                    found.append(_lost(key, element))
                elif state == "stale":
                    stale.append(_stale(key, element))
                    lacking = [op for op in element.missed if final.get(op.node) is op]
                    disputed += [_dispute(key, element, op) for op in lacking[:1]]
        wrong = found or (stale if self.linearizable else [])
        if disputed and not wrong:
            return Inconclusive(
                Cause.INCOMPLETE_EVIDENCE,
                f"the final reads disagree on {counted(len(disputed), 'element')}. For example,"
                f" {disputed[0]}. If nodes need more time to agree, make System.unsettled delay"
                " the final reads",
            )
        return concluded(wrong, tally.observed(history), counted(len(stale), "stale element"))


def _members(op: Op) -> tuple[Value, ...] | None:
    if not isinstance(op.call, Read) or not isinstance(op.outcome, Ok):
        return None
    value = op.outcome.values[0]
    if value is None:
        return ()
    return value if isinstance(value, tuple) else (value,)


def _added(part: History, tally: Tally) -> dict[Hashable, _Element]:
    """Return the elements that may have been added.

    An element that may also have been removed gets ``is_removed``, and never counts as lost.
    """
    elements: dict[Hashable, _Element] = {}
    removed: dict[Hashable, None] = {}
    for op in part.ops:
        if isinstance(op.outcome, Failed):
            continue
        if isinstance(op.call, Remove):
            removed[identity(op.call.element)] = None
        if isinstance(op.call, Contains) and isinstance(op.outcome, Ok):
            tally.left_out["membership tests"] += 1
        if not isinstance(op.call, Add):
            continue
        element = elements.setdefault(identity(op.call.element), _Element(op.call.element))
        element.adds.append(op)
        if isinstance(op.outcome, Ok):
            element.certain = True
            if op.completed < element.known_at:
                element.known_at, element.known_by = op.completed, op
    for name in removed.keys() & elements.keys():
        elements[name].is_removed = True
        tally.left_out["elements that were removed"] += 1
    return elements


def _look(key: str, reads: list[Op], elements: dict[Hashable, _Element]) -> Iterator[Anomaly]:
    """Record in ``elements`` which reads saw and which missed each element.

    Yield an anomaly whenever a read shows an element twice, or one that was never added.
    """
    for op in reads:
        members = _members(op) or ()
        names = [identity(value) for value in members]
        for name, value in zip(names, members, strict=True):
            element = elements.get(name)
            if element is None:
                text = f"{describe_value(value)} is in {describe_key(key)}, but nobody added it"
                yield anomaly("unexpected-element", "Jepsen, set-full", (op,), text)
                continue
            if op.completed < element.known_at:
                element.known_at, element.known_by = op.completed, op
            element.last_seen = op
        if len(set(names)) < len(names):
            twice = next(value for at, value in enumerate(members) if names[at] in names[:at])
            text = f"{describe_value(twice)} is in {describe_key(key)} more than once"
            yield anomaly("duplicated-element", "Jepsen, set-full", (op,), text)
    for op in reads:
        present = {identity(value) for value in _members(op) or ()}
        for name, element in elements.items():
            if op.invoked > element.known_at and name not in present:
                element.missed.append(op)


def _state(element: _Element) -> Literal["stable", "stale", "lost", "never read", "unknown"]:
    if element.last_seen is None and not element.missed:
        return "never read" if element.certain else "unknown"
    if not element.missed:
        return "stable"
    return "stale" if _is_back(element) else "lost"


def _is_back(element: _Element) -> bool:
    """Return whether an element that some reads missed was seen again, and so is not lost.

    Compare the last read that saw the element with the last read that missed it. The element is
    back if the read that saw it came later, or if the two overlap.
    """
    return element.last_seen is not None and not precedes(element.last_seen, _last_missed(element))


def _may_lag(element: _Element, history: History) -> bool:
    """Return whether replication lag could explain why the last read missed the element.

    If one final read saw the element and a later one missed it, a node may just be behind. That is
    no excuse if both reads are known to have gone to the same node.
    """
    seen = element.last_seen
    if seen is None or not 0 < history.last_reads_from <= seen.invoked:
        return False
    return not seen.node or seen.node != _last_missed(element).node


def _last_missed(element: _Element) -> Op:
    return max(element.missed, key=lambda op: op.invoked)


def _lost(key: str, element: _Element) -> Anomaly:
    seen = element.last_seen
    since = (op for op in element.missed if seen is None or precedes(seen, op))
    first = min(since, key=lambda op: op.invoked)
    headline = (
        f"Lost element of {describe_key(key)}: {describe_value(element.value)} had been added, but "
        "went missing for good"
    )
    return _missing(
        "lost-element", key, element, first, "and no later read has it", headline=headline
    )


def _stale(key: str, element: _Element) -> Anomaly:
    latest, seen = _last_missed(element), element.last_seen
    end = "and that set had no final read"
    if seen is not None and _is_back(element):
        end = f"although it is there again at {clock_for((latest, seen))(seen.completed)}"
    headline = (
        f"Stale read of {describe_key(key)}: process {latest.process} did not find "
        f"{describe_value(element.value)}, which had been added"
    )
    return _missing("stale-read", key, element, latest, end, headline=headline)


def _dispute(key: str, element: _Element, read: Op) -> str:
    where = f" at {read.node}" if read.node else ""
    lacks = f"{describe_value(element.value)} in {describe_key(key)}"
    return f"process {read.process}{where} still did not find {lacks} (op {read.index})"


def _missing(
    kind: str, key: str, element: _Element, read: Op, end: str, *, headline: str
) -> Anomaly:
    assert element.known_by is not None, "a read can miss only an element known to be in the set"
    clock = clock_for((element.known_by, read))
    how = "added" if isinstance(element.known_by.call, Add) else "read"
    return anomaly(
        kind,
        "Jepsen, set-full",
        (*element.adds, element.known_by, read),
        f"{describe_value(element.value)} had been {how} by process {element.known_by.process} at "
        f"{clock(element.known_at)}, but the read of {describe_key(key)} by process "
        f"{read.process}, begun at {clock(read.invoked)}, lacks it, {end}",
        headline=headline,
    )
