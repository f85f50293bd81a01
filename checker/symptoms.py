"""The symptoms of a history that is not linearizable (``Anomaly.symptom``).

One bug must have one symptom however its operations happen to interleave.  So there are fewer
symptoms than explanations, and they do not depend on which proof was found.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from heapq import nsmallest
from itertools import accumulate, chain
from typing import Any, Final, NamedTuple, TypeAlias

from hearsay.checker.interface.model import Model, ValueModel
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.versioned_register import VersionedRegister, VersionedValues
from hearsay.histories.calls.call import (
    Add,
    Append,
    Failed,
    Ok,
    Read,
    function_of,
)
from hearsay.histories.calls.values import value_key
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, answer_of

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
IMPOSSIBLE: Final = "impossible-"
"""The beginning of each ``impossible_symptom``."""

_LOSS_MISSES_MIN: Final = 2
"""It takes this many missed writes to suggest a loss, since one may be a stale read; a guess."""

_INITIAL: Final = -1
"""The number that stands for the initial value among the writes of a register."""

_BEFORE_THE_RUN_NS: Final = -1


def impossible_symptom(culprit: Op) -> str:
    """Return the symptom of an answer of which nothing is known but that it is wrong."""
    return IMPOSSIBLE + function_of(culprit.call)


class MissedWrite(NamedTuple):
    """An ``answer`` on ``key`` that misses ``write``, which had taken effect by ``written_ns``."""

    key: str
    write: Op
    written_ns: int
    answer: Op
    is_seen_again: bool


class MissedWrites:
    """Tells stale reads from lost writes, by looking at the missed writes of many keys.

    ``parts`` has those keys, each with its part of ``history``. One key is often not enough, since
    its next write replaces the missed one.
    """

    def __init__(
        self, history: History, parts: Iterable[tuple[str, History]], model: Model[Any]
    ) -> None:
        crash_effects = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS
        self._crashes = [
            fault for fault in history.effective_faults if effects_of(fault.kind) & crash_effects
        ]
        misses_in: Callable[[str, Sequence[Op]], Iterable[MissedWrite]] = _collection_misses
        if isinstance(model, CasRegister):
            misses_in = partial(_register_misses, model=model)
        elif isinstance(model, VersionedRegister):
            misses_in = partial(_register_misses, model=VersionedValues())
        self._misses: list[MissedWrite] = []
        for miss in chain.from_iterable(misses_in(key, part.ops) for key, part in parts):
            self._misses.append(miss)
            if miss.is_seen_again and not self._crashes:
                break  # Further misses could change neither of the two answers below.

    def are_stale_reads(self) -> bool:
        """Return whether a missed write shows up again, or there is one miss only and no crash."""
        if any(miss.is_seen_again for miss in self._misses):
            return True
        return len(self._misses) < _LOSS_MISSES_MIN and not self._crashes

    def lost_in_a_crash(self) -> MissedWrite | None:
        """Return one miss if several writes from before a crash are missed, and none reappears."""
        for crash in self._crashes:
            across = [
                miss
                for miss in self._misses
                if miss.written_ns <= crash.confirmed and crash.ended <= miss.answer.completed
            ]
            if len(across) >= _LOSS_MISSES_MIN and not any(miss.is_seen_again for miss in across):
                return across[0]
        return None


_Answer: TypeAlias = tuple[Op, int]
"""An answered operation, and the number of the write whose value it shows."""


def _register_misses(key: str, ops: Sequence[Op], model: ValueModel) -> Iterable[MissedWrite]:
    """Return a miss for each value that an answer showed after it had been replaced.

    Suppose that the write of 1 ends at 1 s, the write of 2 lasts from 2 s to 3 s, and a read that
    begins at 4 s returns 1. That read misses the write of 2. If a still later read returns 2, then
    that write *is seen again*.
    """
    writes, answers = _writes_and_answers(ops, model)
    invoked_ns = [write.invoked for write in writes]
    written_by_ns = _times_certainly_written(writes, answers)
    last_seen_ns = {shown: op.invoked for op, shown in answers}

    # For each write, the time by which it or one that began later had certainly taken effect.
    replaced_by_ns = _suffix_minima([written_by_ns[number] for number in range(len(writes))])

    misses: dict[int, MissedWrite] = {}
    for op, shown in answers:
        first_newer = bisect_right(invoked_ns, written_by_ns[shown])
        if replaced_by_ns[first_newer] >= op.invoked:
            continue  # The value may still have been current.
        if shown in misses and misses[shown].is_seen_again:
            continue

        # Keep the first miss of each value, but prefer one whose write is seen again.
        newer = range(first_newer, bisect_right(invoked_ns, op.invoked))
        missed = [number for number in newer if written_by_ns[number] < op.invoked]
        is_seen_again = any(
            number in last_seen_ns and last_seen_ns[number] > op.completed for number in missed
        )
        if is_seen_again or shown not in misses:
            first = missed[0]
            misses[shown] = MissedWrite(key, writes[first], written_by_ns[first], op, is_seen_again)
    return misses.values()


def _times_certainly_written(writes: Sequence[Op], answers: Sequence[_Answer]) -> dict[int, int]:
    """Return, by the number of each write, when it was first acknowledged or shown by an answer."""
    written_by_ns: dict[int, int] = {
        number: op.completed if isinstance(op.outcome, Ok) else FOREVER
        for number, op in enumerate(writes)
    }
    written_by_ns[_INITIAL] = _BEFORE_THE_RUN_NS
    for op, shown in answers:
        written_by_ns[shown] = min(written_by_ns[shown], op.completed)
    return written_by_ns


def _suffix_minima(times_ns: Sequence[int]) -> list[int]:
    """Return the earliest time from each position on: [5, 3, 9] gives [3, 3, 9, FOREVER]."""
    from_the_end = accumulate([FOREVER, *reversed(times_ns)], min)
    return list(from_the_end)[::-1]


def _writes_and_answers(ops: Sequence[Op], model: ValueModel) -> tuple[list[Op], list[_Answer]]:
    """Return the writes of a register, and each answer with the number of the write that it shows.

    If a value is written more than once, an answer is taken to show the latest write that began
    before the answer came.  An answer with a value that nobody wrote is left out.
    """
    writes: list[Op] = []
    numbers_by_value: dict[Hashable, list[int]] = defaultdict(list)
    for op in ops:
        value = model.installs(op.call, answer_of(op))
        if value is not None and not isinstance(op.outcome, Failed):
            numbers_by_value[value].append(len(writes))
            writes.append(op)
    invoked_ns_of = [write.invoked for write in writes].__getitem__

    answers: list[_Answer] = []
    for op in ops:
        value = model.needs(op.call, op.outcome) if isinstance(op.outcome, Ok) else None
        if value is None:
            continue
        numbers = numbers_by_value[value]
        begun_count = bisect_right(numbers, op.completed, key=invoked_ns_of)
        latest_first = reversed(numbers[:begun_count])
        # A compare-and-set from 1 to 1 both needs and writes 1, but cannot have seen its own write.
        shown = next((number for number in latest_first if writes[number] is not op), None)
        if shown is not None:
            answers.append((op, shown))
        elif value == model.initial:
            answers.append((op, _INITIAL))
    return writes, answers


def _collection_misses(key: str, ops: Sequence[Op]) -> Iterator[MissedWrite]:
    """Yield the oldest elements that each read of a set or list misses, and all that come back.

    For example, 1 and 2 are added, and a read returns only [2]: it misses 1. If a read that begins
    after that one returns [1, 2], the miss is yielded again, now as seen again.
    """
    additions: dict[Hashable, Op] = {}
    added_by_ns: dict[Hashable, int] = {}  # When each element was acknowledged or first seen.
    missed_by: dict[Hashable, Op] = {}  # The first read that missed it, until it comes back.

    def miss(element_id: Hashable, read: Op, *, is_seen_again: bool) -> MissedWrite:
        return MissedWrite(key, additions[element_id], added_by_ns[element_id], read, is_seen_again)

    for op in ops:
        match op.call, op.outcome:
            case Add(element=element) | Append(element=element), outcome:
                additions.setdefault(value_key(element), op)
                if isinstance(outcome, Ok):
                    added_by_ns.setdefault(value_key(element), op.completed)
            case Read(), Ok(values=((tuple() | None) as elements,)):
                shown = additions.keys() & map(value_key, elements or ())
                for element_id in missed_by.keys() & shown:
                    if missed_by[element_id].completed < op.invoked:
                        yield miss(element_id, missed_by.pop(element_id), is_seen_again=True)

                not_shown = added_by_ns.keys() - shown
                missed = [
                    element_id for element_id in not_shown if added_by_ns[element_id] < op.invoked
                ]
                # A read may miss thousands of elements, but these few already suggest a loss.
                for element_id in nsmallest(_LOSS_MISSES_MIN, missed, key=added_by_ns.__getitem__):
                    yield miss(element_id, op, is_seen_again=False)

                missed_by |= dict.fromkeys(missed - missed_by.keys(), op)
                added_by_ns |= dict.fromkeys(shown - added_by_ns.keys(), op.completed)
            case _:
                pass
