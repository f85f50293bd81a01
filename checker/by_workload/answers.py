"""Helpers that the checkers of workloads share."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeAlias

from hearsay.checker.base import calls_that_saw_nothing
from hearsay.checker.verdict import Anomaly, Observations
from hearsay.histories.call import Add, Append, Failed, Ok, Read, Txn, Value, Write
from hearsay.histories.ending import steps_of
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.op import Op, precedes
from hearsay.histories.values import are_ints, quick_identity, same


@dataclass(slots=True)
class Tally:
    """Counts the observations that a checker uses, and those left out for each reason.

    ``what`` names the observations in the plural ("snapshots"). Each reason in ``left_out`` is a
    plural phrase too ("answers of nil"), and so is each flaw in ``allowed`` ("stale elements").
    """

    what: str
    used: int = 0
    left_out: Counter[str] = field(default_factory=Counter)
    allowed: Counter[str] = field(default_factory=Counter)

    def compare(self, count: int) -> None:
        """Record that the checker compared ``count`` answers with each other.

        They are added to ``self.used``. A lone answer proves nothing, and goes to
        ``self.left_out``.
        """
        if count == 1:
            self.left_out["answers with no other answer to compare with"] += 1
        else:
            self.used += count

    def count_observations(self, history: History) -> Observations:
        """Return how many observations the checker used and skipped, for its verdict.

        If both numbers are zero, the result lists the calls in ``history`` by outcome ("3 failed
        calls"), to show why there was nothing to check.
        """
        left_out = tuple((reason, count) for reason, count in self.left_out.items() if count)
        if not self.used and not left_out:
            left_out = calls_that_saw_nothing(history)
        allowed = tuple((+self.allowed).items())
        return Observations(used=self.used, what=self.what, left_out=left_out, allowed=allowed)


def anomaly(
    kind: str,
    source: str,
    ops: Iterable[Op],
    explanation: str,
    details: Iterable[str] = (),
    *,
    headline: str = "",
    elements: Iterable[object] = (),
) -> Anomaly:
    """Return an anomaly with ``ops`` as its evidence; ``elements`` are missing or differ."""
    return Anomaly(
        kind=kind,
        source=source,
        evidence=tuple(sorted({op.index for op in ops})),
        explanation=explanation,
        details=tuple(details),
        headline=headline,
        elements=tuple(map(describe_value, elements)),
    )


def elements_of(value: Value) -> tuple[Value, ...]:
    """Return the elements of a collection; nil has none, and any other value is its only one."""
    if value is None:
        return ()
    return value if isinstance(value, tuple) else (value,)


def names_of(elements: tuple[Value, ...]) -> tuple[Hashable, ...]:
    """Return the ``quick_identity`` of each element."""
    return elements if are_ints(elements) else tuple(map(quick_identity, elements))


Seen: TypeAlias = tuple[tuple[str, Value], ...]
"""The keys that a transaction read, in the order of its reads, each with the value seen."""


def snapshots(history: History, tally: Tally) -> Iterator[tuple[Op, Seen]]:
    """Yield each answered read or read-only transaction, with the (key, value) pairs it saw.

    Transactions that both read and write are counted in ``tally`` as left out.
    """
    for op in history.ops:
        if not isinstance(op.outcome, Ok):
            continue
        match op.call:
            case Txn(micro=micro):
                keys = [step.key for step in micro if isinstance(step, Read)]
                if len(keys) == len(micro):
                    yield op, tuple(zip(keys, op.outcome.values, strict=True))
                elif keys:
                    tally.left_out["read-write transactions"] += 1
            case Read(key=key):
                yield op, ((key, op.outcome.values[0]),)
            case _:
                pass


def by_key_of(seen: Seen, tally: Tally) -> dict[str, Value] | None:
    """Turn the (key, value) pairs ``seen`` into a dict; ``None`` if one key has two values.

    ``seen`` is what one transaction read. If the result is ``None``, ``tally`` counts that
    transaction as left out.
    """
    answers: dict[str, Value] = {}
    for key, value in seen:
        if not same(answers.setdefault(key, value), value):
            tally.left_out["transactions that read two values from one key"] += 1
            return None
    return answers


# --------------------------------------------------------------------------------------
# Check that nothing is read without a write, from a failed write, or before its write began.


class Terms(NamedTuple):
    """The words of one workload for reads without an origin.

    Attributes:
        source: The publication or test that defines the anomalies.
        wrote: The verb for a write, in the past tense.
        unwritten, failed, early: The kinds of anomaly for a value that nobody wrote, for one whose
            write failed, and for one that was read before its write began.
    """

    source: str
    wrote: str
    unwritten: str
    failed: str
    early: str

    @classmethod
    def alike(cls, source: str, wrote: str, kind: str) -> Terms:
        """Return the terms of a workload that has one kind for all three cases."""
        return cls(source, wrote, kind, kind, kind)


REGISTERS: Final = Terms("Adya 1999", "wrote", "thin-air-read", "G1a", "premature-read")


def without_origin(
    read: Op, writes: Sequence[Op], seen: str, terms: Terms, *elements: Value
) -> Anomaly | None:
    """Return an anomaly unless one of ``writes`` can be the origin of what ``read`` saw.

    Args:
        writes: All operations that tried to write that value, whatever their outcome.
        seen: A clause that says what was seen: "3 is in s".
        elements: What was seen, if it is an element of a collection.
    """
    possible = [write for write in writes if not isinstance(write.outcome, Failed)]
    if any(not precedes(read, write) for write in possible):
        return None
    ops: tuple[Op, ...]
    if possible:
        kind = terms.early
        ops = (read, possible[0])
        text = f" before anybody {terms.wrote} it"
    elif writes:
        call = f"the call by which process {writes[0].process} {terms.wrote} it"
        kind = terms.failed
        ops = (writes[0], read)
        text = f", although {call} had failed"
    else:
        kind = terms.unwritten
        ops = (read,)
        text = f", but nobody {terms.wrote} it"
    return anomaly(kind, terms.source, ops, seen + text, elements=elements)


def reads_without_origin(history: History, terms: Terms = REGISTERS) -> Iterator[Anomaly]:
    """Yield an anomaly for each value, or element of a collection, that was read without origin.

    Only the read that completed first is reported for each. Cost: O(values written and read).
    """
    writes: dict[tuple[str, Hashable], list[Op]] = {}
    reads: list[tuple[Op, list[str]]] = []
    for op in history.ops:
        keys = []
        for step in steps_of(op.call):
            match step:
                case Write(value=value) | Add(element=value) | Append(element=value):
                    writes.setdefault((step.key, quick_identity(value)), []).append(op)
                case Read():
                    keys.append(step.key)
                case _:
                    pass
        if keys and isinstance(op.outcome, Ok):
            reads.append((op, keys))
    checked = defaultdict[str, set[Hashable]](set)
    for key, held in history.initial.contents.items():
        checked[key].update(names_of(elements_of(held)))
    for op, keys in sorted(reads, key=lambda read: read[0].completed):
        assert isinstance(op.outcome, Ok)
        for key, answer in zip(keys, op.outcome.values, strict=True):
            known = checked[key]
            elements = elements_of(answer)
            for name, element in zip(names_of(elements), elements, strict=True):
                if name in known:
                    continue
                known.add(name)
                seen = f"{describe_value(element)} was read from {describe_key(key)}"
                if wrong := without_origin(op, writes.get((key, name), ()), seen, terms, element):
                    yield wrong
