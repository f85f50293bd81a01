"""A valid verdict is one plain line that says what holds; ``--verbose`` has the rest."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import hearsay
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.verdict import Observations, Valid, with_guarantee
from hearsay.store.verdict_file import read_verdicts, verdict_message, write_verdicts
from hearsay.workloads.catalogue import WORKLOADS, all_checkers
from tests.commands import hearsay_here

REGISTER = "0: write x 1: ok [0, 1]\n1: read x -> 1 [2, 3]\n"
STALE = """
{:process 0 :type :invoke :f :txn :value [[:append :x 1]]}
{:process 0 :type :ok :f :txn :value [[:append :x 1]]}
{:process 1 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 1 :type :ok :f :txn :value [[:r :x []]]}
{:process 2 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 2 :type :ok :f :txn :value [[:r :x [1]]]}
"""


def output_of(tmp_path: Path, command: str, name: str, text: str, options: str = "") -> list[str]:
    (tmp_path / name).write_text(text)
    done = hearsay_here(command, name, *options.split(), cwd=tmp_path)
    assert done.returncode == 0, done
    return done.stdout.splitlines()


def test_every_stock_checker_says_what_it_guarantees() -> None:
    for workload in WORKLOADS.values():
        first, *others = all_checkers(workload)
        assert first.guarantee
        assert not any("found no violation" in checker.guarantee for checker in (first, *others))


@pytest.mark.parametrize(
    ("options", "holds"),
    [
        ("", "the history is linearizable"),
        ("--consistency-model sequential", "the history is sequentially consistent"),
        ("--consistency-model regular", "the registers are regular"),
    ],
)
def test_the_line_names_the_condition(tmp_path: Path, options: str, holds: str) -> None:
    first, *_ = output_of(tmp_path, "check", "h.txt", REGISTER, options)
    assert first == f"Valid: {holds} (1 answer checked)."


def test_the_engine_belongs_to_verbose_and_json(tmp_path: Path) -> None:
    assert "(by " not in "".join(output_of(tmp_path, "check", "h.txt", REGISTER))
    assert "(by " in output_of(tmp_path, "check", "h.txt", REGISTER, "-v")[1]
    assert "(by " in "".join(output_of(tmp_path, "check", "h.txt", REGISTER, "--json"))


def test_other_levels_belong_to_verbose(tmp_path: Path) -> None:
    options = "--workload append --consistency-model serializable"
    checked = output_of(tmp_path, "check", "h.edn", STALE, options)
    assert checked[0] == "Valid: the history is serializable (2 reads checked)."
    assert "satisfy" not in "".join(checked)
    assert (
        "it may still satisfy" in output_of(tmp_path, "check", "h.edn", STALE, f"{options} -v")[1]
    )


def test_what_was_left_out_is_reported_below_and_counted_once(tmp_path: Path) -> None:
    def is_quiet(_: object) -> Iterator[hearsay.Anomaly]:
        yield from ()

    (path := tmp_path / "h.edn").write_text(
        "{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}"
        "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1 :age 7}"
    )
    assert str(hearsay.check(path, model="register", checkers=[is_quiet])).splitlines()[:2] == [
        "Valid: the history is linearizable (1 answer checked).",
        "  left out: values of the unknown field 'age' (1)",
    ]


def in_turn(*calls: tuple[str, str, str]) -> str:
    """Return EDN in which one process makes these calls: function, argument and answer."""
    return "".join(
        f"{{:process 0 :type :invoke :f :{f} :value {argument}}}"
        f"{{:process 0 :type :ok :f :{f} :value {answer}}}\n"
        for f, argument, answer in calls
    )


ADD, SEE, MISS = ("add", "1", "1"), ("read", "nil", "[1]"), ("read", "nil", "[]")
PUT, TAKE = ("enqueue", "1", "1"), ("dequeue", "nil", "1")


@pytest.mark.parametrize(
    ("workload", "text", "below"),
    [
        ("broadcast", in_turn(ADD, MISS, SEE), ["  allowed: stale elements (1)"]),
        ("broadcast", in_turn(ADD, SEE, SEE), []),
        ("total-queue", in_turn(PUT, TAKE, TAKE), ["  allowed: duplicated elements (1)"]),
        ("total-queue", in_turn(PUT, TAKE), []),
    ],
)
def test_flaws_that_break_no_rule_are_reported_below_and_stored(
    tmp_path: Path, workload: str, text: str, below: list[str]
) -> None:
    (path := tmp_path / "h.edn").write_text(text)
    verdict = hearsay.check(path, workload=workload)
    assert verdict.message.startswith("Valid: no element was lost or invented")
    assert [line for line in str(verdict).splitlines() if "allowed" in line] == below
    write_verdicts(tmp_path / "verdict.json", verdict.verdicts)
    assert read_verdicts(tmp_path / "verdict.json") == verdict.verdicts


def test_what_nobody_read_is_not_claimed_to_be_safe(tmp_path: Path) -> None:
    text = in_turn(ADD, SEE, ("add", "2", "2"))
    assert output_of(tmp_path, "check", "h.edn", text, "--workload broadcast")[:2] == [
        "Valid: no element was found lost or invented (1 element checked).",
        "  left out: elements added after the last read began (1)",
    ]


@pytest.mark.parametrize("fields", [{}, {"linearizable": True}, {"checker": TransactionChecker()}])
def test_a_checker_of_the_user_borrows_no_stock_guarantee(fields: dict[str, object]) -> None:
    own = type("Bank", (hearsay.Checker,), fields)()
    verdict = with_guarantee(Valid(Observations(used=2, what="reads")), own.guarantee)
    assert verdict_message(verdict) == "Valid: bank found no violation (2 reads checked)."
