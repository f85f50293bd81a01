"""``hearsay log`` and ``hearsay report`` on stored runs."""

from __future__ import annotations

import json
import webbrowser
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Ok, Write
from hearsay.histories.cluster.event import FaultBegan, LagChecked
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter, read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.op import FOREVER
from hearsay.report.logs.log import SOURCES, read_run_log
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here

pytestmark = pytest.mark.cpu_allowance(7)  # The first test simulates the run that all share.


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("store")
    done = hearsay_here(
        *("simulate", "--seeds", "5", "--workload", "register", "--nodes", "3", "--keep"),
        *("--faults", "kill,partition", "--time", "10", "--jobs", "1", "--store", path),
    )
    assert done.returncode == 0, done
    return path


@pytest.fixture(scope="module")
def run(store: Path) -> RunDirectory:
    return RunStore(store).find("latest")


@pytest.fixture(scope="module")
def history(run: RunDirectory) -> History:
    return history_of(read_journal(run.journal))


def rows(store: Path, *options: str) -> list[dict[str, object]]:
    done = hearsay_here(
        "log", "latest", "--only", "operations", "--json", "--store", store, *options
    )
    assert done.returncode == 0, done
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_operations_are_chosen_by_key_process_function_outcome_and_time(
    store: Path, history: History
) -> None:
    assert len(rows(store)) == len(history.ops)
    by_key = rows(store, "--key", "k1", "--key", "k2")
    assert [row["index"] for row in by_key] == [
        op.index for op in history.ops if op.call.key in {"k1", "k2"}
    ]
    assert {row["process"] for row in rows(store, "--process", "3")} == {3}
    reads = rows(store, "--f", "read", "--outcome", "ok")
    assert 0 < len(reads) < len(history.ops)
    assert rows(store, "--outcome", "unknown") == rows(store, "--outcome", "info")
    window = rows(store, "--from", "2", "--until", "3")
    assert [row["index"] for row in window] == [
        op.index for op in history.ops if op.invoked <= 3e9 and op.completed >= 2e9
    ]
    assert len(rows(store, "--first", "5")) == 5


def test_a_history_file_is_shown_like_a_run(run: RunDirectory, history: History) -> None:
    done = hearsay_here("log", run.journal)
    assert done.returncode == 0, done
    assert f"{len(history.ops):,} operations" in done.stdout


def test_an_outcome_that_is_none_is_refused(store: Path) -> None:
    done = hearsay_here("log", "latest", "--outcome", "maybe", "--store", store)
    assert done.returncode == ExitCode.BAD_INPUT
    assert done.stderr.startswith("hearsay: --outcome: 'maybe' is not one of ok, failed, unknown")


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("log latest --key nope", "--key: there is no 'nope', only k0, k1"),
        ("log latest --process 999", "--process: there is no '999', only 0, 1, 2"),
        ("log latest --f raed", "; did you mean read?"),
        (
            "log latest --only operations --from 9 --until 3",
            "--from: 9 s is later than --until, 3 s",
        ),
        ("log latest --from 9 --until 3", "--from: 9 s is later than --until, 3 s"),
        ("log latest --who n9", "--who: there is no 'n9', only n0, n1, n2, p0"),
        ("runs --workload regster", "; did you mean register?"),
        ("runs --fault kil --prune", "; did you mean kill?"),
        ("runs --bug stale-red", "; did you mean stale-read?"),
        ("runs --campaign nightly", "--campaign: there is no 'nightly', only simulate/"),
    ],
)
def test_a_mistyped_filter_is_refused(store: Path, typed: str, message: str) -> None:
    done = hearsay_here(*typed.split(), "--store", store)
    assert done.returncode == ExitCode.BAD_INPUT
    assert message in done.stderr


@pytest.mark.parametrize("typed", ["check --model queue", "check -v", "log", "report", "export"])
def test_a_missing_file_is_not_taken_for_a_run(typed: str, tmp_path: Path) -> None:
    done = hearsay_here(*typed.split(), "nope.edn", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (2, "hearsay: nope.edn: no such file\n")


def test_all_sources_are_merged_by_time(run: RunDirectory, history: History) -> None:
    log = read_run_log(run)
    assert [line.at for line in log] == sorted(line.at for line in log)
    assert {line.source for line in log} == set(SOURCES) - {"log", "messages"}, (
        "a simulation stores neither"
    )
    ended = sum(op.completed != FOREVER for op in history.ops)
    message = sum(line.source == "operations" for line in log)
    assert len(history.ops) + ended <= message <= 2 * len(history.ops)
    faults = [e for e in read_journal(run.journal).events if isinstance(e, FaultBegan)]
    begun = [line for line in log if line.source == "faults" and "begins" in line.text]
    assert [line.at for line in begun] == [fault.time for fault in faults]


@pytest.mark.parametrize(("caught_up", "word"), [(True, "caught up"), (False, "not caught up")])
def test_the_log_says_whether_the_nodes_caught_up(
    run: RunDirectory, tmp_path: Path, caught_up: bool, word: str
) -> None:
    copy = RunDirectory(tmp_path)
    copy.record.write_bytes(run.record.read_bytes())
    with JournalWriter(copy.journal) as journal:
        journal.write(LagChecked(time=Nanos(1), caught_up=caught_up, detail="so it is"))
    assert [line.text for line in read_run_log(copy)] == [f"{word}: so it is"]


def test_a_nodes_log_is_reported_on_the_clock_of_the_run(run: RunDirectory, tmp_path: Path) -> None:
    copy = tmp_path / "run"
    copy.mkdir()
    for path in (run.record, run.journal):
        (copy / path.name).write_bytes(path.read_bytes())
    for node, trace in run.complete_traces().items():
        (copy / "nodes" / node).mkdir(parents=True)
        (copy / "nodes" / node / "trace.jsonl").write_bytes(trace.read_bytes())
    origin = run.read_record().clock_origin_ns
    line = {"time": 1.5, "at": origin + 2_500_000_000, "level": "info", "message": "hello", "x": 1}
    text = f"{json.dumps(line)}\nTraceback: a program's own words\n"
    (copy / "nodes" / "n1" / "server.log").write_text(text, encoding="utf-8")
    log = read_run_log(RunDirectory(copy))
    message, untimed = (line for line in log if line.source == "log")
    assert (message.at, message.who, message.text) == (2_500_000_000, "n1", "info: hello (x=1)")
    assert (untimed.at, untimed.text) == (FOREVER, "Traceback: a program's own words")


def test_the_lines_of_any_log_can_be_selected(run: RunDirectory, tmp_path: Path) -> None:
    copy = RunDirectory(tmp_path)
    for path in (run.record, run.journal):
        (tmp_path / path.name).write_bytes(path.read_bytes())
    for node in ("n0", "n1"):
        (copy.nodes / node).mkdir(parents=True)
        (copy.nodes / node / "server.log").write_text(f"[red]one\ntwo\nlast of {node}\n")
    copy.observations.write_text('["log",1000000000,"n0",9]\n["log",2000000000,"n0",13]\n["lo')

    def listed(options: str) -> list[tuple[int | None, str]]:
        done = hearsay_here("log", tmp_path, "--only", "log", "--json", *options.split())
        return [(line["at"], line["text"]) for line in map(json.loads, done.stdout.splitlines())]

    assert listed("--who n0") == [(10**9, "[red]one"), (2 * 10**9, "two"), (None, "last of n0")]
    assert listed("--from 1.5") == [(2 * 10**9, "two")]
    assert listed("--who n1") == [(None, "[red]one"), (None, "two"), (None, "last of n1")]
    message = hearsay_here("log", tmp_path, "--only", "log", "--until", "1.5").stdout
    assert "[red]one" in message
    assert "4 log lines without a time" in message


def test_the_node_of_a_call_is_listed_exported_and_read_back(tmp_path: Path) -> None:
    file = tmp_path / "history.edn"
    file.write_text(
        """{:type :invoke :process 0 :f :write :value 1 :node "alpha"}
        {:type :ok :process 0 :f :write :value 1}
        {:type :invoke :process 1 :f :write :value 2}
        {:type :info :process 1 :f :write :value 2 :node :beta}"""
    )
    for to in ("perfetto", "csv", "edn"):
        hearsay_here("export", file, "--to", to, "--out", tmp_path / f"out.{to}")
        assert all(node in (tmp_path / f"out.{to}").read_text() for node in ("alpha", "beta")), to
    message = hearsay_here("log", tmp_path / "out.edn", "--node", "beta").stdout
    assert "beta" in message
    assert "alpha" not in message


def test_the_surroundings_of_an_operation_are_shown_and_it_is_among_them(
    store: Path, history: History
) -> None:
    number = next(
        op.index for op in history.ops if isinstance(op.call, Write) and isinstance(op.outcome, Ok)
    )
    options = ("latest", "--around", str(number), "--within", "500ms", "--store", store)
    done = hearsay_here("log", *options, "--json")
    assert done.returncode == 0, done
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    own = [line["at"] for line in lines if line["op"] == number]
    assert len(own) == 2
    assert min(line["at"] for line in lines) >= own[0] - 500_000_000
    assert max(line["at"] for line in lines) <= own[1] + 500_000_000
    assert {line["source"] for line in lines} >= {"operations", "trace"}
    only = hearsay_here("log", *options, "--json", "--only", "trace", "--who", "n1")
    assert {json.loads(line)["who"] for line in only.stdout.splitlines()} == {"n1"}


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--around", "999999"), "--around: the run has no operation 999999"),
        (("--around", "0x"), "--around: '0x' is neither the number of an operation nor 'failure'"),
        (("--around", "failure"), "--around: this run has no known failure"),
        (("--around", "1", "--from", "2"), "--around: cannot be combined with --from"),
        (("--around", "1", "--within", "5"), "--within: 5 needs a unit: write 5ms or 5s"),
        (("--only", "trace", "--key", "k1"), "--only trace: with --key, only operations are shown"),
        (("--only", "gossip"), "--only: 'gossip' is not one of operations"),
        (
            ("--around", "1", "--within", "-1"),
            "--within: -1 is negative, but a duration cannot be",
        ),
    ],
)
def test_senseless_arguments_are_refused(
    store: Path, options: tuple[str, ...], message: str
) -> None:
    done = hearsay_here("log", "latest", "--store", store, *options)
    assert done.returncode == ExitCode.BAD_INPUT
    assert done.stderr.startswith(f"hearsay: {message}")


@pytest.fixture
def opened(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Collect the addresses that a browser is given."""
    addresses: list[str] = []
    monkeypatch.setattr(webbrowser, "open", addresses.append)
    return addresses


@pytest.mark.deep
def test_report_of_a_run_is_built_anew(store: Path, run: RunDirectory, opened: list[str]) -> None:
    run.report.write_text(run.report.read_text() + "doctored")
    assert f"report  {run.report}" in hearsay_here("report", "--store", store).stdout
    assert "<html" in run.report.read_text()
    assert "doctored" not in run.report.read_text()
    assert opened == [run.report.resolve().as_uri()]


def test_report_of_a_file_is_built_anew(tmp_path: Path, opened: list[str]) -> None:
    file, page = tmp_path / "h.txt", tmp_path / "h.txt.report.html"
    file.write_text("0: write x 1 [0, 1]\n0: read x -> 2 [2, 3]\n")
    hearsay_here("check", file, "--report")
    page.write_text(page.read_text().replace("INVALID", "VALID"))
    assert hearsay_here("report", file).returncode == 0
    assert "<title>INVALID" in page.read_text()
    assert opened == [page.as_uri()]


def test_a_page_that_cannot_be_replaced_is_not_opened(tmp_path: Path, opened: list[str]) -> None:
    (file := tmp_path / "h.txt").write_text("0: write x 1 [0, 1]\n0: read x -> 2 [2, 3]\n")
    (tmp_path / "h.txt.report.html").mkdir()
    assert hearsay_here("report", file).returncode != 0
    assert opened == []


def test_explanation_of_a_run_has_its_statistics_and_faults_below_the_verdict(store: Path) -> None:
    message = hearsay_here("check", "-v", "--store", store).stdout
    assert message.startswith("Valid: ")
    assert message.index("p99 ms") < message.index("what it did")
    shown = json.loads(hearsay_here("check", "-v", "--json", "--store", store).stdout)
    assert all(shown[field] for field in ("command", "operations", "faults", "checkers"))
