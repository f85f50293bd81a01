"""Our own campaigns cover what they should, and chance alone does not make them fail."""

from __future__ import annotations

import json
import subprocess
from functools import cache
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import VARIANTS, alone
from hearsay.built_in_cluster.system import system
from hearsay.campaign.spec import Spec, choices_of, read_spec, tasks_of
from hearsay.histories.calls.call import Indeterminate, Ok, Transfer
from hearsay.histories.op import ProcessId
from hearsay.nemesis.kinds.kinds import variants_of, with_variants
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.generators.base import Completion, Context, Invoke
from tests.commands import hearsay
from tests.processes import ROOT
from tests.test_setup_and_nox import load_noxfile

LIVE_RUNS_AN_HOUR = 150
"""Two cores make at least this many."""
FAULT = '[[fault]]\nat = 3\nlasts = 0.5\nkind = "crash"\ntarget = "leader"\ncount = {}\n'
CAMPAIGN = """
canary = "none"
no_effect_percent = {}
[[matrix]]
world = "simulated"
workload = "register"
time = 6
schedule = ["hits.toml", "misses.toml"]
seeds = "1..1"
"""


@pytest.mark.deep
@pytest.mark.parametrize("name", ["partitions", "crashes", "clocks", "disks", "nightly"])
def test_a_session_adds_its_arguments_to_a_live_and_simulated_campaign(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, popen = Mock(posargs=["--nodes", "5"]), MagicMock()
    session.name, popen.return_value.__enter__.return_value.returncode = name, 3
    function = load_noxfile()[name]
    with monkeypatch.context() as patch:
        patch.setattr(subprocess, "Popen", popen)
        with pytest.raises(SystemExit, match="3"):
            function(session)
    _, verb, file, *arguments = popen.call_args.args[0]
    assert (verb, arguments) == ("campaign", session.posargs)
    assert file == f"campaigns/{name}.toml"
    spec = spec_of(name)
    assert (spec.name, {matrix.world for matrix in spec.matrix}) == (name, {"live", "simulated"})


@cache
def spec_of(name: str) -> Spec:
    return read_spec(ROOT / "campaigns" / f"{name}.toml")[0]


@pytest.mark.deep
@pytest.mark.parametrize("names", [("partitions", "crashes", "clocks", "disks"), ("nightly",)])
def test_every_fault_is_in_the_pool_of_a_live_matrix(names: tuple[str, ...]) -> None:
    pools = (matrix.fault_pool or () for name in names for matrix in spec_of(name).matrix)
    pooled = {variant for pool in pools for kind in pool for variant in with_variants(kind)}
    assert pooled >= catalogue_of(system).supported().keys()


@pytest.mark.full
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_an_hour_has_every_workload_and_fault_live(seed: int) -> None:
    spec = spec_of("nightly")
    tasks = [task for task in tasks_of(spec, seed, choices_of(spec)) if not task.is_startup_check]
    matrices = {number: matrix for number, matrix in enumerate(spec.matrix) if matrix.is_live}
    runs_per_share = LIVE_RUNS_AN_HOUR / sum(matrix.share for matrix in matrices.values())
    live = []
    for number, matrix in matrices.items():
        planned = [task for task in tasks if task.matrix == number]
        live += planned[: round(matrix.share * runs_per_share)]

    assert {task.given.get("workload") for task in live} >= set(WORKLOADS)
    # A pool's runs name variants instead of their kinds, so compare what the names stand for.
    supported = catalogue_of(system).supported()
    kinds = {kind for task in live for kind in task.given.get("faults", ())}
    tried = {form for kind in kinds for form in supported[kind]}
    untried = {kind for kind, forms in supported.items() if not tried.issuperset(forms)}
    assert untried == {"damage:truncate", "damage:restore"}  # No Raft node survives these.


@pytest.mark.deep
@pytest.mark.parametrize(
    "name", ["campaign", "partitions", "crashes", "clocks", "disks", "nightly"]
)
def test_live_runs_have_over_a_third_of_each_session_and_short_ones_fail_fast(name: str) -> None:
    spec = spec_of(name)
    live = sum(matrix.share for matrix in spec.matrix if matrix.world == "live")
    assert live > sum(matrix.share for matrix in spec.matrix) / 3
    assert spec.fail_fast is (name != "nightly")


@pytest.mark.deep
def test_the_default_campaign_tries_every_variant_alone_and_strikes_at_events_at_once() -> None:
    spec = spec_of("campaign")
    tasks = [task for task in tasks_of(spec, 1234, choices_of(spec)) if not task.is_startup_check]
    alone_faults = [
        kind
        for task in tasks
        if task.explore == "alone"
        for kind in alone(task.options.seed, {}).options.faults
    ]
    assert sorted(alone_faults) == sorted(VARIANTS)
    (fixed,) = (task.given["faults"] for task in tasks if task.live and not task.is_random)
    pooled = {
        kind
        for choices in choices_of(spec)
        for kind in choices.values["faults"]
        if not variants_of(kind)
    }
    assert pooled - {"none"} <= {*VARIANTS, *fixed}
    assert next(task for task in tasks if task.is_random).given["at_events"]


@pytest.mark.full
@pytest.mark.parametrize(("percent", "code"), [(50, 0), (49, 3)])
def test_a_fault_that_hit_nobody_is_counted_apart(tmp_path: Path, percent: int, code: int) -> None:
    for name, count in (("hits", 1), ("misses", 10**9)):
        (tmp_path / f"{name}.toml").write_text(FAULT.format(count))
    (tmp_path / "small.toml").write_text(CAMPAIGN.format(percent))
    done = hearsay("campaign", "small.toml", cwd=tmp_path)
    assert done.returncode == code, done
    (summary,) = tmp_path.glob("runs/campaigns/small/*/summary.json")
    counts = json.loads(summary.read_text())["counts"]
    assert (counts["valid"], counts["no-effect"]) == (1, 1)
    assert not list(tmp_path.glob("runs/*/*/run.json")), "only failed runs are kept"


@pytest.mark.parametrize("workload", ["echo", "bank"])
def test_one_burst_of_losses_cannot_take_all_final_reads(workload: str) -> None:
    generator, reads = WORKLOADS[workload].final_generator(()), 0
    for second in range(30):
        now, process = Nanos(second * 10**9), ProcessId(0)
        step, generator = generator.next(Context(now, (process,), 1))
        if isinstance(step, Invoke):
            is_read = not isinstance(step.call, Transfer)
            reads += is_read
            outcome = Indeterminate("lost") if is_read else Ok()
            generator = generator.update(Completion(now, process, step.call, outcome))
    assert reads > 1
