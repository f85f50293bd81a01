"""The checker finds exactly the isolation level that each simulated database implements."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.analysis.columns import analyze_columns
from hearsay.histories.columns.txn_columns import to_txn_columns
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.differential import checked
from tests.checker.transactions.executors import (
    Database,
    Losing,
    ReadCommitted,
    ReadUncommitted,
    Shape,
    SnapshotIsolated,
    Stale,
    WithoutConflicts,
    run,
)

SHAPE = Shape(txns=40, processes=5, keys=4, unknown=0.1, read_back=True)
SEEDS = range(10)


# Where updates can get lost, a list that is read after the transaction's own append may differ
# from the list at any commit. So such databases keep their promise for registers only.
@pytest.mark.deep
@pytest.mark.parametrize(
    ("database", "lists", "kept", "broken"),
    [
        (Database, True, "strict-serializable", None),
        (Database, False, "strict-serializable", None),
        (SnapshotIsolated, True, "strong-snapshot-isolation", "serializable"),
        (SnapshotIsolated, False, "strong-snapshot-isolation", None),
        (WithoutConflicts, True, None, "update-atomic"),
        (WithoutConflicts, False, "strong-read-committed", "update-atomic"),
        (ReadCommitted, True, None, "snapshot-isolation"),
        (ReadCommitted, False, "strong-read-committed", "snapshot-isolation"),
        (ReadUncommitted, True, None, "read-uncommitted"),
        (ReadUncommitted, False, None, "read-committed"),
        (Stale, True, "serializable", "strict-serializable"),
        (Stale, False, "serializable", "strict-serializable"),
    ],
)
def test_a_database_keeps_what_it_promises_and_no_more(
    database: type[Database], lists: bool, kept: str | None, broken: str | None
) -> None:
    out: Counter[str] = Counter()
    for seed in SEEDS[:4]:
        shape = replace(SHAPE, lists=lists, read_back=lists)
        result = checked(run(database, random.Random(seed), shape), lists=lists)
        out.update(result.ruled_out)
    if kept is not None:
        assert out[kept] == 0
    if broken is not None:
        assert out[broken] > 0


@pytest.mark.deep
@pytest.mark.parametrize(
    ("database", "kept"),
    [
        (Database, "strict-serializable"),
        (SnapshotIsolated, "strong-snapshot-isolation"),
        (ReadCommitted, "strong-read-committed"),
    ],
)
def test_true_assumptions_about_registers_blame_nobody_wrongly(
    database: type[Database], kept: str
) -> None:
    shape = replace(SHAPE, lists=False, read_back=False, keys=3)
    blind, informed = Counter[str](), Counter[str]()
    for seed in SEEDS:
        columns = to_txn_columns(
            run(database, random.Random(seed), shape).ops, is_list_append=False
        )
        for assumed, out in (
            (KeyAssumptions(), blind),
            (KeyAssumptions(sequential_keys=True), informed),
            (KeyAssumptions(linearizable_keys=True), informed),
        ):
            out.update(analyze_columns(columns, "wr", (), Budget(), assumed).ruled_out)
    assert informed[kept] == 0
    assert database is Database or informed["serializable"] > blind["serializable"]


def test_an_intermediate_version_has_no_successor_by_its_own_writer() -> None:
    text = """
        0: txn { write x 1; write x 2 }            [0, 9]
        1: read x -> 1                             [0, 4]
        1: read x -> 2                             [5, 9]"""
    columns = to_txn_columns(parse_history(text).ops, is_list_append=False)
    result = analyze_columns(columns, "wr", (), Budget(), KeyAssumptions(linearizable_keys=True))
    assert {finding.kind for finding in result.findings} == {"G1b"}


@pytest.mark.deep
def test_lost_appends_are_found_although_everybody_agrees_on_the_rest() -> None:
    found = [
        checked(run(Losing, random.Random(seed), SHAPE), lists=True).ruled_out for seed in SEEDS
    ]
    assert sum("strict-serializable" in out for out in found) > len(SEEDS) // 2


@pytest.mark.deep
@pytest.mark.parametrize(
    ("database", "kind"),
    [
        (SnapshotIsolated, "write-skew"),
        (WithoutConflicts, "lost-update"),
        (ReadCommitted, "fractured-read"),
        (ReadCommitted, "G-single"),
        (ReadUncommitted, "G1a"),
        (ReadUncommitted, "G1b"),
        (ReadUncommitted, "G0"),
        (ReadUncommitted, "G1c"),
        (ReadUncommitted, "dirty-update"),
        (Stale, "G-single-realtime"),
    ],
)
def test_a_database_shows_the_anomaly_it_was_made_with(database: type[Database], kind: str) -> None:
    runs = (checked(run(database, random.Random(seed), SHAPE), lists=True) for seed in SEEDS)
    assert any(finding.kind == kind for result in runs for finding in result.findings)
