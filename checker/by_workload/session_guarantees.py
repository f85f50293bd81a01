"""Check the four session guarantees (Terry et al. 1994) on lists; a session is a process.

Elements are appended once, and a read answers the whole list.  So every read reveals the order of
all appends before it, and each guarantee can be checked without a search, key by key.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from hearsay.base.names import Nanos
from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import Tally, anomaly
from hearsay.checker.by_workload.losses import with_losses
from hearsay.checker.causes import Cause
from hearsay.checker.verdict import Anomaly, Inconclusive, Verdict, conclude
from hearsay.histories.call import Append, Failed, Ok, Read, Value, observes
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_op
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.quantities import format_count
from hearsay.histories.values import identity

_SOURCE = "Terry et al. 1994"

_BROKEN = {
    "monotonic-reads-violation": (
        "read {key} twice, but the second answer does not begin with the first"
    ),
    "read-your-writes-violation": "appended an element to {key}, but its later read lacks it",
    "monotonic-writes-violation": (
        "appended to {key} twice, but a read shows the second element without the first before it"
    ),
    "writes-follow-reads-violation": (
        "read some elements of {key} and then appended a new one, but in another read, not all of "
        "those elements precede the new one"
    ),
    "lost-element": "read {key}, but the answer does not begin with the initial elements",
    "unexpected-element": "read an element of {key} that nobody had appended",
    "duplicated-element": "read {key} and found the same element twice",
}


@dataclass(slots=True)
class _Session:
    """The values that one process has read from a key and appended to it.

    ``read`` is the process's longest read so far, with the elements that it returned. ``appended``
    lists the process's acknowledged appends.
    """

    read: tuple[Op, tuple[Hashable, ...]] | None = None
    appended: list[tuple[Op, Hashable]] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Appended:
    """An append of the element ``name``, with what its process had read and appended before."""

    op: Op
    name: Hashable
    read: tuple[Op, tuple[Hashable, ...]] | None
    appended: tuple[tuple[Op, Hashable], ...]


@dataclass(frozen=True, slots=True)
class SessionChecker:
    """Check monotonic reads, monotonic writes, read-your-writes and writes-follow-reads.

    Reads must also show only appended elements, each only once.  For each process and key, the
    first violation of each kind is reported.

    Cost: O(reads * their length + appends * appends of a key).
    """

    name: str = "session-guarantees"
    knows_initial_state: ClassVar = True

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  Needs no budget; see Cost above.
        found: list[Anomaly] = []
        tally = Tally("reads that revealed state")
        sessions = 0
        for key, part in history.by_key().items():
            reads: list[tuple[Op, tuple[Hashable, ...]]] = []
            appends: list[_Appended] = []
            by_process: dict[int, _Session] = {}
            reported: set[tuple[str, int]] = set()
            wrong = [*_broken_by_reads(part, by_process, reads, appends)]
            if (twice := _repeated(appends)) is not None:
                return Inconclusive(
                    Cause.INCOMPLETE_EVIDENCE,
                    "two operations append the same element, so reads do not reveal which one "
                    f"they saw; the second is {describe_op(twice)}",
                )
            if len(reads) + len(appends) > 1:
                tally.used += sum(observes(op.call, op.outcome) for op, _ in reads)
            else:
                tally.compare(len(reads))
            wrong += _broken_by_writes(_distinct(reads), appends)
            wrong += _not_appended_once(reads, appends, _names(history.initial.contents.get(key)))
            for kind, evidence in wrong:
                if (kind, evidence[-1].process) not in reported:
                    reported.add((kind, evidence[-1].process))
                    found.append(_anomaly(kind, key, evidence))
            sessions += len(by_process)
        verdict = conclude(
            found,
            tally.count_observations(history),
            f"{format_count(sessions, 'session')}, each on one key",
        )
        return with_losses(verdict, history)


def _repeated(appends: Sequence[_Appended]) -> Op | None:
    """Return an append whose element may also have been appended by another operation."""
    names: set[Hashable] = set()
    for append in appends:
        if append.name in names:
            return append.op
        names.add(append.name)
    return None


def _broken_by_reads(
    part: History,
    sessions: dict[int, _Session],
    reads: list[tuple[Op, tuple[Hashable, ...]]],
    appends: list[_Appended],
) -> Iterator[tuple[str, tuple[Op, ...]]]:
    """Yield (kind, evidence) for each violation of monotonic reads or read-your-writes.

    This also fills ``sessions`` with the session of each process, ``reads`` with the answered
    reads, and ``appends`` with the appends that did not fail. All three must start empty.
    """
    for op in part.ops:
        session = sessions.setdefault(op.session, _Session())
        match op.call:
            case Read() if isinstance(op.outcome, Ok):
                names = _names(op.outcome.values[0])
                reads.append((op, names))
                if session.read is not None and session.read[1] != names[: len(session.read[1])]:
                    yield "monotonic-reads-violation", (session.read[0], op)
                there = frozenset(names)
                for own, name in session.appended:
                    if name not in there:
                        yield "read-your-writes-violation", (own, op)
                        break
                if session.read is None or len(names) > len(session.read[1]):
                    session.read = op, names
            case Append(element=element) if not isinstance(op.outcome, Failed):
                name = identity(element)
                appends.append(_Appended(op, name, session.read, tuple(session.appended)))
                if isinstance(op.outcome, Ok):
                    session.appended.append((op, name))
            case _:
                pass


def _broken_by_writes(
    reads: Iterable[tuple[Op, tuple[Hashable, ...]]], appends: Sequence[_Appended]
) -> Iterator[tuple[str, tuple[Op, ...]]]:
    """Yield violations of monotonic writes and writes-follow-reads, with their evidence.

    A read by any process can reveal them.  The evidence ends with the append that is out of order.
    """
    for reader, names in reads:
        places: Mapping[Hashable, int] = {name: at for at, name in enumerate(names)}
        for append in appends:
            place = places.get(append.name)
            if place is None:
                continue
            for own, name in append.appended:
                if places.get(name, place) >= place:
                    yield "monotonic-writes-violation", (reader, own, append.op)
                    break
            if append.read is not None and any(
                places.get(name, place) >= place for name in append.read[1]
            ):
                yield "writes-follow-reads-violation", (reader, append.read[0], append.op)


def _not_appended_once(
    reads: Iterable[tuple[Op, tuple[Hashable, ...]]],
    appends: Sequence[_Appended],
    initial: tuple[Hashable, ...],
) -> Iterator[tuple[str, tuple[Op, ...]]]:
    """Yield (kind, evidence) for each read that shows an element twice, or one not yet appended.

    Every read must begin with the elements ``initial``; only those after them were appended.
    """
    begun: dict[Hashable, Nanos] = {}
    for append in appends:
        begun.setdefault(append.name, append.op.invoked)
    for op, whole in reads:
        if whole[: len(initial)] != initial:
            yield "lost-element", (op,)
            continue
        names = whole[len(initial) :]
        if any(begun.get(name, FOREVER) > op.completed for name in names):
            yield "unexpected-element", (op,)
        if len(set(names)) < len(names):
            yield "duplicated-element", (op,)


def _distinct(
    reads: Sequence[tuple[Op, tuple[Hashable, ...]]],
) -> Iterator[tuple[Op, tuple[Hashable, ...]]]:
    """Yield the read of the longest list, and each read whose list is not a prefix of that one."""
    if not reads:
        return
    longest = max(reads, key=lambda read: len(read[1]))
    yield longest
    for op, names in reads:
        if longest[1][: len(names)] != names:
            yield op, names


def _names(value: Value) -> tuple[Hashable, ...]:
    if value is None:
        return ()
    return tuple(map(identity, value)) if isinstance(value, tuple) else (identity(value),)


def _anomaly(kind: str, key: str, evidence: tuple[Op, ...]) -> Anomaly:
    what = _BROKEN[kind].format(key=describe_key(key))
    return anomaly(
        kind,
        _SOURCE,
        evidence,
        f"process {evidence[-1].session} {what}",
        map(describe_op, sorted(evidence, key=lambda op: op.index)),
    )
