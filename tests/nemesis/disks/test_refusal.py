"""Damaged files excuse a node that refuses them, and no other end; its log leads the verdict."""

from __future__ import annotations

import pytest

from hearsay import Logs
from hearsay.analysis.diagnosis.refusals import with_refusals
from hearsay.base.units import Nanos
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Note
from hearsay.nemesis.disks.refusal import is_refusal
from hearsay.store.verdict_file import describe_verdict
from hearsay.system_under_test.programs.processes.errors import ProcessFailed

LOGS = Logs(alarms=("panic",), damage_errors=("page header",))


@pytest.mark.parametrize(
    ("line", "status", "expected"),
    [
        ("cannot open the log", 1, True),
        ("panic: wal: crc mismatch", 2, True),
        ("panic: assertion failed: page header is 0", 2, True),
        ("panic: index out of range", 2, False),
        ("AssertionError: the log is corrupt", 1, False),
        ("store: log.c:12: load: Assertion `n > 0' failed.", "SIGABRT", False),
        ("bad page header", "SIGSEGV", False),
    ],
)
def test_only_an_orderly_end_is_a_refusal(line: str, status: int | str, expected: bool) -> None:
    assert is_refusal(LOGS, ProcessFailed("ended", ("starting", line), status)) == expected


def test_a_silent_success_is_no_refusal() -> None:
    assert not is_refusal(LOGS, ProcessFailed("ended", (), 0))
    assert is_refusal(LOGS, ProcessFailed("ended", (), 1))


@pytest.mark.parametrize(
    ("verdict", "expected"),
    [
        (Invalid((Anomaly("stuck", "n1 hangs", at=9),)), "n1 hangs | n0 refused"),
        (Invalid((Anomaly("stuck", "n1 hangs", at=1),)), "n1 hangs | "),
        (
            Inconclusive(Cause.NOT_SERVING, "no reads"),
            "not serving: n0 refused. After that: no reads",
        ),
    ],
)
def test_a_refusal_explains_the_verdicts_that_follow(verdict: Verdict, expected: str) -> None:
    notes = Note(time=Nanos(5), text="n0 refused", topic="refusal"), Note(time=Nanos(6), text="x")
    explained = with_refusals({"it": verdict}, notes)["it"]
    causes = (
        [explained.diagnosis_of(anomaly).description for anomaly in explained.anomalies]
        if isinstance(explained, Invalid)
        else []
    )
    assert " | ".join((describe_verdict(explained), *causes)) == expected
