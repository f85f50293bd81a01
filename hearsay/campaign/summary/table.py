"""Count the verdicts of a campaign's runs, in one row for each combination of options."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec import Struct, structs

from hearsay.campaign.records import (
    EXIT_CODES,
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    CampaignResults,
    TaskResult,
)
from hearsay.campaign.task import Task

VERDICTS: Final = (*EXIT_CODES, KNOWN, NO_EFFECT, TOLERATED)
NOT_RUN: Final = "not run"


class SummaryRow(Struct, frozen=True, kw_only=True):
    """One row of the summary table: the verdict counts of all runs that share these options.

    The value "random" means that each run's seed chose the option.  ``is_random`` is true for
    live runs whose options the campaign has chosen.
    """

    world: str
    workload: str
    faults: str
    nodes: str
    bug: str
    counts: dict[str, int]
    is_random: bool = False

    @property
    def done(self) -> int:
        return sum(self.counts.values()) - self.counts[NOT_RUN]


def summary_table(
    tasks: Sequence[Task], results: CampaignResults, unplanned: Iterable[tuple[Task, int]] = ()
) -> tuple[SummaryRow, ...]:
    """Return the rows of the summary table, sorted; tasks without a result count as "not run".

    So do the ``unplanned`` runs, each of which stands for the given number of runs like it.
    """
    rows = defaultdict[_RowKey, dict[str, int]](lambda: dict.fromkeys((*VERDICTS, NOT_RUN), 0))
    for task in tasks:
        result = results.by_task.get(task.number)
        rows[_row_key(task, result)][NOT_RUN if result is None else result.verdict] += 1
    for task, count in unplanned:
        rows[_row_key(task, None)][NOT_RUN] += count
    return tuple(SummaryRow(**key._asdict(), counts=rows[key]) for key in sorted(rows))


def counts_by_mode(table: Iterable[SummaryRow]) -> dict[str, Counter[str]]:
    """Count the verdicts of the live runs and of the simulated runs, as far as any were planned."""
    counts: dict[str, Counter[str]] = {}
    for row in table:
        counts.setdefault(row.world, Counter()).update(row.counts)
        del counts[row.world][NOT_RUN]
    return counts


class _RowKey(NamedTuple):
    world: str
    workload: str
    faults: str
    nodes: str
    bug: str
    is_random: bool


def _row_key(task: Task, result: TaskResult | None) -> _RowKey:
    # The seed of a simulated run chooses all options that are not given.
    options = structs.asdict(task.options) if task.live else task.given

    workload = options.get("workload_alias") or options.get("workload") or "random"
    if result is not None and result.workload:
        workload = result.workload

    faults = "random"
    if options.get("faults") is not None:
        faults = ", ".join(options["faults"]) or "none"

    return _RowKey(
        world=task.mode,
        workload=workload,
        faults=faults,
        nodes=str(options.get("nodes") or "random"),
        bug=options.get("bug") or "",
        is_random=task.is_random,
    )
