"""A stranger's folder gives no settings to libraries, and its links lead nowhere."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.options.options import RunOptions
from hearsay.store.target import history_file
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.store.test_index import stored
from tests.processes import python

COMPILES = """
import os
from hearsay.base import jit
assert jit.jit(lambda: 7)() == 7
print(repr(jit.numba.config.CHROME_TRACE), os.getcwd())
"""


@pytest.mark.deep
def test_numba_takes_no_settings_from_the_current_folder(tmp_path: Path) -> None:
    (tmp_path / ".numba_config.yaml").write_text("chrome_trace: notes")
    printed = python("-c", COMPILES, cwd=tmp_path, NUMBA_CACHE_DIR=str(tmp_path))
    assert printed == f"'' {tmp_path}\n"
    assert not (tmp_path / "notes").exists()


def replace_by_link(path: Path, folder: Path) -> None:
    path.symlink_to(path.rename(folder / "moved"))


@pytest.mark.parametrize("leads_out", [False, True])
@pytest.mark.parametrize("link", ["nodes", "nodes/n0", "nodes/n0/server.log"])
def test_a_log_outside_the_run_is_omitted(tmp_path: Path, link: str, *, leads_out: bool) -> None:
    run = stored(tmp_path / "runs", RunOptions(seed=1), valid())
    (run.nodes / "n0").mkdir()
    (run.nodes / "n0/server.log").touch()
    replace_by_link(run.path / link, tmp_path if leads_out else run.path)
    assert list(run.logs()) == ([] if leads_out else ["n0"])


@pytest.mark.parametrize("leads_out", [False, True])
@pytest.mark.parametrize("link", ["run.json", "verdict.json", "journal.jsonl"])
def test_a_file_outside_the_run_is_refused(tmp_path: Path, link: str, *, leads_out: bool) -> None:
    run = stored(tmp_path / "runs", RunOptions(seed=1), valid())
    run.journal.touch()
    replace_by_link(run.path / link, tmp_path if leads_out else run.path)
    refusal = pytest.raises(BadInput, match=f"{link} is a link") if leads_out else nullcontext()
    with refusal:
        run.read_record()
        run.read_verdict()
        run.journal.read_bytes()


@pytest.mark.parametrize("name", ["journal.jsonl", "history.edn", "n0.jsonl"])
def test_a_link_to_a_history_is_followed_only_if_the_user_names_it(
    tmp_path: Path, name: str
) -> None:
    (link := tmp_path / "download" / name).parent.mkdir()
    link.touch()
    replace_by_link(link, tmp_path)
    assert history_file(str(link), tmp_path) == link
    with pytest.raises(BadInput, match="through a link"):
        history_file(str(link.parent), tmp_path)


def test_the_installation_imports_nothing_from_the_current_folder() -> None:
    entries = python("-P", "-c", "import sys; print(*sys.path, sep='\\n')").splitlines()
    assert all(Path(entry).is_absolute() for entry in entries), "run ./setup again"
