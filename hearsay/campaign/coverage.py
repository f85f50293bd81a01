"""Say what the drawn runs of a campaign have covered, and what they have not.  No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from hearsay.campaign.drawing import FAULTS, NO_FAULTS, Choices, pairs_in
from hearsay.campaign.records import Findings, Ran
from hearsay.campaign.task import Task


class Coverage(Struct, frozen=True, kw_only=True):
    """The values that the runs drawn for one system have tried, by option.

    Attributes:
        fixed: The options that the user has set, in words.
        reached: The values of runs that were judged valid or invalid; of faults, only those that
            took effect.
        not_reached: The other values that could have been drawn.
        left_out: What is never drawn, by the reason for that.
    """

    fixed: str
    reached: dict[str, tuple[str, ...]]
    not_reached: dict[str, tuple[str, ...]]
    left_out: dict[str, tuple[str, ...]]


def coverage_of(
    all_choices: Sequence[Choices], tasks: Sequence[Task], findings: Findings
) -> Iterator[Coverage]:
    """Yield the coverage of each of a campaign's ``Choices``."""
    for number, choices in enumerate(all_choices):
        seen = {
            value
            for ran in findings.ran.values()
            if ran.is_judged and tasks[ran.task].choices == number
            for value in _tried(choices, tasks[ran.task], ran)
        }
        reached, not_reached = (
            {
                name.replace("_", "-"): some
                for name, values in choices.values.items()
                if (some := tuple(it for it in values if ((name, it) in seen) == is_seen))
            }
            for is_seen in (True, False)
        )
        yield Coverage(
            fixed=" ".join(f"{name}={_spelled(it)}" for name, it in choices.fixed.items()),
            reached=reached,
            not_reached=not_reached,
            left_out=choices.left_out,
        )


def _tried(choices: Choices, task: Task, ran: Ran) -> Iterator[tuple[str, str]]:
    yield from ((name, text) for name, text in task.drawn.items() if name != FAULTS)
    for kind in task.drawn[FAULTS].split(",") if FAULTS in task.drawn else ():
        if kind == NO_FAULTS or not frozenset(ran.effective).isdisjoint(choices.kinds[kind]):
            yield FAULTS, kind


def _spelled(value: object) -> str:
    return ",".join(pairs_in(value)) if isinstance(value, list | dict) else str(value)
