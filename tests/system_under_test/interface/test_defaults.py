"""A system's own defaults, many nodes and other tools' names all survive in the repeat command."""

from __future__ import annotations

import shlex
from typing import Any

import pytest
from typer.main import get_command

from hearsay.base.errors import BadInput
from hearsay.cli.main import create_app
from hearsay.options.options import OPTIONS, RunOptions
from hearsay.options.parsing import parse_options
from hearsay.planning.defaults import with_defaults
from hearsay.planning.faults import describe_omitted_faults
from hearsay.planning.repeat_command import command_for
from hearsay.planning.system_file import load_catalogue, system_for
from hearsay.worlds.live.plan import live_options, resolve


def options_of(**typed: Any) -> RunOptions:
    given = parse_options(with_defaults({"system": "maelstrom", "seed": 1, **typed}))
    return resolve(live_options(given.pop("seed"), given)).options


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_system_states_its_default_faults_and_time_out(nodes: int) -> None:
    options = options_of(nodes=nodes)
    assert (options.faults, options.operation_timeout_ms) == ((), 5000)
    other = options_of(system="etcd", nodes=nodes)
    assert "kill" in other.faults
    assert other.operation_timeout_ms == 1000


def test_only_a_single_maelstrom_node_may_be_partitioned_without_effect() -> None:
    options = options_of(nodes=1, faults="partition")
    assert len(resolve(options).schedule.steps) == 1  # The final healing.
    assert "does nothing" in describe_omitted_faults(options, load_catalogue(options))[0]
    assert len(resolve(options_of(nodes=2, faults="partition")).schedule.steps) > 1
    with pytest.raises(BadInput, match="needs at least 2 nodes"):
        options_of(system="etcd", nodes=1, faults="partition")


@pytest.mark.parametrize(
    ("typed", "clients"),
    [
        ({}, 10),
        ({"nodes": 25}, 25),
        ({"nodes": 25, "concurrency": "4"}, 4),
        ({"nodes": 50, "concurrency": "2n"}, 100),
        ({"concurrency": "2n"}, 6),
    ],
)
def test_the_clients_follow_the_nodes(typed: dict[str, Any], clients: int) -> None:
    assert options_of(**typed).concurrency == clients


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        ({"concurrency": "n2"}, "--concurrency: 'n2' is neither"),
        ({"concurrency": "0n"}, "--concurrency: 0 is too small"),
        ({"nodes": 51}, "--nodes: 51 is not between 1 and 50"),
        ({"system": None, "nodes": 10}, "--nodes: 10 is too many for .*, which supports at most 9"),
        ({"options": {"availability": 99}}, "availability: '99' is neither total nor a number"),
    ],
)
def test_a_number_out_of_range_is_refused(typed: dict[str, Any], problem: str) -> None:
    with pytest.raises(BadInput, match=problem):
        options_of(**typed)


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        ({"reads": "linearizable", "set": "reads=local"}, "contradicts --set reads=local"),
        ({"bug": "none", "set": "bug=stale-read"}, "contradicts --set bug=stale-read"),
        ({"option": "retries=none", "set": "retries=exactly-once"}, "contradicts --set retries"),
        (
            {
                "workload": "counter",
                "consistency_model": "linearizable",
                "option": "consistency=eventual",
            },
            "contradicts --option consistency",
        ),
        ({"set": ["a-b=1", "a_b=2"]}, "given twice"),
        ({"workload": "set", "workloads": "list"}, "the same option"),
        ({"option": "burst=1", "options": "burst=2"}, "the same option"),
    ],
)
def test_options_that_contradict_each_other_are_refused(
    typed: dict[str, Any], problem: str
) -> None:
    with pytest.raises(BadInput, match=problem):
        parse_options(with_defaults(typed))


def test_options_that_agree_are_accepted() -> None:
    twice = {"reads": "local", "set": "reads=local"}
    assert parse_options(with_defaults(twice))["reads"] == "local"
    has_default_faults = {"system": "maelstrom", "schedule": "faults.toml"}
    assert parse_options(with_defaults(has_default_faults))["schedule"] == "faults.toml"


@pytest.mark.parametrize(
    "typed",
    [
        {"faults": "partition,kill,pause", "timeout": "1s"},
        {"nodes": 25, "concurrency": 10},
        {"workload": "pn-counter", "options": {"decrements-percent": 10}},
        {"workload": "g-set"},
    ],
)
def test_the_repeat_command_makes_the_same_run(typed: dict[str, Any]) -> None:
    options = options_of(**typed)
    args = shlex.split(command_for(options, system_for(options)))
    parsed = get_command(create_app()).commands["run"].make_context("run", args[2:]).params  # type: ignore[attr-defined]
    again = {one.identifier: parsed[one.identifier] for one in OPTIONS.values()}
    assert options_of(**again) == options
    assert typed.get("workload", "lin-kv") in args
    assert args.count("--option") == len(typed.get("options", ()))


@pytest.mark.parametrize(("options", "outlasts"), [({"availability": "total"}, True), ({}, False)])
def test_faults_outlast_the_time_out_if_availability_is_required(
    options: dict[str, str], outlasts: bool
) -> None:
    run = options_of(faults="partition", time=20, options=options)
    lengths = [step.duration_ns / 1e6 for step in resolve(run).schedule.fault_steps]
    assert len(lengths) >= 2
    assert {length > run.operation_timeout_ms for length in lengths} == {outlasts}
