"""A user's own system works as ``docs/tutorial.md`` describes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hearsay.base.units import Nanos
from hearsay.driver.effects import WriteEvent
from hearsay.histories.calls.call import Code, Failed, Indeterminate
from hearsay.histories.cluster.event import Completed, FaultBegan, Invoked
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.planning.faults import plan_faults
from hearsay.store.store import RunStore
from tests.commands import hearsay, hearsay_here
from tests.processes import ROOT
from tests.system_under_test.nodes.test_launcher import survivors

STORE = ROOT / "docs" / "store"
RUNS_MAX = 3
KILLS = """
[[fault]]
at = 1.5
lasts = 0.3
kind = "kill"
target = "all"
every = 1.5
times = 3
"""
DISTURBANCES = """
[[fault]]
at = 1
lasts = 0.5
kind = "kill"
target = "all"

[[fault]]
at = 2.5
lasts = 0.5
kind = "pause"
target = "all"

[[fault]]
at = 3.5
lasts = 0.5
kind = "slow"
target = "all"
latency = "50 ms"

[[fault]]
at = 4.5
kind = "connections:reset"
target = "all"
"""
FIXED = 'self.log.write(json.dumps([key, value]) + "\\n")\n        self.log.flush()'
BROKEN = 'self.log.write(json.dumps([key, value]) + "\\n")'


def schedule_in(folder: Path, text: str) -> tuple[str | Path, ...]:
    """Write a schedule of faults; return the options of a short run that follows it."""
    file = folder / "faults.toml"
    file.write_text(text, encoding="utf-8")
    return ("--schedule", file, "--time", "6")


def system_in(folder: Path, server: str) -> Path:
    shutil.copy(STORE / "system.py", folder)
    (folder / "server.py").write_text(server, encoding="utf-8")
    return folder / "system.py"


@pytest.mark.cpu_allowance(7)
@pytest.mark.live
def test_the_lost_writes_of_the_worked_example_are_found_and_explained(tmp_path: Path) -> None:
    run = ("run", "--system", STORE / "system.py", "--nodes", "1", *schedule_in(tmp_path, KILLS))
    # The seed determines the plan, but not what a buffer holds at the moment of the kill.
    runs = (
        hearsay_here(*run, "--seed", str(seed), "--store", tmp_path / "runs")
        for seed in range(2, 2 + RUNS_MAX)
    )
    done = next(run for run in runs if run.returncode != 0)
    assert done.returncode == 1, done
    assert "Invalid" in done.stdout
    assert "These operations alone prove it" in done.stdout
    assert "raft" not in done.stdout, "no traces were promised"
    assert "repeat  hearsay replay " in done.stdout


@pytest.mark.deep
@pytest.mark.live
def test_the_fixed_example_is_valid_and_what_a_dead_node_is_asked_has_failed(
    tmp_path: Path,
) -> None:
    text = (STORE / "server.py").read_text(encoding="utf-8")
    assert BROKEN in text
    system = system_in(tmp_path, text.replace(BROKEN, FIXED))
    done = hearsay(
        *("run", "--system", system, "--nodes", "1", *schedule_in(tmp_path, DISTURBANCES)),
        *("--seed", "2", "--store", tmp_path / "runs"),
    )
    assert done.returncode == 0, done
    (run,) = RunStore(tmp_path / "runs").runs()
    journal = read_journal(run.journal)
    assert any(isinstance(event, FaultBegan) and event.kind == "kill" for event in journal.events)
    refused = [op for op in history_of(journal).ops if isinstance(op.outcome, Failed)]
    assert any("no connection" in str(op.outcome) for op in refused)


@pytest.mark.deep
@pytest.mark.live
def test_a_server_that_does_not_start_is_an_environment_that_failed(tmp_path: Path) -> None:
    system = system_in(tmp_path, "import sys; sys.exit('no database today')")
    done = hearsay_here(
        *("run", "--system", system, "--nodes", "2", "--faults", "none"),
        *("--store", tmp_path / "runs"),
    )
    assert done.returncode == 4
    assert "no database today" in done.stderr


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize(
    ("does", "code", "message"),
    [
        (
            "import subprocess\n"
            "        wait = 'import signal; signal.pause()'\n"
            "        subprocess.Popen([sys.executable, '-c', wait, __file__])\n"
            "        sys.exit(0)",
            2,
            "error in your code: SystemExit: 0 (",
        ),
        ("if isinstance(call, CompareAndSet): raise NotImplementedError", 2, "NotImplementedError"),
        (
            "self.calls = getattr(self, 'calls', 0) + 1\n"
            "        if self.calls > 5: __import__('threading').Event().wait()",
            2,
            "Error in your code: your code blocks the event loop",
        ),
    ],
    ids=["leaves processes and exits", "knows no compare-and-set", "blocks after a while"],
)
def test_whatever_a_client_does_the_run_ends_without_a_verdict_of_valid(
    tmp_path: Path, does: str, code: int, message: str
) -> None:
    text = (STORE / "server.py").read_text(encoding="utf-8")
    system = system_in(tmp_path, text.replace(BROKEN, FIXED))
    client = system.read_text(encoding="utf-8")
    begins = "async def call(self, call: Call) -> Outcome:\n"
    assert begins in client
    system.write_text(client.replace(begins, f"{begins}        {does}\n"), encoding="utf-8")
    done = hearsay(
        *("run", "--system", system, "--nodes", "1", "--faults", "none"),
        *("--time", "2", "--seed", "1", "--store", tmp_path / "runs"),
    )
    assert done.returncode == code, done
    assert message in done.stdout + done.stderr
    assert f"{system}:" in done.stdout + done.stderr
    assert list(survivors(str(system))) == []


def test_a_client_waits_as_long_as_the_option_says() -> None:
    options = RunOptions(seed=1, system="store.py", operation_timeout_ms=1000)
    driver = make_driver(options, workload_of(options), plan_faults(options, SIMULATOR_CATALOGUE))
    driver.start(Nanos(0))
    second = Nanos(1_000_000_000)
    began = [effect.event for effect in driver.poll(Nanos(0)) if isinstance(effect, WriteEvent)]
    assert sum(isinstance(event, Invoked) for event in began) == 1
    events = [effect.event for effect in driver.poll(second) if isinstance(effect, WriteEvent)]
    (ended,) = [event for event in events if isinstance(event, Completed)]
    assert ended.outcome == Indeterminate("no answer in 1 s", code=Code.TIMED_OUT)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--system", "missing.py"), "--system: missing.py: FileNotFoundError"),
        (("--system", "broken.py"), "--system: broken.py: NameError"),
        (("--system", "ends.py"), "--system: ends.py: SystemExit"),
        (("--system", "system.py:client"), "--system: system.py has no 'client'"),
        (("--system", "json:loads"), "--system: 'loads' in json is not a System"),
        (("--system", "no_such_module:x"), "--system: no_such_module: ModuleNotFoundError"),
        (
            ("--system", "system.py", "--bug", "stale-read"),
            "--bug: works only with the built-in cluster",
        ),
        (("--system", "system.py", "--option", "retries=none"), "--option retries: works only"),
        (
            ("--system", "system.py", "--nodes", "3", "--faults", "membership"),
            "--faults: membership: Store needs add_node() and remove_node()",
        ),
    ],
)
def test_object_that_is_no_system_is_refused_by_name(
    tmp_path: Path, arguments: tuple[str, ...], message: str
) -> None:
    shutil.copy(STORE / "system.py", tmp_path)
    (tmp_path / "broken.py").write_text("system = undefined\n", encoding="utf-8")
    (tmp_path / "ends.py").write_text("raise SystemExit(0)\n", encoding="utf-8")
    done = hearsay_here("run", *arguments, cwd=tmp_path)
    assert done.returncode == 2, done
    assert done.stderr.startswith(f"hearsay: {message}")
    assert not (tmp_path / "runs").exists()
