"""A campaign in a user's repository: its paths, its commit, and the tests that it writes."""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from hearsay.campaign.code_changes.code_under_test import CodeUnderTest
from hearsay.campaign.failures.groups import group_findings
from hearsay.campaign.failures.regression_tests import write_tests
from hearsay.campaign.spec import tasks_of
from hearsay.store.store import RunStore
from hearsay.worlds.live.plan import resolve
from hearsay.worlds.live.world import LIVE
from tests.hearsay.campaign.findings import findings, task_result
from tests.hearsay.campaign.test_coordinator import opened
from tests.hearsay.worlds.live.test_shrink import steps_of
from tests.skips import require_program

FILE = Path("night.toml")
SYSTEM = """\
import hearsay

class Toy(hearsay.System):
    version: str = "1.4"

    def describe_version(self):
        return f"toy {self.version}\\nbuilt today"

    def command(self, node): ...

    def connect(self, node): ...

system = Toy()
"""


def git(*arguments: str) -> str:
    require_program("git")
    command = ["git", "-c", "user.name=a", "-c", "user.email=a@b", *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def commit() -> str:
    git("add", "*.py", "*.toml")
    git("commit", "--allow-empty", "--no-gpg-sign", "-m", "x")
    return git("rev-parse", "--short=12", "HEAD")


def begun(file: Path = FILE) -> tuple[Path, CodeUnderTest]:
    directory, record = opened(file)
    directory.close()
    return directory.path, record.subject


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Enter the folder ``db`` of a new repository; it holds a system and a campaign file."""
    (folder := tmp_path / "project" / "db").mkdir(parents=True)
    (folder / "night_toy.py").write_text(SYSTEM)
    matrix = 'world = "live"\nsystem = "night_toy.py"\nset = {version = "2.0"}\nseeds = "1"\n'
    (folder / FILE).write_text(f"[[matrix]]\n{matrix}")
    monkeypatch.chdir(folder)
    git("init", "..")
    return folder.parent


@pytest.mark.deep
def test_the_commit_is_the_users_and_a_change_begins_a_new_campaign() -> None:
    assert begun()[1].commit is None
    head = commit()
    first, subject = begun()
    assert (subject.commit, subject.versions) == (head, {"night_toy.py": "toy 2.0"})
    git("checkout", "--detach")
    assert begun() == (first, subject)
    seen = {first}
    for change in ("# one\n", "# two\n"):
        Path("night_toy.py").write_text(SYSTEM + change)
        path, subject = begun()
        assert subject.commit == f"{head}+"
        seen.add(path)
    commit()
    assert len({*seen, begun()[0]}) == 4


def test_paths_and_commit_do_not_depend_on_the_current_directory(
    project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = commit()
    if os.geteuid() == 0:
        os.chown(project, 12345, 12345)  # Git distrusts the repository of another user.
    monkeypatch.chdir(project.parent)
    _, subject = begun("project" / ("db" / FILE))
    assert (subject.commit, list(subject.versions)) == (head, ["project/db/night_toy.py"])


def test_a_failure_that_was_not_shrunk_gives_a_test_for_any_checkout(project: Path) -> None:
    directory, record = opened(FILE)
    options, store = tasks_of(record.spec, 0)[0].options, Path("runs")
    run = steps_of(RunStore(store), LIVE, resolve(options)).directory
    assert run is not None
    failure = task_result(
        0, "invalid", ("set: lost",), run=str(run.path.relative_to(store.resolve()))
    )
    with directory:
        groups = group_findings(findings(failure))
        (test,) = write_tests(directory, store, groups, record.subject.repository).values()
    assert str(project.parent) not in (store / test).read_text()
    clone = shutil.copytree(project, project.with_name("clone"), symlinks=True)
    names = runpy.run_path(str(shutil.copy(store / test, clone)))
    assert names["project"]() == clone
    assert names["OPTIONS"]["system"] == "db/night_toy.py:system"


def test_an_edit_of_a_system_that_git_does_not_track_is_a_change() -> None:
    git("commit", "--allow-empty", "--no-gpg-sign", "-m", "x")
    _, before = begun()
    Path("night_toy.py").write_text(f"{SYSTEM}# edited\n")
    _, after = begun()
    assert before.changes != after.changes
