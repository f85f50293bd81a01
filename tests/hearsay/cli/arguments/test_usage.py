"""Wrong usage of any command gives one line and the right exit code."""

from __future__ import annotations

import json
import re
import socket
from pathlib import Path

import pytest

from hearsay.nemesis.kinds.kinds import FAULT_KINDS, KINDS
from hearsay.workloads.catalogue import workload_names
from tests.commands import hearsay, hearsay_here
from tests.processes import python
from tests.tidy.source_tree import ROOT


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("--nodes", "0"), "--nodes"),
        (("--nodes", "10"), "--nodes"),
        (("--concurrency", "0"), "--concurrency"),
        (("--time", "0"), "--time"),
        (("--rate", "-1"), "--rate"),
        (("--timeout", "0ms"), "--timeout"),
        (("--reads", "stale"), "--reads"),
        (("--repeat", "0"), "--repeat"),
        (("--workload", "poetry"), "--workload: 'poetry' is not one of register, "),
        (("--faults", "plague"), "--faults"),
        (("--faults", ""), "--faults: the list is empty; name kinds of faults, or say 'none'"),
        (("--faults", "none,kill"), "--faults: 'none' cannot be combined"),
        (("--at-once", "0"), "--at-once: 0"),
        (("--schedule", "nowhere.toml"), "--schedule: nowhere.toml: No such file"),
        (("--option", "colour=red"), "--option: colour: unknown option; register has keys-active"),
        (("--option", "keys-active=none"), "--option: keys-active: 'none' is not a whole number"),
        (("--option", "keys-active"), "--option: keys-active: has no value"),
        (
            ("--bug", "beetle"),
            "--bug: 'beetle' is not a known bug; 'hearsay run --bug list' shows all",
        ),
    ],
)
def test_a_wrong_option_of_run_exits_2_and_leaves_nothing(
    tmp_path: Path, arguments: tuple[str, ...], problem: str
) -> None:
    done = hearsay_here("run", *arguments, "--store", tmp_path / "runs")
    assert done.returncode == 2, done
    assert problem in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr
    assert not (tmp_path / "runs").exists()


def test_an_unwritable_run_directory_exits_4(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("not a directory")
    done = hearsay_here("run", "--time", "1", "--store", tmp_path / "file")
    assert done.returncode == 4, done
    assert f"cannot write runs below {tmp_path / 'file'}" in done.stderr
    assert len(done.stderr.splitlines()) == 1


@pytest.mark.deep
def test_a_busy_gateway_port_exits_4(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = hearsay(
            "cluster", "up", "--nodes", "1", "--gateway-port", str(port), "--data", tmp_path
        )
    assert done.returncode == 4, done
    assert str(port) in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("{", "not JSON: line 1"),
        ('{"nodes": {}}', "cluster: is missing"),
        (
            '{"cluster": "c", "nodes": {"n0": {"address": "127.0.0.1:7001"},'
            ' "n1": {"address": "127.0.0.1:7001"}}}',
            "nodes.n1.address: 127.0.0.1:7001 is already the address of nodes.n0",
        ),
    ],
)
def test_a_wrong_configuration_file_exits_2(tmp_path: Path, text: str, problem: str) -> None:
    file = tmp_path / "cluster-configuration.json"
    file.write_text(text)
    done = hearsay_here("cluster", "up", "--configuration", file, "--data", tmp_path / "data")
    assert done.returncode == 2, done
    assert f"{file}: {problem}" in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


@pytest.mark.deep
def test_help_imports_nothing_heavy() -> None:
    watch = (
        "import sys; sys.argv = ['hearsay', '--help']\n"
        "from hearsay.cli.main import create_app\n"
        "try: create_app()()\n"
        "except SystemExit: pass\n"
        "heavy = {'numpy', 'grpc', 'numba', 'rich.console', 'jinja2', 'networkx', 'pydantic'}\n"
        "print(sorted(heavy & set(sys.modules)))\n"
    )
    message = python("-c", watch)
    assert "Find consistency bugs" in message
    assert message.splitlines()[-1] == "[]"


def test_an_option_that_no_seed_could_have_is_refused_by_simulate(tmp_path: Path) -> None:
    done = hearsay_here("simulate", "--option", "keys-active=3", "--store", tmp_path)
    assert done.returncode == 2, done
    assert "--option: keys-active: unknown option; every workload has clients" in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


def test_workloads_and_faults_are_listed_a_line_each() -> None:
    listed = hearsay_here("list", "workloads")
    assert [line.split()[0] for line in listed.stdout.splitlines()] == list(workload_names())
    listed = hearsay_here("list", "faults")
    kinds, _, _ = listed.stdout.partition("\n\n")
    own = ("clock-cut", "clock-failover", "gossip-cut", "pause-cut", "pull-cut", "transfer-cut")
    assert re.findall(r"^\S+", kinds, re.MULTILINE) == [*KINDS, *own]
    as_json = json.loads(hearsay_here("list", "faults", "--json").stdout)
    assert [fault["kind"] for fault in as_json] == [*FAULT_KINDS, *own]
    assert [
        fault_kind["kind"]
        for fault_kind in as_json
        if ":" not in fault_kind["kind"] and not fault_kind["faults"]
    ] == ["upgrade"]


def test_a_workload_is_described_under_another_tools_name_with_that_tools_defaults() -> None:
    shown = json.loads(hearsay_here("list", "workloads", "pn-counter", "--json").stdout)
    assert {one["name"]: one["default"] for one in shown["options"]}["decrements-percent"] > 0


def test_a_workload_says_what_it_finds_and_what_may_be_chosen() -> None:
    shown = hearsay_here("list", "workloads", "lock")
    assert "Finds: a lock held by two processes at once" in shown.stdout
    assert "reconnect-ops" in shown.stdout
    (as_json,) = [
        w
        for w in json.loads(hearsay_here("list", "workloads", "--json").stdout)
        if w["name"] == "lock"
    ]
    assert as_json == json.loads(hearsay_here("list", "workloads", "lock", "--json").stdout)
    assert {"name", "default", "range", "meaning"} == set(as_json["options"][0])
    unknown = hearsay_here("list", "workloads", "poetry")
    assert unknown.returncode == 2
    assert "'poetry' is not one of register, " in unknown.stderr


def test_the_faults_of_a_system_are_listed_with_its_own() -> None:
    system = str(ROOT / "examples" / "faults.py")
    lines = hearsay_here("list", "faults", "--system", system).stdout.splitlines()
    working, _, others = "\n".join(lines).partition("Faults that are not available:")
    assert re.search(r"by the system's methods:\n  compact +The store rewrites its log", working)
    assert re.search(r"by patching .*:\n  clock ", working)
    assert re.search(r"by signals:\n  kill ", working)
    assert re.search(r"membership.*:\n.* needs add_node", others)
    refused = hearsay_here("list", "faults", "membership", "--system", system)
    assert (refused.returncode, "membership" in working) == (2, False)
    assert "needs add_node() and remove_node()" in refused.stderr


def test_faults_that_need_more_nodes_do_not_work() -> None:
    kinds = json.loads(hearsay_here("list", "faults", "--nodes", "1", "--json").stdout)
    why_not = {fault["kind"]: fault["why_not"] for fault in kinds if not fault["works"]}
    assert why_not["partition"] == "needs at least 2 nodes; this run has 1"
    assert "kill" not in why_not


def test_a_kind_of_fault_says_what_it_stands_for() -> None:
    shown = hearsay_here("list", "faults", "kill")
    assert "kill a random minority" in shown.stdout
    assert re.search(r"kill:once\* .*\nkill:terminate ", shown.stdout)
    assert "one node is killed again" in hearsay_here("list", "faults", "kill:loop").stdout
    assert json.loads(hearsay_here("list", "faults", "kill", "--json").stdout)["kind"] == "kill"
    unknown = hearsay_here("list", "faults", "kil")
    assert unknown.returncode == 2
    assert "; did you mean kill? If not, choose one of " in unknown.stderr


@pytest.mark.parametrize(
    "command", ["list faults", "run --faults", "simulate --seeds 1 --faults", "runs --fault"]
)
def test_a_misspelt_fault_gets_the_right_name(tmp_path: Path, command: str) -> None:
    store = () if command == "list faults" else ("--store", tmp_path)
    done = hearsay_here(*command.split(), "kill:lop", *store)
    assert done.returncode == 2, done
    assert "did you mean kill:loop" in done.stderr


def test_no_runs_at_all_is_an_empty_list(tmp_path: Path) -> None:
    done = hearsay_here("runs", "--json", "--store", tmp_path)
    assert (done.returncode, done.stdout.strip()) == (0, "[]")


def test_a_wrong_schedule_is_reported_with_file_line_and_field(tmp_path: Path) -> None:
    file = tmp_path / "faults.toml"
    file.write_text('[[fault]]\nat = 3\nlasts = "2 hours"\nkind = "kill"\ntarget = "leader"\n')
    for command in (("run",), ("simulate", "--seeds", "1")):
        done = hearsay_here(*command, "--schedule", file, "--store", tmp_path / "runs")
        assert done.returncode == 2, done
        assert f"{file}:3: lasts: '2 hours' is not a time" in done.stderr


@pytest.mark.deep
def test_a_schedule_written_by_hand_is_what_happens(tmp_path: Path) -> None:
    file = tmp_path / "faults.toml"
    file.write_text('[[fault]]\nat = 2\nlasts = 3\nkind = "kill"\ntarget = "leader"\n')
    done = hearsay_here(
        *("simulate", "--seeds", "1", "--schedule", file, "--keep", "--nodes", "3"),
        *("--workload", "register"),
        *("--time", "8", "--rate", "30", "--jobs", "1", "--store", tmp_path / "runs"),
    )
    assert done.returncode == 0, done
    (stored,) = tmp_path.glob("runs/*/*/schedule.json")
    assert [step["fault"]["kind"] for step in json.loads(stored.read_bytes())["steps"]] == [
        "kill",
        "heal-all",
    ]


@pytest.mark.parametrize("command", ["run", "simulate"])
def test_the_bugs_are_listed_wherever_one_can_be_planted(command: str) -> None:
    listed = hearsay_here(command, "--bug", "list")
    assert listed.returncode == 0, listed.stderr
    assert "votes-twice" in listed.stdout
