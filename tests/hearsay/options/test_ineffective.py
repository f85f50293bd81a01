"""An option that can have no effect is refused, but Hearsay's own commands never have one."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

import hearsay
from hearsay.base.errors import BadInput
from hearsay.built_in_cluster.adapter.requests import request_of
from hearsay.built_in_cluster.simulated.exploration.explorers import EXPLORERS
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.campaign.spec import choices_of, default_spec, read_spec, tasks_of
from hearsay.options.ineffective import PLAIN_READ_WORKLOADS, ineffective_options
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.workloads.catalogue import WORKLOADS
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run
from tests.tiers import deep_after

FILES = {
    "h.txt": "0: write x 1 [0, 1]\n0: read x -> 1 [2, 3]\n",
    "txns.edn": "{:process 0 :type :invoke :f :txn :value [[:append :x 1]]}\n",
    "empty.edn": "[]",
    "kill.toml": '[[fault]]\nat = "1s"\nfor = "1s"\nkind = "kill"\ntarget = "n0"\n',
    "system.py": "from hearsay import System\nsystem = System()\n",
}
MATRIX = '[[matrix]]\nworld = "simulated"\nseeds = "1"\n'


@pytest.mark.parametrize(
    ("typed", "flag"),
    [
        ("run --workload append --reads local", "--reads"),
        ("run --workload txn-list-append --reads mixed", "--reads"),
        ("run --workload queue --set reads=lease", "--reads"),
        ("simulate --workload broadcast --reads lease", "--reads"),
        ("campaign --workload bank --reads local", "--reads"),
        ("campaign --system gossip-raft --workload bank --reads local", "--reads"),
        ("run --faults none --at-once 2", "--at-once"),
        ("run --faults none --at-leader", "--at-leader"),
        ("run --faults none --fault-time 2s", "--fault-time"),
        ("run --faults none --failover-time 2s", "--failover-time"),
        ("simulate --faults none --at-events", "--at-events"),
        ("run --schedule kill.toml --at-once 2", "--at-once"),
        ("run --schedule kill.toml --at-events", "--at-events"),
        ("run --schedule kill.toml --faults none", "--faults"),
        ("run --machine seed=1", "--machine"),
        ("campaign --scheduler tcp://nowhere:1 --jobs 2", "--jobs"),
        ("check h.txt --nil-reads ignored", "--nil-reads"),
        ("check txns.edn --workload append --nil-reads ignored", "--nil-reads"),
        ("check empty.edn --model mutex --nil-reads absent", "--nil-reads"),
        ("check txns.edn --workload append --jobs 2", "--jobs"),
        ("check h.txt --consistency-model sequential --jobs 2", "--jobs"),
        ("check h.txt --json --verbose", "--verbose"),
        ("log h.txt --within 1s", "--within"),
        ("list systems etcd --copy mine.py --json", "--json"),
        ("init --ci system.py --starter sql", "--starter"),
        ("cluster up --configuration cluster.json --nodes 3", "--nodes"),
    ],
)
def test_an_option_without_effect_is_refused(tmp_path: Path, typed: str, flag: str) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    done = hearsay_here(*typed.split(), cwd=tmp_path)
    assert (done.returncode, done.stderr.count("\n")) == (2, 1), done
    assert done.stderr.startswith(f"hearsay: {flag}: ")
    assert {path.name for path in tmp_path.iterdir()} == FILES.keys()


@pytest.mark.deep
@pytest.mark.parametrize("typed", ["replay --jobs 2", "shrink --jobs 2", "log --within 1s"])
def test_an_option_without_effect_on_a_stored_run_is_refused(tmp_path: Path, typed: str) -> None:
    run = store_run(tmp_path, simulate(sample_plan(0, {"time_s": 1.0})))
    done = hearsay_here(*typed.split(), run.path)
    assert done.returncode == 2
    assert done.stderr.startswith(f"hearsay: {typed.split()[1]}: ")


def test_the_library_refuses_them_too() -> None:
    with pytest.raises(BadInput, match="--reads: local has no effect on the workload wr"):
        hearsay.run(simulated=True, workload="wr", reads="local")
    with pytest.raises(BadInput, match="--stop-on-violation"):
        hearsay.run(simulated=True, stop_on_violation=True)
    with pytest.raises(BadInput, match="--format"):
        hearsay.check([{"f": "read", "value": 1, "start": 0, "end": 1}], format="jepsen-edn")


@pytest.mark.parametrize("workload", deep_after(1, list(WORKLOADS)))
def test_the_list_of_workloads_with_plain_reads_is_true(workload: str) -> None:
    given = {"workload": workload, "faults": (), "nodes": 1, "time_s": 2.0, "rate_hz": 20.0}
    calls = (op.call for op in simulate(sample_plan(0, given)).history().ops)
    assert (workload in PLAIN_READ_WORKLOADS) == any(
        request_of(call, workload, Consistency.LEASE) != request_of(call, workload)
        for call in calls
    )


@pytest.mark.parametrize("explore", EXPLORERS)
def test_simulated_runs_get_workloads_on_which_reads_have_an_effect(explore: str) -> None:
    plans = (EXPLORERS[explore](seed, {"reads": "local"}) for seed in range(8))
    assert {plan.options.workload for plan in plans} <= {*PLAIN_READ_WORKLOADS}


def test_live_runs_get_such_workloads_too_and_no_option_without_effect() -> None:
    spec, _ = default_spec({"reads": "local", "at_once": 2, "seed": 1}, 60)
    runs = [task.given for task in tasks_of(spec, 1, choices_of(spec))]
    assert {given["workload"] for given in runs} == {*PLAIN_READ_WORKLOADS}
    assert any(given["faults"] == () for given in runs)
    assert not any(map(ineffective_options, runs))


def test_a_matrix_needs_one_run_on_which_its_option_has_an_effect(tmp_path: Path) -> None:
    file = tmp_path / "campaign.toml"
    file.write_text(f'{MATRIX}workloads = ["set", "append"]\nreads = "local"\n')
    tasks = tasks_of(read_spec(file)[0], 0)
    assert ["--reads" in task.command() for task in tasks] == [True, False]
    read_spec(file, {"workload": "append"})  # The command line overrules the file.
    file.write_text(f'{MATRIX}workloads = ["wr", "append"]\nreads = "local"\n')
    with pytest.raises(BadInput, match=r"campaign\.toml:5.*local has no effect"):
        read_spec(file)


def test_the_command_of_a_run_leaves_out_options_without_effect() -> None:
    options = RunOptions(
        seed=1, workload="wr", reads="lease", settings={"reads": "lease"}, faults=(), at_once=2
    )
    assert shlex.split(options.command())[2:] == shlex.split("--workload wr --faults none --seed 1")
