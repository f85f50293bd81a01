"""Check each read of a register by itself, by conditions weaker than linearizability.

All these conditions ask which writes a read may have seen.  A write A is *overwritten* as soon as
some write B has ended that began after A ended.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from itertools import accumulate
from operator import attrgetter
from typing import Final, TypeAlias

from msgspec import Struct, field

from hearsay.base.units import Nanos
from hearsay.checker.interface.base import count_observations
from hearsay.checker.interface.model import ValueModel, by_object, object_key
from hearsay.checker.symptoms import FROM_NOWHERE
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.calls.call import UNREPORTED, Failed, Ok, observes
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, answer_of, precedes
from hearsay.histories.text.formatting import describe_duration
from hearsay.histories.text.notation import (
    describe_call,
    describe_key,
    describe_op,
    describe_outcome,
    time_formatter_for,
)

_START: Final = Nanos(-1)
_INDEX: Final = attrgetter("index")
_END: Final = attrgetter("completed")
_INITIAL_VALUE: Final = None
_Origin: TypeAlias = Op | None
"""Where a value came from: a write, or ``_INITIAL_VALUE``."""


class _Exemption(Enum):
    EXEMPT = auto()
    """Any answer of this read would be legal."""


ReadRule = Callable[["RegisterWrites", Op], str | _Exemption | None]
"""A callback that says why a read is wrong; it returns None if the read is right."""


class _Overwrite(Struct, gc=False):
    """A value was certainly overwritten ``at`` this time; ``FOREVER`` and None if it never was."""

    at: Nanos
    by: Op | None


class RegisterWrites:
    """An index of one register's writes, which tells when each value may have been current."""

    def __init__(self, ops: Sequence[Op], model: ValueModel, initial: Hashable) -> None:
        self._model = model
        self._initial = initial
        self._by_value: dict[Hashable, list[Op]] = {}
        self._by_process: dict[int, list[Op]] = {}
        ok_writes: list[Op] = []
        self._writes: list[Op] = []
        for op in ops:
            installed = model.installs(op.call, answer_of(op))
            if installed is None or isinstance(op.outcome, Failed):
                continue
            self._writes.append(op)
            self._by_value.setdefault(installed, []).append(op)
            if isinstance(op.outcome, Ok):
                ok_writes.append(op)
                self._by_process.setdefault(op.process, []).append(op)
        self._starts = [op.invoked for op in ok_writes]
        self._first_to_end = list(accumulate(reversed(ok_writes), partial(min, key=_END)))[::-1]
        """For each of ``_starts``, the write that ends first among those that begin from there."""
        self._latest_ends = list(accumulate(map(_END, self._writes), max))
        """For each of ``_writes``, the latest end of that write and those before it."""

    def value_seen(self, op: Op) -> Hashable | None:
        return self._model.needs(op.call, op.outcome) if isinstance(op.outcome, Ok) else None

    def value_installed(self, op: Op) -> Hashable | None:
        return self._model.installs(op.call, answer_of(op))

    def sources(self, op: Op) -> list[Op]:
        """Return the writes of the value that ``op`` saw, if they began before ``op`` ended."""
        writes = self._by_value.get(self.value_seen(op), [])
        begun = bisect_right(writes, op.completed, key=lambda write: write.invoked)
        return [write for write in writes[:begun] if write is not op and not precedes(op, write)]

    def is_initial(self, op: Op) -> bool:
        return self.value_seen(op) == self._initial

    def fresh_until(self, op: Op) -> Nanos | None:
        """Return the last moment at which the value that ``op`` saw may have been current.

        Return None if the value has no possible source: neither a write nor the initial state.
        """
        return max(
            (self._overwrite_of(origin, op).at for origin in self._origins(op)), default=None
        )

    def stale_read_proof(self, op: Op) -> list[Op]:
        """Return the ``sources`` of a stale read, and writes that had overwritten all of them."""
        overwriters: list[Op] = []
        # Whatever overwrites the last source usually overwrites the earlier ones, too.
        for origin in reversed(self._origins(op)):
            is_covered = any(_overwrites(write, origin) for write in overwriters)
            if not is_covered:
                overwriter = self._overwrite_of(origin, op).by
                assert overwriter is not None, "the read is stale"
                overwriters.append(overwriter)
        return [*self.sources(op), *overwriters]

    def _origins(self, op: Op) -> Sequence[_Origin]:
        return [_INITIAL_VALUE, *self.sources(op)] if self.is_initial(op) else self.sources(op)

    def _overwrite_of(self, origin: _Origin, read: Op) -> _Overwrite:
        """Return by when the value of ``origin`` was certainly overwritten for ``read``."""
        first = self._first_overwriter(origin)
        until = FOREVER if first is None else first.completed

        # The reader's own write is over before the read begins, even at the same instant.
        if until >= read.invoked:
            readers_writes = self._by_process.get(read.process, [])
            count = bisect_left(readers_writes, read.index, key=_INDEX)
            if count and _overwrites(readers_writes[count - 1], origin):
                just_before_read = Nanos(read.invoked - 1)
                return _Overwrite(just_before_read, by=readers_writes[count - 1])
        return _Overwrite(until, by=first)

    def _first_overwriter(self, origin: _Origin) -> Op | None:
        """Return the write that ends first among those that come after ``origin``."""
        later = bisect_right(self._starts, _START if origin is _INITIAL_VALUE else origin.completed)
        first = self._first_to_end[later] if later < len(self._starts) else None
        if origin is _INITIAL_VALUE:
            return first

        # The next write of the same process may begin at the very instant at which this one ends.
        own = self._by_process.get(origin.process, [])
        next_own = bisect_right(own, origin.index, key=_INDEX)
        if next_own < len(own) and (first is None or own[next_own].completed < first.completed):
            return own[next_own]
        return first

    def is_concurrent_with_a_write(self, op: Op) -> bool:
        """Return whether some write may have taken effect while ``op`` was going on."""
        # Leave out the writes that certainly ended before ``op``, or began after it.
        first = bisect_left(self._latest_ends, op.invoked)
        stop = bisect_right(self._writes, op.completed, key=attrgetter("invoked"))
        return any(
            write is not op and not precedes(op, write) and not precedes(write, op)
            for write in map(self._writes.__getitem__, range(first, stop))
        )


def _overwrites(write: Op, origin: _Origin) -> bool:
    return origin is _INITIAL_VALUE or precedes(origin, write)


def regular(writes: RegisterWrites, op: Op) -> str | None:
    """Return why a read breaks the rule of a regular register, or None.

    The read must see a write that is not yet overwritten when the read begins, or a concurrent
    write (Lamport 1986, here for many writers).
    """
    until = writes.fresh_until(op)
    if until is None:
        return "nobody had written that value"
    return "that value had been overwritten before the read began" if until < op.invoked else None


def safe(writes: RegisterWrites, op: Op) -> str | _Exemption | None:
    """Return why a read breaks the rule of a safe register, or None.

    The rule is that of ``regular``, but a read that is concurrent with a write may see anything
    (Lamport 1986).  For such a read the result is ``EXEMPT``.
    """
    return _Exemption.EXEMPT if writes.is_concurrent_with_a_write(op) else regular(writes, op)


def bounded_staleness(bound: Nanos) -> ReadRule:
    """Return a ``ReadRule`` that rejects a read whose *staleness* exceeds ``bound``.

    Staleness is how long before the read its value was overwritten (Golab, Li & Shah 2011).
    """

    def rule(writes: RegisterWrites, op: Op) -> str | None:
        until = writes.fresh_until(op)
        if until is None:
            return "nobody had written that value"
        staleness_ns = op.invoked - until
        if staleness_ns <= bound:
            return None
        return (
            f"that value had been overwritten {describe_duration(staleness_ns)}"
            " before the read began"
        )

    return rule


class _ReadProgress(Struct):
    """What one process has seen of one key, for checking monotonic reads.

    Attributes:
        newest_write_began: The earliest invocation of a write that can have produced the newest
            value that it saw.
        newest_seen_by: The op that saw that value.
        overwritten: The values that the process knows to be overwritten, each with the ops that
            showed it: one that saw or stored the value, and one that saw it gone.
        last_value: The value that the process saw or stored most recently.
        last_op: The op that did so.
    """

    newest_write_began: Nanos = _START
    newest_seen_by: Op | None = None
    overwritten: dict[Hashable, tuple[Op, ...]] = field(default_factory=dict)
    last_value: Hashable | None = None
    last_op: Op | None = None


def check_reads(history: History, model: ValueModel, rule: ReadRule, kind: str) -> Verdict:
    """Apply ``rule`` to each read in the history, and report the first wrong read of each key.

    A compare-and-set counts as a read of the value it found, and also as a write if it succeeded.
    """
    anomalies: list[Anomaly] = []
    exempt_count = 0
    initial = _initial_values(history, model)
    for key, part in by_object(history, model).items():
        writes = RegisterWrites(
            part.ops, model, initial.get(object_key(part.ops[0].call, model), model.initial)
        )
        for op in part.ops:
            if writes.value_seen(op) is None:
                continue
            problem = rule(writes, op)
            if isinstance(problem, _Exemption):
                if observes(op.call, op.outcome):
                    exempt_count += 1
            elif problem is not None:
                found = _anomaly(key, op, writes.stale_read_proof(op), problem, kind)
                has_source = writes.fresh_until(op) is not None
                anomalies.append(found if has_source else replace(found, symptom=FROM_NOWHERE))
                break
    return conclude(
        anomalies, _observations_except({"reads concurrent with a write": exempt_count}, history)
    )


def _initial_values(history: History, model: ValueModel) -> dict[str, Hashable]:
    """Return the initial value of each key that has one of its own."""
    return {
        object_key(call, model): model.installs(call, outcome)
        for call, outcome in history.initial.calls
    }


def _observations_except(exempt: Mapping[str, int], history: History) -> Observations:
    """Count the observations in ``history``, leaving out the reads that were not checked.

    ``exempt`` maps each reason for not checking a read to the number of such reads.
    """
    observed = count_observations(history)
    valueless = sum(op.outcome == Ok(UNREPORTED) for op in history.ops)
    exempt = {**exempt, "refusals of a compare-and-set that name no value": valueless}
    left_out = tuple((reason, count) for reason, count in exempt.items() if count)
    if not left_out:
        return observed
    return replace(observed, used=observed.used - sum(exempt.values()), left_out=left_out)


def check_monotonic_reads(history: History, model: ValueModel) -> Verdict:
    """Check that no process sees a value older than one that it has seen (Terry et al. 1994).

    Value A is older than value B if all writes of A ended before any write of B began, or if A was
    written only once and the process has already seen B replace it.
    """
    anomalies: list[Anomaly] = []
    first_read_count = unwritten_count = 0
    initial = _initial_values(history, model)
    for key, part in by_object(history, model).items():
        writes = RegisterWrites(
            part.ops, model, initial.get(object_key(part.ops[0].call, model), model.initial)
        )
        progress: dict[int, _ReadProgress] = {}
        for op in part.ops:
            if writes.value_seen(op) is None:
                continue
            is_observation = observes(op.call, op.outcome)
            if writes.fresh_until(op) is None:
                if is_observation:
                    unwritten_count += 1
                continue
            if is_observation and op.process not in progress:
                first_read_count += 1

            own = progress.setdefault(op.process, _ReadProgress())
            sources = writes.sources(op)
            if newer_reads := _find_newer_reads(writes, own, op, sources):
                anomalies.append(_backwards_anomaly(key, writes, op, newer_reads))
                break
            _record_legal_read(writes, own, op, sources)

    exempt = {
        "reads with no earlier read to compare against": first_read_count,
        "reads of values that nobody wrote": unwritten_count,
    }
    return conclude(anomalies, _observations_except(exempt, history))


def _find_newer_reads(
    writes: RegisterWrites, progress: _ReadProgress, op: Op, sources: list[Op]
) -> tuple[Op, ...]:
    """Return the earlier reads of the same process that show the value of ``op`` to be older.

    The last of them saw a newer value.
    """
    value = writes.value_seen(op)

    # The process read 1, then 2, and now 1 again, although 1 has only one origin.
    origin_count = len(sources) + 1 if writes.is_initial(op) else len(sources)
    if origin_count == 1 and value in progress.overwritten:
        return progress.overwritten[value]

    # The process read 2 and now 1, although all writes of 1 ended before any write of 2 began.
    last_end = max([source.completed for source in sources], default=_START)
    if progress.newest_seen_by is not None and last_end < progress.newest_write_began:
        return (progress.newest_seen_by,)
    return ()


def _record_legal_read(
    writes: RegisterWrites, progress: _ReadProgress, op: Op, sources: list[Op]
) -> None:
    """Note the newest value that the process has seen, and which it knows to be overwritten."""
    value = writes.value_seen(op)
    if progress.last_op is not None and progress.last_value != value:
        progress.overwritten.setdefault(progress.last_value, (progress.last_op, op))
    installed = writes.value_installed(op)
    if installed is not None:
        progress.overwritten.setdefault(value, (op,))
    progress.last_value = value if installed is None else installed
    progress.last_op = op

    began = min([source.invoked for source in sources], default=_START)
    if not writes.is_initial(op) and began > progress.newest_write_began:
        progress.newest_write_began, progress.newest_seen_by = began, op


def _backwards_anomaly(
    key: str, writes: RegisterWrites, op: Op, newer_reads: Sequence[Op]
) -> Anomaly:
    problem = f"this process had already seen a newer value: {describe_op(newer_reads[-1])}"
    sources = [write for read in (*newer_reads, op) for write in writes.sources(read)]
    return _anomaly(key, op, [*newer_reads, *sources], problem, "monotonic reads")


def _anomaly(key: str, op: Op, others: Sequence[Op], problem: str, kind: str) -> Anomaly:
    clock = time_formatter_for([op, *others])
    description = f"{describe_call(op.call)} {describe_outcome(op.call, op.outcome)}"
    return Anomaly(
        kind=kind,
        evidence=tuple(sorted({op.index, *(other.index for other in others)})),
        explanation=(
            f"key {describe_key(key)}: {op.who}'s {description} at {clock(op.completed)}: {problem}"
        ),
    )
