"""Final reads show which write came last."""

from __future__ import annotations

import random
from dataclasses import replace
from itertools import permutations

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history

FIRST = "0: txn s { write x 1; write y 1 } [1, 5]"
SECOND = "1: txn s { write x 2; write y 2 } [2, 6]"
MIXED = ("8: txn s { read x } -> 1 [100, 101]", "9: txn s { read y } -> 2 [100, 101]")


def check(model: str, *lines: str, final_from: int = 100) -> Verdict:
    history = replace(parse_history("\n".join(lines)), last_reads_from=Nanos(final_from))
    return run_checker(TransactionChecker("wr", (model,)), history, Budget())


@pytest.mark.parametrize("model", ["read-uncommitted", "read-committed", "serializable"])
def test_a_final_value_from_each_of_two_writers_is_g0(model: str) -> None:
    verdict = check(model, FIRST, SECOND, *MIXED)
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].kind == "G0"
    assert "as the final read in op 2 shows" in " ".join(verdict.anomalies[0].details)


def test_the_same_reads_are_valid_if_they_may_be_stale_or_the_model_allows_g0() -> None:
    assert isinstance(check("serializable", FIRST, SECOND, *MIXED, final_from=0), Valid)
    assert isinstance(check("causal", FIRST, SECOND, *MIXED), Valid)


@pytest.mark.parametrize(
    "others",
    [
        "1: txn s { write x 2; write y 2 } [2, 100]",
        "1: txn s { write x 2; write y 2 }: unknown [2, ?]",
        f"{SECOND}\n2: txn s {{ write x 1 }} [3, 7]",
    ],
)
def test_a_late_or_repeated_write_explains_mixed_values(others: str) -> None:
    assert isinstance(check("read-committed", FIRST, others, *MIXED), Valid)


def test_reading_from_the_last_writer_is_forbidden_from_read_committed_on() -> None:
    lines = (FIRST, "1: txn s { read y; write x 2 } -> 1 [2, 6]", MIXED[0])
    assert isinstance(check("read-uncommitted", *lines), Valid)
    assert isinstance(verdict := check("read-committed", *lines), Invalid)
    assert verdict.anomalies[0].kind == "G1c"


@pytest.mark.deep
def test_serializable_means_that_some_serial_order_ends_in_the_final_state(histories: int) -> None:
    for rng in map(random.Random, range(histories)):
        txns = {n: (rng.choice("xyz"), rng.sample("xyz", rng.randint(1, 2))) for n in range(1, 5)}
        executions = []
        for order in permutations(txns):
            state, reads = dict[str, int](), {}
            for n in order:
                reads[n] = state.get(txns[n][0], "nil")
                state |= dict.fromkeys(txns[n][1], n)
            executions.append((reads, state))
        reads, state = rng.choice(executions)[0], rng.choice(executions)[1]
        lines = [
            f"{ord(key)}: txn s {{ read {key} }} -> {n} [100, 101]" for key, n in state.items()
        ]
        for n, (read, written) in txns.items():
            writes = "; ".join(f"write {key} {n}" for key in written)
            lines.append(f"{n}: txn s {{ read {read}; {writes} }} -> {reads[n]} [1, 9]")
        if (reads, state) in executions:
            for model in ("serializable", "snapshot-isolation", "causal-cerone", "read-committed"):
                assert isinstance(check(model, *lines), Valid), (model, lines)
        else:
            assert isinstance(check("serializable", *lines), Invalid), lines
