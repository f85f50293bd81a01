"""Check that what goes into a queue comes out once, in any order (Jepsen's total-queue).

An acknowledged element that never came out counts as lost, so the history must drain the queue at
its end.  The exception is a Hearsay run that ended before a queue was drained: that queue is not
checked for losses, and if no queue was, the verdict is inconclusive.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final

from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import Tally, anomaly
from hearsay.checker.by_workload.origins import Terms, without_origin
from hearsay.checker.causes import Cause
from hearsay.checker.verdict import Anomaly, Inconclusive, Verdict, conclude, with_loss
from hearsay.histories.call import Dequeue, Enqueue, Failed, Indeterminate, Ok, Value
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.op import Op
from hearsay.histories.quantities import format_count, how_often
from hearsay.histories.values import identity

_TERMS: Final = Terms.alike("Jepsen, total-queue", "enqueued", "unexpected-element")
_UNDRAINED: Final = "elements whose queue was not drained"


@dataclass(slots=True)
class _Element:
    """One element of a queue, with its enqueues and dequeues.

    ``attempted`` lists the enqueues that did not fail, and ``failed`` the others. ``certain``
    counts the acknowledged ones, and ``taken`` lists the dequeues that returned the element.
    """

    value: Value
    attempted: list[Op] = field(default_factory=list)
    failed: list[Op] = field(default_factory=list)
    certain: int = 0
    taken: list[Op] = field(default_factory=list)

    @property
    def missing(self) -> int:
        """Return how many copies were certainly put in and never came out."""
        return max(0, self.certain - len(self.taken))


@dataclass(frozen=True, slots=True)
class TotalQueueChecker:
    """Check that no element is lost, and that none comes out that was never put in.

    The verdict's note counts duplicates, and dequeued elements whose enqueue was indeterminate.  A
    dequeue of unknown outcome may have taken one element of its queue, so it excuses one lost
    element.

    Attributes:
        exactly_once: True if an element must not come out more often than it was put in.
    """

    exactly_once: bool = False
    name: str = "total-queue"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n) needs no budget.
        found: list[Anomaly] = []
        tally = Tally("elements taken")
        recovered = duplicated = lost = acknowledged = 0
        queues = history.by_key()
        for key, part in queues.items():
            elements, open_takes, was_asked = _elements(part, tally)
            missing = sum(element.missing for element in elements.values())
            if history.last_reads_from and not _is_drained(part):
                tally.left_out[_UNDRAINED] += missing
                missing = 0
            elif not was_asked:
                tally.left_out["elements of queues on which no dequeue succeeded"] += missing
            elif missing <= open_takes:
                reason = "elements that a dequeue of unknown outcome may have taken"
                tally.left_out[reason] += missing
            else:
                lost += missing - open_takes
            for element in elements.values():
                taken, attempts = len(element.taken), len(element.attempted)
                tally.used += taken
                acknowledged += element.certain
                recovered += max(0, min(taken, attempts) - element.certain)
                duplicated += max(0, taken - attempts) if attempts else 0
                if (wrong := _without_origin(key, element)) is not None:
                    found.append(wrong)
                elif taken > attempts and self.exactly_once:
                    put, came_out = how_often(attempts), how_often(taken)
                    text = f"was put into {{queue}} {put}, but came out {came_out}"
                    found.append(_anomaly("duplicated-element", key, element, text))
                elif element.missing and was_asked and missing > open_takes:
                    came_out = f"came out only {how_often(taken)}" if taken else "never came out"
                    text = f"was put into {{queue}} {how_often(element.certain)}, but {came_out}"
                    found.append(_anomaly("lost-element", key, element, text))
        unseen = tally.left_out.get(_UNDRAINED, 0)
        undecided = None
        if unseen and not any(map(_is_drained, queues.values())):
            detail = f"no queue was drained, so {format_count(unseen, 'element')} may be lost"
            undecided = Inconclusive(Cause.FEW_ANSWERS, detail)
        tally.allowed["duplicated elements"] = duplicated
        note = (
            f"{recovered:,} recovered from enqueues of unknown outcome, {duplicated:,} duplicated"
        )
        verdict = conclude(found, tally.count_observations(history), note, undecided)
        return with_loss(verdict, lost, acknowledged, "enqueues")


def _is_drained(part: History) -> bool:
    """Return whether a dequeue of a run's final phase found the queue empty."""
    return any(
        isinstance(op.call, Dequeue)
        and op.invoked >= part.last_reads_from
        and op.outcome in (Ok(), Ok(None))
        for op in part.ops
    )


def _without_origin(key: str, element: _Element) -> Anomaly | None:
    if not element.taken:
        return None
    first = min(element.taken, key=lambda op: op.completed)
    seen = f"{describe_value(element.value)} came out of {describe_key(key)}"
    return without_origin(first, (*element.attempted, *element.failed), seen, _TERMS)


def _elements(part: History, tally: Tally) -> tuple[dict[Hashable, _Element], int, bool]:
    """Collect the enqueues and dequeues of one queue.

    Return (its elements by ``identity``, number of indeterminate dequeues, whether any dequeue was
    answered).
    """
    elements: dict[Hashable, _Element] = {}
    open_takes, was_asked = 0, False
    for op in part.ops:
        match op.call, op.outcome:
            case Enqueue(element=value), Ok() | Indeterminate():
                element = elements.setdefault(identity(value), _Element(value))
                element.attempted.append(op)
                element.certain += isinstance(op.outcome, Ok)
            case Dequeue(), Ok(values=values):
                was_asked = True
                for taken in values:
                    if taken is not None or identity(taken) in elements:
                        elements.setdefault(identity(taken), _Element(taken)).taken.append(op)
            case Dequeue(), Indeterminate():
                open_takes += 1
            case Enqueue(element=value), Failed():
                elements.setdefault(identity(value), _Element(value)).failed.append(op)
            case Dequeue(), Failed():
                pass
            case _:
                tally.left_out["calls other than enqueue and dequeue"] += 1
    return elements, open_takes, was_asked


def _anomaly(kind: str, key: str, element: _Element, text: str) -> Anomaly:
    said = f"{describe_value(element.value)} {text.format(queue=describe_key(key))}"
    return anomaly(kind, _TERMS.source, [*element.attempted, *element.taken], said)
