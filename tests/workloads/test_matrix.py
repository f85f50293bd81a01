"""Every workload runs briefly under every kind of fault, and catches a mutant chosen for it.

Checking a run's journal as a file must give the same verdict as checking the run itself.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import pytest

from hearsay import check
from hearsay.analysis.checks import run_checker
from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated.faults import NODES_MIN, SIMULATED_FAULTS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict, combine
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.kinds.kinds import variants_of
from hearsay.options.options import RunOptions
from hearsay.options.parsing import validate_options
from hearsay.options.workload_file import workload_of
from hearsay.planning.faults import plan_faults
from hearsay.store.verdict_file import exit_code_of
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.workloads.catalogue import WORKLOADS, all_checkers
from hearsay.workloads.options import Setting
from tests.hearsay.stored import store_run
from tests.tiers import full_after
from tests.zoo.catalogue import CATALOGUE

pytestmark = pytest.mark.deep

FROM_TRACES: Final = frozenset({"raft", "availability", "backlog"})
"""The checkers that need the nodes' traces, and so cannot check a journal alone."""
SEEDS: Final = range(2, 14)
"""The seeds to try before a bug counts as missed; the first seed finds nearly all bugs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Control:
    """A positive control: a mutant that a workload must catch.

    ``seen`` is the kind of anomaly that it must report, in a run with these faults and options.
    """

    bug: str
    seen: str
    faults: tuple[str, ...] = ("partition",)
    options: dict[str, Setting] = field(default_factory=dict)


REPEATING: Final[dict[str, Setting]] = {"retries": "exactly-once"}
LOSSY: Final = ("lossy", "slow")
CONTROLS: Final = {
    "register": Control(bug="stale-read", seen="nonlinearizable"),
    "cas-register": Control(bug="stale-read", seen="nonlinearizable"),
    "read-modify-write": Control(bug="minority-commit", seen="nonlinearizable"),
    "multi-register": Control(bug="applies-by-clock", seen="nonlinearizable"),
    "set": Control(bug="stale-read", seen="nonlinearizable"),
    "set-full": Control(bug="says-executed", seen="lost-element"),
    "list": Control(bug="no-dedup", seen="nonlinearizable", faults=LOSSY, options=REPEATING),
    "counter": Control(bug="no-dedup", seen="nonlinearizable", faults=LOSSY, options=REPEATING),
    "monotonic": Control(bug="stale-read", seen="non-monotonic"),
    "queue": Control(bug="says-executed", seen="nonlinearizable"),
    "lock": Control(bug="minority-commit", seen="nonlinearizable"),
    "unique-ids": Control(bug="minority-commit", seen="duplicate-id"),
    "log": Control(bug="says-executed", seen="lost-entry"),
    "kafka": Control(bug="minority-commit", seen="lost-write"),
    "watch": Control(bug="applies-by-clock", seen="missed-event"),
    "versioned-kv": Control(bug="stale-read", seen="nonlinearizable"),
    "broadcast": Control(bug="says-executed", seen="lost-element"),
    "insert": Control(bug="read-committed", seen="G2"),
    "phantom": Control(bug="minority-commit", seen="G-single-process"),
    "echo": Control(bug="applies-by-clock", seen="wrong-echo"),
    "causal": Control(bug="stale-read", seen="write-causally-overwritten"),
    "session-guarantees": Control(bug="stale-read", seen="read-your-writes-violation"),
    "append": Control(bug="read-skew", seen="G-single"),
    "wr": Control(bug="applies-by-clock", seen="future-read"),
    "mini": Control(bug="minority-commit", seen="lost-update"),
    "long-fork": Control(bug="minority-commit", seen="long-fork"),
    "bank": Control(bug="minority-commit", seen="missing-balance"),
    "total-queue": Control(bug="minority-commit", seen="lost-element"),
    "causal-reverse": Control(bug="applies-by-clock", seen="causal-reverse"),
    "sequential": Control(bug="says-executed", seen="missing-predecessor"),
}
"""Maps each workload to the bug that it must find, and to the faults and options needed."""


def plan_of(
    workload: str,
    faults: tuple[str, ...],
    seed: int,
    *,
    time_s: float = 4.0,
    bug: str | None = None,
    options: dict[str, Setting] | None = None,
) -> SimulatedPlan:
    run_options = RunOptions(
        seed=seed,
        workload=workload,
        faults=faults,
        nodes=max([3, *(NODES_MIN[kind] for kind in faults)]),
        time_s=time_s,
        rate_hz=50.0,
        concurrency=10,
        operation_timeout_ms=500,
        bug=bug,
        workload_options=options or {},
    )
    validate_options(run_options)
    schedule = plan_faults(run_options, SIMULATED_FAULTS, leader_first=False)
    return SimulatedPlan(
        options=run_options, schedule=schedule, simulation=ClusterOptions(nodes=run_options.nodes)
    )


KINDS: Final = (*SIMULATED_FAULTS.default_kinds(), *variants_of("calls"))
PAIRS: Final = [
    pytest.param(
        workload, kind, marks=[pytest.mark.soak] if position % len(WORKLOADS) != number else []
    )
    for position, kind in enumerate(KINDS)
    for number, workload in enumerate(WORKLOADS)
]
"""All (workload, kind of fault) pairs.

After a push only one workload runs for each kind; the other pairs need ``pytest -m soak``.
"""


@pytest.mark.parametrize(("workload", "kind"), PAIRS)
def test_a_correct_cluster_passes_whatever_is_asked_of_it_and_goes_wrong(
    workload: str, kind: str
) -> None:
    simulated = simulate(plan_of(workload, (kind,), seed=KINDS.index(kind)))
    assert any(isinstance(event, FaultBegan) for event in simulated.events)
    for name, verdict in simulated.verdicts(Budget()).items():
        # A run this short may end before its fault finds anything to break, and an outage may
        # leave no answer to check. Neither is the cluster's fault.
        may_lack = kind == "kill:all" or name in {"faults", "vacuity"}
        lacking = {Cause.NO_EFFECT, Cause.NOTHING_TO_CHECK, Cause.FEW_ANSWERS}
        nothing = isinstance(verdict, Inconclusive) and verdict.cause in lacking
        assert isinstance(verdict, Valid) or (may_lack and nothing), (name, verdict)


def found_by_workload(simulated: SimulationResult) -> set[str]:
    """Return the kinds of anomalies that the workload's own checkers report.

    The checkers that all runs share, such as those of traces and of liveness, are not run.
    """
    history = simulated.history()
    verdicts = [
        run_checker(checker, history, Budget())
        for checker in all_checkers(workload_of(simulated.plan.options))
    ]
    invalid = [verdict for verdict in verdicts if isinstance(verdict, Invalid)]
    return {anomaly.kind for verdict in invalid for anomaly in verdict.anomalies}


def test_every_workload_has_a_bug_that_it_finds() -> None:
    assert set(CONTROLS) == set(WORKLOADS), "name a bug in CONTROLS for each workload"


def bugs_found_by(workload: str) -> str:
    """Run ``workload`` on every mutant in ``CONTROLS``; describe which it catches, and how."""
    found = {}
    for control in {control.bug: control for control in CONTROLS.values()}.values():
        for seed in SEEDS[:4]:
            plan = plan_of(
                workload,
                control.faults,
                seed,
                time_s=5.0,
                bug=control.bug,
                options=control.options,
            )
            if seen := found_by_workload(simulate(plan)):
                found[control.bug] = seen
                break
    return ", ".join(f"{bug} ({' and '.join(sorted(seen))})" for bug, seen in found.items())


def checked_alike(store: Path, simulated: SimulationResult) -> Verdict:
    """Return a run's verdict, ignoring the checkers that need traces.

    Assert that checking its journal as a file gives that verdict, with and without ``--workload``.
    """
    plan, verdicts = simulated.plan, simulated.verdicts(Budget())
    run = store_run(store, simulated)
    verdict = combine(v for name, v in verdicts.items() if name not in FROM_TRACES)
    for named in (None, plan.options.workload):
        code = check(run.journal, workload=named).exit_code
        assert code == exit_code_of(verdict), (named, verdicts)
    return verdict


def failing_run(workload: str) -> SimulationResult | None:
    """Return the first run in which ``workload`` catches its mutant, or None if no run does."""
    control = CONTROLS[workload]
    plans = (
        plan_of(workload, control.faults, s, time_s=5.0, bug=control.bug, options=control.options)
        for s in SEEDS
    )
    return next(
        (run for run in map(simulate, plans) if control.seen in found_by_workload(run)), None
    )


@pytest.mark.parametrize("workload", full_after(3, CONTROLS))
@pytest.mark.usefixtures("zoo")
def test_a_workload_finds_its_bug_by_itself(workload: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # Some bugs keep the cluster from ever settling, so shorten the wait.
    monkeypatch.setattr(SimulatedPlan, "settle_max", 5 * SECOND)
    control = CONTROLS[workload]
    assert kind_named(control.seen).rule, (
        f"say in checker/verdicts/anomalies.py which rule {control.seen} breaks"
    )
    assert failing_run(workload), (
        f"{workload} did not report {control.seen!r} of the bug {control.bug}, which needs "
        f"{CATALOGUE[control.bug].docstring_part('Needs') or 'luck'};"
        " of the bugs of other workloads it "
        f"finds: {bugs_found_by(workload) or 'none'}"
    )


@pytest.mark.parametrize("workload", full_after(3, CONTROLS))
@pytest.mark.usefixtures("zoo")
def test_that_run_passes_without_the_bug_and_files_get_the_same_verdicts(
    workload: str, tmp_path: Path
) -> None:
    simulated = failing_run(workload)
    assert simulated is not None
    correct = simulate(simulated.plan, CORRECT)
    assert not found_by_workload(correct), f"{workload} also blames correct nodes"
    assert isinstance(checked_alike(tmp_path, simulated), Invalid)
    assert not isinstance(checked_alike(tmp_path, correct), Invalid)
