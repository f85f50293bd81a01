"""House rules that no off-the-shelf linter checks, after TigerBeetle's tidy test."""

from __future__ import annotations

import ast
import warnings
from collections.abc import Iterable, Iterator
from typing import Any

import pytest
import typer

from hearsay.cli.main import app
from tests.tidy.committed import unwanted
from tests.tidy.source_tree import nodes, parsed, python_files, relative

FILE_LINES_MAX = 600
FUNCTION_LINES_MAX = 70
BANNED_CALLS = {
    "time.sleep": "advance the virtual clock, or wait on an event",
    "asyncio.sleep": "wait on an event, or on a clock's wake_at",
    "time.time": "take a Clock",
    "time.monotonic": "take a Clock",
    "time.monotonic_ns": "take a Clock",
    "time.perf_counter": "take a Clock",
    "datetime.now": "take a Clock",
    "datetime.datetime.now": "take a Clock",
    "random.random": "take a random.Random",
    "random.choice": "take a random.Random",
    "random.randint": "take a random.Random",
    "random.shuffle": "take a random.Random",
    "random.seed": "take a random.Random",
    "uuid.uuid4": "derive the identifier from the seed",
    "hash": "hash() of a str differs between processes; use hashlib",
    "eval": "histories are data",
    "exec": "histories are data",
    "pickle.loads": "histories are data",
}
# The allowed exceptions: file and call, with the reason.
EXEMPT = {
    ("checker/models/guarded.py", "hash"): "it defines __hash__, and no order depends on it",
    ("histories/values.py", "hash"): "it defines __hash__, and no order depends on it",
    ("system_under_test/gossip_raft/runtime/clock.py", "time.monotonic_ns"): "it is the clock",
    ("system_under_test/processes/linux.py", "time.monotonic_ns"): "it is the true clock",
    ("benchmarks/measure.py", "time.monotonic_ns"): "it measures",
    ("benchmarks/compaction.py", "time.perf_counter"): "it measures",
    ("system_under_test/gossip_raft/runtime/clock.py", "time.time"): "numbers a rebuilt node",
    ("hearsay/base/wall_clock.py", "time.monotonic_ns"): "it is the harness's clock",
    ("hearsay/base/wall_clock.py", "datetime.now"): "names run directories",
    ("hearsay/base/wall_clock.py", "asyncio.sleep"): "it is the harness's clock",
    ("system_under_test/databases/nats.py", "asyncio.sleep"): "it has only what a user's file has",
    (
        "system_under_test/databases/pysyncobj.py",
        "time.sleep",
    ): "it has only what a user's file has",
    ("hearsay/machine/machine.py", "pickle.loads"): "it comes from our machine",
    ("hearsay/machine/machine.py", "time.sleep"): "it is in virtual time",
    ("hearsay/machine/first_process.py", "time.monotonic_ns"): "it is in virtual time",
}
# Files in these folders are self-contained, like a user's, so they may repeat class names.
MAY_REPEAT_NAMES = ("tests/", "benchmarks/", "examples/", "system_under_test/databases/")


def _dotted(node: ast.expr) -> str:
    match node:
        case ast.Name(id=name):
            return name
        case ast.Attribute(value=value, attr=attr):
            return f"{_dotted(value)}.{attr}"
        case _:
            return "?"


def _long_parts(name: str, text: str, found: Iterable[ast.AST]) -> Iterator[str]:
    if (lines := text.count("\n")) > FILE_LINES_MAX:
        yield f"{name}: {lines} lines"
    for node in found:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            assert node.end_lineno is not None
            if (lines := node.end_lineno - node.lineno + 1) > FUNCTION_LINES_MAX:
                yield f"{name}:{node.lineno}: {node.name} has {lines} lines"


def _problems(name: str, found: Iterable[ast.AST]) -> Iterator[str]:
    for node in found:
        match node:
            case ast.Call(func=func):
                called = _dotted(func)
                if called in BANNED_CALLS and (name, called) not in EXEMPT:
                    yield f"{name}:{node.lineno}: {called}: {BANNED_CALLS[called]}"
            case ast.ExceptHandler(type=None):
                yield f"{name}:{node.lineno}: bare except"
            case _:
                pass


def _commands(command: Any) -> Iterator[Any]:
    yield command
    for below in getattr(command, "commands", {}).values():
        yield from _commands(below)


def test_house_rules_hold() -> None:
    assert [p for path in python_files() for p in _problems(relative(path), nodes(path))] == []


@pytest.mark.filterwarnings("default:.* may hold two concepts")
def test_long_files_and_functions_get_a_warning() -> None:
    assert list(_long_parts("planted.py", "\n" * 601, ())) == ["planted.py: 601 lines"]
    for path in python_files():
        for part in _long_parts(relative(path), path.read_text(encoding="utf-8"), nodes(path)):
            warnings.warn(f"{part}, and may hold two concepts", stacklevel=1)


def test_every_command_and_option_has_help() -> None:
    assert [
        (command.name, part.name)
        for command in _commands(typer.main.get_command(app))
        for part in (command, *command.params)
        if not part.help
    ] == []


def test_different_classes_have_different_names() -> None:
    defined: dict[tuple[bool, str], list[str]] = {}
    for path in python_files():
        file = relative(path)
        if not file.startswith(MAY_REPEAT_NAMES):
            for node in parsed(path).body:
                if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                    # The built-in cluster knows nothing of the harness, so it has its own Append
                    # and Node.
                    defined.setdefault(("/gossip_raft/" in file, node.name), []).append(file)
    assert {name: files for (_, name), files in defined.items() if len(files) > 1} == {}


def test_a_planted_problem_is_seen() -> None:
    text = "import time\ntime.sleep(1)\ntry:\n    hash('x')\nexcept:\n    pass\n"
    found = sorted(_problems("planted.py", ast.walk(ast.parse(text))))
    assert [problem.split(": ", 1)[0] for problem in found] == [
        "planted.py:2",
        "planted.py:4",
        "planted.py:5",
    ]


def test_a_committed_run_store_would_be_seen() -> None:
    assert unwanted(["hearsay/runs/store.py", "runs/latest/run.json", "a/b.pyc"]) == [
        "runs/latest/run.json",
        "a/b.pyc",
    ]
