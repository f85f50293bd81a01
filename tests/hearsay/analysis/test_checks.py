"""A journal carries what its checks need, so that it alone gets the verdict of its run."""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar

import pytest
from msgspec.structs import replace

import hearsay
from hearsay.analysis.workload_state import state_of, state_to_record, with_recorded_state
from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND, Nanos
from hearsay.checker.interface.function_checker import CheckerFunction
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive
from hearsay.histories.calls.call import Call, Read, Write
from hearsay.histories.cluster.event import Event, JournalHeader, WorkloadState
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter
from hearsay.report.result import Result
from hearsay.workloads import catalogue
from hearsay.workloads.base import Workload
from tests.hearsay.driver.fake_store import REFUSES, SERVES, FakeStore


def checked(
    folder: Path, events: list[Event], header: dict[str, object], **options: object
) -> Result:
    first, *rest = events
    assert isinstance(first, JournalHeader)
    path = folder / f"{len(list(folder.iterdir()))}.jsonl"
    with JournalWriter(path, replace(first, **header)) as journal:
        journal.write(*rest)
    return hearsay.check(path, **options)  # type: ignore[arg-type]


@pytest.mark.parametrize("model", [None, "cas-register"])
def test_a_stall_counts_in_the_journal_alone_whatever_checks_its_answers(
    tmp_path: Path, model: str | None
) -> None:
    store = FakeStore(
        lambda request: REFUSES if SECOND < request.now < 3 * SECOND else SERVES, has_fault=False
    )
    for limit_s, word in ((1, "invalid"), (3, "valid")):
        header: dict[str, object] = {"live_nodes": 3, "stall_max_s": limit_s}
        assert checked(tmp_path, store.journal(), header, model=model).word == word


def test_the_header_says_what_must_happen_and_which_checks_need_other_files(tmp_path: Path) -> None:
    events = FakeStore(lambda _: SERVES).journal()
    assert not checked(tmp_path, events, {}).warnings
    (warning,) = checked(tmp_path, events, {"file_checks": ("raft", "audits")}).warnings
    assert "skipped" in warning
    assert "raft, audits" in warning
    verdict = checked(tmp_path, events, {"must_upgrade": True}).overall
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.NO_EFFECT


class Rows(Workload):
    """Its checker finds a fault if, and only if, it knows that the workload has made calls."""

    rows: int = 60
    written = 0

    def __init__(self) -> None:
        self.bound = (self.has_written,)

    @property
    def checkers(self) -> tuple[CheckerFunction, ...]:
        return self.bound

    def calls(self, rng: random.Random) -> Iterator[Call]:
        del rng
        for number in range(self.rows):
            self.written += 1
            yield from (Write("k", number), Read("k"))

    def count(self) -> int:
        return self.written

    def has_written(self, history: History) -> Iterator[Anomaly]:
        if self.count():
            yield Anomaly("written", "it has written", ops=history.ops[:1])


def state_after_calls(workload: Workload) -> WorkloadState:
    before = state_of(workload)
    list(workload.calls(random.Random(1)))
    return WorkloadState(time=Nanos(100 * SECOND), values=state_to_record(workload, before))


@pytest.mark.parametrize("options", [{}, {"rows": 60}])
def test_a_checker_gets_the_state_that_its_workload_had(
    tmp_path: Path, options: dict[str, int]
) -> None:
    events = FakeStore(lambda _: SERVES, Rows()).journal()
    state = state_after_calls(catalogue.workload(Rows(), options))
    assert state.values == {"written": "60"}
    fresh = Rows()
    result = checked(tmp_path, [*events, state], {"options": options}, workload=fresh)
    assert [anomaly.kind for anomaly in result.anomalies] == ["written"]
    assert not fresh.written


def test_a_second_run_of_one_object_records_its_state_too() -> None:
    class Resets(Rows):
        def calls(self, rng: random.Random) -> Iterator[Call]:
            self.written = 0
            return super().calls(rng)

    workload = Resets()
    assert state_after_calls(workload) == state_after_calls(workload)


class NoLiteral(Rows):
    def __init__(self) -> None:
        super().__init__()
        self.sent = defaultdict[str, int](int)

    def calls(self, rng: random.Random) -> Iterator[Call]:
        self.sent["k"] += 1
        return super().calls(rng)

    def count(self) -> int:
        return self.sent["k"]


def test_a_check_is_refused_if_its_state_cannot_be_restored() -> None:
    state = state_after_calls(used := NoLiteral())
    assert with_recorded_state(used, [state]) is used
    with pytest.raises(BadInput, match=r"has changed self\.sent .* checker_state"):
        with_recorded_state(NoLiteral(), [state])


def test_only_the_declared_state_is_needed() -> None:
    class Declares(NoLiteral):
        checker_state = ("written",)

    assert state_after_calls(Declares()).values == {"written": "60"}
    assert vars(with_recorded_state(Declares(), [state_after_calls(NoLiteral())]))["written"] == 60


def test_state_in_the_class_is_noticed_but_cannot_be_restored() -> None:
    class Shared(Rows):
        sent: ClassVar[list[int]] = []

    before = state_of(workload := Shared())
    workload.sent.append(7)
    state = WorkloadState(time=Nanos(0), values=state_to_record(workload, before))
    assert with_recorded_state(workload, [state]) is workload
    Shared.sent.clear()
    with pytest.raises(BadInput, match=r"self\.sent .* not in its class"):
        with_recorded_state(Shared(), [state])
