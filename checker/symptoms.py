"""The symptoms of a history that is not linearizable (``Anomaly.symptom``).

One bug must have one symptom however its operations happen to interleave.  So there are fewer
symptoms than explanations, and they do not depend on which proof was found.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import partial
from heapq import nsmallest
from itertools import accumulate, chain
from typing import Any, Final, NamedTuple

from hearsay.checker.interface.model import Model, ValueModel
from hearsay.checker.models.register import CasRegister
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
        misses_in = (
            partial(_register_misses, model=model)
            if isinstance(model, CasRegister)
            else _collection_misses
        )
        self._misses: list[MissedWrite] = []
        for miss in chain.from_iterable(misses_in(key, part.ops) for key, part in parts):
            self._misses.append(miss)
            if miss.is_seen_again and not self._crashes:
                break

    def are_stale_reads(self) -> bool:
        """Return whether a missed write shows up again, or there is one miss only and no crash."""
        return any(miss.is_seen_again for miss in self._misses) or (
            len(self._misses) < _LOSS_MISSES_MIN and not self._crashes
        )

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


def _register_misses(key: str, ops: Sequence[Op], model: ValueModel) -> Iterable[MissedWrite]:
    """Return a miss for each write that was seen too late.

    If a value is written more than once, an answer is taken to show its latest write.
    """
    writes: list[Op] = []
    write_indices: dict[Hashable, list[int]] = defaultdict(list)
    for op in ops:
        value = model.installs(op.call, answer_of(op))
        if value is not None and not isinstance(op.outcome, Failed):
            write_indices[value].append(len(writes))
            writes.append(op)
    times = [write.invoked for write in writes]
    # The last index, -1, stands for the initial value.
    written_by_ns = [op.completed if isinstance(op.outcome, Ok) else FOREVER for op in writes] + [
        -1
    ]
    seen: list[tuple[Op, int]] = []
    for op in ops:
        if isinstance(op.outcome, Ok) and (value := model.needs(op.call, op.outcome)) is not None:
            sources = write_indices[value][
                : bisect_right(write_indices[value], op.completed, key=times.__getitem__)
            ]
            source = next((k for k in reversed(sources) if writes[k] is not op), -1)
            if source >= 0 or value == model.initial:
                seen.append((op, source))
                written_by_ns[source] = min(written_by_ns[source], op.completed)
    last_seen = {source: op.invoked for op, source in seen}
    # For each write, the time by which it or one that began later had certainly taken effect.
    replaced_by_ns = list(accumulate([FOREVER, *reversed(written_by_ns[:-1])], min))[::-1]
    misses: dict[int, MissedWrite] = {}
    for op, old in seen:
        newer = bisect_right(times, written_by_ns[old])
        if replaced_by_ns[newer] < op.invoked and not (old in misses and misses[old].is_seen_again):
            begun = range(newer, bisect_right(times, op.invoked))
            missed = [k for k in begun if written_by_ns[k] < op.invoked]
            reappears = any(last_seen.get(k, -1) > op.completed for k in missed)
            if reappears or old not in misses:
                misses[old] = MissedWrite(
                    key, writes[missed[0]], written_by_ns[missed[0]], op, reappears
                )
    return misses.values()


def _collection_misses(key: str, ops: Sequence[Op]) -> Iterator[MissedWrite]:
    """Yield the oldest elements that each read of a set or list misses, and all that come back."""
    additions: dict[Hashable, Op] = {}
    added_by_ns: dict[Hashable, int] = {}
    missed_by: dict[Hashable, Op] = {}
    for op in ops:
        match op.call, op.outcome:
            case Add(element=element) | Append(element=element), outcome:
                additions.setdefault(value_key(element), op)
                if isinstance(outcome, Ok):
                    added_by_ns.setdefault(value_key(element), op.completed)
            case Read(), Ok(values=((tuple() | None) as elements,)):
                shown = additions.keys() & map(value_key, elements or ())
                for name in missed_by.keys() & shown:
                    if missed_by[name].completed < op.invoked:
                        yield MissedWrite(
                            key, additions[name], added_by_ns[name], missed_by.pop(name), True
                        )
                lacking = [
                    name for name in added_by_ns.keys() - shown if added_by_ns[name] < op.invoked
                ]
                for name in nsmallest(_LOSS_MISSES_MIN, lacking, key=added_by_ns.__getitem__):
                    yield MissedWrite(key, additions[name], added_by_ns[name], op, False)
                missed_by |= dict.fromkeys(lacking - missed_by.keys(), op)
                added_by_ns |= dict.fromkeys(shown - added_by_ns.keys(), op.completed)
            case _:
                pass
