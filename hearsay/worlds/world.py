"""The interface of a *world*, in which runs take place: live, or simulated.

A world only plans, executes and simplifies a run.  Storing, checking, replaying and printing are
the same for all worlds; ``make_run`` is the place to begin.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, Protocol

from hearsay.analysis.checks import Evidence
from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress
from hearsay.base.units import Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface.base import Budget
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Verdict
from hearsay.driver.run_state import Phase
from hearsay.driver.watcher import Watcher
from hearsay.histories.cluster.event import Event
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.options.options import GivenOptions, RunOptions
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.planning.plan import Plan
from hearsay.shrinking.search import TrialCounts
from hearsay.store.incomplete import EarlyEnd, Incomplete
from hearsay.store.store import RunDirectory, RunStore
from hearsay.system_under_test.interface.system import System
from hearsay.workloads.base import Workload
from hearsay.worlds.run_result import RunResult

RANDOM: Final = "random"
"""The explorer that leaves a simulated run as its seed chose it."""


class CreateRun(Protocol):
    def __call__(
        self, plan: Plan, /, *, clock_origin_ns: int, simulation: object, guarantees: object = None
    ) -> RunDirectory:
        """Create a run's directory; only a simulated run has the last two arguments."""


class PlanExecutor[P: Plan](Protocol):
    """The part of a world that ``make_run`` needs."""

    def execute(self, plan: P, create_run: CreateRun, watcher: RunWatcher) -> Execution:
        """Let the nodes, the clients and the nemesis do what ``plan`` says."""


class World[P: Plan](PlanExecutor[P], Protocol):
    """Plans, executes and simplifies runs; ``P`` is the type of its plans."""

    def plan(self, seed: int, given: GivenOptions, objects: UserObjects = NO_OBJECTS) -> P:
        """Return the plan of a new run; raise ``BadInput`` if an option is wrong."""

    def command(self, seed: int, given: GivenOptions) -> str:
        """Return the command that makes that run, even if it cannot be planned."""

    def plan_again(self, run: RunDirectory, continuation: RunOptions | None = None) -> P:
        """Return the plan that repeats a stored run, or else that of a ``continuation`` of it.

        Raises:
            BadInput: The run cannot be read, or its code can no longer be loaded.
        """

    def simplify(self, store: RunStore, run: RunDirectory, options: ShrinkOptions) -> Shrunk:
        """Look for a smaller run that fails like ``run``, and store it with a regression test.

        Ctrl-C ends the search, and keeps the smallest run so far.

        Raises:
            BadInput: The run has not failed in that way.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class Execution:
    """A run that is over, but not checked yet.

    Attributes:
        workload: The object that chose the calls.
        files: Returns the run's directory.  A run that is still in memory is written only then.
        evidence: Returns what there is to check, if the run is in memory.
        impact: What the faults did, if the run's files do not show that.
        incomplete: The reason why the run ended early, if it did.
    """

    workload: Workload
    files: Callable[[], RunDirectory]
    evidence: Callable[[Budget], Evidence] | None = None
    impact: Impact | None = None
    incomplete: Incomplete | None = None


class _SilentDriverWatcher:
    def on_event(self, event: Event) -> None: ...

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None: ...


class RunWatcher:
    """A listener that is notified of each stage of a run.  This one shows nothing."""

    def running(
        self, options: RunOptions, run: RunDirectory, now: Callable[[], Nanos], notes: list[str]
    ) -> AbstractContextManager[Watcher]:
        """Return the context in which the nodes run as processes.

        It gives the ``Watcher`` to which the driver reports events.  ``now`` returns the time of
        the run, and ``notes`` tell the user what this run leaves out.
        """
        del options, run, now, notes
        return nullcontext(_SilentDriverWatcher())

    def simulating(self) -> AbstractContextManager[None]:
        """Return the context in which the nodes run inside this process."""
        return nullcontext()

    def checking(self) -> AbstractContextManager[CheckProgress]:
        """Return the context in which the run is checked."""
        return nullcontext(CheckProgress())

    def on_interrupted(self, run: RunDirectory) -> None:
        """Note that Ctrl-C came before the verdict was stored."""

    def on_result(self, run: RunResult) -> None:
        """Take the stored result.  By default, raise the error that has ended the run early."""
        if run.incomplete is None:
            return
        if run.incomplete.kind is EarlyEnd.USER_ERROR:
            raise UserCodeFailed(
                f"error in your code: {run.incomplete.reason}; the run is stored in {run.path}"
            )
        if run.incomplete.kind is EarlyEnd.INTERRUPTED:
            raise KeyboardInterrupt


SILENT: Final = RunWatcher()


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkOptions:
    """What to keep of a failure, and the limits of the search for a smaller run.

    Attributes:
        anomaly: The signature to keep; by default that of the headline.
        seconds: The budget, which a simulator counts in CPU time; by default the world's own.
        seconds_left: Returns the seconds on the clock after which the search must end anyway.
        runs: The largest number of trials.
        attempts: The largest number of simulated runs in which a live failure is looked for.
        jobs: The number of live trials at a time; 0 chooses it.
        check_seconds: The time for checking one simulated run.
        campaign: The campaign that the result belongs to.
        on_note: Gets a message for the user.
        on_progress: Gets a line that says how far the search has come.
    """

    anomaly: str | None = None
    seconds: float | None = None
    seconds_left: Callable[[], float] = lambda: math.inf
    runs: int = 10_000
    attempts: int = 10_000
    jobs: int = 0
    check_seconds: float = CHECK_SECONDS
    campaign: str = ""
    on_note: Callable[[str], None] = lambda _: None
    on_progress: Callable[[str], None] = lambda _: None


@dataclass(frozen=True, slots=True, kw_only=True)
class Shrunk:
    """The result of ``World.simplify``.

    Attributes:
        anomaly: The signature that was kept.
        run: The smallest run that failed, which is stored; ``None`` if none did.
        problem: Why there is no smaller run, such as "it did not fail again in 5 trials"; or "".
        advice: What the user can do about that problem.
        original_always_fails: True if it fails in every replay, although nothing smaller does.
        trials: The number of runs that the search made.
        size: The size of ``run``, such as "5 steps, 3 nodes".
        failure_rate: How often it fails, such as "fails in 4 of 5 runs".
        counts: The trials from which that rate comes.
        steps: Its faults, and its calls if they are fixed, in words.
        fault_kinds: The kinds of those faults, by which a campaign groups failures.
        end_reason: Why the search stopped early, such as "it was interrupted"; or "".
        warnings: Whatever else the user should know.
    """

    anomaly: str = ""
    run: RunResult | None = None
    problem: str = ""
    advice: str = ""
    original_always_fails: bool = False
    trials: int = 0
    size: str = ""
    failure_rate: str = "fails in every replay"
    counts: TrialCounts = field(default_factory=lambda: TrialCounts(failures=1))
    steps: tuple[str, ...] = ()
    fault_kinds: tuple[str, ...] = ()
    end_reason: str = ""
    warnings: tuple[str, ...] = ()


class Breakpoint(NamedTuple):
    """A step of a node: its virtual time, its description, and a function that stops pdb there."""

    at_ns: int
    description: str
    debug: Callable[[], None]


class Simulator[P: Plan](World[P], Protocol):
    """A world in virtual time, where the same seed gives the same run.

    Attributes:
        faults: The faults that it can inject.
        explorers: The names of its ways to choose the run for a seed, for ``--explore``.
    """

    faults: Catalogue
    explorers: Collection[str]

    def verdicts(self, plan: P, budget: Budget) -> Mapping[str, Verdict]:
        """Return the verdicts on a run by the names of the checks, and store nothing."""

    def step_to_blame(self, plan: P, anomaly: Anomaly, diagnosis: Diagnosis) -> Breakpoint | None:
        """Return the step of a node that caused ``anomaly``, if one did."""


class Bug(Protocol):
    """A bug that can be planted in a system: what it does, and what it needs to show."""

    @property
    def summary(self) -> str: ...

    def docstring_part(self, part: str) -> str:
        """Return the part of its description that has this label, such as "Mechanism"; or ""."""


class Simulated(System):
    """A system that has a simulator."""

    @property
    def planted_bugs(self) -> Mapping[str, Bug]:
        """Return the bugs that ``--bug`` can plant in its nodes, by their names."""
        return {}

    def simulator(self, explore: str = RANDOM) -> Simulator[Any]:
        """Return its simulated world, which chooses runs as the explorer of that name does."""
        raise NotImplementedError
