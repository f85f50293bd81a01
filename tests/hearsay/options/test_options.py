"""Options of a run are declared once, spelled alike everywhere, and part of the replay command."""

from __future__ import annotations

import shlex
import tomllib

import msgspec
import pytest
from msgspec import structs
from typer.main import get_command

from hearsay.base.errors import BadInput
from hearsay.built_in_cluster.system import GossipRaft
from hearsay.campaign.spec import Matrix, combinations
from hearsay.cli.main import create_app
from hearsay.options.option_types import SECONDS
from hearsay.options.options import OPTIONS, RunOption, RunOptions, as_arguments, format_options
from hearsay.options.parsing import parse_options
from hearsay.options.workload_file import client_options_of, workload_of
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.client_options import Contact
from hearsay.worlds.live.plan import live_options, resolve

EVERY = RunOptions(
    workload="list",
    system="mine.py:SYSTEM",
    settings={"isolation": "serializable", "url": "a=b"},
    network="hosts",
    consistency_model="serializable",
    nodes=5,
    faults=("kill", "partition"),
    at_once=2,
    at_events=True,
    at_leader=True,
    overload=True,
    failover_time_s=40.0,
    fault_time="2s..3s",
    schedule="faults.toml",
    time_s=12.5,
    concurrency=7,
    rate_hz=20.0,
    operation_timeout_ms=700,
    reads="lease",
    workload_options={"reads-percent": 40, "clients": "roaming"},
    bug="stale-read",
    deterministic=True,
    machine={"sync-us": "5"},
    seed=8,
)
"""Run options in which every field differs from its default."""

TYPED = {one.identifier for one in OPTIONS.values()}


PLANNING = ["faults", "at-once", "at-events", "at-leader", "fault-time", "failover-time"]


@pytest.mark.parametrize("unset", [PLANNING, ["schedule"]])  # These exclude each other.
def test_the_replay_command_says_every_choice(unset: list[str]) -> None:
    # Parsed as the command line parses it, the command gives the same options again.
    options = structs.replace(
        EVERY, **{OPTIONS[name].field: OPTIONS[name].default for name in unset}
    )
    run = get_command(create_app()).commands["run"]  # type: ignore[attr-defined]
    typed = run.make_context("run", shlex.split(options.command())[2:])
    again = {name: value for name, value in typed.params.items() if name in TYPED}
    assert RunOptions(**parse_options(again)) == options
    assert "--faults" not in EVERY.command()
    forgotten = [one.field for one in OPTIONS.values() if getattr(EVERY, one.field) == one.default]
    assert not forgotten, "give these options another value than their default in EVERY"


def test_commands_and_campaigns_take_the_same_options() -> None:
    commands = get_command(create_app()).commands  # type: ignore[attr-defined]
    sampled = {one.identifier for one in OPTIONS.values() if not one.only_live} - {"seed"}
    assert {one.name for one in commands["run"].params} >= TYPED
    assert sampled <= {one.name for one in commands["simulate"].params}
    assert {*TYPED} - {"seed"} <= {*Matrix.__struct_fields__}


def test_a_new_option_is_parsed_as_it_declares() -> None:
    without_faults = RunOption(help="", name="calm", parser=SECONDS)
    assert (without_faults.input_type, without_faults.parse("4s", {})) == (float | str, 4)
    with pytest.raises(BadInput, match="--calm"):
        without_faults.parse("soon", {})


class Bursting(GossipRaft):
    burst: int = 1


@pytest.mark.parametrize("value", ['"burst=2"', '["burst=2"]', "{ burst = 2 }"])
def test_the_marker_and_campaigns_take_name_and_value_in_the_same_forms(value: str) -> None:
    typed = tomllib.loads(f"option = {value}\nset = {value}")
    expected = {"workload_options": {"burst": 2}, "settings": {"burst": "2"}}
    assert parse_options(typed) == expected
    system = f"{__name__}:Bursting"
    matrix = msgspec.convert({"world": "live", "seeds": "1", "system": system, **typed}, Matrix)
    expected["workload_options"] = {"deletes-percent": 20, "burst": 2}  # The system's default.
    assert combinations(matrix) == [{"workload": "register", "system": system, **expected}]


@pytest.mark.parametrize("value", [2, [2]])
def test_name_and_value_in_another_form_are_refused(value: object) -> None:
    with pytest.raises(BadInput, match=r"--option: .* is not of the form NAME=VALUE"):
        parse_options({"option": value})


@pytest.mark.parametrize("reads", ["lease", "local"])
def test_other_reads_than_linearizable_are_in_the_replay_command(reads: str) -> None:
    options = RunOptions(seed=1, reads=reads)
    resolve(options)
    assert f"--reads {reads}" in options.command()
    assert "--reads" not in RunOptions(seed=1).command()


def test_unknown_reads_are_refused_by_name() -> None:
    with pytest.raises(BadInput, match="--reads: 'stale' is not one of linearizable, local, lease"):
        resolve(RunOptions(seed=1, reads="stale"))


def test_options_are_in_the_replay_command() -> None:
    options = RunOptions(seed=1, workload_options={"reads-percent": 90, "clients": "roaming"})
    resolve(options)
    assert "--option reads-percent=90 --option clients=roaming" in options.command()
    assert "--option" not in RunOptions(seed=1).command()


def test_options_reach_the_workload_and_its_clients() -> None:
    options = RunOptions(
        seed=1, workload="list", workload_options={"reads-percent": 90, "clients": "roaming"}
    )
    assert getattr(workload_of(options), "reads_percent") == 90  # noqa: B009
    assert client_options_of(options).clients is Contact.ROAMING


@pytest.mark.parametrize("name", WORKLOAD_ALIASES)
def test_a_workload_may_have_the_name_that_another_tool_gives_it(name: str) -> None:
    options = RunOptions(seed=1, **parse_options({"workload": name}))
    resolve(options)
    assert options.workload in WORKLOADS
    assert (
        RunOptions(seed=1, **parse_options({"workload": options.workload})).workload_options == {}
    )


def test_options_that_are_given_come_before_those_of_another_tool() -> None:
    given = parse_options({"workload": "pn-counter", "options": ["reads-percent=40"]})
    assert given["workload"] == "counter"
    assert given["workload_options"]["reads-percent"] == 40
    assert given["workload_options"]["decrements-percent"] == 50


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        (RunOptions(seed=1, workload="poetry"), "--workload: 'poetry' is not one of register, "),
        (
            RunOptions(seed=1, workload_options={"colour": 3}),
            "--option: colour: unknown option; register has",
        ),
        (
            RunOptions(seed=1, workload_options={"keys-active": 0}),
            "--option: keys-active: 0 is not in the range 1 to",
        ),
        (
            RunOptions(seed=1, workload_options={"retries": "ever"}),
            "--option: retries: 'ever' is not one of",
        ),
    ],
)
def test_options_that_cannot_be_are_refused_by_name(options: RunOptions, problem: str) -> None:
    with pytest.raises(BadInput) as caught:
        workload_of(options)
    assert str(caught.value).startswith(problem)


def test_a_single_node_has_no_links_to_cut_unless_somebody_asks() -> None:
    assert live_options(1, {"nodes": 1}).faults == ("kill", "pause")
    assert live_options(1, {"nodes": 3}).faults == RunOptions(seed=1).faults
    with pytest.raises(BadInput, match="--faults: partition: needs at least 2 nodes"):
        resolve(live_options(1, {"nodes": 1, "faults": ("partition",)}))


def test_a_command_keeps_all_digits_of_a_number() -> None:
    assert list(as_arguments({"rate_hz": 1234.567})) == ["--rate", "1234.567"]
    assert list(as_arguments({"rate_hz": 100 / 3})) == ["--rate", "33.333333333333336"]
    assert list(as_arguments({"rate_hz": 20.0})) == ["--rate", "20"]


def test_a_report_shows_the_seed_0() -> None:
    assert format_options(structs.replace(EVERY, seed=0))["seed"] == "0"
