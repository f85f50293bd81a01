"""Deletes are writes of nil that may be idle, and scans are reads that can find phantoms."""

from __future__ import annotations

import json
import random
from pathlib import Path

import pytest

import hearsay
from hearsay.checker.transactions.check import check
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.executors import Database, Shape, SnapshotIsolated, Stale, run
from tests.checker.transactions.random_histories import with_deletes


def in_parallel(*txns: str) -> History:
    """Return concurrent transactions, which follow one that wrote x = 1 and y = 1."""
    lines = (f"{process}: txn {txn} [10, 20]" for process, txn in enumerate(txns, start=1))
    return parse_history("\n".join(["0: txn { write x 1; write y 1 } [0, 1]", *lines]))


def word_for(verdict: Verdict) -> str:
    """Return the kind of the first anomaly, or else the kind of the verdict."""
    return verdict.anomalies[0].kind if isinstance(verdict, Invalid) else type(verdict).__name__


TWO_INSERTS = ("{ scan a c; write a 1 } -> []", "{ scan a c; write b 1 } -> []")
APPEARING_ROW = ('{ scan a c; scan a c } -> [] | ["a", 1]', "{ write a 1 }")
SKEW = ("{ read x; write y 2; %s } -> 1", "{ read y; write x 2; write z 2 } -> 1")


@pytest.mark.parametrize(
    ("txns", "model", "expected"),
    [
        (("{ read x; write x nil } -> 1", "{ read x; write x 2 } -> 1"), "SI", "lost-update"),
        (("{ read x; write x nil } -> 1", "{ read x; write x nil } -> 1"), "SI", "lost-update"),
        # A delete that finds no row conflicts with nobody, but any other write does.
        ((SKEW[0] % "write z nil", SKEW[1]), "SI", "Valid"),
        ((SKEW[0] % "write z 3", SKEW[1]), "SI", "no-snapshot-order"),
        ((SKEW[0] % "write z nil", SKEW[1]), "serializable", "no-serial-order"),
        (("{ read z; write z nil } -> nil", "{ read z; write z 2 } -> nil"), "SI", "Valid"),
        (("{ read z; write z nil; read z } -> nil | 2", "{ write z 2 }"), "SI", "internal"),
        (TWO_INSERTS, "serializable", "G2"),
        (TWO_INSERTS, "repeatable-read", "Valid"),
        (TWO_INSERTS, "SI", "Valid"),
        (APPEARING_ROW, "SI", "PMP"),
        (APPEARING_ROW, "repeatable-read", "Valid"),
        # The rows that a scan finds are protected like any that are read.
        (
            (
                '{ scan x nil; write x 2 } -> ["x", 1, "y", 1]',
                '{ scan x y; write y 2 } -> ["x", 1]',
            ),
            "repeatable-read",
            "no-serial-order",
        ),
        (("{ write a 1; scan a c } -> []",), "repeatable-read", "internal"),
        (("{ read x; scan x y } -> 1 | []", "{ write x nil }"), "repeatable-read", "internal"),
        (('{ scan x nil } -> ["x", 1]',), "serializable", "G-single-predicate"),
        (('{ scan x y } -> ["x", 1, "y", 1]',), "read-committed", "wrong-row"),
        (('{ scan x y } -> ["x", 1, "x", 1]',), "read-committed", "wrong-row"),
        (('{ scan a c } -> ["b", 7]',), "read-committed", "garbage-read"),
    ],
)
def test_small_history(txns: tuple[str, ...], model: str, expected: str) -> None:
    assert word_for(check(in_parallel(*txns), workload="wr", models=[model])) == expected


@pytest.mark.deep
@pytest.mark.parametrize(
    ("database", "model"),
    [
        (Database, "strict-serializable"),
        (Stale, "serializable"),
        (SnapshotIsolated, "snapshot-isolation"),
        (SnapshotIsolated, "read-committed"),
    ],
)
def test_hundreds_of_reads_of_nil_are_decided(database: type[Database], model: str) -> None:
    rng = random.Random(1)
    history = run(database, rng, Shape(txns=400, processes=5, keys=8, lists=False, unknown=0.02))
    assert isinstance(check(with_deletes(history, rng), workload="wr", models=[model]), Valid)


def test_allowed_anomaly_is_named_as_a_phantom_in_the_note() -> None:
    verdict = check(in_parallel(*TWO_INSERTS), workload="wr", models=["snapshot-isolation"])
    assert isinstance(verdict, Valid)
    assert "(G2" in verdict.note
    assert "may still satisfy repeatable-read" in verdict.note


def test_row_that_vanishes_between_two_deletes_is_proved_by_a_cycle() -> None:
    steps = (
        "write x 1",
        "read x; write x nil } -> 1",
        "write x 2",
        "read x } -> nil",
        "write x nil",
    )
    lines = (
        f"0: txn {{ {step}{'' if '}' in step else ' }'} [{2 * at}, {2 * at + 1}]"
        for at, step in enumerate(steps)
    )
    history = parse_history("\n".join(lines))
    assert isinstance(check(history, workload="wr", models=["serializable"]), Valid)
    verdict = check(history, workload="wr", models=["strict-serializable"])
    assert isinstance(verdict, Invalid)
    assert 3 in verdict.anomalies[0].evidence


def check_edn(directory: Path, *calls: tuple[str, str], model: str = "serializable") -> Verdict:
    """Check concurrent calls, each given as its ``:f`` and the ``:value`` of its completion."""
    lines = (
        f"{{:type :{kind}, :process {process}, :f :{f}, :value {value}}}"
        for kind in ("invoke", "ok")
        for process, (f, value) in enumerate(calls)
    )
    (path := directory / "history.edn").write_text("\n".join(lines))
    return hearsay.check(path, workload="wr", consistency_model=model).verdicts["transactions"]


INIT = ("init", "{:x 0, :y 0}")


@pytest.mark.parametrize(
    ("one", "other", "expected"),
    [
        ("[[:rp [:= 1] {}] [:w :x 1]]", "[[:rp [:= 1] {}] [:w :y 1]]", "G2"),
        ("[[:rp [:= 1] {}] [:w :x 1]]", "[[:rp [:= 1] {:x 1}] [:w :y 1]]", "Valid"),
        ("[[:rp [:mod 2 1] {}] [:w :x 1]]", "[[:rp [:mod 2 1] {}] [:w :y 3]]", "G2"),
        ("[[:delete :x] [:rp :true {}]]", "[[:delete :y] [:rp :true {}]]", "G1c"),
        ("[[:rp [:= 0] {:x 0}]]", "[[:w :x 1]]", "garbage-read"),
        ("[[:rp [:= 1] {:x 0}]]", "[[:w :x 1]]", "wrong-row"),
        ("[[:insert :z 1]]", "[[:insert :z 2]]", "lost-update"),
        # The key x may have held 0 or 2, and nobody knows what :prime selects.
        ("[[:rp [:= 1] {}] [:w :x 1]]", "[[:r :y 0] [:w :x 2]]", "Inconclusive"),
        ("[[:rp :prime {}] [:w :x 1]]", "[[:r :y 0]]", "Inconclusive"),
        ("[[:rp :prime {:x 0, :y 0}]]", "[[:r :y 0]]", "Inconclusive"),
    ],
)
def test_elles_predicates(one: str, other: str, expected: str, tmp_path: Path) -> None:
    verdict = check_edn(tmp_path, INIT, ("txn", one), ("txn", other))
    assert word_for(verdict) == expected
    assert not isinstance(verdict, Inconclusive) or "cannot be decided" in verdict.detail


@pytest.mark.parametrize(
    ("steps", "model", "expected"),
    [
        ("[:r :x 0] [:rp [:= 0] {:y 0}]", "repeatable-read", "internal"),
        ("[:r :x 0] [:rp [:= 0] {:y 0}]", "read-committed", "Valid"),
        ("[:w :y 3] [:rp [:= 3] {}]", "repeatable-read", "internal"),
        ("[:rp [:= 0] {:x 0, :y 0}] [:rp [:= 0] {:y 0}]", "repeatable-read", "internal"),
        ("[:r :x 0] [:rp [:= 1] {}]", "repeatable-read", "Valid"),
    ],
)
def test_predicate_must_find_the_matching_rows_that_its_transaction_knows(
    steps: str, model: str, expected: str, tmp_path: Path
) -> None:
    calls = (INIT, ("txn", f"[{steps}]"), ("txn", "[[:w :x 1]]"))
    assert word_for(check_edn(tmp_path, *calls, model=model)) == expected


@pytest.mark.parametrize(
    ("key", "text"),
    [
        *((key, str(key)) for key in (1, -1, 1.5, 1e-7, "1", "true")),
        (True, "true"),
        (None, "null"),
        (2.0, "2"),
    ],
)
@pytest.mark.parametrize(("seen", "word"), [(7, "valid"), (8, "invalid")])
def test_keys_in_a_json_map_are_those_of_the_steps(
    key: object, text: str, seen: int, word: str
) -> None:
    entries = [
        {"type": kind, "process": 0, "f": "txn", "value": [step]}
        for step in (["w", key, 7], ["rp", "true", {text: seen}])
        for kind in ("invoke", "ok")
    ]
    assert hearsay.check(entries, workload="wr").word == word


def test_a_delete_does_not_make_empty_reads_informative() -> None:
    history = parse_history("0: txn { write a nil } [0, 1]\n0: txn { scan a z } -> [] [2, 3]")
    assert isinstance(check(history, workload="wr"), Inconclusive)


@pytest.mark.parametrize(("last", "expected"), [("2", "Valid"), ("nil", "Invalid")])
def test_final_read_of_nil_needs_a_delete_that_can_come_last(
    last: str, expected: str, tmp_path: Path
) -> None:
    values = ("[[:w 1 1]]", "[[:r 1 1] [:delete 1] [:w 2 1]]", "[[:r 2 1] [:w 1 2]]")
    calls = [*(f":value {value}" for value in values), f":final? true, :value [[:r 1 {last}]]"]
    lines = (
        f"{{:type :{kind}, :process 0, :f :txn, {call}}}"
        for call in calls
        for kind in ("invoke", "ok")
    )
    (path := tmp_path / "history.edn").write_text("\n".join(lines))
    result = hearsay.check(path, workload="wr", consistency_model="serializable")
    assert type(result.verdicts["transactions"]).__name__ == expected


@pytest.mark.parametrize("model", ["read-committed", "repeatable-read", "serializable"])
@pytest.mark.parametrize(
    ("rows", "word"), [('{"2": 5}', "valid"), ("{}", "invalid"), ('{"1": 4, "2": 5}', "invalid")]
)
def test_final_scan_shows_lost_writes_and_deletes(model: str, rows: str, word: str) -> None:
    values = [
        [["w", 1, 4], ["w", 2, 5]],
        [["r", 1, 4], ["delete", 1]],
        [["rp", "true", json.loads(rows)]],
    ]
    entries = [
        {"type": kind, "process": 0, "f": "txn", "value": value, "final?": value is values[-1]}
        for value in values
        for kind in ("invoke", "ok")
    ]
    assert hearsay.check(entries, workload="wr", consistency_model=model).word == word


def test_scan_must_find_the_rows_of_the_initial_state() -> None:
    history = parse_history('0: txn { scan a z } -> ["a", 5] [0, 1]')
    assert hearsay.check(history, workload="wr", initial={"a": 5, "z": 6})
    assert hearsay.check(history, workload="wr", initial={"a": 5, "b": 6}).word == "invalid"


@pytest.mark.parametrize(("second", "word"), [("ok", "invalid"), ("fail", "valid")])
def test_only_one_insert_creates_a_register(second: str, word: str) -> None:
    calls = [
        {"f": "insert", "key": "seat", "value": "ann", "start": 0, "end": 5},
        {"f": "insert", "key": "seat", "value": "bob", "start": 1, "end": 6, "outcome": second},
        {"f": "read", "key": "seat", "value": "ann", "start": 7, "end": 8},
    ]
    assert hearsay.check(calls).word == word
