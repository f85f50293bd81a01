"""An ordinary installation works in an empty folder and beside a user's own packages."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Callable
from importlib.metadata import Distribution
from pathlib import Path
from zipfile import ZipFile

import pytest
from markdown_it import MarkdownIt

from hearsay.cli.manual import find_page, pages
from tests.skips import require_program

ROOT = Path(__file__).parents[2]
GENERATED = shutil.ignore_patterns(".*", "__pycache__", "build", "node_modules", "*.egg-info")
COMMAND = "from hearsay.cli.main import main; main()"
OWN_TEST = """
import checker, harness, workloads
from hearsay import Ok, Read, Write

def test_ours_and_theirs(hearsay_check):
    assert (checker.MINE, harness.MINE, workloads.MINE) == (1, 1, 1)
    assert Read("x") != Write("x", 1)
    hearsay_check({history!r}, model="register")
"""

Run = Callable[..., "subprocess.CompletedProcess[str]"]


def build_wheel(folder: Path) -> Path:
    """Build Hearsay's wheel in ``folder``, and return its path."""
    source = folder / "source"  # Build in a copy, because the build leaves files behind.
    shutil.copytree(ROOT, source, symlinks=True, ignore=GENERATED)
    return _wheel_of(source, folder)


def _wheel_of(source: Path, folder: Path) -> Path:
    build = ("wheel", "--no-deps", "--no-build-isolation", "--quiet", "--wheel-dir", folder, source)
    subprocess.run([sys.executable, "-m", "pip", *build], check=True)
    (wheel,) = folder.glob("*.whl")
    return wheel


@pytest.mark.deep
def test_a_checkout_without_links_cannot_be_installed_as_editable(tmp_path: Path) -> None:
    (tmp_path / "hearsay").mkdir()
    links = [path for path in (ROOT / "hearsay").iterdir() if path.is_symlink()]
    for link in links:  # This is what git makes of links where it cannot create them.
        (tmp_path / "hearsay" / link.name).write_text(str(link.readlink()))
        (tmp_path / link.name).mkdir()
    for name in ("pyproject.toml", "setup.py", "LICENSE", "hearsay/__init__.py"):
        shutil.copy(ROOT / name, tmp_path / name)
    build = "from setuptools import build_meta; build_meta.build_editable('.')"
    done = subprocess.run(
        [sys.executable, "-c", build], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert "core.symlinks=true" in done.stderr
    assert not list(tmp_path.glob("*.whl"))


def test_a_system_file_imports_neighbours_that_are_named_like_our_folders(tmp_path: Path) -> None:
    for name in ("checker", "workloads"):
        (tmp_path / f"{name}.py").write_text("MINE = 1\n")
    (tmp_path / "mine.py").write_text(
        "import checker, workloads\nprint(checker.MINE, workloads.MINE)\nsystem = 1\n"
    )
    load = "from hearsay.base.loading import load; load('mine.py:system', int, '--system')"
    # With -I, Python finds Hearsay only as it is installed, and so as the command does.
    assert subprocess.check_output([sys.executable, "-I", "-c", load], cwd=tmp_path) == b"1 1\n"


def test_coverage_sees_the_folder_behind_each_link() -> None:
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["coverage"]["run"]
    linked = {path.resolve().name for path in (ROOT / "hearsay").iterdir() if path.is_symlink()}
    assert set(settings["source_dirs"]) == {"hearsay", *linked}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build the wheel and unpack it as an installer does."""
    folder = tmp_path_factory.mktemp("wheel")
    with ZipFile(build_wheel(folder)) as packed:
        packed.extractall(folder / "site")
    return folder / "site"


@pytest.fixture
def run(site: Path, tmp_path: Path) -> Run:
    """Return a function that runs Python outside our source tree, in a new git repository.

    Hearsay is imported from ``site``, the folder into which its wheel was unpacked.
    """
    require_program("git")
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)

    def run_here(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, *arguments],
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": str(site)},
            capture_output=True,
            text=True,
            check=False,
        )

    return run_here


@pytest.mark.full
def test_a_zip_archive_gives_the_same_files_as_a_checkout(site: Path, tmp_path: Path) -> None:
    source = shutil.copytree(ROOT, tmp_path / "source", symlinks=True, ignore=GENERATED)
    for link in [path for path in (source / "hearsay").iterdir() if path.is_symlink()]:
        target = link.readlink()
        link.unlink()
        link.write_text(str(target))  # This is what pip makes of a link in an archive.
    archive = Path(shutil.make_archive(str(source), "zip", source))
    (usual,) = site.parent.glob("*.whl")
    with ZipFile(_wheel_of(archive, tmp_path)) as built, ZipFile(usual) as expected:
        assert sorted(built.namelist()) == sorted(expected.namelist())


@pytest.mark.full
def test_commands_find_their_data_and_no_commit_of_somebody_elses(run: Run, tmp_path: Path) -> None:
    assert "/site/hearsay/" in run("-c", "import hearsay; print(hearsay.__file__)").stdout
    small = ("--seeds", "1", "--workload", "register", "--nodes", "3", "--time", "5")
    hunted = run("-c", COMMAND, "simulate", *small, "--bug", "minority-commit", "--store", "s")
    assert hunted.returncode == 1, hunted
    live = run("-c", COMMAND, "run", "--time", "1", "--faults", "none", "--seed", "1")
    assert "report " in live.stdout, live
    (record,) = tmp_path.glob("runs/*/*/run.json")
    assert json.loads(record.read_text())["commit"] is None


@pytest.mark.deep
def test_the_wheel_carries_the_pages_and_what_they_name(site: Path, run: Run) -> None:
    manual = site / "hearsay" / "manual"
    carried = {path.relative_to(manual) for path in manual.rglob("*") if path.is_file()}
    named = map(find_page, ("store/system.py", "examples/maelstrom/echo.py", "smoke.toml"))
    assert {path.relative_to(ROOT) for path in (*pages().values(), *named)} <= carried
    assert not [path for path in carried if "hooks" in path.parts or path.suffix in (".gz", ".png")]
    assert str(manual) in run("-c", COMMAND, "docs").stdout


def _broken_on_pypi(markdown: str) -> list[str]:
    """Return the relative addresses in ``markdown``, and the diagrams that only GitHub draws."""
    html = MarkdownIt().render(markdown)
    return re.findall(r'(?:href|src)="(?!https://)[^"]*"|language-mermaid', html)


@pytest.mark.deep
def test_the_description_of_the_wheel_needs_no_repository(site: Path) -> None:
    (installed,) = Distribution.discover(path=[str(site)])
    description = installed.metadata["Description"]
    assert _broken_on_pypi(description) == []
    assert len(_broken_on_pypi("[a](docs/a.md) ![b](b.svg)\n```mermaid\n```")) == 3

    named = re.findall(r"^hearsay docs (\w+)", description, re.MULTILINE)
    assert named
    assert set(named) <= pages().keys()


@pytest.mark.deep
def test_a_project_with_packages_of_the_same_names_is_not_disturbed(
    site: Path, run: Run, tmp_path: Path
) -> None:
    assert {path.name for path in site.iterdir() if path.suffix != ".dist-info"} == {"hearsay"}
    for name in ("checker", "harness", "workloads", "tests"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("MINE = 1\n")
    history = tmp_path / "history.txt"
    history.write_text("0: write x 1 [0, 1]\n1: read x -> 1 [2, 3]\n")
    (tmp_path / "tests" / "test_mine.py").write_text(
        OWN_TEST.replace("{history!r}", repr(str(history)))
    )
    done = run("-m", "pytest", "-q")
    assert "1 passed" in done.stdout, done
