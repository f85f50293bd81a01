"""A run's metrics are shown wherever its verdict is, and limits on them can fail it."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import BadInput, History, Metric, Workload
from hearsay.analysis.metrics import metrics_of
from hearsay.base.units import Nanos
from hearsay.checker.metrics.metrics import (
    ALL_MSGS_PER_OP,
    AVAILABILITY,
    MSGS_PER_OP,
    MetricLimit,
    check_limits,
)
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Indeterminate, Ok, Read, Write
from hearsay.histories.cluster.event import Completed, Invoked, JournalHeader
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.journal.messages import MessageCounts, MessageWriter
from hearsay.histories.op import ProcessId
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.report.text import metric_lines
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from hearsay.workloads.options import Setting
from tests.commands import hearsay_here

LINE = "metrics msgs-per-op 0.75, all-msgs-per-op 1.25, availability 0.75"
WRITE_AND_READ = [
    {"process": 0, "type": "invoke", "f": "write", "value": 1},
    {"process": 0, "type": "ok", "f": "write", "value": 1},
    {"process": 0, "type": "invoke", "f": "read", "value": None},
    {"process": 0, "type": "ok", "f": "read", "value": 1},
]


def stored(folder: Path, limit: Setting | None = None) -> RunDirectory:
    """Store a run of four operations and five messages, three of them between servers."""
    settings = {} if limit is None else {"msgs-per-op-max": limit}
    options = RunOptions(seed=1, system="mine.py", workload_options=settings, faults=())
    run = RunStore(folder / "runs").create(new_record(options, "hearsay run", (), 0))
    with JournalWriter(
        run.journal, JournalHeader(workload="register", options=options.workload_options)
    ) as journal:
        calls: list[tuple[Any, Any]] = [
            (Write("x", 1), Ok()),
            *[(Read("x"), Ok(1))] * 2,
            (Read("x"), Indeterminate("?")),
        ]
        for op, (call, outcome) in enumerate(calls):
            which: dict[str, Any] = {"op": op, "process": ProcessId(op)}
            journal.write(Invoked(time=Nanos(2 * op), call=call, **which))
            journal.write(Completed(time=Nanos(2 * op + 1), outcome=outcome, **which))
    with MessageWriter(run.messages) as messages:
        for at, link in enumerate(("c1 n0", "n0 n1", "n0 lin-kv", "lin-kv n0", "n0 c1")):
            source, target = link.split()
            arrived = None if target == "n1" else at + 1
            body = f"<b>message {at}".encode()
            messages.write(
                sent_ns=at, arrived_ns=arrived, source=source, target=target, kind="t", body=body
            )
    return run


def output(folder: Path, *arguments: str | Path) -> str:
    return hearsay_here(*arguments, cwd=folder).stdout


def test_metrics_are_the_same_wherever_they_are_shown(tmp_path: Path) -> None:
    run = stored(tmp_path)
    assert LINE in output(tmp_path, "check", run.path).splitlines()
    assert LINE in output(tmp_path, "check", run.journal).splitlines()
    assert LINE in output(tmp_path, "check", run.path, "-v").splitlines()
    shown = [output(tmp_path, "check", run.path, "--json", *more) for more in ((), ("-v",))]
    for text in (*shown, run.verdict.read_text()):
        assert json.loads(text)["metrics"]["all-msgs-per-op"]["value"] == 1.25
    assert "<dt>msgs-per-op</dt><dd>0.75</dd>" in run.report.read_text()
    assert hearsay.check(run.path).metrics["msgs-per-op"] == Metric("msgs-per-op", 0.75)


def test_run_without_messages_shows_no_metrics(tmp_path: Path) -> None:
    run = stored(tmp_path)
    run.messages.unlink()
    assert "msgs-per-op" not in output(tmp_path, "check", run.path)
    assert "metrics" not in json.loads(run.verdict.read_text())


def test_recorded_messages_are_exported_and_drawn(tmp_path: Path) -> None:
    run = stored(tmp_path)
    exported = output(tmp_path, "export", run.path, "--to", "shiviz", "--out", "-")
    assert "from lin-kv: <b>message 3" in exported
    assert "to n1: <b>message 1" in exported
    assert "from n0: <b>message 1" not in exported
    output(tmp_path, "check", run.path)
    assert 'id="messages"' in run.report.read_text()
    assert "<b>message" not in run.report.read_text()


@pytest.mark.parametrize(("limit", "word"), [(1, "valid"), ("0.75", "valid"), (0, "invalid")])
def test_limit_is_on_the_messages_between_servers(
    tmp_path: Path, limit: Setting, word: str
) -> None:
    verdict = hearsay.check(stored(tmp_path, limit).path, report=False).verdicts["limits"]
    assert type(verdict).__name__.lower() == word


@pytest.mark.parametrize(("of_run", "given", "word"), [(1, 0, "invalid"), (0, 1, "valid")])
def test_limit_given_to_a_check_replaces_that_of_the_run(
    tmp_path: Path, of_run: Setting, given: Setting, word: str
) -> None:
    result = hearsay.check(stored(tmp_path, of_run).path, options={"msgs-per-op-max": given})
    assert type(result.verdicts["limits"]).__name__.lower() == word


def test_exceeded_limit_is_named_with_its_metric(tmp_path: Path) -> None:
    done = hearsay_here("check", stored(tmp_path, "0.5").path, cwd=tmp_path)
    assert done.returncode == 1
    assert "msgs-per-op is 0.75, above the limit of 0.5 (--option msgs-per-op-max)" in done.stdout


def test_limit_is_undecided_if_the_counts_were_never_written(tmp_path: Path) -> None:
    run = stored(tmp_path, 30)
    run.messages.write_bytes(run.messages.read_bytes()[:-9])
    result = hearsay.check(run.path, report=False)
    assert "msgs-per-op was not measured" in str(result.verdicts["limits"])
    assert result.word == "inconclusive"


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("run --option msgs-per-op-max=30", "does not record its messages"),
        ("simulate --option msgs-per-op-max=30", "does not record its messages"),
        ("run --workload register --option stable-latency-max=9", "unknown option"),
        ("run --option msgs-per-op-max=many", "not a number"),
        ("run --option msgs-per-op-max=nan", "not in the range"),
    ],
)
def test_limit_that_cannot_be_checked_is_refused_before_the_run(
    tmp_path: Path, command: str, message: str
) -> None:
    done = hearsay_here(*command.split(), cwd=tmp_path)
    assert (done.returncode, list(tmp_path.glob("runs/*/*"))) == (2, [])
    assert message in done.stderr


class Measured(Workload):
    model = "register"
    measures = {"size": "operations", "delay-max": "a delay"}

    def calls(self, rng: object) -> Iterable[Read]:
        del rng
        return ()

    def metrics(self, history: History) -> Iterable[Metric]:
        yield Metric("size", len(history.ops), "ops")


@pytest.mark.parametrize(
    ("options", "word"),
    [
        ({"size-max": 2}, "valid"),
        ({"size-max": 1.9}, "invalid"),
        ({"delay-max": 9}, "inconclusive"),
    ],
)
def test_users_workload_has_metrics_and_limits(options: dict[str, float], word: str) -> None:
    result = hearsay.check(WRITE_AND_READ, workload=Measured(), options=options)
    assert result.word == word
    assert "metrics size 2 ops" in str(result)


@pytest.mark.parametrize("given", [("size", 3), Metric("size", float("nan"))])
def test_users_workload_is_blamed_for_what_is_no_metric(given: Any) -> None:
    class Wrong(Measured):
        def metrics(self, history: History) -> Iterable[Metric]:
            return [given for _ in history.ops]

    history = hearsay.check(WRITE_AND_READ).history
    with pytest.raises(BadInput, match=r"Wrong\.metrics\(\) gave"):
        metrics_of(history, Wrong(), (), None)


def test_all_exceeded_limits_are_named_at_once_and_not_rounded_away() -> None:
    metrics = {"a": Metric("a", 30.0004), "b": Metric("b", 30), "c": Metric("c", 1200, "ms")}
    limits = [MetricLimit(option=f"{name}-max", metric=name, bound=30) for name in metrics]
    verdict = check_limits(limits, metrics, hearsay.check(WRITE_AND_READ).history)
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].explanation == (
        "a is 30.0004, above the limit of 30 (--option a-max);"
        " c is 1,200 ms, above the limit of 30 ms (--option c-max)"
    )


def test_lines_fit_80_columns_and_split_no_metric() -> None:
    metrics = {str(n): Metric(f"stable-latency-{n}", 1000 * n, "ms") for n in range(9)}
    lines = metric_lines(metrics)
    assert max(map(len, lines)) <= 80
    assert all(any(str(metric) in line for line in lines) for metric in metrics.values())


@pytest.mark.parametrize(
    ("limited", "counts", "values"),
    [
        ([MSGS_PER_OP], None, {}),
        ([MSGS_PER_OP, AVAILABILITY], None, {AVAILABILITY: 0.5}),
        (
            [],
            MessageCounts(between_servers=6, in_all=10),
            {MSGS_PER_OP: 3, ALL_MSGS_PER_OP: 5, AVAILABILITY: 0.5},
        ),
    ],
)
def test_availability_is_measured_if_it_is_limited_or_messages_were_counted(
    limited: list[str], counts: MessageCounts | None, values: dict[str, float]
) -> None:
    history = parse_history("0: write x 1 [1, 2]\n0: write x 2: failed [3, 4]")
    limits = [MetricLimit(option=name, metric=name, bound=1) for name in limited]
    metrics = metrics_of(history, None, limits, counts)
    assert {name: metric.value for name, metric in metrics.items()} == values
    assert metrics_of(History(()), None, limits, counts) == {}
