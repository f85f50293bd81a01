"""The symptoms of a history that is not linearizable (``Anomaly.symptom``).

One bug must have one symptom however its operations happen to interleave.  So there are fewer
symptoms than explanations, and they do not depend on which proof was found.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import partial
from itertools import accumulate, chain
from typing import Any, Final

from hearsay.checker.base import Model, ValueModel
from hearsay.checker.models.register import CasRegister
from hearsay.histories.call import Add, Append, Failed, Ok, Read, function_of
from hearsay.histories.cluster.fault_effects import Effect, kinds_that
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, answer_of
from hearsay.histories.values import identity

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


def impossible(culprit: Op) -> str:
    """Return the symptom of an answer of which nothing is known but that it is wrong."""
    return f"impossible-{function_of(culprit.call)}"


def are_reads_stale(history: History, parts: Iterable[History], model: Model[Any]) -> bool:
    """Return whether the answers that miss a write are stale reads, and not signs of lost writes.

    They are if a missed write shows up again in any of the ``parts``, which are keys of
    ``history``.  One key often cannot tell, since its next write replaces the missed one.  So a
    single miss proves no loss either, unless a node has gone down.
    """
    misses_in = partial(_outdated, model=model) if isinstance(model, CasRegister) else _missing
    misses = 0
    for is_seen_again in chain.from_iterable(misses_in(part.ops) for part in parts):
        if is_seen_again:
            return True
        misses += 1
    ending = kinds_that(Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS)
    return misses < 2 and not any(fault.kind in ending for fault in history.suffered)


def _outdated(ops: Sequence[Op], model: ValueModel) -> Iterable[bool]:
    """Return, for each value that was seen too late, whether a write that it hid is seen later.

    If a value is written twice, an answer does not tell which write it shows; that proves no loss.
    """
    began: dict[Hashable, int] = {model.initial: -1}
    written_by: dict[Hashable, int] = {model.initial: -1}
    for op in ops:
        value = model.installs(op.call, answer_of(op))
        if value is not None and not isinstance(op.outcome, Failed):
            if value in began:
                return [True]
            began[value] = op.invoked
            written_by[value] = op.completed if isinstance(op.outcome, Ok) else FOREVER
    seen = [
        (op, value)
        for op in ops
        if isinstance(op.outcome, Ok) and (value := model.needs(op.call, op.outcome)) in began
    ]
    for op, value in seen:
        written_by[value] = min(written_by[value], op.completed)
    last_seen = {value: op.invoked for op, value in seen}
    values, times = list(began), list(began.values())
    # For each write, the time by which it or one that began later had certainly taken effect.
    backwards = [int(FOREVER), *(written_by[value] for value in reversed(values))]
    replaced_by = list(accumulate(backwards, min))[::-1]
    outdated: dict[Hashable, bool] = defaultdict(bool)
    for op, old in seen:
        newer = bisect_right(times, written_by[old])
        if replaced_by[newer] < op.invoked:
            begun = values[newer : bisect_right(times, op.invoked)]
            missed = (value for value in begun if written_by[value] < op.invoked)
            outdated[old] |= any(last_seen.get(value, -1) > op.completed for value in missed)
    return outdated.values()


def _missing(ops: Sequence[Op]) -> Iterator[bool]:
    """Yield false whenever a read of a set or list misses an element, and true if one is back."""
    added_by: dict[Hashable, int] = {}
    missed_by: dict[Hashable, int] = {}
    for op in ops:
        match op.call, op.outcome:
            case Add(element=element) | Append(element=element), Ok():
                added_by.setdefault(identity(element), op.completed)
            case Read(), Ok(values=((tuple() | None) as elements,)):
                shown = set(map(identity, elements or ()))
                if any(missed_by[name] < op.invoked for name in missed_by.keys() & shown):
                    yield True
                for name in added_by.keys() - shown:
                    if added_by[name] < op.invoked:
                        missed_by.setdefault(name, op.completed)
                        yield False
                added_by |= dict.fromkeys(shown - added_by.keys(), op.completed)
            case _:
                pass
