"""A history that we write for Jepsen's tools can be read back as one of Jepsen's."""

from __future__ import annotations

from pathlib import Path

from hearsay.analysis.checks import run_checker
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Call, CompareAndSet, Failed, Indeterminate, Ok, Read, Write
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.counters import LockCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.catalogue import all_checkers, workload
from tests.ops import jepsen_edn, op_of


def read_back(history: History, file: Path, codec: Codec) -> ParsedHistory:
    file.write_text("".join(f"{line}\n" for line in jepsen_edn(history)), encoding="utf-8")
    return read_history(file, codec, format="jepsen-edn")


def history_of(*answers: Ok | Failed | Indeterminate) -> History:
    calls: tuple[Call, ...] = (Write("x", 1), Read("x"), CompareAndSet("x", 1, 2), Write("y", 5))
    return History.of(
        (
            op_of(number, number, call, answer, (10 * number, 10 * number + 5))
            for number, (call, answer) in enumerate(zip(calls, answers, strict=True))
        ),
        (
            FaultWindow(
                kind="kill",
                nodes=("n1",),
                detail="leader",
                began=Nanos(12),
                ended=Nanos(31),
                evidence="restarted n1",
            ),
        ),
    )


def test_lines_are_those_of_jepsens_store() -> None:
    history = history_of(Ok(), Ok(1), Ok(7), Indeterminate("time-out"))
    lines = jepsen_edn(history)
    assert lines[0] == '{:f :write, :index 0, :process 0, :time 0, :type :invoke, :value ["x" 1]}'
    assert '{:f :read, :index 4, :process 1, :time 15, :type :ok, :value ["x" 1]}' in lines
    assert any(":type :fail" in line and '["x" [1 2]]' in line for line in lines)
    assert ":error" in lines[-1]
    assert ":type :info" in lines[-1]
    nemesis = [line for line in lines if ":nemesis" in line]
    assert [":start-kill" in line for line in nemesis] == [True, False]


def test_faults_survive(tmp_path: Path) -> None:
    history = history_of(Ok(), Ok(1), Ok(7), Indeterminate("time-out"))
    again = read_back(history, tmp_path / "history.edn", RegisterCodec()).history
    assert again.faults == history.faults


def test_a_violation_survives(tmp_path: Path) -> None:
    history = history_of(Ok(), Ok(3), Ok(1), Indeterminate("time-out"))
    (checker,) = (c for c in all_checkers(workload("register")) if c.name == "linearizable")
    assert isinstance(run_checker(checker, history, Budget()), Invalid)
    again = read_back(history, tmp_path / "history.edn", RegisterCodec()).history
    assert isinstance(run_checker(checker, again, Budget()), Invalid)


def test_fencing_tokens_survive(tmp_path: Path) -> None:
    history = parse_history("0: acquire x 0 -> 7 [0, 1]\n0: release x 0: ok [2, 3]")
    again = read_back(history, tmp_path / "history.edn", LockCodec()).history
    assert [(op.call, op.outcome) for op in again.ops] == [
        (op.call, op.outcome) for op in history.ops
    ]
