"""Check that nothing is read without a write, from a failed write, or before its write began."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from typing import Final, NamedTuple

from hearsay.checker.by_workload.answers import anomaly, elements_of, names_of
from hearsay.checker.verdict import Anomaly
from hearsay.histories.call import Add, Append, Failed, Ok, Read, Value, Write
from hearsay.histories.ending import steps_of
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.op import Op, precedes
from hearsay.histories.values import quick_identity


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
