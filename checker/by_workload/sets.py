"""Check sets to which elements are only added (Jepsen's set and set-full)."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import Tally, anomaly, elements_of, names_of
from hearsay.checker.by_workload.origins import Terms, reads_without_origin
from hearsay.checker.verdict import Anomaly, Verdict, conclude, with_loss
from hearsay.histories.call import Add, Contains, Failed, Ok, Read, Remove, Value
from hearsay.histories.ending import final_reads, has_ending
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, describe_key, describe_value
from hearsay.histories.op import FOREVER, Op, precedes
from hearsay.histories.quantities import by_number, format_count, list_names
from hearsay.histories.values import quick_identity

_SOURCE: Final = "Jepsen, set-full"
"""The most nodes that a headline names."""
_TERMS: Final = Terms.alike(_SOURCE, "added", "unexpected-element")


@dataclass(frozen=True, slots=True)
class SetChecker:
    """Check that each set's final reads have all acknowledged elements, and no read invents one.

    An element is *lost* if a final read (see ``final_reads``) lacks it, although it was
    acknowledged before that read began.

    Attributes:
        may_repeat: True if a read may list an element more than once.
    """

    may_repeat: bool = False
    name: str = "set"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n * reads) needs no budget.
        found = list(reads_without_origin(history, _TERMS))
        tally = Tally("elements in the last read of a set")
        recovered = 0
        lost: list[bool] = []
        for each in _sets(history, tally, all_reads=False):
            lost += each.losses()
            found += () if self.may_repeat else each.duplicates()
            for element in each.elements:
                if not each.finals:
                    tally.left_out["elements whose set had no final read"] += 1
                elif element.acknowledged and each.has_lost(element):
                    found.append(each.lost(element))
                elif element.seen:
                    tally.used += 1
                    recovered += not element.acknowledged
                elif element.acknowledged:
                    tally.left_out["elements added after the last read began"] += 1
        note = f"{recovered:,} recovered from adds of unknown outcome"
        return _with_loss(conclude(found, tally.count_observations(history), note), lost)


@dataclass(frozen=True, slots=True)
class SetFullChecker:
    """Check that every read has the elements that were known to be in the set when it began.

    An element that a read misses is *lost* as for ``SetChecker``, and otherwise *stale*. An element
    of unknown outcome is lost only if it was seen earlier, and then by no final read.

    Attributes:
        linearizable: True if stale elements are violations. If false, or if a worse violation is
            found, stale elements are only counted.
        may_repeat: True if a read may list an element more than once.
        was_quiet: True if the final reads came after a pause for the nodes to converge. An element
            that was seen is then lost as soon as one of them lacks it.
    """

    linearizable: bool = False
    may_repeat: bool = False
    was_quiet: bool = False
    name: str = "set-full"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n * reads) needs no budget.
        found = list(reads_without_origin(history, _TERMS))
        tally = Tally("elements read")
        lost: list[bool] = []
        stale: list[tuple[_Set, _Element, Op]] = []
        for each in _sets(history, tally, all_reads=True, was_quiet=self.was_quiet):
            lost += each.losses()
            found += () if self.may_repeat else each.duplicates()
            for element in each.elements:
                if each.has_lost(element):
                    found.append(each.lost(element))
                    continue
                stale += [(each, element, read) for read in each.missed(element)[:1]]
                if not each.finals and not self.linearizable:
                    tally.left_out["elements whose set had no final read"] += 1
                elif element.seen:
                    tally.used += 1
                elif element.acknowledged:
                    tally.left_out["elements added after the last read began"] += 1
        if self.linearizable and not found:
            found = [each.stale(element, read) for each, element, read in stale]
        tally.allowed["stale elements"] = len(stale)
        note = format_count(len(stale), "stale element")
        return _with_loss(conclude(found, tally.count_observations(history), note), lost)


@dataclass(slots=True)
class _Element:
    """One element of a set: its additions that did not fail, and the reads that returned it."""

    value: Value
    adds: list[Op] = field(default_factory=list)
    acknowledged: list[Op] = field(default_factory=list)
    seen: dict[int, Op] = field(default_factory=dict)

    def proof_for(self, read: Op) -> Op | None:
        """Return the first operation that showed the element to be there before ``read`` began."""
        proofs = (op for op in (*self.acknowledged, *self.seen.values()) if precedes(op, read))
        return min(proofs, key=lambda op: op.completed, default=None)


@dataclass(frozen=True, slots=True)
class _Set:
    """One set: the elements that nobody removed, and its answered reads in order of invocation."""

    key: str
    elements: list[_Element]
    reads: list[Op]
    finals: list[Op]
    was_quiet: bool

    def duplicates(self) -> Iterator[Anomaly]:
        for op in self.reads:
            members = _members(op)
            names = names_of(members)
            if len(set(names)) < len(names):
                twice = next(value for at, value in enumerate(members) if names[at] in names[:at])
                text = f"{describe_value(twice)} is in {describe_key(self.key)} more than once"
                yield anomaly("duplicated-element", _SOURCE, (op,), text, elements=[twice])

    def missed(self, element: _Element) -> list[Op]:
        """Return the reads that lack an element that was known to be there when they began."""
        proofs = [*element.acknowledged, *element.seen.values()]
        known_at = min([op.completed for op in proofs], default=FOREVER)
        return [
            read
            for read in self.reads[bisect_left(self.reads, known_at, key=attrgetter("invoked")) :]
            if read.index not in element.seen
            # Only a process's own calls can precede a read without having ended before it began.
            and (read.invoked > known_at or element.proof_for(read) is not None)
        ]

    def losses(self) -> list[bool]:
        """Return, for each acknowledged element, whether it is lost."""
        return [self.has_lost(element) for element in self.elements if element.acknowledged]

    def has_lost(self, element: _Element) -> bool:
        return self._lacking(element) is not None

    def lost(self, element: _Element) -> Anomaly:
        """Return the anomaly of a lost element, with the first read since which it is missing."""
        read = self._lacking(element)
        end = "and that is a final read"
        assert read is not None, "the element is not lost"
        last_seen = max(element.seen, default=-1)
        if last_seen < read.index:
            read = next(op for op in self.missed(element) if op.index > last_seen)
            end = "and no later read has it"
        value = describe_value(element.value)
        key = describe_key(self.key)
        headline = f"Lost element of {key}: {value} had been added, but is missing in the end"
        lacking = [op.node for op in self.finals if op.node and op.index not in element.seen]
        if lacking and (self.was_quiet or len(lacking) < len(self.finals)):
            headline += f" at {list_names(lacking)}"
            end += f"; in the end it is missing at {', '.join(sorted(lacking, key=by_number))}"
        return self._missing("lost-element", element, read, end, headline)

    def stale(self, element: _Element, read: Op) -> Anomaly:
        back = [op for op in element.seen.values() if not precedes(op, read)]
        end = "and that set had no final read"
        if back:
            end = f"although it is there again at {clock_for((read, back[-1]))(back[-1].completed)}"
        value = describe_value(element.value)
        key = describe_key(self.key)
        missed = f"process {read.process} did not find {value}"
        headline = f"Stale read of {key}: {missed}, which had been added"
        return self._missing("stale-read", element, read, end, headline)

    def _lacking(self, element: _Element) -> Op | None:
        """Return a final read that proves the loss of ``element``, if there is one."""
        lacking = [read for read in self.finals if read.index not in element.seen]
        for read in reversed(lacking):
            if any(precedes(add, read) for add in element.acknowledged):
                return read
            is_too_late = self.was_quiet or len(lacking) == len(self.finals)
            if is_too_late and element.proof_for(read) is not None:
                return read
        return None

    def _missing(self, kind: str, element: _Element, read: Op, end: str, headline: str) -> Anomaly:
        proof = element.proof_for(read)
        assert proof is not None, "a read can miss only an element known to be in the set"
        clock = clock_for((proof, read))
        how = "added" if isinstance(proof.call, Add) else "read"
        return anomaly(
            kind,
            _SOURCE,
            (*element.adds, proof, read),
            f"{describe_value(element.value)} had been {how} by process {proof.process} at "
            f"{clock(proof.completed)}, but the read of {describe_key(self.key)} by process "
            f"{read.process}, begun at {clock(read.invoked)}, lacks it, {end}",
            headline=headline,
        )


def _sets(
    history: History, tally: Tally, *, all_reads: bool, was_quiet: bool = False
) -> Iterator[_Set]:
    """Yield each set, with all its reads or only the final ones; together they may fill memory."""
    is_ending_known = has_ending(history)
    for key, part in history.by_key().items():
        elements = _added(part, tally)
        reads = [op for op in part.ops if isinstance(op.call, Read) and isinstance(op.outcome, Ok)]
        finals = final_reads(reads, history, is_ending_known=is_ending_known)
        reads = reads if all_reads else sorted(finals, key=lambda op: op.index)
        for read in reads:
            for element in filter(None, map(elements.get, names_of(_members(read)))):
                element.seen[read.index] = read
        yield _Set(key, list(elements.values()), reads, finals, was_quiet)


def _added(part: History, tally: Tally) -> dict[Hashable, _Element]:
    """Return the elements that may have been added, except those that may have been removed."""
    elements: dict[Hashable, _Element] = {}
    removed: set[Hashable] = set()
    for op in part.ops:
        match op.call, op.outcome:
            case _, Failed():
                pass
            case Remove(element=value), _:
                removed.add(quick_identity(value))
            case Contains(), Ok():
                tally.left_out["membership tests"] += 1
            case Add(element=value), outcome:
                element = elements.setdefault(quick_identity(value), _Element(value))
                element.adds.append(op)
                element.acknowledged += [op] if isinstance(outcome, Ok) else []
            case _:
                pass
    tally.left_out["elements that were removed"] += len(removed & elements.keys())
    return {name: element for name, element in elements.items() if name not in removed}


def _members(read: Op) -> tuple[Value, ...]:
    assert isinstance(read.outcome, Ok)
    return elements_of(read.outcome.values[0])


def _with_loss(verdict: Verdict, lost: list[bool]) -> Verdict:
    return with_loss(verdict, sum(lost), len(lost), "additions")
