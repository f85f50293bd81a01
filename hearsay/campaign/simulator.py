"""What a campaign needs of a system that can be simulated; the table of systems names it."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from pkgutil import resolve_name
from typing import TYPE_CHECKING, NamedTuple, Protocol

from hearsay.base.errors import BadInput
from hearsay.checker.verdict import Verdict
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.system_table import BUILT_IN, SYSTEMS

if TYPE_CHECKING:
    from hearsay.campaign.jobs import ShrinkJob, WorkerSettings
    from hearsay.campaign.task import Task
    from hearsay.library.run_result import RunResult


class ShrunkRun(NamedTuple):
    """A stored, shrunk run: the kinds of its faults in order, and its steps in words.

    It failed in ``failures`` of ``trials`` trials.
    """

    run: RunDirectory
    fault_kinds: tuple[str, ...]
    narrative: tuple[str, ...]
    failures: int = 1
    trials: int = 1


class Simulator(Protocol):
    """Runs a system in virtual time, where the same seed gives the same run."""

    def validate(self, task: Task) -> None:
        """Raise ``BadInput`` if an option of a simulated run is wrong."""

    def run(
        self,
        task: Task,
        store: RunStore,
        *,
        check_seconds: float,
        keep_valid: bool = False,
        campaign: str = "",
        context: AbstractContextManager[None] = nullcontext(),
    ) -> RunResult:
        """Simulate a run in ``context``, and check it; store a valid one only if ``keep_valid``."""

    def shrink(self, settings: WorkerSettings, job: ShrinkJob) -> ShrunkRun | str:
        """Shrink a failed run, live or simulated, and store the result; or say why not."""

    def run_mutant(self, bug: str, seed: int, check_seconds: float) -> Mapping[str, Verdict]:
        """Return the verdicts on a random run with a planted ``bug``."""


def has_simulator(task: Task) -> bool:
    entry = SYSTEMS.get(task.given_options.get("system", BUILT_IN))
    return entry is not None and bool(entry.simulator) and not task.is_deterministic


def simulator_for(task: Task) -> Simulator:
    """Return the simulator of the task's system; raise ``BadInput`` if it has none."""
    return simulator_of(task.given_options.get("system", BUILT_IN) if task.live else BUILT_IN)


def simulator_of(system: str) -> Simulator:
    """Return the simulator of ``system``; raise ``BadInput`` if it has none."""
    entry = SYSTEMS.get(system)
    if entry is None or not entry.simulator:
        raise BadInput(f"this run tested {system}, but only the built-in cluster can be simulated")
    simulator: Simulator = resolve_name(entry.simulator)()
    return simulator
