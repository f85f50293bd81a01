"""The stack traces in the nodes' logs are mentioned once, and only if the run is not valid."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.analysis.diagnosis.logged_errors import stack_trace_warnings
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Observations, Valid
from hearsay.histories.cluster.stack_traces import stack_traces
from hearsay.store.store import RunDirectory

PYTHON = """Traceback (most recent call last):
  File "/app/store.py", line 31, in handle
    return json.loads(line)
  File "/usr/lib/python3.11/json/__init__.py", line 346, in loads
    return _default_decoder.decode(s)
KeyError: 'x'"""
JAVA = """java.lang.IllegalStateException: closed
\tat java.base/java.util.Objects.check(Objects.java:9)
\tat org.example.Log.append(Log.java:88)
Caused by: java.io.IOException: full
\tat org.example.Disk.write(Disk.java:7)"""
GO = """panic: runtime error: index out of range [3]

goroutine 7 [running]:
runtime.panicIndex()
\t/usr/local/go/src/runtime/panic.go:114 +0x7f
main.apply(0x3)
\t/app/raft.go:52 +0x1d"""
NODE = """TypeError: x is not a function
    at handle (/app/server.js:12:5)
    at process.tick (node:internal/process/task_queues:95:5)"""
RUST = "thread 'main' panicked at src/log.rs:4:9:\nbad index\nnote: run with `RUST_BACKTRACE=1`"
ERLANG = "** exception error: bad argument\n     in function  kv:put/2 (kv.erl, line 14)"
CPP = "terminate called after throwing an instance of 'std::out_of_range'\n  what():  at"


@pytest.mark.parametrize(
    ("log", "error", "location"),
    [
        (PYTHON, "KeyError: 'x'", "store.py:31"),
        (json.dumps({"msg": "failed", "exc_info": PYTHON}), "KeyError: 'x'", "store.py:31"),
        (PYTHON.replace("\nKey", "\nINFO: serving\nKey"), "KeyError: 'x'", "store.py:31"),
        (JAVA, "java.lang.IllegalStateException: closed", "Log.java:88"),
        (GO, "panic: runtime error: index out of range [3]", "raft.go:52"),
        (NODE, "TypeError: x is not a function", "server.js:12"),
        (RUST, "thread 'main' panicked at src/log.rs:4:9: bad index", "log.rs:4"),
        (ERLANG, "** exception error: bad argument", "kv.erl:14"),
        (CPP, "terminate called after throwing an instance of 'std::out_of_range' what(): at", ""),
    ],
)
def test_the_traces_of_common_runtimes_are_found(log: str, error: str, location: str) -> None:
    assert list(stack_traces(f"started\n{log}\nserving".splitlines())) == [(2, error, location)]


def test_ordinary_errors_are_no_stack_traces() -> None:
    log = ["Error: connection refused", "  at 12:00 it tries again", '{"level": "error"}', "panic?"]
    assert not list(stack_traces(log))


def test_an_error_is_mentioned_once_unless_the_run_is_valid_or_quotes_it(tmp_path: Path) -> None:
    run = RunDirectory(tmp_path)
    for node in ("n0", "n1"):
        (run.nodes / node).mkdir(parents=True)
        (run.nodes / node / "server.log").write_text(f"started\n{PYTHON}\n")
    for verdict in (Invalid((Anomaly("stall", ""),)), Inconclusive(Cause.FEW_ANSWERS, "")):
        assert list(stack_trace_warnings(run, verdict)) == [
            "n0 logged a stack trace: KeyError: 'x', raised at store.py:31"
            " (see line 2 of nodes/n0/server.log; the logs have it twice)"
        ]
    death = Anomaly("unexpected death", "", details=tuple(PYTHON.splitlines()))
    assert not list(stack_trace_warnings(run, Invalid((death,))))
    assert not list(stack_trace_warnings(run, Valid(Observations(used=1, what="reads"))))


@pytest.mark.parametrize(
    ("count", "rest"), [(3, []), (4, ["the nodes' logs have stack traces of 1 more error"])]
)
def test_three_errors_are_quoted_and_the_others_counted(
    tmp_path: Path, count: int, rest: list[str]
) -> None:
    run = RunDirectory(tmp_path)
    (run.nodes / "n0").mkdir(parents=True)
    traces = (NODE.replace("Type", name) for name in ("Type", "Range", "Eval", "Syntax")[:count])
    (run.nodes / "n0" / "server.log").write_text("\n".join(traces))
    first, _, _, *others = stack_trace_warnings(run, Inconclusive("no answers"))
    assert others == rest
    assert first == (
        "n0 logged a stack trace: TypeError: x is not a function, raised at server.js:12"
        " (see line 1 of nodes/n0/server.log)"
    )
