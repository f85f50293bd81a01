"""A user's inspector adds verdicts and diagnoses to a stored run, and is blamed for errors."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Read, Write
from hearsay.histories.cluster.event import Completed, Invoked, JournalHeader
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.options.options import RunOptions
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.plan import resolve
from tests.commands import hearsay_here

SYSTEM = """
from hearsay import System

class Store(System):
    inspector = {inspector}
    def command(self, node): return []
    def connect(self, node): ...

system = Store()
"""
INSPECTOR = """from hearsay import Anomaly, Diagnosis, Inspector, Invalid

class Logs(Inspector):
    {method}
"""


def stored(folder: Path, method: str, inspector: str = '"logs.py:Logs"') -> RunDirectory:
    """Store a run with a stale read, and then delete the file of its system."""
    system = folder / "mine.py"
    system.write_text(SYSTEM.format(inspector=inspector))
    (folder / "logs.py").write_text(INSPECTOR.format(method=method))
    options = RunOptions(seed=1, system=str(system), faults=())
    options = resolve(options).options
    system.unlink()
    run = RunStore(folder / "runs").create(new_record(options, options.command(), (), 0))
    with JournalWriter(run.journal, JournalHeader(workload="register")) as journal:
        calls: tuple[tuple[Call, Ok], ...] = (
            (Write("x", 1), Ok()),
            (Write("x", 2), Ok()),
            (Read("x"), Ok(1)),
        )
        for op, (call, outcome) in enumerate(calls):
            process = ProcessId(op)
            journal.write(Invoked(time=Nanos(2 * op), op=op, process=process, call=call))
            journal.write(
                Completed(time=Nanos(2 * op + 1), op=op, process=process, outcome=outcome)
            )
    return run


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (
            "def diagnose(self, anomaly): return Diagnosis(f'{self.directory.name} was tired')",
            "-1 was tired",
        ),
        (
            "def check(self, budget): return {'sums': Invalid((Anomaly(kind='torn page',"
            " source='', evidence=(), explanation='page 7 is torn'),))}",
            "page 7 is torn",
        ),
        ("def warnings(self): return ['n1 wrote no log']", "n1 wrote no log"),
    ],
)
def test_inspector_is_heard_without_its_system(tmp_path: Path, method: str, message: str) -> None:
    run = stored(tmp_path, method)
    assert hearsay_here("check", run.path, cwd=tmp_path).returncode == 1
    assert message in run.verdict.read_text()
    assert message in run.report.read_text()


@pytest.mark.parametrize(
    "method",
    [
        "def check(self, budget): raise SystemExit(0)",
        "def check(self, budget): return {'sums': True}",
        "def diagnose(self, anomaly): return 'tired'",
        "def routes(self): return 1 / 0",
        "def __init__(self, *given): raise KeyError(1)",
    ],
)
def test_mistake_is_bad_input_with_its_line(tmp_path: Path, method: str) -> None:
    done = hearsay_here("check", stored(tmp_path, method).path, cwd=tmp_path)
    assert done.returncode == 2, done
    assert "logs.py:4" in done.stderr


@pytest.mark.parametrize(
    ("inspector", "message"),
    [
        ('"logs.py:Lags"', "has no 'Lags'"),
        ('"logs.py:Diagnosis"', "does not inherit from Inspector"),
        ("System", "must be a text"),
    ],
)
def test_wrong_name_is_refused_before_the_run(tmp_path: Path, inspector: str, message: str) -> None:
    with pytest.raises(BadInput, match=message):
        stored(tmp_path, "pass", inspector)


def test_showing_a_run_needs_no_inspector(tmp_path: Path) -> None:
    run = stored(tmp_path, "pass")
    run.record.write_text(run.record.read_text().replace("logs.py", "moved.py"))
    assert hearsay_here("log", run.path).returncode == 0
    assert hearsay_here("export", run.path, "--to", "csv", cwd=tmp_path).returncode == 0
    assert hearsay_here("check", run.path).returncode == 2
