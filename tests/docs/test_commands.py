"""The commands in the documentation work: ``shell.py`` says how a page declares what to expect."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import typer.main

from hearsay.base.wall_clock import deadline_after
from hearsay.cli.main import create_app
from tests.commands import hearsay, hearsay_here
from tests.docs.shell import (
    PAGES,
    ShellCommand,
    ShownEdit,
    ShownFile,
    Step,
    shortened,
    shows,
    steps_of,
)
from tests.processes import ROOT, TIMEOUT_S

STARTING = frozenset({"bisect", "campaign", "replay", "run", "shrink", "simulate"})
"""The commands that get a process of their own; the others run in the test's, which is quicker."""
BY_CHANCE = frozenset({("hearsay", "run"), ("nox", "-s")})
"""The commands that may miss a bug, since timing can hide it."""
LINKED = ("campaigns", "docs", "examples", "tests")
"""The folders of a clone that commands may name."""
PACKAGES = ("hearsay", *(path.name for path in (ROOT / "hearsay").iterdir() if path.is_symlink()))
"""The folders that are copied for a page that changes Hearsay."""
_IN_PROSE = re.compile(r"`(hearsay [a-z][^`]*)`")


def name_of(page: Path) -> str:
    return page.relative_to(ROOT).as_posix()


def execute(args: tuple[str, ...], folder: Path) -> subprocess.CompletedProcess[str]:
    match args:
        case (*command, ">", file):
            done = execute(tuple(command), folder)
            (folder / file).write_text(done.stdout, encoding="utf-8")
            return done
        case ("hearsay", *arguments) if (folder / "hearsay").exists():  # The page has edited it.
            args = ("python", "-m", "hearsay", *arguments)
        case ("hearsay", *arguments):
            return (hearsay if arguments[0] in STARTING else hearsay_here)(*arguments, cwd=folder)
        case ("nox", *_) if not (folder / "noxfile.py").exists():
            shutil.copy(ROOT / "noxfile.py", folder)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    return subprocess.run(
        args,
        cwd=folder,
        env={**os.environ, "PATH": path, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def attempt(command: ShellCommand, folder: Path) -> subprocess.CompletedProcess[str]:
    """Run a command; repeat one that must find a bug ``BY_CHANCE`` until it does."""
    args = command.argv if command.output else shortened(command.argv)
    over = deadline_after(TIMEOUT_S)
    while True:
        done = execute(args, folder)
        is_missed = args[:2] in BY_CHANCE and (command.code, done.returncode) == (1, 0)
        if not is_missed or over():
            return done


def follow(steps: Sequence[Step], folder: Path) -> None:
    """Do what a page tells its reader to do, and check the exit codes and the output."""
    for name in LINKED:
        (folder / name).symlink_to(ROOT / name)
    if any(isinstance(step, ShownEdit) for step in steps):
        for name in PACKAGES:
            shutil.copytree(ROOT / name, folder / name, symlinks=True)
    for step in steps:
        if isinstance(step, ShownFile):
            (folder / step.name).write_text(step.text, encoding="utf-8")
        elif isinstance(step, ShownEdit):
            file = folder / step.name
            file.write_text(step.applied_to(file.read_text(encoding="utf-8")), encoding="utf-8")
        elif not step.exemption:
            done = attempt(step, folder)
            printed = done.stdout + done.stderr
            message = f"{shlex.join(step.argv)} printed:\n{printed}"
            assert done.returncode == step.code, message
            assert not step.output or shows(step.output, printed), message


def compared_steps(page: Path) -> list[Step]:
    """Return the commands whose output is compared, and the files; nothing if there are none."""
    steps = steps_of(page.read_text(encoding="utf-8"))
    kept = [step for step in steps if not isinstance(step, ShellCommand) or step.output]
    return kept if any(isinstance(step, ShellCommand) for step in kept) else []


@cache
def command_tree() -> Any:
    return typer.main.get_command(create_app())


def parse(arguments: Sequence[str], *, values: bool) -> None:
    """Raise if a command or option is unknown; with ``values``, also parse the arguments."""
    command, rest = command_tree(), list(arguments)
    while rest and hasattr(command, "commands") and not rest[0].startswith("-"):
        command = command.commands[rest.pop(0)]
    if values:
        with suppress(typer.Exit):  # After --help.
            command.make_context("hearsay", rest)
    else:
        known = {name for parameter in command.params for name in parameter.opts}
        assert {word for word in rest if word.startswith("--")} <= {*known, "--help"}, arguments


def marked(page: Path) -> Any:
    mark = pytest.mark.deterministic if page.stem == "deterministic" else pytest.mark.full
    return pytest.param(page, marks=mark)


@pytest.mark.live
@pytest.mark.parametrize("page", [marked(page) for page in PAGES], ids=name_of)
def test_the_commands_of_a_page_run_in_their_order(page: Path, tmp_path: Path) -> None:
    follow([*steps_of(page.read_text(encoding="utf-8"))], tmp_path)


@pytest.mark.deep
@pytest.mark.parametrize("page", [page for page in PAGES if compared_steps(page)], ids=name_of)
def test_a_page_shows_what_its_commands_print(page: Path, tmp_path: Path) -> None:
    follow(compared_steps(page), tmp_path)


@pytest.mark.parametrize(
    ("shown", "is_true"),
    [
        ("op 44: read k3 -> 13\nThe rule: be quick.", True),
        ("op 44:\n    read k3 -> 13 The rule: be\nquick.", True),
        ("...\nop 4...: read ... 13\n...", True),
        ("op 44: read k3 -> 14\n...", False),
        ("op 44: read k3 -> 1 ...", False),
        ("op 44: read k3 -> 13", False),
        ("... The rule ... op 44 ...", False),
    ],
)
def test_shown_output_may_only_omit_and_wrap(shown: str, is_true: bool) -> None:
    assert shows(shown, "op 44: read k3 -> 13\n  The rule: be quick.\n") == is_true


def test_wrong_output_is_noticed_unless_it_is_said_to_vary(tmp_path_factory: Any) -> None:
    block = "```\n$ echo one\none\n$ echo two\nthree\n```\n"
    varying = f"<!-- exit 0; varies: by chance -->\n{block}"
    follow([*steps_of(varying)], tmp_path_factory.mktemp("a"))
    with pytest.raises(AssertionError, match="echo two printed"):
        follow([*steps_of(block)], tmp_path_factory.mktemp("b"))


def test_a_verdict_without_its_command_is_refused() -> None:
    with pytest.raises(AssertionError, match="Show the command"):
        list(steps_of("```sh\nhearsay check\n```\n\n```\nValid: all is well\n```\n"))


@pytest.mark.parametrize("page", PAGES, ids=name_of)
def test_commands_that_are_not_run_can_be_parsed(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    for step in steps_of(text):
        if isinstance(step, ShellCommand) and step.exemption and step.argv[0] == "hearsay":
            parse(step.argv[1:], values=True)
    for mention in _IN_PROSE.findall(text):
        parse(mention.split()[1:], values=False)


@pytest.mark.parametrize("typed", ["walk", "run --nodez 3", "shrink --budget soon"])
def test_a_wrong_command_is_noticed(typed: str) -> None:
    with pytest.raises(Exception, match=r"walk|nodez|soon"):
        parse(typed.split(), values=True)


def test_a_page_declares_files_exit_codes_and_exemptions() -> None:
    page = (
        "<!-- file: a.txt -->\n```\ntext\n```\n"
        "<!-- exit 1 0 -->\n```sh\nhearsay run \\\n  --quiet  # A comment.\nhearsay log\n```\n"
        "<!-- not run: it never ends -->\n```\n$ hearsay serve\noutput\n```\n"
    )
    assert list(steps_of(page)) == [
        ShownFile("a.txt", "text\n"),
        ShellCommand(("hearsay", "run", "--quiet"), 1),
        ShellCommand(("hearsay", "log")),
        ShellCommand(("hearsay", "serve"), exemption="it never ends"),
    ]
    with pytest.raises(AssertionError, match="REASON"):
        list(steps_of("<!-- not tested -->\n```sh\nhearsay run\n```\n"))


@pytest.mark.parametrize(
    ("typed", "added"),
    [
        ("hearsay run --time 5m", "--time 8"),
        ("nox -s partitions", "-- --time 8 --budget 30 --seed 1 --nodes 3"),
        ("hearsay log", ""),
    ],
)
def test_only_long_commands_are_shortened(typed: str, added: str) -> None:
    assert shortened(tuple(typed.split())) == (*typed.split(), *added.split())
