"""A run is checked by what its user asks for, or else by what its system promises."""

from __future__ import annotations

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.analysis.checker_choice.requested_checkers import apply_guarantee, checkers_of
from hearsay.base.errors import BadInput
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.histories.cluster.event import JournalHeader
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.worlds.live.plan import resolve


def checked_by(workload: str, guarantee: str, **typed: str) -> str:
    """Return the name of the condition or model by which a run is checked.

    ``guarantee`` is the guarantee that the system claims, and ``typed`` holds the user's options.
    """
    options = RunOptions(seed=1, workload=workload, **typed)  # type: ignore[arg-type]
    options = apply_guarantee(options, workload_of(options), guarantee)
    match checkers_of(options, workload_of(options))[0]:
        case LinearizabilityChecker():
            return "linearizable"
        case WeakerChecker(condition=condition):
            return condition.value
        case TransactionChecker(models=models):
            return ", ".join(models)
        case other:
            return other.name


@pytest.mark.parametrize(
    ("workload", "promise", "requested"),
    [
        ("register", "", "linearizable"),
        ("register", "linearizable", "linearizable"),
        ("register", "sequential", "sequential"),
        ("register", "monotonic-reads", "monotonic-reads"),
        ("register", "strict-serializable", "linearizable"),
        ("register", "strong-snapshot-isolation", "linearizable"),
        ("register", "strong-session-serializable", "sequential"),
        ("append", "", "strict-serializable"),
        ("append", "linearizable", "strict-serializable"),
        ("append", "sequential", "strong-session-serializable"),
        ("append", "snapshot-isolation", "snapshot-isolation"),
        ("wr", "SI", "snapshot-isolation"),
        ("bank", "read-committed", "bank"),
    ],
)
def test_a_system_is_checked_by_its_promise(workload: str, promise: str, requested: str) -> None:
    assert checked_by(workload, promise) == requested


def test_the_journal_of_a_run_says_what_to_ask() -> None:
    opened = JournalHeader(workload="register", consistency_model="sequential")
    assert check_spec_of(CheckOptions(), opened).checkers[0].name == "sequential"
    assert (
        check_spec_of(CheckOptions(consistency_models=("regular",)), opened).checkers[0].name
        == "regular"
    )
    assert (
        check_spec_of(CheckOptions(), JournalHeader(workload="register")).checkers[0].name
        == "linearizable"
    )


def test_request_of_the_user_overrules_the_promise() -> None:
    assert checked_by("register", "sequential", consistency_model="linearizable") == "linearizable"
    assert checked_by("append", "serializable", consistency_model="SI") == "snapshot-isolation"
    assert (
        checked_by("register", "serializable", consistency_model=Condition.REGULAR.value)
        == "regular"
    )


@pytest.mark.parametrize(
    ("workload", "promise", "message"),
    [
        ("register", "serializable", "says nothing about single objects; try --workload mini"),
        ("append", "regular", "says nothing about transactions; try --workload register"),
        ("append", "fast", "'fast', which is not a known guarantee; use one of linearizable"),
    ],
)
def test_a_promise_that_does_not_fit_is_refused(workload: str, promise: str, message: str) -> None:
    with pytest.raises(BadInput) as refused:
        checked_by(workload, promise)
    assert message in str(refused.value)


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ({"consistency_model": "eventual"}, "--consistency-model: 'eventual' is not one of"),
        ({"consistency_model": "bounded-staleness"}, "needs a bound"),
        (
            {"consistency_model": "serializable"},
            "--consistency-model serializable needs a workload of read-write transactions",
        ),
        (
            {"workload": "append", "consistency_model": "regular"},
            "regular is for single objects",
        ),
        ({"workload": "append", "consistency_model": "ACID"}, "'ACID' is not one of"),
        (
            {"workload": "append", "consistency_model": "1SR"},
            "Elle defines no anomalies for 1SR; the closest model is view-serializable",
        ),
    ],
)
def test_a_request_that_does_not_fit_is_refused(typed: dict[str, str], message: str) -> None:
    with pytest.raises(BadInput) as refused:
        resolve(RunOptions(seed=1, **typed))  # type: ignore[arg-type]
    assert message in str(refused.value)


@pytest.mark.parametrize("workload", ["register", "queue"])
def test_every_condition_that_is_offered_is_accepted(workload: str) -> None:
    with pytest.raises(BadInput) as refused:
        resolve(RunOptions(seed=1, workload=workload, consistency_model="?"))
    offered = str(refused.value).partition(" is not one of ")[2].split(", ")
    assert {"linearizable", "sequential"} <= set(offered)
    for condition in offered:
        resolve(RunOptions(seed=1, workload=workload, consistency_model=condition))


def test_every_fault_that_is_offered_to_a_users_system_is_accepted() -> None:
    with pytest.raises(BadInput) as refused:
        resolve(RunOptions(seed=1, system="etcd", faults=("?",)))
    offered = str(refused.value).partition(" is not one of ")[2].split(", ")
    assert "kill" in offered
    for kind in offered:
        resolve(RunOptions(seed=1, system="etcd", faults=(kind,)))
