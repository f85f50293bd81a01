"""Whoever types Maelstrom's flags is told a command that works here."""

from __future__ import annotations

import shlex

import pytest
from typer.main import get_command

from hearsay.cli.arguments.maelstrom_flags import translate_maelstrom_args
from hearsay.cli.main import create_app
from hearsay.options.options import OPTIONS
from hearsay.options.parsing import parse_options


@pytest.mark.parametrize("command", ["run", "test"])
def test_maelstroms_command_is_translated_to_one_that_is_accepted(command: str) -> None:
    typed = (
        "-w txn-list-append --bin './my node' --node-count=2 --concurrency 2n --time-limit 20"
        " --log-stderr --nemesis partition --availability total --consistency-models read-committed"
        " --key-count 3 --max-txn-length 2 --max-writes-per-key 9 --latency 100"
    )
    _, ours, remark = translate_maelstrom_args([command, *shlex.split(typed)])
    parsed = get_command(create_app()).commands["run"].make_context("run", shlex.split(ours)[2:])  # type: ignore[attr-defined]
    given = parse_options(
        {one.identifier: parsed.params[one.identifier] for one in OPTIONS.values()}
    )
    assert given["system"] == "maelstrom"
    assert given["settings"] == {"bin": "./my node", "latency": "100"}
    assert (given["nodes"], given["concurrency"], given["time_s"]) == (2, 4, 20)
    assert (given["faults"], given["consistency_model"]) == (("partition",), "read-committed")
    assert given["workload_options"]["availability"] == "total"
    assert remark.startswith("Leave out --log-stderr")


@pytest.mark.parametrize("typed", ["", "run --nodez 3", "check --bin x"])
def test_other_mistakes_get_no_translation(typed: str) -> None:
    assert translate_maelstrom_args(typed.split()) == []
