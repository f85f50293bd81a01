"""Our own campaigns cover what they should, and chance alone does not make them fail."""

from __future__ import annotations

import json
import runpy
import subprocess
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from hearsay.base.names import Nanos
from hearsay.campaign.spec import combinations, read_spec
from hearsay.histories.call import Indeterminate, Ok, Transfer
from hearsay.histories.op import ProcessId
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.generators.base import Completion, Context, Invoke
from tests.commands import hearsay
from tests.processes import ROOT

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


@pytest.mark.parametrize("name", ["partitions", "crashes", "clocks", "disks", "nightly"])
def test_a_session_adds_its_arguments_to_a_live_and_simulated_campaign(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, popen = Mock(posargs=["--nodes", "5"]), MagicMock()
    session.name, popen.return_value.__enter__.return_value.returncode = name, 3
    with monkeypatch.context() as patch:
        # Loading the noxfile must change neither the environment nor the sessions that nox knows.
        patch.setattr("os.environ", {})
        patch.setattr("nox.session", lambda function: function)
        function = runpy.run_path(str(ROOT / "noxfile.py"))[name]
        patch.setattr(subprocess, "Popen", popen)
        with pytest.raises(SystemExit, match="3"):
            function(session)
    _, verb, file, *arguments = popen.call_args.args[0]
    assert (verb, arguments) == ("campaign", session.posargs)
    spec, _ = read_spec(ROOT / file)
    assert (spec.name, {it.world for it in spec.matrix}) == (name, {"live", "simulated"})


def test_every_workload_runs_live() -> None:
    spec, _ = read_spec(ROOT / "campaigns" / "nightly.toml")
    live = (matrix for matrix in spec.matrix if matrix.world == "live")
    assert {one["workload"] for matrix in live for one in combinations(matrix)} == set(WORKLOADS)


@pytest.mark.deep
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
