"""Every file in examples/ runs as its docstring says, and uses only public names."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

import hearsay
from tests.processes import ROOT, python
from tests.tidy.source_tree import imports, nodes, parsed

pytestmark = pytest.mark.deep

SHARED = {"server", "client", "tester"}
EXAMPLES = sorted(path for path in (ROOT / "examples").glob("*.py") if path.stem not in SHARED)


def marks(path: Path) -> list[pytest.MarkDecorator]:
    if "run(" not in path.read_text(encoding="utf-8"):
        return []
    return [pytest.mark.live] if path.stem == "run" else [pytest.mark.live, pytest.mark.deep]


@pytest.mark.full
@pytest.mark.parametrize(
    "example", [pytest.param(path, id=path.stem, marks=marks(path)) for path in EXAMPLES]
)
def test_example_succeeds_and_prints_its_verdict(example: Path, tmp_path: Path) -> None:
    message = python(example, cwd=tmp_path)
    assert "Valid: " in message or "Invalid: " in message


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda path: path.stem)
def test_example_is_listed_and_uses_only_public_names(example: Path) -> None:
    assert f"examples/{example.name}" in (ast.get_docstring(parsed(example)) or "")
    assert f"examples/{example.name}" in (ROOT / "docs/library.md").read_text(encoding="utf-8")
    used = {name for _, name in imports(nodes(example)) if name.startswith("hearsay.")}
    public = {f"hearsay.{name}" for name in dir(hearsay)}
    assert {".".join(name.split(".")[:2]) for name in used} <= public
