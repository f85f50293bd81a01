"""House rules that no off-the-shelf linter checks, after TigerBeetle's tidy test."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from typing import Any

import pytest
import typer

from hearsay.cli.main import create_app
from tests.tidy.committed import unwanted
from tests.tidy.source_tree import nodes, parsed, python_files, relative

# These files define ``__hash__``, and no order depends on it.
MAY_CALL_HASH = {
    "histories/formats/codecs/base.py",  # It only asks whether a value has one.
    "checker/models/snapshot.py",
    "histories/calls/call.py",
    "histories/calls/values.py",
}


def _commands(command: Any) -> Iterator[Any]:
    yield command
    for below in getattr(command, "commands", {}).values():
        yield from _commands(below)


def test_hash_is_called_only_to_define_a_hash() -> None:
    # The hash of a str differs between processes: use hashlib.  Ruff cannot ban a built-in.
    callers = {
        relative(path)
        for path in python_files()
        if "hash(" in path.read_text(encoding="utf-8")  # Parsing all files takes seconds.
        for node in nodes(path)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "hash"
    }
    assert callers == MAY_CALL_HASH


def _is_named_it_or_each(node: ast.AST) -> bool:
    match node:
        case ast.Name(id="it" | "each") | ast.arg(arg="it" | "each"):
            return True
        case _:
            return False


@pytest.mark.deep
def test_no_variable_is_named_it_or_each() -> None:
    binding = re.compile(
        r"\b(for|lambda|as)\b[\w, ()*]* (it|each)\b[,:)]|\b(it|each) (in|:?=) |[(,] ?(it|each): "
    )
    assert [
        relative(path)
        for path in python_files()
        if binding.search(path.read_text(encoding="utf-8"))  # Parsing all files takes seconds.
        if any(map(_is_named_it_or_each, ast.walk(parsed(path))))
    ] == []


def test_every_command_and_option_has_help() -> None:
    assert [
        (command.name, part.name)
        for command in _commands(typer.main.get_command(create_app()))
        for part in (command, *command.params)
        if not part.help
    ] == []


def test_a_committed_run_store_would_be_seen() -> None:
    assert unwanted(["hearsay/store/store.py", "runs/latest/run.json", "a/b.pyc"]) == [
        "runs/latest/run.json",
        "a/b.pyc",
    ]
