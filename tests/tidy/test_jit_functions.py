"""JIT functions call nothing that numba caches wrongly; see ``hearsay/base/jit.py``."""

from __future__ import annotations

import ast

import pytest

from tests.tidy.source_tree import ROOT, parsed, python_files

CACHED_WRONGLY = {"sort", "argsort", "unique", "searchsorted", "median", "partition", "percentile"}


def _bad_calls(tree: ast.Module, *, is_jit_module: bool) -> list[tuple[int, str]]:
    """List calls of ``np.sort`` and the like in functions that numba compiles and caches.

    ``is_jit_module`` says that numba compiles all functions of the module, even undecorated ones.
    """
    return [
        (call.lineno, call.func.attr)
        for function in ast.walk(tree)
        if isinstance(function, ast.FunctionDef)
        and (any("jit" in ast.unparse(one) for one in function.decorator_list) or is_jit_module)
        for call in ast.walk(function)
        if isinstance(call, ast.Call)
        and isinstance(call.func, ast.Attribute)
        and call.func.attr in CACHED_WRONGLY
    ]


@pytest.mark.deep
def test_no_jit_function_uses_what_is_cached_under_an_ambiguous_name() -> None:
    found = [
        (path.relative_to(ROOT).as_posix(), *bad)
        for path in python_files()
        if path.is_relative_to(ROOT / "checker") or path.is_relative_to(ROOT / "histories")
        for bad in _bad_calls(parsed(path), is_jit_module=path.stem.endswith("_jit"))
    ]
    assert found == []


def test_a_planted_sort_is_seen() -> None:
    planted = "@njit(cache=True)\ndef f(x):\n    return np.argsort(x)\ndef g(x):\n    x.sort()"
    assert _bad_calls(ast.parse(planted), is_jit_module=False) == [(3, "argsort")]
    assert _bad_calls(ast.parse(planted), is_jit_module=True) == [(3, "argsort"), (5, "sort")]
