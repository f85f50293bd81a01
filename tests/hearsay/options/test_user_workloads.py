"""Users' workloads and checkers: how they are found, run and checked, and their errors."""

from __future__ import annotations

import json
import random
import re
import socket
import sys
import threading
from collections.abc import Iterable, Iterator
from dataclasses import make_dataclass
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Anomaly, Call, History, Ok, Op, Read, Workload, Write, option
from hearsay.analysis.checks import Evidence, run_checker, run_checks
from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface import base, function_checker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.op import ProcessId
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options
from hearsay.options.workload_file import workload_of
from hearsay.planning.defaults import with_defaults
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.nodes.user_code.generator import generator_of
from hearsay.workloads.catalogue import all_checkers, settings, workload
from hearsay.workloads.errors import BadSetting
from hearsay.workloads.generators.base import Context
from hearsay.worlds.live.plan import live_options
from tests.commands import hearsay_here

SOURCE = """
from dataclasses import dataclass
from hearsay import *

@dataclass(frozen=True)
class Draw(Call):
    read_only = False

def tickets_are_small(history):
    for op in history:
        if isinstance(op.call, Draw) and op.outcome.values[0] > 9:
            yield Anomaly("large-ticket", "the ticket is too large", ops=[op])

class Tickets(Workload):
    name = "queue"  # A stock workload has this name, too.
    checkers = (tickets_are_small,)
    answers = {Draw: int}
    draws: int = 3
    breaks: bool = False

    def calls(self, rng):
        yield from [Draw()] * self.draws
        assert not self.breaks

class Dispenser(Controlled):
    defaults = Defaults(nodes=1)
    workloads = (Tickets(), "log", "lin-kv")
    answer: str = "Ok(1)"

    def address(self, node):
        return "127.0.0.1:PORT"

    def connect(self, node):
        return self

    def call(self, call):
        return eval(self.answer)

    def close(self):
        pass

system = Dispenser()
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", sys.path.copy())
    with socket.create_server(("127.0.0.1", 0)) as node:  # Hearsay waits for an open port.
        (tmp_path / "tickets.py").write_text(SOURCE.replace("PORT", str(node.getsockname()[1])))
        yield tmp_path / "tickets.py"


def options_of(**typed: object) -> RunOptions:
    return RunOptions(seed=1, **parse_options(with_defaults({"system": "tickets.py", **typed})))


def run(*arguments: str) -> tuple[int, str]:
    return command("run", "--system", "tickets.py", "--faults", "none", *arguments)


def command(*arguments: str | Path) -> tuple[int, str]:
    done = hearsay_here(*arguments, cwd=Path.cwd())
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def test_each_run_gets_its_own_copy_of_the_system(file: Path) -> None:
    counting = """
class Counting(Dispenser):
    runs = 0

    def setup(self, nodes):
        self.runs += 1
        self.answer = f"Ok({self.runs ** 4})"

system = Counting()
"""
    file.write_text(file.read_text() + counting)
    system = load_system(str(file))
    assert hearsay.run(system, faults="none", repeat=2, store=file.parent / "runs")
    assert "runs" not in vars(system)


def test_first_listed_workload_is_the_default(file: Path) -> None:
    options = options_of(option=["draws=5"])
    assert options.workload_place == f"{file}:system.workloads[queue]"
    assert vars(workload_of(options)) == {"draws": 5}
    assert "--workload queue " in options.command()


@pytest.mark.usefixtures("file")
def test_unlisted_name_is_refused_with_the_list() -> None:
    assert options_of(workload="cas-register").workload_place is None
    with pytest.raises(BadInput, match="not list 'bank'; choose one of queue, log, lin-kv"):
        options_of(workload="bank")


def test_workload_in_a_file_is_repeated_by_its_import_path(file: Path) -> None:
    options = live_options(1, parse_options({"workload": "tickets.py:Tickets"}))
    assert f"--workload {file}:Tickets " in options.command()


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("checkers = ()", "neither a model nor checkers"),
        ("checkers = tickets_are_small", "not a tuple of functions"),
        ("final_call = lambda self: []", "final_call means nothing.*did you mean final_calls"),
        ("model = Model", "not an instance of a hearsay.Model"),
        ("name = '../up'", "use letters"),
        ("answers = {'draw': int}", "not a class of calls"),
        ("calls = Workload.calls", "needs a method calls"),
        ("model = property(lambda self: 1 / 0)", r"ZeroDivisionError.*tickets\.py:\d+"),
    ],
)
def test_incomplete_workload_is_refused(file: Path, change: str, message: str) -> None:
    file.write_text(f"{SOURCE}\nclass Wrong(Tickets):\n    {change}\n")
    with pytest.raises(UserCodeFailed, match=message):
        parse_options({"workload": "tickets.py:Wrong"})


def test_run_is_checked_again_by_the_file_that_it_names(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    code, message = run("--set", "answer=Ok(10)")
    assert (code, "The ticket is too large" in message) == (1, True)
    latest = (file.parent / "runs" / "latest").resolve()
    assert "the ticket is too large" in (latest / "report.html").read_text()
    monkeypatch.chdir("/")
    code, message = command("check", latest, "--verbose")
    assert (code, "large-ticket" in message) == (1, True)
    journal = latest / "journal.jsonl"
    assert command("check", journal, "--workload", f"{file}:Tickets")[0] == 1
    code, message = command("check", journal)
    assert (code, "never runs code" in message) == (2, True)
    file.unlink()
    code, message = command("check", latest)
    assert (code, "it is missing" in message) == (2, True)
    assert "draw" in command("log", latest, "--only", "operations")[1]
    assert "it is missing" in command("check", "-v", latest)[1]


@pytest.mark.deep
def test_run_is_replayed_from_another_directory(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert run()[0] == 0
    monkeypatch.chdir(file.parent / "runs")
    assert command("replay", "latest", "--store", ".")[0] == 0


def test_mistake_in_a_workload_ends_the_run_and_keeps_its_calls(file: Path) -> None:
    code, message = run("--option", "breaks=yes")
    assert code == 2
    assert re.search(r"AssertionError.*tickets\.py:\d+, in calls", message)
    (journal,) = file.parent.glob("runs/queue/2*/journal.jsonl")
    assert journal.read_text().count('"completed"') == 3
    assert not journal.with_name("verdict.json").exists()


@pytest.mark.usefixtures("file")
def test_log_read_without_its_count_ends_the_run() -> None:
    code, message = run("--workload", "log", "--set", "answer=Ok([])")
    assert code == 2
    assert "Ok(()) is not a valid answer to Read(key='log')" in message
    assert "answer is Ok([dropped, entry, entry, ...])" in message


@pytest.mark.usefixtures("file")
def test_answer_in_a_tuple_ends_the_run_with_its_spelling() -> None:
    code, message = run("--set", "answer=Ok((1,))")
    assert code == 2
    assert "one argument for each answered step: write Ok(1)." in message


@pytest.mark.usefixtures("file")
def test_workloads_of_a_system_print_their_calls() -> None:
    listed = json.loads(command("list", "workloads", "--system", "tickets.py", "--json")[1])
    assert [workload["name"] for workload in listed] == ["queue", "log", "cas-register"]
    assert listed[0]["calls"] == [{"call": "Draw()", "answer": "Ok(int)"}]


def own(**members: Any) -> Workload:
    made: Workload = type("Mine", (Workload,), members)()
    return made


def peek(**members: object) -> object:
    return make_dataclass("Peek", (), bases=(Call,), namespace=members, frozen=True)()


def hang(*_: object) -> Iterable[Any]:
    while True:
        pass


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"calls": lambda *_: sys.exit()}, "raised SystemExit"),
        ({"calls": lambda *_: None}, "not iterable"),
        ({"calls": lambda *_: ["read"]}, "'read' is not a call"),
        ({"calls": lambda *_: [Write("x", object())]}, "cannot be recorded"),  # type: ignore[arg-type]
        ({"calls": lambda *_: [peek()]}, "Peek must say whether such a call only reads"),
        ({"calls": lambda *_: [peek(read_only="yes")]}, "'read_only = True'"),
        ({"calls": hang}, "did not return within"),
        ({"generator": lambda *_: [Read("x")]}, "is not a generator"),
    ],
)
def test_mistake_in_a_generator_is_blamed_on_its_line(
    members: dict[str, Any], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.system_under_test.nodes.user_code.generator.STEP_MAX_S", 0.2)
    context = Context(Nanos(0), (ProcessId(0),), 1)
    with pytest.raises(UserCodeFailed, match=rf"{message}.*test_user_workloads\.py:\d+"):
        generator_of(own(**members), random.Random(1)).next(context)


def test_a_generator_is_asked_in_one_thread_that_ends_with_it() -> None:
    threads: set[threading.Thread] = set()

    def calls(*_: object) -> Iterable[Any]:
        while True:
            threads.add(threading.current_thread())
            yield Read("x")

    generator = generator_of(own(calls=calls), random.Random(1))
    for _ in range(3):
        generator = generator.next(Context(Nanos(0), (ProcessId(0),), 1))[1]
    (thread,) = threads
    del generator
    thread.join(60)
    assert not thread.is_alive()


def one_read(answer: int | None) -> History:
    call: Call = Read("x")
    at, process = Nanos(1), ProcessId(0)
    op = Op(index=0, process=process, call=call, outcome=Ok(answer), invoked=at, completed=at)
    return History.of([op])


def verdict_of(checker: Any, answer: int | None = 1) -> Verdict:
    return run_checker(all_checkers(own(checkers=(checker,)))[0], one_read(answer), Budget())


def test_quiet_checker_is_valid_only_if_something_was_observed() -> None:
    assert isinstance(verdict_of(lambda _: []), Valid)
    assert isinstance(verdict_of(lambda _: [], answer=None), Inconclusive)


@pytest.mark.parametrize("finds", [True, False])
def test_anomaly_cuts_the_time_of_the_other_checkers(finds: bool) -> None:
    is_late: list[bool] = []

    class Search(base.Checker):
        def check(self, history: History, budget: Budget) -> Verdict:
            is_late.append(budget.deadline())
            return Inconclusive(Cause.TIME_LIMIT, f"{len(history.ops)} operations")

    def rule(history: History) -> list[Anomaly]:
        return [Anomaly("wrong", "it is wrong", ops=history.ops)] if finds else []

    checkers: Any = [Search(), function_checker.FunctionChecker("rule", rule)]
    budget = Budget(on_violation=lambda: lambda: True)
    verdicts = run_checks(Evidence(history=one_read(1), checkers=checkers), budget)
    assert (list(verdicts), is_late) == (["search", "rule"], [finds])


def test_anomaly_has_its_operations_as_evidence() -> None:
    verdict = verdict_of(lambda history: [Anomaly("odd", "it is odd", ops=history)])
    assert isinstance(verdict, Invalid)
    assert [(anomaly.kind, anomaly.evidence) for anomaly in verdict.anomalies] == [("odd", (0,))]


@pytest.mark.parametrize(
    ("checker", "message"),
    [
        (lambda _: sys.exit(), "raised SystemExit"),
        (lambda _: None, "returned None"),
        (lambda _: True, "returned True"),
        (lambda _: ["odd"], "gave 'odd'"),
        (lambda _: [Anomaly("odd", "it is odd", ops=[0])], "not a list of the history's"),  # type: ignore[list-item]
        (lambda _: [Anomaly("odd", "it is odd", evidence=(7,))], "operations of this history"),
        (hang, "did not return within"),
    ],
)
def test_mistake_in_a_checker_is_no_verdict(
    checker: Any, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(base, "TIMEOUT_S", 0.2)
    with pytest.raises(UserCodeFailed, match=rf"{message}.*test_user_workloads\.py:\d+"):
        verdict_of(checker)


def test_no_checker_hides_the_verdict_of_another() -> None:
    def answers(_: History) -> list[Anomaly]:
        return []

    names = [checker.name for checker in all_checkers(own(checkers=(answers, answers)))]
    assert names == ["answers-2", "answers-3", "vacuity"]


class Typed(Workload):
    share: float = option(0.5, "a share", most=1)
    is_strict: bool = False
    prefix: str = "k"


def test_options_have_their_declared_types() -> None:
    given = settings(Typed(), ["share=0.25", "is_strict=yes", "prefix=7"])
    assert vars(workload(Typed(), given)) == {"share": 0.25, "is_strict": True, "prefix": "7"}
    with pytest.raises(BadSetting, match=r"share: 1\.5 is not in the range 0 to 1"):
        settings(Typed(), ["share=1.5"])
