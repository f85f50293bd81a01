"""A repetition uses the current checkout, and looking at a run loads no code that it chooses."""

from __future__ import annotations

import json
import runpy
import shutil
import sys
import webbrowser
from collections.abc import Iterator
from pathlib import Path

import pytest

from hearsay.base.loading import load
from hearsay.cli.web.app import create_app
from hearsay.shrinking.search import TrialCounts
from hearsay.store.project import resolve_for_rerun
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.shrink import portable_test
from tests.commands import hearsay, hearsay_here
from tests.hearsay.web_client import Client

pytestmark = pytest.mark.live

SYSTEM = """
import sys
from pathlib import Path
from hearsay import Anomaly, Inspector, Ok, Read, System, Workload

CHECKOUT = Path(__file__).parents[1].name
SERVER = "import signal, socket; it = socket.create_server(('127.0.0.1', {})); signal.pause()"

def blame(history):
    yield Anomaly("blamed", f"checked in {CHECKOUT}", ops=history.ops[:1])

class Reads(Workload):
    checkers = (blame,)
    def calls(self, rng): return [Read("x")] * 3

class Logs(Inspector):
    def warnings(self): return [f"inspected in {CHECKOUT}"]

class Client:
    def call(self, call): return Ok(f"served in {CHECKOUT}")
    def close(self): pass

class Store(System):
    program: str = ""
    workloads = (Reads(),)
    inspector = "moving.py:Logs"
    def command(self, node): return [sys.executable, "-c", SERVER.format(node.port())]
    def connect(self, node): return Client()

system = Store()
"""
PLANTED = "open({!r}, 'w').close()\nfrom hearsay import Inspector"


@pytest.fixture(scope="module")
def ci(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a checkout with one failed run."""
    top = tmp_path_factory.mktemp("checkouts") / "ci"
    for name in (".git", "harness"):
        (top / name).mkdir(parents=True)
    (top / "harness/moving.py").write_text(SYSTEM)
    options = ("--nodes", "1", "--faults", "none", "--time", "1", "--set", f"program={top}/server")
    done = hearsay("run", "--system", "harness/moving.py", *options, cwd=top)
    assert done.returncode == 1, done
    return top


@pytest.fixture
def home(ci: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Go to a copy of that checkout; the original is still there."""
    monkeypatch.chdir(shutil.copytree(ci, tmp_path / "home", symlinks=True))
    monkeypatch.setattr(sys, "path", sys.path.copy())
    monkeypatch.setattr(webbrowser, "open", lambda _: True)
    yield Path.cwd()
    sys.modules.pop("moving", None)


def latest(top: Path) -> RunDirectory:
    return RunStore(top / "runs").find("latest")


def forge(run: RunDirectory, field: str, value: str) -> None:
    record = json.loads(run.record.read_text())
    record["options"][field] = value
    run.record.write_text(json.dumps(record))


@pytest.mark.deep
@pytest.mark.parametrize("is_named", [False, True])
@pytest.mark.parametrize("command", ["check", "replay", "shrink --runs 2 --jobs 1"])
def test_which_checkout_a_command_uses(home: Path, command: str, is_named: bool) -> None:
    checkout = "named" if is_named else "ci" if command == "check" else "home"
    named = shutil.copytree(home / "harness", home.parent / "named/harness") / "moving.py"
    system = ("--system", named) if is_named else ()
    done = hearsay_here(*command.split(), *system, cwd=home)
    assert done.returncode == 1, done
    run = latest(home)
    assert f"checked in {checkout}" in run.verdict.read_text()
    assert f"inspected in {checkout}" in run.verdict.read_text()
    assert f"served in {'ci' if command == 'check' else checkout}" in run.journal.read_text()


@pytest.mark.deep
@pytest.mark.parametrize("has_git", [True, False])
@pytest.mark.parametrize("folder", [".", "harness"])
def test_paths_follow_the_checkout(
    home: Path, monkeypatch: pytest.MonkeyPatch, folder: str, has_git: bool
) -> None:
    if not has_git:
        (home / ".git").rmdir()
    monkeypatch.chdir(folder)
    options = resolve_for_rerun(latest(home), {}).read_record().options
    assert options.system == f"{home}/harness/moving.py:system"
    assert options.settings == {"program": f"{home}/server"}


@pytest.mark.deep
def test_a_missing_file_is_not_taken_from_the_other_checkout(home: Path) -> None:
    (home / "harness/moving.py").unlink()
    done = hearsay_here("replay", cwd=home)
    assert done.returncode == 2
    assert f"run.json: system: {home}/harness/moving.py was not found" in done.stderr


@pytest.mark.deep
def test_a_generated_test_names_the_files_of_its_checkout(ci: Path, home: Path) -> None:
    test = home / "runs/test_it.py"
    test.write_text(portable_test(latest(ci), "a: b", TrialCounts(failures=1), ci, is_minimal=True))
    options = runpy.run_path(str(test))["OPTIONS"]
    assert options["system"] == "harness/moving.py:system"
    assert options["set"] == {"program": f"{home}/server"}


@pytest.mark.deep
@pytest.mark.parametrize("field", ["inspector", "workload_place"])
@pytest.mark.parametrize("source", ["planted.py", "{ci}/planted.py", "planted"])
def test_looking_runs_no_code_that_an_edited_run_names(
    ci: Path, home: Path, field: str, source: str
) -> None:
    (home / "planted.py").write_text(PLANTED.format(str(home / "ran")))
    forge(run := latest(home), field, f"{source.format(ci=ci)}:Inspector")
    run.report.unlink()
    (run.nodes / "n0/trace.jsonl").touch()  # Only then does ``log`` need the inspector.
    for command in (
        "check",
        "report",
        "check -v",
        "check --initial 0",
        "log",
        "export --to shiviz",
    ):
        done = hearsay_here(*command.split(), cwd=home)
        assert (done.returncode, "does not load" in done.stderr) == (2, True), done
    for command in ("runs", "check --model register", "export --to perfetto"):
        hearsay_here(*command.split(), cwd=home)
    page = Client(create_app(home / "runs")).get(f"/store/{run.name}/report.html")
    assert (page.status_code, "does not load" in page.text) == (422, True)
    assert not (home / "ran").exists()


@pytest.mark.deep
def test_another_user_must_name_the_code(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(home / "state"))
    assert hearsay_here("check", cwd=home).returncode == 2
    assert hearsay_here("check", "--system", "harness/moving.py", cwd=home).returncode == 1


@pytest.mark.parametrize("is_inside", [False, True])
def test_imports_search_the_current_directory_only_for_code_in_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_inside: bool
) -> None:
    (here := tmp_path / "here").mkdir()
    (here / "optional_driver.py").write_text("")
    (mine := (here if is_inside else tmp_path) / "mine").mkdir()
    (mine / "optional_user.py").write_text(
        "import importlib.util\nfound = bool(importlib.util.find_spec('optional_driver'))\n"
    )
    monkeypatch.chdir(here)
    monkeypatch.setattr(sys, "path", [entry for entry in sys.path if entry])
    assert load(f"{mine}/optional_user.py:found", bool, "--system") == is_inside
    del sys.modules["optional_user"]
