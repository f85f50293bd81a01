"""``hearsay.precompile`` fills a cache that lasts, in a clone and after ``pip install``."""

from __future__ import annotations

import shutil
from pathlib import Path
from zipfile import ZipFile

import pytest

from tests.hearsay.test_installed import GENERATED, build_wheel
from tests.processes import ROOT, python

NEEDS_COMPILING = "from hearsay.base.jit_cache import *; print(needs_compiling('set'))"
PRECOMPILE = """
from unittest.mock import Mock
from hearsay import precompile
precompile.search_compiled = precompile.Refuter = Mock()  # The searches take a minute to compile.
precompile.main()
"""


@pytest.mark.full
@pytest.mark.parametrize("installation", ["wheel", "clone"])
def test_only_an_edit_that_reaches_a_jit_function_compiles_it_again(
    installation: str, tmp_path: Path
) -> None:
    site = tmp_path / "site"
    if installation == "clone":
        shutil.copytree(ROOT, site, symlinks=True, ignore=GENERATED)
    else:
        with ZipFile(build_wheel(tmp_path)) as wheel:
            wheel.extractall(site)

    def run(*arguments: str) -> str:
        return python(*arguments, cwd=tmp_path, PYTHONPATH=str(site), NUMBA_CACHE_DIR="")

    def precompile() -> set[str]:
        assert run("-c", NEEDS_COMPILING) == "True\n"
        run("-c", PRECOMPILE, "set")
        assert run("-c", NEEDS_COMPILING) == "False\n"
        return {path.name for path in site.glob(".jit_cache/*.nbc")}

    def append(name: str, line: str) -> None:
        with (site / "hearsay" / name).open("a") as file:
            print(line, file=file)

    def modules_of(files: set[str]) -> set[str]:
        return {name.partition(".")[0] for name in files}

    first = precompile()
    assert modules_of(first) >= {"sets", "ties"}
    for name in ("histories/op.py", "checker/linearizability/near_linear/sets.py"):
        append(name, "UNUSED = 1")
    assert precompile() == first
    append("histories/op.py", "FOREVER -= 1")
    assert modules_of(precompile() - first) == {"sets"}
