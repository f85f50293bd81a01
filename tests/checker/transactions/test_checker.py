"""The transaction checker tells a run what its models demand, and keeps within its budget."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget, Deadline, no_deadline
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.check import infer_dependencies
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.dependency_graph import dependency_graph
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Transactions
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.text.notation_parser import parse_history

SEQUENTIAL = KeyAssumptions(sequential_keys=True)
TORN = """
    0: txn { write x 1; write y 1 }         [0, 9]
    1: txn { read x; read y } -> 1 | nil    [0, 9]"""
TORN_TWICE = TORN + "\n2: txn { write x 1; write y 2 } [0, 9]"
TORN_BLINDLY = TORN.replace("nil", "2") + "\n2: txn { write x 2; write y 2 } [0, 9]"


@pytest.mark.parametrize(
    ("models", "guarantee", "forbids_stale_reads"),
    [
        (("PL-3",), "the history is serializable", False),
        (("strong-snapshot-isolation",), "strong-snapshot-isolation holds", True),
        (
            ("SI", "causal", "PL-SS"),
            "snapshot-isolation, causal and strict-serializable hold",
            True,
        ),
    ],
)
def test_the_models_decide_what_is_guaranteed(
    models: tuple[str, ...], guarantee: str, forbids_stale_reads: bool
) -> None:
    checker = TransactionChecker(models=models)
    assert (checker.guarantee, checker.forbids_stale_reads) == (guarantee, forbids_stale_reads)


def test_other_levels_or_assumptions_replace_only_what_is_given() -> None:
    checker = TransactionChecker("wr", ("SI",), SEQUENTIAL)
    assert checker.with_isolation(["PL-2"]) == TransactionChecker("wr", ("PL-2",), SEQUENTIAL)
    assert TransactionChecker("wr", ("SI",)).with_isolation([], SEQUENTIAL) == checker


def test_assumptions_about_keys_are_refused_for_lists() -> None:
    assert TransactionChecker().with_isolation(["SI"], KeyAssumptions()).models == ("SI",)
    with pytest.raises(BadInput, match="only for registers"):
        TransactionChecker().with_isolation([], SEQUENTIAL)


@pytest.mark.parametrize(
    ("workload", "models", "stricter"),
    [
        ("wr", ("causal", "PL-1", "strict-serializable", "SI"), ("PL-1", "SI")),
        ("wr", ("causal", "strict-serializable"), None),
        ("append", ("SI",), None),
    ],
)
def test_final_reads_order_only_registers_that_may_be_stale_and_have_one_order(
    workload: str, models: tuple[str, ...], stricter: tuple[str, ...] | None
) -> None:
    history = replace(parse_history("0: read x -> nil [10, 11]"), last_reads_from=Nanos(10))
    checker = TransactionChecker(workload, models).checker_with_final_order(history)
    assert (checker and checker.models) == stricter


def test_the_dependencies_include_the_rows_that_a_scan_did_not_find() -> None:
    history = parse_history("0: txn { scan a c } -> [] [0, 9]\n1: write b 1 [0, 9]")
    graph = dependency_graph(infer_dependencies(history, "wr", None), history)
    assert list(graph.edges(data=True)) == [(0, 1, {"kind": "rw", "on": "b"})]


def test_a_cycle_is_given_as_data_too() -> None:
    history = parse_history("0: read y -> nil [0, 1]\n1: write x 1 [2, 3]\n2: read x -> nil [4, 5]")
    verdict = TransactionChecker("wr").check(history, Budget())
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    edges = [(edge.earlier, edge.later, edge.kind, edge.key) for edge in anomaly.cycle]
    assert edges == [(1, 2, "realtime", ""), (2, 1, "rw", "x")]
    assert tuple(edge.why for edge in anomaly.cycle) == anomaly.details[2:4]
    assert (anomaly.source, type(anomaly.proof)) == ("Adya 1999", Transactions)


@pytest.mark.parametrize("text", [TORN, TORN_TWICE, TORN_BLINDLY], ids=["cycle", "twice", "blind"])
@pytest.mark.parametrize("model", ["read-atomic", "consistent-view", "serializable"])
def test_a_violation_is_never_valid_whenever_the_time_runs_out(text: str, model: str) -> None:
    history = parse_history(text)
    for polls in (0, 1, 2, 4, 8):
        left = iter([False] * polls)
        budget = Budget(deadline=lambda: next(left, True))  # noqa: B023  It is used at once.
        verdict = TransactionChecker("wr", (model,)).check(history, budget)
        assert not isinstance(verdict, Valid)
        assert isinstance(verdict, Invalid) or verdict.cause is Cause.TIME_LIMIT


@pytest.mark.parametrize(
    ("text", "model", "is_announced"),
    [
        (TORN, "serializable", True),
        (TORN_TWICE, "serializable", True),
        (TORN_BLINDLY, "serializable", True),
        (TORN, "read-committed", False),
        (TORN_TWICE + "\n3: write x 1 [0, 1]", "read-atomic", False),
    ],
    ids=["cycle", "twice", "blind", "allowed", "only under a wrong guess"],
)
def test_a_violation_is_announced_once_it_is_certain(
    text: str, model: str, is_announced: bool
) -> None:
    announced = []

    def on_violation() -> Deadline:
        announced.append(model)
        return no_deadline

    TransactionChecker("wr", (model,)).check(parse_history(text), Budget(on_violation=on_violation))
    assert bool(announced) == is_announced


@pytest.mark.cpu_allowance(2)
@pytest.mark.parametrize(("writers", "expected"), [(3, Invalid), (129, Inconclusive)])
def test_a_violation_is_not_claimed_if_some_writers_were_never_tried(
    writers: int, expected: type
) -> None:
    lines = [f"{n}: txn {{ append x 1; append y {n} }}: unknown [0, ?]" for n in range(writers)]
    lines.append("999: txn { read x; read y } -> [1] | [] [0, 9]")
    checker = TransactionChecker(models=("read-atomic",))
    verdict = checker.check(parse_history("\n".join(lines)), Budget())
    assert isinstance(verdict, expected)


def test_a_read_is_explained_by_the_nearest_of_very_many_equal_writes() -> None:
    calls = ["txn { write x 1; write x 2 }"] * 150  # Nobody may see the 1 of these.
    calls[10:12] = ["write x 1", "read x -> 1"]
    text = "\n".join(f"0: {call} [{2 * n}, {2 * n + 1}]" for n, call in enumerate(calls))
    checker = TransactionChecker("wr", ("read-committed",))
    assert isinstance(checker.check(parse_history(text), Budget()), Valid)


def test_a_scan_is_not_valid_if_some_deletes_that_it_may_have_seen_were_never_tried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("hearsay.checker.transactions.ambiguous_reads._CANDIDATES_PER_SIDE_MAX", 1)
    # The scan misses the row a, although it sees b.  Each delete of a has also overwritten b.
    # Only two writes of each value are tried, which is enough for c, but not for a.
    history = parse_history("""
        0: txn { write a 1; write b 1 }                   [0, 9]
        1: txn { read b; write a nil; write b 2 } -> 1    [0, 9]
        2: txn { read b; write a nil; write b 3 } -> 2    [0, 9]
        3: txn { read b; write a nil; write b 4 } -> 3    [0, 9]
        4: txn { scan a c } -> ["b", 1]                   [0, 9]
        5: write c 1                                      [0, 9]
        6: write c 1                                      [0, 9]""")
    verdict = TransactionChecker("wr", ("read-atomic", "repeatable-read")).check(history, Budget())
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail.startswith("nil was written to a, which looks the same as no write")


def test_repeated_values_without_an_order_are_invalid_even_without_time_for_evidence() -> None:
    history = parse_history("0: write x nil [0, 1]\n1: write x 1 [2, 3]\n2: read x -> nil [4, 5]")
    verdict = TransactionChecker("wr").check(history, Budget(on_violation=lambda: lambda: True))
    assert isinstance(verdict, Invalid)
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["no-serial-order-realtime"]


@pytest.mark.parametrize("model", ["read-committed", "serializable"])
def test_no_model_holds_if_the_search_for_cycles_had_no_time(model: str) -> None:
    history = parse_history("0: append x 1 [0, 1]\n1: read x -> [] [2, 3]")
    result = TransactionChecker(models=(model,)).analyze(history, Budget(deadline=lambda: True))
    assert result.answers[model] is Solution.TIME_LIMIT
