"""The shell completes names that Hearsay knows."""

from __future__ import annotations

import inspect
from pathlib import Path
from typing import Any, get_args

import pytest
from typer.main import get_command

from hearsay.cli.main import create_app
from hearsay.options.options import RunOptions
from tests.checker.verdicts.verdicts import valid
from tests.commands import command
from tests.hearsay.store.test_index import stored
from tests.processes import python


@pytest.mark.deep
@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        ("hearsay repl", ["replay"]),
        ("hearsay run --workload cas", ["cas-register"]),
        ("hearsay simulate --faults kill,parti", ["kill,partition"]),
        ("hearsay run --workload g-", ["g-set", "g-counter"]),
        ("hearsay run --bug stale-r", ["stale-read"]),
        ("hearsay run --system m", ["maelstrom", "mariadb", "mongodb", "mine.py"]),
        ("hearsay check file --model q", ["queue"]),
        ("hearsay check --store runs 2026", ["20260102T030405Z-7"]),
        ("hearsay check --store runs latest", ["latest", "latest-failed"]),
    ],
)
def test_a_name_is_completed(tmp_path: Path, typed: str, completed: list[str]) -> None:
    (tmp_path / "mine.py").touch()
    stored(tmp_path / "runs", RunOptions(seed=7), valid())
    requested = {
        "_HEARSAY_COMPLETE": "complete_bash",
        "COMP_WORDS": typed,
        "COMP_CWORD": str(typed.count(" ")),
    }
    assert python(*command()[1:], cwd=tmp_path, **requested).split() == completed


TEXTS = (str, str | None, list[str] | None)
OPEN_ENDED = {
    *(
        "--anomaly",
        "--before",
        "--around",
        "--campaign",
        "--f",
        "--initial",
        "--key",
        "--node",
        "--option",
    ),
    *("--out", "--rename", "--schedule", "--scheduler", "--seeds", "--set", "--since"),
    *("--text", "--then", "--until", "--who", "--concurrency", "--time", "--timeout"),
    *("--base", "--exec", "--failover-time", "--fault-time", "--machine"),
}
"""The options whose argument is free text, not one of a fixed set of names."""


def test_every_option_with_a_fixed_set_of_values_is_completed() -> None:
    commands: list[Any] = [get_command(create_app())]
    without = set()
    for subcommand in commands:
        if hasattr(subcommand, "commands"):
            commands += subcommand.commands.values()
            continue
        declared = inspect.signature(subcommand.callback, eval_str=True).parameters
        for option in subcommand.params:
            kind = get_args(declared[option.name].annotation)[0]
            is_text = option.param_type_name == "option" and kind in TEXTS
            if is_text and not option.shell_complete(subcommand.context_class(subcommand), ""):
                without.add(option.opts[0])
    assert without == OPEN_ENDED
