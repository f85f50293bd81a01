"""Run clusters and check histories in a user's tests; ``pytest_plugin`` wraps this in fixtures.

Nothing here needs pytest.  A run or history that is not valid raises ``NotValid``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from hearsay.campaign.task import Task
from hearsay.checker.base import Budget
from hearsay.checker.verdict import Valid, Verdict, combine
from hearsay.driver.planning import live_options
from hearsay.errors import BadInput
from hearsay.histories.cluster.event import Opened
from hearsay.histories.formats.read import opening_of, read_history
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.judging.check_spec import CheckOptions, CheckSpec, check_spec_of
from hearsay.judging.judge import judge
from hearsay.kernel_cache import use_kernel_cache
from hearsay.report.text import explanation_lines
from hearsay.run_and_judge import JudgedRun, run_and_judge_live
from hearsay.runs.resolve import read_options
from hearsay.runs.store import RunStore
from hearsay.runs.verdict_file import sentence
from hearsay.systems.file import with_defaults
from hearsay.systems.interface.system import System
from hearsay.wall_clock import deadline_after

CHECK_SECONDS: Final = 120.0
SEED: Final = 0
"""The default seed.  It is fixed, so that a test makes the same calls and faults every time."""

TIME_S: Final = 10.0

use_kernel_cache()  # This must precede the import of numba, which is imported only on demand.


class NotValid(AssertionError):
    """Raised when a run or history that must be valid is invalid or inconclusive."""


@dataclass(frozen=True, slots=True)
class LiveRuns:
    """Runs live clusters and judges them; its options are those of ``hearsay run``.

    Attributes:
        defaults: Options that apply unless a call overrides them.
        store: Directory to which runs that are not valid are moved.
        scratch: Directory in which runs are made; valid ones stay there.
        explanations: Collects an explanation of each run that is not valid.
        module: The module of the test.  It is searched for the variable that holds the user's
            system, so that the command to repeat a run can refer to that variable.
    """

    defaults: Mapping[str, Any]
    store: Path
    scratch: Path
    explanations: list[str] = field(repr=False)
    module: ModuleType

    def __call__(self, **options: Any) -> JudgedRun:
        """Make one run and return it, like ``judge``, but raise ``NotValid`` unless it is valid."""
        __tracebackhide__ = True
        return _must_be_valid(self.judge(**options))

    def judge(self, **options: Any) -> JudgedRun:
        """Make one run, let the checkers judge it, and return it whatever its verdict.

        Raises:
            BadInput: An option is unknown or has an impossible value; the message names it.
            EnvironmentFailure: A process or port was not available.
        """
        typed = {"time": TIME_S, **self.defaults, **options}
        system = typed.pop("system", None)
        place = None if system is None else _place_of(system, self.module)
        loaded = system if isinstance(system, System) else None
        given = read_options(with_defaults({**typed, "system": place}, loaded))
        run_options = live_options(given.pop("seed", SEED), given, loaded)
        judged = run_and_judge_live(
            RunStore(self.scratch),
            run_options,
            check_seconds=CHECK_SECONDS,
            system=loaded,
        )
        if not isinstance(judged.verdict, Valid) and judged.run is not None:
            judged = replace(judged, run=RunStore(self.store).adopt(judged.run))
        return _explain_unless_valid(judged, self.explanations)


@dataclass(frozen=True, slots=True)
class SimulatedRuns:
    """Simulates the built-in cluster in virtual time and judges the runs.

    Call it with the options of ``hearsay simulate`` as keyword arguments.

    Attributes:
        defaults: Options that apply unless a call overrides them.
        store: Directory for the runs that are not valid.
        explanations: Collects an explanation of each run that is not valid.
    """

    defaults: Mapping[str, Any]
    store: Path
    explanations: list[str] = field(repr=False)

    def __call__(self, **options: Any) -> JudgedRun:
        """Simulate one run and return it; raise ``NotValid`` unless it is valid."""
        __tracebackhide__ = True
        return _must_be_valid(self.judge(**options))

    def judge(self, **options: Any) -> JudgedRun:
        """Simulate one run, let the checkers judge it, and return it whatever its verdict.

        Raises:
            BadInput: An option is unknown or has an impossible value; the message names it.
        """
        given = read_options({**self.defaults, **options})
        task = Task(number=0, live=False, seed=given.pop("seed", SEED), given=given)
        judged = task.simulator.run(task, RunStore(self.store), check_seconds=CHECK_SECONDS)
        return _explain_unless_valid(judged, self.explanations)


@dataclass(frozen=True, slots=True)
class CheckedHistory:
    """A callable that checks histories.  ``explanations`` collects a report of each failure."""

    explanations: list[str] = field(repr=False)

    def __call__(
        self,
        history: Path | str | History | Iterable[Op],
        *,
        model: str | None = None,
        workload: str | None = None,
        consistency_model: str | None = None,
    ) -> Verdict:
        """Check ``history``; return the verdict if it is valid, and raise ``NotValid`` otherwise.

        Args:
            history: A file, or the operations themselves.
            model: The model against which the history must be linearizable. The default is a
                register with compare-and-set.
            workload: A workload whose checkers judge instead.
            consistency_model: The isolation that transactions must have, such as "serializable".

        Raises:
            NotValid: The history is invalid, or the check is inconclusive.
            BadInput: There is no such model or workload, or the calls do not fit it.
            HistoryError: The file cannot be read, or is not a history.
        """
        __tracebackhide__ = True
        asked = CheckOptions(
            model=model,
            workload=workload,
            consistency_models=() if consistency_model is None else (consistency_model,),
        )
        spec = check_spec_of(asked, _opening(history))
        read = spec.add_initial_state(_history(history, spec))
        budget = Budget(deadline=deadline_after(CHECK_SECONDS))
        verdicts = {each.name: judge(each, read, budget) for each in spec.checkers}
        verdict = combine(verdicts.values())
        if not isinstance(verdict, Valid):
            self.explanations.append("\n".join(_explanation(verdicts, read)))
            raise NotValid(sentence(verdict))
        return verdict


def check(
    history: Path | str | History | Iterable[Op],
    *,
    model: str | None = None,
    workload: str | None = None,
    consistency_model: str | None = None,
) -> Verdict:
    """Check a history outside of pytest; arguments and errors are those of ``CheckedHistory``.

    Unless the history is valid, raise ``NotValid`` with the evidence in its message.
    """
    checker = CheckedHistory([])
    try:
        return checker(history, model=model, workload=workload, consistency_model=consistency_model)
    except NotValid:
        raise NotValid(*checker.explanations) from None


def _place_of(system: System | str, module: ModuleType) -> str:
    """Return what to pass to ``hearsay run --system`` for ``system``: "FILE:NAME"."""
    if isinstance(system, str):
        return system
    if not isinstance(system, System):
        raise BadInput(f"system: {system!r} is not a hearsay.System")
    named = (name for name, value in vars(module).items() if value is system)
    return f"{module.__file__}:{next(named, f'a nameless {type(system).__name__}')}"


def _explain_unless_valid(judged: JudgedRun, explanations: list[str]) -> JudgedRun:
    """Return the run unchanged; if it is not valid, append the reasons to ``explanations``."""
    if not isinstance(judged.verdict, Valid):
        lines = _explanation(judged.verdicts, judged.history)
        lines += [f"warning: {warning}" for warning in judged.warnings]
        if judged.run is not None:
            lines += [f"report  {judged.run.report}", f"run     {judged.run.path}"]
        explanations.append("\n".join((*lines, f"repeat  {judged.command}")))
    return judged


def _must_be_valid(judged: JudgedRun) -> JudgedRun:
    __tracebackhide__ = True
    if not isinstance(judged.verdict, Valid):
        raise NotValid(sentence(judged.verdict))
    return judged


def _explanation(verdicts: Mapping[str, Verdict], history: History) -> list[str]:
    return [sentence(combine(verdicts.values())), *explanation_lines(verdicts, history)]


def _opening(history: Path | str | History | Iterable[Op]) -> Opened | None:
    """Return the ``Opened`` event that begins a journal, or ``None`` for another tool's file.

    Operations that are passed in memory have no such event, so they get an empty ``Opened()``.
    """
    return opening_of(Path(history)) if isinstance(history, Path | str) else Opened()


def _history(history: Path | str | History | Iterable[Op], spec: CheckSpec) -> History:
    match history:
        case History():
            return history
        case Path() | str():
            return read_history(Path(history), spec.codec).history
        case _:
            return History.of(history)
