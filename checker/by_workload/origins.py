"""Check that nothing is read without a write, from a failed write, or before its write began."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from typing import Final, NamedTuple

from hearsay.checker.interface.observations import anomaly, elements_of, identities_of
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Add, Append, Failed, Ok, Read, Scan, Value, Write
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import describe_key, describe_value


class OriginLabels(NamedTuple):
    """The labels of one workload for reads without an origin.

    Attributes:
        verb: The verb for a write, in the past tense.
        unwritten, failed, early: The kinds of anomaly for a value that nobody wrote, for one whose
            write failed, and for one that was read before its write began.
    """

    verb: str
    unwritten: str
    failed: str
    early: str

    @classmethod
    def with_one_kind(cls, wrote: str, kind: str) -> OriginLabels:
        """Return the labels of a workload that has one kind for all three cases."""
        return cls(wrote, kind, kind, kind)


REGISTER_LABELS: Final = OriginLabels("wrote", "thin-air-read", "G1a", "premature-read")


def check_origin(
    read: Op, writes: Sequence[Op], description: str, labels: OriginLabels, *elements: Value
) -> Anomaly | None:
    """Return an anomaly unless one of ``writes`` can be the origin of what ``read`` saw.

    Args:
        writes: All operations that tried to write that value, whatever their outcome.
        description: A clause that says what was seen: "3 is in s".
        elements: What was seen, if it is an element of a collection.
    """
    possible = [write for write in writes if not isinstance(write.outcome, Failed)]
    if any(not precedes(read, write) for write in possible):
        return None
    ops: tuple[Op, ...]
    if possible:
        kind = labels.early
        ops = (read, possible[0])
        text = f" before anybody {labels.verb} it"
    elif writes:
        call = f"the call by which {writes[0].who} {labels.verb} it"
        kind = labels.failed
        ops = (writes[0], read)
        text = f", although {call} had failed"
    else:
        kind = labels.unwritten
        ops = (read,)
        text = f", but nobody {labels.verb} it"
    return anomaly(kind, ops, description + text, elements=elements)


def reads_without_origin(
    history: History, labels: OriginLabels = REGISTER_LABELS
) -> Iterator[Anomaly]:
    """Yield an anomaly for each value, or element of a collection, that was read without origin.

    Only the read that completed first is reported for each. Cost: O(values written and read).
    """
    writes, reads = _writes_and_reads(history)
    checked = defaultdict[str, set[Hashable]](set)
    for initial_key, initial in history.initial.contents.items():
        checked[initial_key].update(identities_of(elements_of(initial)))

    for op, keys in sorted(reads, key=lambda read: read[0].completed):
        assert isinstance(op.outcome, Ok)
        for key, answer in zip(keys, op.outcome.values, strict=True):
            if key is None:
                continue
            known = checked[key]
            elements = elements_of(answer)
            for element_id, element in zip(identities_of(elements), elements, strict=True):
                if element_id in known:
                    continue
                known.add(element_id)
                description = f"{describe_value(element)} was read from {describe_key(key)}"
                sources = writes.get((key, element_id), ())
                if violation := check_origin(op, sources, description, labels, element):
                    yield violation


def _writes_and_reads(
    history: History,
) -> tuple[dict[tuple[str, Hashable], list[Op]], list[tuple[Op, list[str | None]]]]:
    """Return the writes of each (key, value), and each answered read with the keys that it read.

    There is a key for each answer.  That of a scan, whose rows are not looked at, is ``None``.
    """
    writes: dict[tuple[str, Hashable], list[Op]] = {}
    reads: list[tuple[Op, list[str | None]]] = []
    for op in history.ops:
        keys: list[str | None] = []
        for step in steps_of(op.call):
            match step:
                case Write(value=value) | Add(element=value) | Append(element=value):
                    writes.setdefault((step.key, fast_value_key(value)), []).append(op)
                case Read():
                    keys.append(step.key)
                case Scan():
                    keys.append(None)
                case _:
                    pass
        if keys and isinstance(op.outcome, Ok):
            reads.append((op, keys))
    return writes, reads
