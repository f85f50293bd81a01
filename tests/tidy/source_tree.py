"""The project's own source files, parsed once."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = (
    "hearsay",
    "histories",
    "checker",
    "system_under_test",
    "nemesis",
    "workloads",
    "benchmarks",
    "examples",
    "protos",
    "tests",
)
LOOKED_AT = (ast.Call, ast.Import, ast.ImportFrom)


@cache
def python_files() -> tuple[Path, ...]:
    """Return the paths of all hand-written Python files in a stable order."""
    found = [ROOT / "noxfile.py"]
    for package in PACKAGES:
        found += sorted((ROOT / package).rglob("*.py"))
    return tuple(path for path in found if "generated" not in path.parts)


@cache
def parsed(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"))


@cache
def nodes(path: Path) -> tuple[ast.AST, ...]:
    """Return the AST nodes that style tests need: calls and imports.

    The result is cached: walking every file takes a second, and half a dozen tests need it.
    """
    return tuple(node for node in ast.walk(parsed(path)) if isinstance(node, LOOKED_AT))


def relative(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


def module_name(path: Path) -> str:
    parts = path.relative_to(ROOT).with_suffix("").parts
    if parts[0] not in {"benchmarks", "examples", "hearsay", "noxfile", "tests"}:
        parts = ("hearsay", *parts)
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


def imports(nodes: Iterable[ast.AST]) -> Iterator[tuple[int, str]]:
    """Yield the line and full name of every import, wherever it is in the file."""
    for node in nodes:
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield node.lineno, alias.name
        elif isinstance(node, ast.ImportFrom):
            module = "." * node.level + (node.module or "")
            for alias in node.names:
                yield node.lineno, f"{module}.{alias.name}"
