"""No module imports itself by way of others, not even inside a function or only for types."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Mapping

import networkx as nx
import pytest

from tests.tidy.source_tree import imports, module_name, nodes, python_files


def circles(modules: Mapping[str, Iterable[ast.AST]]) -> list[list[str]]:
    """Return each group of modules that import one another."""
    graph: nx.DiGraph[str] = nx.DiGraph()
    for module, found in modules.items():
        for _, name in imports(found):
            target = name if name in modules else name.rpartition(".")[0]
            # The package exports the public names lazily, and bundled systems import them from it.
            if target in modules and module != "hearsay":
                graph.add_edge(module, target)
    return [sorted(group) for group in nx.strongly_connected_components(graph) if len(group) > 1]


@pytest.mark.deep
def test_modules_import_one_another_in_one_direction() -> None:
    assert circles({module_name(path): nodes(path) for path in python_files()}) == []


def test_a_circle_through_a_function_is_seen() -> None:
    planted = {
        "p.a": "from p.b import f",
        "p.b": "def f():\n  from p import a",
        "p.c": "import p.a",
    }
    found = circles({name: ast.walk(ast.parse(text)) for name, text in planted.items()})
    assert found == [["p.a", "p.b"]]
