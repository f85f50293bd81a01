"""The jobs that a campaign gives its workers, and the settings and limits for them."""

from __future__ import annotations

from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct

from hearsay.campaign.failures.known_failures import KnownFailure
from hearsay.campaign.task import Task
from hearsay.store.store import CAMPAIGNS
from hearsay.system_under_test.programs.processes.line_coverage import Line

RESERVED_SHARE: Final = 1 / 5
"""Shrinking takes at most this share of a campaign's time from the search, and so do retries."""
SHRINK_MIN_S: Final = 60.0
"""Shrinking may take this long in a short campaign, too, if the search has left the time."""


class CampaignBudget(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Limits on the time and the number of runs that a campaign may spend.

    Attributes:
        seconds: Time limit of the campaign; a run is not started if it would end later.
        task_seconds: Time limit for a single run.
        check_seconds: Time limit for checking one run.
        shrink_seconds: Time for shrinking one failure; by default it grows with the time limit.
        groups: At most this many failures are shrunk.
        reruns: Number of times that a failed live run is repeated, to see how often it fails.
        failures: The campaign starts no more runs after this many have failed.
    """

    seconds: float | None = None
    task_seconds: float = 600.0
    check_seconds: float = 120.0
    shrink_seconds: float | None = None
    groups: int = 20
    reruns: int = 3
    failures: int | None = None

    @property
    def reserve_s(self) -> float:
        """Return the most seconds that are kept free for shrinking and repeating failed runs."""
        return (self.seconds or 0) * RESERVED_SHARE

    @property
    def shrink_s(self) -> float:
        """Return the seconds for shrinking one failure; in the simulator, these are CPU time."""
        default_s = max(self.reserve_s, SHRINK_MIN_S)
        return default_s if self.shrink_seconds is None else self.shrink_seconds

    def timeout_s(self, job: Job) -> float:
        """Return the seconds after which the worker that does ``job`` counts as stuck."""
        return self.task_seconds + (self.shrink_s if isinstance(job, ShrinkJob) else 0)


class WorkerSettings(Struct, frozen=True, kw_only=True):
    """The settings that every worker needs: where to store runs, and its time limits.

    Attributes:
        store: The run store, a directory that all workers see under this path.
        keep: "all" to keep every run in the store, or "failures" to keep only runs that
            failed.
        folder: The directory in which the campaign began; paths in options are relative to it.
    """

    store: str
    campaign: str
    keep: str
    budget: CampaignBudget
    known: tuple[KnownFailure, ...] = ()
    folder: str = "."

    @property
    def directory(self) -> Path:
        """Return the directory that has the campaign's own files."""
        return Path(self.store, CAMPAIGNS, self.campaign)


class RunJob(Struct, frozen=True, kw_only=True, tag=True):
    """A job for a campaign worker: make and check the run that ``task`` describes.

    ``seconds_left`` is the time that the campaign has left, or ``None`` if it has no limit.
    If there are ``lines``, the run is measured to learn which of them it executes.
    ``sizes`` are the options of ``task`` that the campaign has adapted to the system.
    """

    task: Task
    seconds_left: float | None = None
    lines: frozenset[Line] = frozenset()
    sizes: dict[str, float] = {}


class CheckJob(Struct, frozen=True, kw_only=True, tag=True):
    """A job for a campaign worker: check the stored ``run`` of a ``RunJob`` that never reported."""

    task: Task
    run: str
    sizes: dict[str, float] = {}


class RerunJob(Struct, frozen=True, kw_only=True, tag=True):
    """A job for a campaign worker: repeat a failed run, to see whether it fails again."""

    task: Task
    attempt: int


class ShrinkJob(Struct, frozen=True, kw_only=True, tag=True):
    """A job for a campaign worker: shrink a failed run, keeping its ``signature``.

    ``run`` is the name of the failed run in the store.  ``seconds_left`` is the time that the
    campaign has left, or ``None`` if it has no limit.  ``jobs`` is the number of live trials at a
    time.
    """

    task: Task
    signature: str
    run: str
    seconds_left: float | None = None
    jobs: int = 1


class CanaryJob(Struct, frozen=True, kw_only=True, tag=True):
    """A job for a campaign worker: run the canary (a known bug) until a checker notices it."""

    bug: str


Job: TypeAlias = RunJob | CheckJob | RerunJob | ShrinkJob | CanaryJob
