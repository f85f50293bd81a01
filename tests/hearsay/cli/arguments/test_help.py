"""The help of every command is grouped, fits 80 columns, and says what to type."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import pytest
from typer.main import get_command

from hearsay.cli.main import create_app
from hearsay.options.parsing import parse_options
from tests.commands import hearsay_here


def walk(command: Any, *path: str) -> Iterator[tuple[tuple[str, ...], Any]]:
    yield path, command
    for name, below in getattr(command, "commands", {}).items():
        yield from walk(below, *path, name)


COMMANDS = dict(walk(get_command(create_app())))
OPTIONS = [(path, one) for path, command in COMMANDS.items() for one in command.params]


def sections(*path: str) -> dict[str, list[str]]:
    """Return the commands or flags under each heading of a command's help."""
    found = re.findall(r"^(\w.*):\n((?:  .*\n)+)", hearsay_here(*path, "-h").stdout, re.MULTILINE)
    return {heading: re.findall(r"^  (\S+)", rows, re.MULTILINE) for heading, rows in found}


@pytest.mark.parametrize("path", COMMANDS, ids=" ".join)
def test_help_is_whole_and_fits(path: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    done, command = hearsay_here(*path, "-h"), COMMANDS[path]
    assert (done.returncode, done.stdout) == (0, hearsay_here(*path, "--help").stdout)
    assert max(map(len, done.stdout.splitlines())) < 80
    assert not re.search(r"<\w+>|\{\w+\}|\b(TEXT|INTEGER|FLOAT|PATH)\b|\w-\n", done.stdout)
    message = " ".join(done.stdout.split())
    for part in (command, *command.params):
        assert " ".join(part.help.split()) in message
    for name, below in getattr(command, "commands", {}).items():
        summary = re.escape(below.help.splitlines()[0])
        assert re.search(rf"^  {name} +{summary}$", done.stdout, re.MULTILINE)
    assert max(map(len, sections(*path).values())) <= 12, "give its options headings"


def test_commands_are_grouped() -> None:
    groups = sections()
    assert list(groups)[:3] == ["Your system", "Histories and stored runs", "The built-in cluster"]
    assert "Commands" not in groups
    assert groups["Your system"][:2] == ["init", "run"]


@pytest.mark.parametrize("command", ["run", "campaign"])
def test_options_of_the_built_in_cluster_stand_last(command: str) -> None:
    last = list(sections(command).items())[-1]
    assert last == ("Only for the built-in cluster", ["--reads", "--bug"])


def test_a_group_without_a_command_shows_its_help() -> None:
    for path in ((), ("cluster",)):
        done = hearsay_here(*path)
        assert (done.returncode, done.stdout) == (2, hearsay_here(*path, "-h").stdout)


def test_every_option_that_takes_a_time_takes_a_duration() -> None:
    timed = re.compile(r"--(budget|time|timeout|within|from|staleness-max)")
    requested = [(path, one) for path, one in OPTIONS if timed.fullmatch(one.opts[0])]
    assert [path for path, one in requested if one.metavar != "DURATION"] == []
    for path, one in ((path, one) for path, one in OPTIONS if one.metavar == "DURATION"):
        flag, command = one.opts[0], COMMANDS[path]
        needs_unit = flag in ("--timeout", "--within")
        for typed, meant in [("1m30s", 90_000)] if needs_unit else [("1m30s", 90), ("7", 7)]:
            value = command.make_context("x", [flag, typed]).params[one.name]
            if isinstance(value, str):  # The options of a run are parsed later.
                (value,) = parse_options({one.name: value}).values()
            assert value == meant
        for typed, problem in [
            ("5x", "'5x' is not a duration; write it like"),
            *[("7", "7 needs a unit: write 7ms or 7s")] * needs_unit,
        ]:
            done = hearsay_here(*path, flag, typed)
            assert done.returncode == 2
            assert done.stderr.startswith(f"hearsay: {flag}: {problem}")


def test_there_are_seventeen_commands() -> None:
    assert {path[0] for path in COMMANDS if path} == {
        *("init", "run", "campaign", "shrink", "replay", "check", "log", "report"),
        *("export", "runs", "serve", "list", "docs", "simulate", "cluster", "kernel", "bisect"),
    }


SHARED_MEANINGS = {
    "--anomaly": "the signature of the failure that matters",
    "--budget": "the time after which the command's search ends",
    "--bug": "a planted bug",
    "--configuration": "the configuration file of a cluster",
    "--consistency-model": "the guarantee to check",
    "--deterministic": "runs are made in virtual time",
    "--jobs": "how much is done in parallel",
    "--json": "print JSON",
    "--network": "how nodes reach each other",
    "--nodes": "the number of nodes",
    "--resume": "continue after an interruption",
    "--set": "an option of the system",
    "--system": "the system under test",
    "--until": "the time in a run at which to stop",
    "--workload": "the workload of a run or a history",
}
"""The one meaning of each option that commands describe in different words."""


def test_the_name_of_an_option_has_one_meaning() -> None:
    helps, types = defaultdict(set), defaultdict(set)
    for one in (one for _, one in OPTIONS if one.param_type_name == "option"):
        helps[one.opts[0]].add(one.help.partition("[default")[0].strip())
        types[one.opts[0]].add(one.is_flag)
    assert [flag for flag, kinds in types.items() if len(kinds) > 1] == []
    assert {flag for flag, texts in helps.items() if len(texts) > 1} == SHARED_MEANINGS.keys(), (
        "if the option means the same in each command, add it to the table; otherwise rename one"
    )


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("run --seconds 5", "No such option '--seconds'"),
        ("run --system etcd --set keys-active=3", "(--option sets those of the workload)"),
        ("run --system etcd --option fsync=off", "(--set sets those of the system)"),
    ],
)
def test_a_misplaced_option_is_refused(typed: str, message: str) -> None:
    done = hearsay_here(*typed.split())
    assert (done.returncode, message in done.stderr) == (2, True), done.stderr


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("chek", "check"),
        ("cluster stats", "status"),
        ("run --tme 3", "--time"),
        ("--verison", "--version"),
        ("run --workload regster", "register"),
        ("run --faults kill,puase", "pause"),
        ("run --system etdc", "etcd"),
        ("run --bug stale-red", "stale-read"),
        ("run --option keys-activ=3", "keys-active"),
        ("run --option key-distribution=zipff", "zipf"),
        ("run --system etcd --set electon-ms=3", "election_ms"),
        ("check README.md --model qeue", "queue"),
        ("check README.md --format edn", "jepsen-edn"),
        ("check README.md --workload append --consistency-model serialisable", "serializable"),
        ("check lastest", "latest"),
        ("docs fualts", "faults"),
    ],
)
def test_the_name_that_was_meant_comes_before_any_list(typed: str, meant: str) -> None:
    done = hearsay_here(*typed.split())
    before, found, _ = done.stderr.partition(f"did you mean {meant}?")
    assert (done.returncode, bool(found)) == (2, True), done.stderr
    assert ", " not in before
