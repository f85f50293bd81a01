"""One symptom has one signature, and different symptoms have different ones."""

from __future__ import annotations

import json
import random
from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.linearizability.check import check
from hearsay.checker.liveness.liveness import check_liveness
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import SHOWN_MAX, Anomaly, Invalid, Observations, conclude
from hearsay.histories.cluster.event import Event, LogAlarm, NodeDied
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.notation_parser import parse_history
from tests.interferences import paused


def symptoms(model: str, *steps: str) -> set[str]:
    """Return the symptoms of calls that one process makes, and of "kill" or "pause" between."""
    lines, faults = [], []
    for number, step in enumerate(steps):
        began, ended = Nanos(2 * number + 1), Nanos(2 * number + 2)
        if step in ("kill", "pause"):
            faults.append(
                FaultWindow(
                    kind=step, nodes=("n0",), began=began, ended=ended, detail="", evidence=""
                )
            )
        else:
            lines.append(f"0: {step} [{began}, {ended}]")
    history = replace(parse_history("\n".join(lines)), faults=tuple(faults))
    found = signatures({"it": check(history, MODELS[model](None))})
    return {name.removeprefix("it: nonlinearizable: ") for name in found}


def buggy(bug: str, seed: int) -> list[str]:
    """Return the calls to twenty registers that have ``bug`` in one call of ten."""
    rng, calls = random.Random(seed), []
    values: dict[str, list[object]] = {f"k{number}": ["nil", "nil"] for number in range(20)}
    for number in range(1_000):
        key, shown = rng.choice(list(values)), bug if rng.random() < 0.1 else ""
        if rng.random() < 0.5:
            calls.append(f"write {key} {number}")
            values[key] += [] if shown == "lost-write" else [number]
        else:
            wrong = {"stale-read": values[key][-2], "value-from-nowhere": -number - 1}
            calls.append(f"read {key} -> {wrong.get(shown, values[key][-1])}")
    return calls


@pytest.mark.parametrize("bug", ["stale-read", "lost-write", "value-from-nowhere"])
def test_a_bug_of_registers_has_one_signature_with_any_seed(bug: str) -> None:
    assert [symptoms("cas-register", *buggy(bug, seed)) for seed in range(3)] == [{bug}] * 3


@pytest.mark.parametrize(("fault", "symptom"), [("pause", "stale-read"), ("kill", "lost-write")])
def test_a_single_miss_is_a_loss_only_if_a_node_went_down(fault: str, symptom: str) -> None:
    assert symptoms("cas-register", "write x 1", fault, "read x -> nil") == {symptom}


@pytest.mark.parametrize("is_back", [False, True])
@pytest.mark.parametrize(
    ("model", "write", "nothing", "something"),
    [("cas-register", "write", "nil", "1"), ("set", "add", "[]", "[1]")],
)
def test_stale_reads_do_not_hide_what_a_crash_lost(
    model: str, write: str, nothing: str, something: str, *, is_back: bool
) -> None:
    stale = (f"{write} x 1", f"read x -> {nothing}", f"read x -> {something}")
    crash = (f"{write} y 1", f"{write} z 1", "kill", f"read y -> {nothing}", f"read z -> {nothing}")
    found = symptoms(model, *stale, *crash, *[f"read z -> {something}"] * is_back)
    assert found == ({"stale-read"} if is_back else {"stale-read", "lost-write"})


@pytest.mark.parametrize(("then", "symptom"), [("write x 2", "lost-write"), ("", "stale-read")])
def test_values_that_are_written_again_do_not_pass_for_seen_again(then: str, symptom: str) -> None:
    steps = ("write x 2", "write x 1", "write x 2", "kill", "read x -> nil", then, "read x -> 2")
    assert symptoms("cas-register", *filter(None, steps)) == {symptom}


def test_the_first_flaw_of_a_key_does_not_hide_a_value_from_nowhere() -> None:
    calls = (*buggy("stale-read", 0), "read k19 -> -1")
    assert symptoms("cas-register", *calls) == {"stale-read", "value-from-nowhere"}


@pytest.mark.parametrize(
    ("last", "found"),
    [
        ("[1]", {"lost-write"}),
        ("[1, 2]", {"stale-read"}),
        ("[1, 9]", {"lost-write", "value-from-nowhere"}),
    ],
)
def test_a_missing_element_is_lost_unless_it_comes_back(last: str, found: set[str]) -> None:
    assert symptoms("set", "add s 1", "add s 2", "read s -> [1]", f"read s -> {last}") == found


@pytest.mark.parametrize(("last", "also"), [("[1, 3]", {"lost-write"}), ("[1]", set())])
def test_stale_reads_do_not_hide_an_element_that_is_gone(last: str, also: set[str]) -> None:
    stale = ("add s 1", "read s -> []", "add s 2", "add s 3")
    assert symptoms("set", *stale, *[f"read s -> {last}"] * 3) == {"stale-read", *also}


def test_many_anomalies_of_one_symptom_do_not_crowd_out_another() -> None:
    found = [Anomaly("a", "wrong", symptom=name) for name in ["x"] * (SHOWN_MAX + 1) + ["y"]]
    verdict = conclude(found, Observations(used=1, what="reads"))
    assert signatures({"it": verdict}) == ("it: a: x", "it: a: y")


EXITS, SEGV = 1, "SIGSEGV"


@pytest.mark.parametrize(
    ("status", "log", "symptom"),
    [
        (EXITS, "Traceback:\n  File x\nKeyError: 'k17'", "exit code 1: KeyError: '#'"),
        (EXITS, "served k1\n/tmp/run/n0/log is damaged\n", "exit code 1: # is damaged"),
        (EXITS, "  hello\n  no log", "exit code 1: no log"),
        (EXITS, "Dec 27 06:01:02.5 FATAL no term 7\nbye", "exit code 1: # FATAL no term #"),
        (
            EXITS,
            "Error: 0x1f\n    at f (a.js:1)\n\nNode.js v20",
            "exit code 1: Error: # (in f)",
        ),
        (
            EXITS,
            "thread 'main' panicked at a.rs:1:2:\nno quorum\nnote: x",
            "exit code 1: no quorum",
        ),
        (
            2,
            "panic: hole at 12\n\ngoroutine 7 [running]:\nmain.(*Log).get(0xc01)\n\t/a.go:3",
            "exit code 2: panic: hole at # (in main.(*Log).get)",
        ),
        (
            EXITS,
            "KeyError: 1\n\nDuring handling of the above exception, another exception occurred:\n"
            "\nTraceback (most recent call last):\n  File x\nValueError: bad",
            "exit code 1: ValueError: bad",
        ),
        (
            EXITS,
            "Unexpected exception, exiting\njava.lang.StackOverflowError\n\tat A.main(A.java:1)",
            "exit code 1: java.lang.StackOverflowError (in A.main)",
        ),
        (
            EXITS,
            'Traceback (most recent call last):\n  File "a.py", line 9, in <module>\n    load()\n'
            '  File "a.py", line 3, in load\n  File "/lib/python3.11/json.py", line 1, in decode\n'
            "ValueError: bad",
            "exit code 1: ValueError: bad (in load)",
        ),
        (
            2,
            "panic: no\ngo.uber.org/zap.(*Logger).Panic(0x1)\n\t/z.go:1\nx.io/raft.commit({0x2})",
            "exit code 2: panic: no (in raft.commit)",
        ),
        (
            101,
            "no quorum\nstack backtrace:\n  1: core::panicking::panic_fmt\n  2: db::Log::commit",
            "exit code 101: no quorum (in db::Log::commit)",
        ),
        (EXITS, "OSError: survived\nError: no log", "exit code 1: Error: no log"),
        (EXITS, "no log\nhearsay: a line of ours", "exit code 1: no log"),
        (EXITS, '{"msg": "cut sho', 'exit code 1: {"msg": "cut sho'),
        (
            EXITS,
            '{"level": "CRITICAL", "message": "no log"}' + "\nCancelledError" * 9,
            "exit code 1: no log",
        ),
        ("SIGABRT", "double free", "SIGABRT: double free"),
        (SEGV, "compacting", "SIGSEGV"),
        (None, "x", "did not start again: # was not ready"),
    ],
)
def test_a_crash_is_known_by_its_exit_status_and_fatal_line(
    status: int | str | None, log: str, symptom: str
) -> None:
    text = "did not start again: n1 was not ready" if status is None else "ended somehow"
    lines = tuple(log.splitlines())
    death = NodeDied(time=Nanos(1), node="n0", status=text, last_lines=lines, exit_status=status)
    assert signatures({"it": check_liveness([paused(2, 2), death], {})}) == (
        f"it: unexpected death: {symptom}",
    )


TRACEBACK = 'Traceback (most recent call last):\n  File "a.py", line 3, in load\nKeyError: 7'


@pytest.mark.parametrize(
    ("fatal", "message", "symptom"),
    [
        (
            {"level": "fatal", "ts": 1.5, "caller": "a.go:2", "msg": "no WAL", "error": "crc 17"},
            "no WAL: crc 17",
            "no WAL: crc #",
        ),
        ({"level": "panic", "msg": "hole\nat 12", "time": "Mon"}, "hole at 12", "hole at #"),
        (
            {
                "t": {"$date": "1"},
                "s": "F",
                "msg": "Aborting",
                "attr": {"error": {"errmsg": "EIO"}},
            },
            "Aborting: EIO",
            "Aborting: EIO",
        ),
        ({"level": 60, "msg": "no log", "err": {"message": "no log"}}, "no log", "no log"),
        ({"level": "ERROR", "fields": {"message": "it panics"}}, "it panics", "it panics"),
        (
            {"time": 1.5, "level": "error", "message": "stopping: 7", "traceback": TRACEBACK},
            "stopping: 7",
            "stopping: # (in load)",
        ),
        ({"fatal": [True]}, '{"fatal": [true]}', '{"fatal": [true]}'),
    ],
    ids=["zap", "logrus", "MongoDB", "pino", "tracing", "Python", "no message"],
)
def test_a_json_line_is_known_by_its_message(
    fatal: dict[str, object], message: str, symptom: str
) -> None:
    lines = (json.dumps(fatal), json.dumps({"level": "info", "msg": "bye", "assertions": 0}))
    death = NodeDied(time=Nanos(1), node="n0", status="ended", last_lines=lines, exit_status=1)
    alarm = LogAlarm(time=Nanos(1), node="n0", line=lines[0], pattern=".")
    journals: dict[str, list[Event]] = {"unexpected death": [alarm, death], "log alarm": [alarm]}
    for kind, events in journals.items():
        verdict = check_liveness(events, {})
        assert isinstance(verdict, Invalid)
        (anomaly,) = verdict.anomalies
        assert anomaly.kind == kind
        assert anomaly.explanation.endswith(f": {message}")
    assert signatures({"it": check_liveness([paused(2, 2), death], {})}) == (
        f"it: unexpected death: exit code 1: {symptom}",
    )


def test_a_log_alarm_is_known_by_its_line_without_numbers() -> None:
    lines = ("WARN n0 lags 20ms behind 10.0.0.1:80", "WARN n2 lags 3s behind 127.0.0.1:9", "WARN x")
    alarms = [LogAlarm(time=Nanos(1), node="n0", line=line, pattern="WARN") for line in lines]
    assert signatures({"it": check_liveness(alarms, {})}) == (
        "it: log alarm: WARN # lags # behind #",
        "it: log alarm: WARN x",
    )


def test_an_anomaly_does_not_hide_a_doubt_of_the_same_checker() -> None:
    alarm = LogAlarm(time=Nanos(1), node="n0", line="WARN", pattern="WARN")
    death = NodeDied(time=Nanos(2), node="n0", status="ended", last_lines=())
    verdict = check_liveness([alarm, paused(2, 2), death], {})
    assert isinstance(verdict, Invalid)
    assert verdict.undecided == check_liveness([paused(2, 2), death], {})
