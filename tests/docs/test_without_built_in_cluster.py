"""The harness does not depend on the built-in cluster: users' systems are tested without it."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from tests.docs.shell import steps_of
from tests.docs.test_commands import PACKAGES, execute, follow
from tests.processes import ROOT

pytestmark = pytest.mark.live

FOLDERS = ("hearsay/built_in_cluster", "protos", "system_under_test/gossip_raft")
REGISTRATION = re.compile(r"    BUILT_IN: SystemEntry\(\n.*?\n    \),\n", re.DOTALL)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Return a copy of Hearsay without the built-in cluster; commands there use that copy."""
    for name in PACKAGES:
        shutil.copytree(ROOT / name, tmp_path / name, symlinks=True)
    for name in FOLDERS:
        shutil.rmtree(tmp_path / name)
    table = tmp_path / "hearsay/options/system_table.py"
    text, count = REGISTRATION.subn("", table.read_text(encoding="utf-8"))
    assert count == 1
    table.write_text(text, encoding="utf-8")
    return tmp_path


@pytest.mark.deep
def test_a_campaign_finds_a_bug_in_a_users_system(folder: Path) -> None:
    assert execute(("hearsay", "run"), folder).returncode == 2, "the cluster is still there"
    # These nodes share nothing, so the run is invalid.
    (folder / "mine.toml").write_text(
        '[budget]\nreruns = 0\nshrink_seconds = 1\n[[matrix]]\nworld = "live"\n'
        f'system = "{ROOT}/docs/store/system.py"\nnodes = 3\nfaults = "none"\ntime = 1\nseeds = "1"'
    )
    done = execute(("hearsay", "campaign", "mine.toml", "--jobs", "1"), folder)
    assert done.returncode == 1, done
    (records,) = folder.glob("runs/campaigns/mine/2*/records.jsonl")
    assert '"type":"Shrunk"' in records.read_text()
    assert "a bug in Hearsay" not in records.read_text()


@pytest.mark.full
def test_the_tutorial_works(folder: Path) -> None:
    follow([*steps_of((ROOT / "docs/tutorial.md").read_text(encoding="utf-8"))], folder)
