"""``hearsay check`` on good, bad and broken files."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.calls.call import Indeterminate, Ok, Outcome, Read, Write
from hearsay.histories.cluster.event import Completed, Invoked
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run
from tests.processes import python


def journal(path: Path, *calls: tuple[int, Read | Write, Outcome]) -> Path:
    """Write a journal of calls that come one after the other."""
    with JournalWriter(path) as writer:
        for op, (process, call, outcome) in enumerate(calls):
            at = Nanos(op * 1_000_000)
            writer.write(Invoked(time=at, op=op, process=ProcessId(process), call=call))
            done = Nanos(at + 500_000)
            writer.write(Completed(time=done, op=op, process=ProcessId(process), outcome=outcome))
    return path


@pytest.fixture
def valid(tmp_path: Path) -> Path:
    return journal(tmp_path / "valid.jsonl", (0, Write("k", 1), Ok()), (1, Read("k"), Ok(1)))


@pytest.fixture
def stale(tmp_path: Path) -> Path:
    return journal(
        tmp_path / "stale.jsonl",
        (0, Write("k", 1), Ok()),
        (0, Write("k", 2), Ok()),
        (1, Read("k"), Ok(1)),
    )


def test_a_valid_history_exits_0(valid: Path) -> None:
    done = hearsay_here("check", valid, "--model", "cas-register")
    assert done.returncode == 0, done
    assert done.stdout.startswith("Valid")


def test_a_stale_read_exits_1_and_is_explained(stale: Path) -> None:
    done = hearsay_here("check", stale, "--model", "cas-register")
    assert done.returncode == 1, done
    assert "process 1" in done.stdout
    assert "These operations alone prove it" in done.stdout


def test_a_directory_means_the_history_in_it(valid: Path, tmp_path: Path) -> None:
    folder = tmp_path / "copied"
    folder.mkdir()
    done = hearsay_here("check", folder, "--model", "cas-register")
    assert done.returncode == 2, done
    assert "the directory has no journal.jsonl and no Jepsen history" in done.stderr
    valid.rename(folder / "journal.jsonl")
    assert hearsay_here("check", folder, "--model", "cas-register").returncode == 0


def test_a_foreign_history_gets_a_report_with_its_nemesis(tmp_path: Path) -> None:
    history = tmp_path / "history.edn"
    history.write_text(
        "{:process 0, :type :invoke, :f :write, :value 1, :time 1000000}"
        "{:process 0, :type :ok, :f :write, :value 1, :time 2000000}"
        "{:process :nemesis, :type :info, :f :start-partition, :value :majority, :time 3000000}"
        "{:process :nemesis, :type :info, :f :stop-partition, :time 5000000}"
        "{:process 1, :type :invoke, :f :read, :value nil, :time 6000000}"
        "{:process 1, :type :ok, :f :read, :value 2, :time 7000000}"
    )
    done = hearsay_here("check", history, "--report", "--json")
    assert done.returncode == 1, done
    assert json.loads(done.stdout)["verdict"] == "invalid"
    report = tmp_path / "history.edn.report.html"
    assert done.stderr.endswith(f"\nreport  {report}\n")
    page = report.read_text(encoding="utf-8")
    assert "partition" in page
    assert "--report --json" in page


def test_an_initial_value_can_be_given(tmp_path: Path) -> None:
    path = journal(tmp_path / "initial.jsonl", (0, Read("k"), Ok(7)))
    assert hearsay_here("check", path, "--initial", "7").returncode == 0
    assert hearsay_here("check", path).returncode == 1


@pytest.mark.parametrize("text", ["", "\n \n\n"])
def test_an_empty_file_proves_nothing(text: str, tmp_path: Path) -> None:
    (tmp_path / "empty.jsonl").write_text(text)
    done = hearsay_here("check", tmp_path / "empty.jsonl")
    assert done.returncode == 3, done
    assert done.stdout.count("empty.jsonl holds no operations") == 1


def test_a_history_without_answers_proves_nothing(tmp_path: Path) -> None:
    path = journal(tmp_path / "lost.jsonl", (0, Write("k", 1), Indeterminate("time-out")))
    assert hearsay_here("check", path).returncode == 3


def test_a_truncated_file_is_checked_up_to_the_torn_line_and_says_so(stale: Path) -> None:
    whole = stale.read_bytes()
    stale.write_bytes(whole[:-30])
    done = hearsay_here("check", stale)
    assert done.returncode == 3, done  # The only read was in the torn line.
    assert "line 7 is incomplete and was left out" in done.stderr
    assert len(done.stderr.splitlines()) == 1


@pytest.mark.parametrize(
    ("line", "text", "problem"),
    [
        (2, "garbage\n", "not JSON"),
        (3, '{"event":"completed","time":"soon"}\n', "time"),
        (1, '{"event":"invoked"}\n', "line 1"),
        (4, '{"event":"guessed"}\n', "event"),
    ],
)
def test_a_garbled_line_is_one_error_with_file_line_and_field(
    valid: Path, line: int, text: str, problem: str
) -> None:
    lines = valid.read_text().splitlines(keepends=True)
    lines[line - 1] = text
    valid.write_text("".join(lines))
    done = hearsay_here("check", valid)
    assert done.returncode == 2, done
    assert len(done.stderr.splitlines()) == 1, done.stderr
    assert "valid.jsonl" in done.stderr
    assert f"line {line}" in done.stderr
    assert problem in done.stderr


def test_binary_garbage_is_one_error(tmp_path: Path) -> None:
    (tmp_path / "noise.jsonl").write_bytes(bytes(range(256)) * 4)
    done = hearsay_here("check", tmp_path / "noise.jsonl")
    assert done.returncode == 2, done
    assert len(done.stderr.splitlines()) == 1


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("--model", "telepathy"), "--model: 'telepathy' is not one of register, "),
        (("--initial", "{"), "--initial"),
        (("--initial", "[1]"), "--initial"),
        (("--format", "yaml"), "--format: 'yaml' is not one of journal, notation, operations"),
    ],
)
def test_bad_options_exit_2(valid: Path, arguments: tuple[str, ...], problem: str) -> None:
    done = hearsay_here("check", valid, *arguments)
    assert done.returncode == 2, done
    assert problem in done.stderr
    assert len(done.stderr.splitlines()) == 1


def test_a_model_that_does_not_fit_is_bad_input(tmp_path: Path) -> None:
    path = tmp_path / "queue.edn"
    path.write_text("[{:process 0, :type :invoke, :f :enqueue, :value 1}]")
    for option, name in (("--model", "register"), ("--workload", "bank")):
        done = hearsay_here("check", path, option, name)
        assert done.returncode == 2, done
        assert f"{path}: line 1, column " in done.stderr
        assert "'enqueue' is not an operation of this test, which has " in done.stderr
        assert len(done.stderr.splitlines()) == 1


@pytest.mark.parametrize(
    "text", ["0: enqueue q 1 [1, 2]", "[{:process 0, :type :invoke, :f :enqueue, :value 1}]"]
)
def test_calls_that_are_not_of_the_default_model_ask_for_one(text: str, tmp_path: Path) -> None:
    path = tmp_path / "queue"
    path.write_text(text)
    done = hearsay_here("check", path)
    assert done.returncode == 2, done
    assert "name a model with --model" in done.stderr
    assert "it fits --model queue, if the queue is first in, first out" in done.stderr


def test_a_journal_of_an_unknown_workload_is_bad_input(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_text('{"event":"opened","schema_version":1,"workload":"foo"}\n')
    done = hearsay_here("check", path)
    assert done.returncode == 2, done
    assert "the workload of the journal: 'foo' is not one of" in done.stderr


def test_the_format_can_be_given(tmp_path: Path) -> None:
    path = tmp_path / "history.txt"
    path.write_text("\n\n   5: write x 1 [1, 2]\n   5: read x -> 1 [3, 4]\n")
    assert hearsay_here("check", path, "--format", "notation").returncode == 0
    done = hearsay_here("check", path, "--format", "jepsen-edn")
    assert done.returncode == 2, done
    assert f"{path}: line 3, column 4: '5:' is not an entry of a history" in done.stderr


def test_explain_takes_files_and_says_where_times_are_none(tmp_path: Path) -> None:
    path = tmp_path / "stale.edn"
    entries = ("0 :write 1", "0 :write 2", "1 :read 1")
    for entry in entries:
        process, f, value = entry.split()
        for kind in (":invoke", ":ok"):
            line = f"{{:process {process}, :type {kind}, :f {f}, :value {value}}}\n"
            path.write_text((path.read_text() if path.exists() else "") + line)
    done = hearsay_here("check", "-v", path)
    assert done.returncode == 1, done
    assert "These operations alone prove it:" in done.stdout
    assert "The file gives no times" in done.stdout


NEVER_NEEDED = (
    *("numba", "scipy", "networkx", "hypothesis", "grpc", "rich.console"),
    *(
        "hearsay.cli.running",
        "hearsay.built_in_cluster",
        "hearsay.built_in_cluster.simulated",
        "hearsay.checker.raft",
    ),
    *("hearsay.analysis.stored_run", "hearsay.nemesis", "hearsay.workloads.stock.bank"),
    "hearsay.system_under_test.gossip_raft.runtime.planted_bugs",
)
NOT_FOR_OBJECTS = (
    *("numpy", "hearsay.system_under_test.gossip_raft"),
    *("hearsay.workloads.catalogue", "hearsay.checker.transactions.check"),
)
OBJECT = """
{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 2}
"""
TRANSACTIONS = """
{:process 0, :type :invoke, :f :txn, :value [[:append 3 1]]}
{:process 0, :type :ok, :f :txn, :value [[:append 3 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r 3 nil]]}
{:process 1, :type :ok, :f :txn, :value [[:r 3 [2]]]}
"""


def imported_by_check(path: Path, *options: str, code: ExitCode) -> set[str]:
    """Return the modules that the whole command imports; it must end with ``code``."""
    program = (
        "import sys\n"
        "from hearsay.cli.main import main\n"
        "try: main()\n"
        "except SystemExit as end: print(int(end.code), *sys.modules)\n"
    )
    printed = python("-c", program, "check", str(path), *options)
    actual_code, *modules = printed.splitlines()[-1].split()
    assert int(actual_code) == code
    return set(modules)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("text", "options", "without"),
    [
        (OBJECT, (), NEVER_NEEDED + NOT_FOR_OBJECTS),
        (TRANSACTIONS, ("--workload", "append"), NEVER_NEEDED),
    ],
)
def test_a_small_file_is_checked_without_what_takes_long_to_import(
    tmp_path: Path, text: str, options: tuple[str, ...], without: tuple[str, ...]
) -> None:
    path = tmp_path / "history.edn"
    path.write_text(text)
    assert not imported_by_check(path, *options, code=ExitCode.INVALID) & set(without)


@pytest.mark.deep
def test_a_small_journal_is_checked_without_what_takes_long_to_import(tmp_path: Path) -> None:
    plan = sample_plan(1, {"workload": "register", "time_s": 3.0, "rate_hz": 50.0})
    journal = store_run(tmp_path, simulate(plan)).journal
    assert not imported_by_check(journal, code=ExitCode.VALID) & {"numpy", *NEVER_NEEDED}


def test_keys_that_are_searched_at_the_same_time_share_the_memory(
    valid: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    budgets: list[Budget] = []

    def result(checker: Checker, history: History, budget: Budget) -> Verdict:
        budgets.append(budget)
        return run_checker(checker, history, budget)

    monkeypatch.setattr("hearsay.analysis.checks.run_checker", result)
    assert hearsay_here("check", valid, "--jobs", "4").returncode == 0
    assert {budget.bytes_max for budget in budgets} == {Budget().bytes_max // 4}


def test_no_such_run_exits_2(tmp_path: Path) -> None:
    done = hearsay_here("check", "nothing", "--store", tmp_path)
    assert done.returncode == 2
    assert "nothing: no such run" in done.stderr


@pytest.mark.parametrize(
    ("condition", "status"),
    [
        (("linearizable",), 1),
        (("sequential",), 0),
        (("regular",), 1),
        (("safe",), 1),
        (("monotonic-reads",), 3),  # Inconclusive: the process reads only once.
        (("bounded-staleness",), 1),
        (("bounded-staleness", "--staleness-max", "0.01"), 0),
        (("eventual",), 2),
        (("linearizable", "--staleness-max", "1"), 2),
    ],
)
def test_a_weaker_condition_can_be_requested(
    stale: Path, condition: tuple[str, ...], status: int
) -> None:
    done = hearsay_here("check", stale, "--consistency-model", *condition)
    assert done.returncode == status, done


def test_regularity_is_for_registers(tmp_path: Path) -> None:
    path = tmp_path / "queue.txt"
    path.write_text("0: enqueue q 1 [1, 2]\n")
    done = hearsay_here("check", path, "--model", "queue", "--consistency-model", "regular")
    assert done.returncode == 2
    assert "regular works only for registers" in done.stderr
