"""The phrases of which explanations are made, and the symptoms that they name."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from heapq import nsmallest
from itertools import accumulate, chain
from typing import Any, Final, NamedTuple

from hearsay.checker.base import Model, ValueModel
from hearsay.checker.models.register import CasRegister
from hearsay.histories.abridging import abridge
from hearsay.histories.call import (
    UNTOLD,
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Dequeue,
    Failed,
    Indeterminate,
    Ok,
    Read,
    Release,
    Scalar,
    Value,
    Write,
    function_of,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import History
from hearsay.histories.notation import Clock, describe_call, describe_outcome, describe_value
from hearsay.histories.op import FOREVER, Op, answer_of
from hearsay.histories.values import identity, same


class Explanation(NamedTuple):
    """An explanation of a violation, and the two parts of its headline.

    Attributes:
        symptom: One of ``symptoms``.
        sentence: The full explanation.
        name: The headline's first part ("Stale read"); empty if there is no headline.
        brief: The headline's second part, which says who did what; empty likewise.
        failed: The ops that the explanation blames for taking effect although they were reported as
            failed, if any.
        elements: The printed elements of a list or set that it is about (``Anomaly.elements``).
    """

    symptom: str
    sentence: str
    name: str = ""
    brief: str = ""
    failed: tuple[Op, ...] = ()
    elements: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Acts:
    """Builds phrases that describe operations; ``clock`` formats the times in them."""

    clock: Clock

    def saw(self, op: Op) -> str:
        """Describe what an op saw, and when it completed: ``process 4 read 7 at 1.204 s``."""
        return f"{self.did(op)} at {self.clock(op.completed)}"

    def did(self, op: Op) -> str:
        """Describe what an op did: ``process 4 read 7``."""
        match op.call, op.outcome:
            case Read(), Ok(values=values):
                return f"process {op.process} read {abridge(values[0])}"
            case CompareAndSet(), Ok(values=values):
                return (
                    f"process {op.process} found {describe_seen(op)} (in {describe_call(op.call)})"
                )
            case Acquire(), Ok(values=values):
                token = f" with token {describe_value(values[0])}" if values else ""
                return f"process {op.process} acquired the lock{token}"
            case Release(), Ok():
                return f"process {op.process} released the lock"
            case Dequeue(), Ok(values=()):
                return f"process {op.process} found the queue empty"
            case _, Ok(values=values) if values:
                answer = describe_outcome(op.call, op.outcome, abridge)
                return f"process {op.process}'s {describe_call(op.call)} {answer}"
            case _:
                return f"process {op.process}'s {describe_call(op.call)}"

    def briefly(self, op: Op) -> str:
        """Describe what an op saw, for a headline: ``process 4 read 7`` (``found 7`` for a cas)."""
        if isinstance(op.call, CompareAndSet) and isinstance(op.outcome, Ok):
            return f"process {op.process} found {describe_seen(op)}"
        return self.did(op)

    def done(self, op: Op) -> str:
        """Describe an op as completed: ``7 had been written``, ``process 4 had read 7``."""
        match op.call:
            case CompareAndSet(expected=expected) if isinstance(op.outcome, Ok) and not same(
                op.outcome.values[0], expected
            ):
                return f"process {op.process} had found {describe_seen(op)}"
            case Write(value=value) | CompareAndSet(replacement=value):
                return f"{describe_value(value)} had been written"
            case Read():
                return f"process {op.process} had read {describe_seen(op)}"
            case _:
                return f"{self.attempt(op)} had finished"

    def attempt(self, op: Op) -> str:
        """Describe an op as a noun: ``process 2's write of 9``, ``process 3's read of 5``."""
        match op.call, op.outcome:
            case Read(), Ok(values=values):
                return f"process {op.process}'s read of {abridge(values[0])}"
            case Write(value=value), _:
                return f"process {op.process}'s write of {describe_value(value)}"
            case CompareAndSet(expected=expected), Ok(values=values) if not same(
                values[0], expected
            ):
                return (
                    f"process {op.process}'s {describe_call(op.call)} "
                    f"that found {describe_seen(op)}"
                )
            case CompareAndSet(expected=expected, replacement=replacement), _:
                return (
                    f"process {op.process}'s change from {describe_value(expected)} "
                    f"to {describe_value(replacement)}"
                )
            case _:
                return f"process {op.process}'s {describe_call(op.call)}"


def describe_seen(op: Op) -> str:
    assert isinstance(op.outcome, Ok), "only an answered op has a value to describe"
    value: Value = op.outcome.values[0]
    if value == UNTOLD and isinstance(op.call, CompareAndSet):
        return f"a value other than {describe_value(op.call.expected)}"
    return describe_value(value)


def describe_found(op: Op) -> str:
    if isinstance(op.outcome, Ok) and op.outcome.values:
        return describe_seen(op)
    return describe_value(op.call.expected) if isinstance(op.call, CompareAndSet) else ""


def of_unknown_outcome(op: Op) -> str:
    return " (its outcome unknown)" if isinstance(op.outcome, Indeterminate) else ""


def explain_failed(saw: str, briefly: str, failed: Sequence[Op], acts: Acts) -> Explanation:
    """Explain that an op saw a value that only the ``failed`` operations can have written.

    For example: "process 4 read 7 at 1.2 s, but the only write of that value was reported as
    failed: process 2's write of 7 at 1.1 s". The argument ``saw`` is the part before the comma, and
    ``briefly`` is its short form for the headline ("process 4 read 7").
    """
    first = failed[0]
    assert isinstance(first.outcome, Failed), "callers pass only failed operations"
    which = "the only write" if len(failed) == 1 else "every write"
    such = ":" if len(failed) == 1 else ", such as"
    reason = f" ({first.outcome.reason})" if first.outcome.reason else ""
    return Explanation(
        FAILED_WRITE,
        f"{saw}, but {which} of that value was reported as failed{such} {acts.attempt(first)} at"
        f" {acts.clock(first.invoked)}{reason}",
        "Failed write took effect",
        f"{briefly}, although {acts.attempt(first)} had failed",
        tuple(failed),
    )


def noun(call: Call) -> str:
    return "read" if isinstance(call, Read) else "cas"


def describe_installed(call: Call) -> str:
    value: Scalar
    match call:
        case Write(value=value) | CompareAndSet(replacement=value):
            return describe_value(value)
        case _:
            return describe_call(call)


# --------------------------------------------------------------------------------------
# The symptoms of a history that is not linearizable (``Anomaly.symptom``).
#
# One bug must have one symptom however its operations happen to interleave.  So there are fewer
# symptoms than explanations, and they do not depend on which proof was found.

LOST_WRITE: Final = "lost-write"
"""An answer misses a write that had taken effect, and that write seems to be gone."""
STALE_READ: Final = "stale-read"
"""An answer misses such a write, but nothing shows that it is gone."""
FROM_NOWHERE: Final = "value-from-nowhere"
FROM_THE_FUTURE: Final = "value-from-the-future"
FAILED_WRITE: Final = "failed-write-took-effect"
LOST_UPDATE: Final = "lost-update"
DUPLICATE: Final = "duplicate-element"
WRONG_ORDER: Final = "wrong-order"
TWO_HOLDERS: Final = "two-holders"

_MISSES_FOR_A_LOSS: Final = 2


def impossible(culprit: Op) -> str:
    """Return the symptom of an answer of which nothing is known but that it is wrong."""
    return f"impossible-{function_of(culprit.call)}"


class Miss(NamedTuple):
    """An ``answer`` on ``key`` that misses ``write``, which had taken effect by ``written``."""

    key: str
    write: Op
    written: int
    answer: Op
    is_seen_again: bool


class Misses:
    """Tells stale reads from lost writes, by all the misses in ``parts``: keys of ``history``.

    One key often cannot tell, since its next write replaces the missed one.
    """

    def __init__(
        self, history: History, parts: Iterable[tuple[str, History]], model: Model[Any]
    ) -> None:
        ending = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS
        self._crashes = [
            fault for fault in history.effective_faults if effects_of(fault.kind) & ending
        ]
        misses_in = partial(_outdated, model=model) if isinstance(model, CasRegister) else _missing
        self._misses: list[Miss] = []
        for miss in chain.from_iterable(misses_in(key, part.ops) for key, part in parts):
            self._misses.append(miss)
            if miss.is_seen_again and not self._crashes:
                break

    def are_stale_reads(self) -> bool:
        """Return whether a missed write shows up again, or there is one miss only and no crash."""
        return any(miss.is_seen_again for miss in self._misses) or (
            len(self._misses) < _MISSES_FOR_A_LOSS and not self._crashes
        )

    def lost_in_a_crash(self) -> Miss | None:
        """Return a miss of a write from before a crash, if there are several and none is back."""
        for crash in self._crashes:
            across = [
                miss
                for miss in self._misses
                if miss.written <= crash.began and crash.ended <= miss.answer.completed
            ]
            if len(across) >= _MISSES_FOR_A_LOSS and not any(miss.is_seen_again for miss in across):
                return across[0]
        return None


def _outdated(key: str, ops: Sequence[Op], model: ValueModel) -> Iterable[Miss]:
    """Return a miss for each write that was seen too late.

    If a value is written more than once, an answer is taken to show its latest write.
    """
    writes: list[Op] = []
    places: dict[Hashable, list[int]] = defaultdict(list)
    for op in ops:
        value = model.installs(op.call, answer_of(op))
        if value is not None and not isinstance(op.outcome, Failed):
            places[value].append(len(writes))
            writes.append(op)
    times = [write.invoked for write in writes]
    # The last place, -1, stands for the initial value.
    written_by = [op.completed if isinstance(op.outcome, Ok) else FOREVER for op in writes] + [-1]
    seen: list[tuple[Op, int]] = []
    for op in ops:
        if isinstance(op.outcome, Ok) and (value := model.needs(op.call, op.outcome)) is not None:
            sources = places[value][
                : bisect_right(places[value], op.completed, key=times.__getitem__)
            ]
            source = next((k for k in reversed(sources) if writes[k] is not op), -1)
            if source >= 0 or value == model.initial:
                seen.append((op, source))
                written_by[source] = min(written_by[source], op.completed)
    last_seen = {source: op.invoked for op, source in seen}
    # For each write, the time by which it or one that began later had certainly taken effect.
    replaced_by = list(accumulate([FOREVER, *reversed(written_by[:-1])], min))[::-1]
    misses: dict[int, Miss] = {}
    for op, old in seen:
        newer = bisect_right(times, written_by[old])
        if replaced_by[newer] < op.invoked and not (old in misses and misses[old].is_seen_again):
            begun = range(newer, bisect_right(times, op.invoked))
            missed = [k for k in begun if written_by[k] < op.invoked]
            is_back = any(last_seen.get(k, -1) > op.completed for k in missed)
            if is_back or old not in misses:
                misses[old] = Miss(key, writes[missed[0]], written_by[missed[0]], op, is_back)
    return misses.values()


def _missing(key: str, ops: Sequence[Op]) -> Iterator[Miss]:
    """Yield the oldest elements that each read of a set or list misses, and all that come back."""
    additions: dict[Hashable, Op] = {}
    added_by: dict[Hashable, int] = {}
    missed_by: dict[Hashable, Op] = {}
    for op in ops:
        match op.call, op.outcome:
            case Add(element=element) | Append(element=element), outcome:
                additions.setdefault(identity(element), op)
                if isinstance(outcome, Ok):
                    added_by.setdefault(identity(element), op.completed)
            case Read(), Ok(values=((tuple() | None) as elements,)):
                shown = additions.keys() & map(identity, elements or ())
                for name in missed_by.keys() & shown:
                    if missed_by[name].completed < op.invoked:
                        yield Miss(key, additions[name], added_by[name], missed_by.pop(name), True)
                lacking = [name for name in added_by.keys() - shown if added_by[name] < op.invoked]
                for name in nsmallest(_MISSES_FOR_A_LOSS, lacking, key=added_by.__getitem__):
                    yield Miss(key, additions[name], added_by[name], op, False)
                missed_by |= dict.fromkeys(lacking - missed_by.keys(), op)
                added_by |= dict.fromkeys(shown - added_by.keys(), op.completed)
            case _:
                pass
