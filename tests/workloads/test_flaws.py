"""Each workload collects the evidence of each flaw that its guarantee forbids.

The real driver, workloads and checks run in virtual time.  docs/workloads.md shows the table.
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from itertools import count, islice, product
from pathlib import Path
from typing import Any, Final

import pytest

from hearsay.base.units import MS, SECOND
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, combine
from hearsay.histories.calls.call import Call, Indeterminate, Outcome, Read, Write
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.store.verdict_file import describe_verdict
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import WORKLOADS
from tests.checker.linearizability.explanation.test_small_proofs import is_unanswered_read
from tests.golden_files import GoldenFiles
from tests.hearsay.driver.fake_store import HEALED_AT, Request
from tests.tiers import covering_sample, full_after
from tests.workloads.flawed_stores import (
    CRASH_AT,
    FLAWS,
    RESTART_AT,
    Garbles,
    Lags,
    LosesLastWrite,
    Store,
    only_reads,
)

PAGE: Final = Path(__file__).parents[2] / "docs" / "workloads.md"


def cells(workloads: str, flaws: str) -> set[tuple[str, str]]:
    return set(product(workloads.split(), flaws.split(", ")))


def all_but(workloads: str) -> str:
    return " ".join(WORKLOADS.keys() - workloads.split())


IMPOSSIBLE: Final = {
    "No call makes several writes.": cells(
        all_but("multi-register log watch append wr mini bank"), "torn"
    ),
    "A second application of any of its writes changes nothing.": cells(
        "read-modify-write versioned-kv set set-full broadcast causal-reverse sequential long-fork"
        " phantom",
        "twice",
    ),
    "Nothing is deleted, unless the workload has the option `deletes-percent` and you set it.": (
        cells(all_but("queue total-queue lock"), "deleted")
    ),
    "Every call is a write, so none is answered by a replica or before a write is durable.": (
        cells("queue total-queue lock unique-ids echo", "seen, empty replica, stale replica")
        | cells("insert", "seen")
    ),
}
"""The cells in which the flaw has no effect on the workload's calls, by the reason."""

ALLOWED: Final = {
    "Values or amounts recur, so another call of unknown outcome may explain the answer.": (
        cells("cas-register", "seen")
        | cells("counter monotonic", "refused")
        | cells("bank", "twice, refused")
    ),
    "A lock may stay held if a call on it got no answer, as many do in a crash.": cells(
        "lock", "last write, twice, deleted, refused, garbage"
    ),
    "Identifiers may have any values and any gaps.": cells("unique-ids", "twice, refused, garbage"),
    "Of two writes whose clients did not know of each other, either may win.": cells(
        "causal", "last write, twice, seen"
    ),
    "Blind writes that overlap in time may take effect in either order.": cells("wr", "twice"),
    "A snapshot does not say which transfers of unknown outcome it contains.": cells(
        "bank", "seen"
    ),
    "An echo promises nothing about what is stored.": cells(
        "echo", "last write, last second, everything, twice, refused, garbage"
    ),
}
"""The cells in which the workload's guarantee allows the flaw, at least at times, by the reason."""

REASONS: Final = IMPOSSIBLE | ALLOWED
CAUGHT: Final = [
    cell
    for cell in product(WORKLOADS, FLAWS)
    if not any(cell in cells for cells in REASONS.values())
]


def catches(
    kind: type[Store], workload: str | Workload, runs: int, **options: Any
) -> Iterator[bool]:
    """Yield whether the verdict is invalid, for the first ``runs`` in which the flaw does harm."""
    stores = (kind(workload, seed, **options) for seed in range(1, 100))
    for store in islice(
        (store for store in stores if store.fake.journal() and store.is_harmed), runs
    ):
        yield isinstance(combine(store.fake.verdicts().values()), Invalid)


@pytest.mark.parametrize(("workload", "flaw"), covering_sample(CAUGHT))
def test_a_flaw_is_caught_with_nine_of_ten_seeds(workload: str, flaw: str) -> None:
    assert sum(catches(FLAWS[flaw], workload, 10)) >= 9


@pytest.mark.parametrize(("workload", "flaw"), covering_sample(CAUGHT))
def test_no_proof_has_an_unanswered_read_even_without_time_to_shrink(
    workload: str, flaw: str
) -> None:
    fake = FLAWS[flaw](workload, seed=1).fake
    history = pair_events(fake.journal())
    for verdict in fake.verdicts().values():
        for anomaly in verdict.anomalies if isinstance(verdict, Invalid) else ():
            assert not any(is_unanswered_read(history.op(index)) for index in anomaly.evidence), (
                anomaly
            )


@pytest.mark.full
@pytest.mark.parametrize(("workload", "flaw"), sorted(set().union(*IMPOSSIBLE.values())))
def test_a_flaw_that_is_called_impossible_does_no_harm(workload: str, flaw: str) -> None:
    store = FLAWS[flaw](workload, seed=1)
    assert store.fake.result(None) == "valid"
    assert not store.is_harmed


@pytest.mark.deep
@pytest.mark.parametrize(
    ("workload", "flaw", "options"),
    full_after(
        3,
        [
            ("register", "last write", {"workload_options": {"reads-percent": 5}}),
            ("register", "deleted", {"workload_options": {"deletes-percent": 20}}),
            ("multi-register", "torn", {}),
            ("append", "torn", {"consistency_model": "serializable"}),
            ("mini", "last write", {"consistency_model": "read-committed"}),
            ("long-fork", "seen", {}),
            ("set", "seen", {"workload_options": {"consistency": "eventual"}}),
            ("total-queue", "last write", {}),
            ("lock", "everything", {}),
            ("log", "stale replica", {}),
            ("kafka", "empty replica", {}),
            ("watch", "torn", {}),
            ("bank", "stale replica", {}),
        ],
    ),
)
def test_each_kind_of_evidence_is_collected(
    workload: str, flaw: str, options: dict[str, Any]
) -> None:
    assert sum(catches(FLAWS[flaw], workload, 2, **options)) == 2


@pytest.mark.full
@pytest.mark.parametrize("workload", WORKLOADS)
def test_a_correct_store_is_valid(workload: str) -> None:
    assert {Store(workload, seed).fake.result(None) for seed in range(10)} == {"valid"}


_EVENTUAL: Final = {"consistency": "eventual"}
MAY_LAG: Final[list[tuple[str, dict[str, Any]]]] = [
    *((name, {}) for name in ("broadcast", "log", "kafka", "watch", "bank", "insert")),
    *((name, {}) for name in ("long-fork", "sequential", "causal-reverse")),
    *(
        (name, {"consistency_model": "serializable"})
        for name in ("append", "wr", "mini", "phantom")
    ),
    *((name, {"workload_options": _EVENTUAL}) for name in ("set", "set-full")),
    ("counter", {"workload_options": {**_EVENTUAL, "decrements-percent": 50}}),
    ("wr", {"consistency_model": "read-committed"}),
]


LAGS: Final = [
    (workload, options, lag_ns, lagging)
    for lag_ns in (300 * MS, 20 * MS, 2 * SECOND, 8 * SECOND)
    for lagging in ((0, 1, 2), (1,))
    for workload, options in MAY_LAG
]


@pytest.mark.deep
@pytest.mark.parametrize(
    ("workload", "options", "lag_ns", "lagging"), [*LAGS[:5], *covering_sample(LAGS[5:])]
)
def test_reads_may_lag_where_the_guarantee_allows_it(
    workload: str, options: dict[str, Any], lag_ns: int, lagging: tuple[int, ...]
) -> None:
    store = Lags(workload, seed=lag_ns, **options)
    store.lag_ns, store.lagging = lag_ns, lagging
    assert store.fake.result(None) == "valid"


class GarblesLate(Garbles):
    """It garbles each value that is written after the main phase, and no other."""

    recovered_data = Store.recovered_data

    def serve(self, request: Request) -> Outcome | None:
        outcome = super().serve(request)
        if request.now > HEALED_AT and not only_reads(request):
            self.data, self.is_harmed = super().recovered_data(), True
        return outcome


@pytest.mark.deep
@pytest.mark.parametrize(
    "workload", full_after(1, ["long-fork", "set-full", "kafka", "causal", "monotonic"])
)
def test_the_answers_after_the_final_reads_are_checked(workload: str) -> None:
    assert list(catches(GarblesLate, workload, 1)) == [True]


class Overwrites(Workload):
    """A user's workload, which keeps its two keys whatever happens, and hardly reads them."""

    model = "cas-register"

    def calls(self, rng: random.Random) -> Iterator[Call]:
        return (Write(rng.choice("ab"), number) if number % 50 else Read("a") for number in count())


class ReadsOnlyAtTheEnd(Overwrites):
    def calls(self, rng: random.Random) -> Iterator[Call]:
        return (call for call in super().calls(rng) if isinstance(call, Write))

    def final_calls(self) -> list[Call]:
        return [Read("a"), Read("b")]


@pytest.mark.deep
@pytest.mark.parametrize("workload", [Overwrites(), ReadsOnlyAtTheEnd()])
def test_a_users_workload_is_read_back_too(workload: Workload) -> None:
    assert sum(catches(LosesLastWrite, workload, 3)) == 3
    assert Store(workload, seed=1).fake.result(None) == "valid"


@pytest.mark.deep
@pytest.mark.parametrize("workload", full_after(1, ["bank", "counter", "monotonic", "total-queue"]))
def test_a_smart_clients_unknown_outcomes_do_not_hide_a_loss(workload: str) -> None:
    assert sum(catches(FLAWS["last second"], workload, 10, is_smart=True)) >= 9


@pytest.mark.parametrize("workload", ["bank", "counter", "cas-register", Overwrites()])
def test_a_worker_makes_one_change_at_most_until_it_is_answered(workload: str | Workload) -> None:
    history = pair_events(Store(workload, 1, is_smart=True).fake.journal())
    unknown = [op for op in history if type(op.outcome) is Indeterminate]
    assert len(unknown) > 50
    assert sum(not op.call.read_only for op in unknown) <= 10
    assert any(not op.call.read_only for op in history if RESTART_AT < op.invoked < HEALED_AT)


def test_reads_that_a_workload_never_repeats_stay_unique() -> None:
    class NewKeys(Overwrites):
        def calls(self, rng: random.Random) -> Iterator[Call]:
            return (
                Write("a", number) if rng.random() < 0.5 else Read(f"k{number}")
                for number in count()
            )

    history = pair_events(Store(NewKeys(), 1, is_smart=True).fake.journal())
    calls = [op.call for op in history if op.invoked < HEALED_AT and op.call.key != "a"]
    assert len(set(calls)) == len(calls) > 100


def test_a_users_checker_gets_no_read_that_it_does_not_expect() -> None:
    def reads_are_final(history: History) -> Iterator[Anomaly]:
        if any(isinstance(op.call, Read) and op.invoked < HEALED_AT for op in history):
            yield Anomaly("early", "a read came before the end")

    class Checked(ReadsOnlyAtTheEnd):
        checkers = (reads_are_final,)

    assert Store(Checked(), seed=1).fake.result(None) == "valid"


@pytest.mark.parametrize(
    ("workload", "option"),
    [("register", "ops-per-key"), ("append", "writes-per-key"), ("mini", "writes-per-key")],
)
def test_failed_calls_use_up_no_keys(workload: str, option: str) -> None:
    history = pair_events(Store(workload, 1, workload_options={option: 5}).fake.journal())
    refused = [op for op in history if CRASH_AT + 500 * MS < op.invoked < RESTART_AT - 20 * MS]
    assert len({step.key for op in refused for step in steps_of(op.call)}) <= 7


def test_no_key_is_protected_if_the_options_ask_for_keys_that_last() -> None:
    store = Store("register", 1, workload_options={"ops-per-key": 1000})
    assert len(pair_events(store.fake.journal()).by_key()) == 5


def test_the_page_has_the_table(golden: GoldenFiles) -> None:
    marks = {
        cell: number for number, cells in enumerate(REASONS.values(), start=1) for cell in cells
    }
    lines = [f"- **{name}**: {kind.__doc__}" for name, kind in FLAWS.items()]
    lines += ["", f"| workload | {' | '.join(FLAWS)} |", "|---" * (len(FLAWS) + 1) + "|"]
    for workload in WORKLOADS:
        row = (str(marks.get((workload, flaw), "✓")) for flaw in FLAWS)
        lines.append(f"| `{workload}` | {' | '.join(row)} |")
    lines += ["", *(f"{number}. {reason}" for number, reason in enumerate(REASONS, start=1))]
    text, found = re.subn(
        r"(<!-- flaws -->\n).*?(<!-- end -->)",
        lambda table: "\n".join((table[1], *lines, "", table[2])),
        PAGE.read_text(encoding="utf-8"),
        flags=re.DOTALL,
    )
    assert found == 1
    golden.check(PAGE, text)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("workload", "flaw"),
    [
        *sorted(cells("register set set-full list append", "empty replica")),
        ("queue", "last second"),
    ],
)
def test_a_loss_leads_although_other_answers_went_wrong_earlier(workload: str, flaw: str) -> None:
    verdict = combine(FLAWS[flaw](workload, seed=1).fake.verdicts().values())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].severity is Severity.LOSS
    assert "stale" not in describe_verdict(verdict).lower()
