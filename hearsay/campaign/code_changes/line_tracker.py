"""Choose the runs that are measured, and track which changed lines they have executed.  No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from pathlib import PurePath
from typing import Final

from msgspec import Struct

from hearsay.campaign.code_changes.changed_lines import CLUSTER, ChangedLines
from hearsay.campaign.records import TaskResult
from hearsay.campaign.task import Task
from hearsay.options.option_types import setting_key
from hearsay.options.system_table import BUILT_IN
from hearsay.system_under_test.programs.processes.line_coverage import Line

MEASURED_SHARE: Final = 0.2
"""The share of the time for measured runs. They take 2.4 times as long, so 12% of runs are lost.

The share is a guess.
"""
LIVE_LOAD_MAX_HZ: Final = 300
LIVE_ELECTION_MIN_MS: Final = 1_000
"""The limits on a measured live run: its rate times its nodes, and its election time-out.

Beyond them, the slower nodes might fall behind or lose their leader, and be blamed for that.
Both values are guesses.
"""


class LineTracker:
    """Decides which runs are *measured*, that is, record the lines that they execute.

    It keeps within ``MEASURED_SHARE``, and stops once all changed lines have been executed.

    All simulated runs have one account of time. Each live matrix has its own, because it makes few
    runs, and may be the only one that starts a gateway.
    """

    def __init__(self, changes: ChangedLines | None) -> None:
        self._missing = changes.lines - changes.at_import if changes else frozenset()
        self._credit_s: dict[int | None, float] = defaultdict(float)
        """The seconds that each ``_account`` may still spend on measured runs."""
        self._booked_s: dict[int, float] = {}
        """What each run has added to its account; an estimate while it is under way."""

    def on_start(self, task: Task) -> frozenset[Line]:
        """Return the lines that the run of ``task`` is to look for; none if it is not measured."""
        if not self._missing:
            return frozenset()
        is_measured = self._credit_s[_account(task)] >= 0 and _may_measure(task, self._missing)
        self._book_or_correct(task, task.expected_seconds, is_measured=is_measured)
        return self._missing if is_measured else frozenset()

    def on_end(self, task: Task, result: TaskResult) -> None:
        self._missing -= result.executed or frozenset()
        self._book_or_correct(task, result.seconds, is_measured=result.executed is not None)

    def _book_or_correct(self, task: Task, seconds: float, *, is_measured: bool) -> None:
        # With a share of a fifth, a run of 10 s earns 2 s of credit, or costs 8 s if it is
        # measured.
        amount_s = seconds * (MEASURED_SHARE - 1 if is_measured else MEASURED_SHARE)
        estimate_s = self._booked_s.get(task.number, 0.0)
        self._credit_s[_account(task)] += amount_s - estimate_s
        self._booked_s[task.number] = amount_s


class LinesSummary(Struct, frozen=True, kw_only=True):
    """Which of the lines that were ``changed`` since ``base`` no measured run has executed.

    ``missing`` has their numbers, by the path of the file in the checkout.
    """

    base: str
    changed: int
    measured_runs: int
    missing: dict[str, list[int]]


def summarize_lines(changes: ChangedLines, results: Iterable[TaskResult]) -> LinesSummary:
    executed = [result.executed for result in results if result.executed is not None]
    missing: dict[str, list[int]] = {}
    for path, number in sorted(changes.lines.difference(changes.at_import, *executed)):
        missing.setdefault(str(PurePath(path).relative_to(changes.checkout)), []).append(number)
    return LinesSummary(
        base=changes.base, changed=len(changes.lines), measured_runs=len(executed), missing=missing
    )


def _account(task: Task) -> int | None:
    """Return the matrix of a live run, and ``None`` for all simulated runs."""
    return task.matrix if task.live else None


def _may_measure(task: Task, lines: frozenset[Line]) -> bool:
    if not task.live:
        return True
    options = task.options
    settings = {setting_key(name): value for name, value in options.settings.items()}
    election_ms = settings.get("election-timeout-ms", LIVE_ELECTION_MIN_MS)
    return (
        task.options.system == BUILT_IN
        # All other code of the cluster runs in the simulator, where slowness does no harm.
        and any(f"{CLUSTER}/runtime/" in path for path, _ in lines)
        and not options.deterministic  # It would differ from its replay.
        and options.rate_hz * options.nodes <= LIVE_LOAD_MAX_HZ
        and int(election_ms) >= LIVE_ELECTION_MIN_MS
    )
