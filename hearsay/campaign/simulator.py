"""What a campaign needs of a system that can be simulated; the table of systems names it."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, NamedTuple, Protocol, cast

from hearsay.library.simulator import Simulator, can_simulate, simulator_of
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.system_table import BUILT_IN

if TYPE_CHECKING:
    from hearsay.campaign.jobs import ShrinkJob, WorkerSettings
    from hearsay.campaign.task import Task
    from hearsay.library.run_result import RunResult


class ShrunkRun(NamedTuple):
    """A stored, shrunk run: the kinds of its faults in order, and its steps in words.

    It failed in ``failures`` of ``trials`` trials.  It ``is_unfinished`` if time ran out.
    """

    run: RunDirectory
    fault_kinds: tuple[str, ...]
    narrative: tuple[str, ...]
    failures: int = 1
    trials: int = 1
    is_unfinished: bool = False


class CampaignSimulator(Simulator, Protocol):
    """The methods with which a simulator does the tasks and jobs of a campaign."""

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


def has_simulator(task: Task) -> bool:
    return can_simulate(task.given_options.get("system", BUILT_IN)) and not task.is_deterministic


def simulator_for(task: Task) -> CampaignSimulator:
    """Return the simulator of the task's system; raise ``BadInput`` if it has none."""
    system = task.given_options.get("system", BUILT_IN) if task.live else BUILT_IN
    return cast("CampaignSimulator", simulator_of(system))
