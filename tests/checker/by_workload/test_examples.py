"""Each rule of a workload has a history that breaks it, and a similar one that does not."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.causal import CausalChecker
from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.by_workload.echo import EchoChecker
from hearsay.checker.by_workload.insert import InsertChecker
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.by_workload.lock_holders import check_with_killed_holders
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.by_workload.monotonic import MonotonicChecker
from hearsay.checker.by_workload.own_writes import OwnWritesChecker
from hearsay.checker.by_workload.replication import ReplicationChecker
from hearsay.checker.by_workload.session_guarantees import SessionChecker
from hearsay.checker.by_workload.sets import SetChecker, SetFullChecker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.by_workload.unique_ids import UniqueIdsChecker
from hearsay.checker.by_workload.watch import WatchChecker
from hearsay.checker.by_workload.write_order import (
    CausalReverseChecker,
    LongForkChecker,
    SequentialChecker,
)
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.history import History
from hearsay.workloads.catalogue import all_checkers, workload
from tests.checker.examples import Checks, check_examples
from tests.golden_files import GoldenFiles


def main_checker(name: str) -> Checker:
    return all_checkers(workload(name))[0]


def check_locks(history: History) -> Verdict:
    checker = main_checker("lock")
    return check_with_killed_holders(history, lambda part: checker.check(part, Budget()))


CHECKS: Checks = {
    "bank": BankChecker(),
    "bank of 10": BankChecker(total=10),
    "bank with debts": BankChecker(total=0, allow_negative=True),
    "causal": CausalChecker(),
    "causal-reverse": CausalReverseChecker(),
    "counter": CounterChecker(),
    "counter from 100": CounterChecker(initial=100),
    "counter with 3 sums": lambda history: CounterChecker().check(history, Budget(states_max=3)),
    "echo": EchoChecker(),
    "echo that must answer": EchoChecker(must_answer=True),
    "insert": InsertChecker(),
    "kafka": KafkaChecker(),
    "lock": check_locks,
    "lock that ends with its holder": lambda history: check_locks(
        replace(history, locks_end_with_holder=True)
    ),
    "log": LogChecker(),
    "long-fork": LongForkChecker(),
    "monotonic": MonotonicChecker(),
    "own-writes": OwnWritesChecker(),
    "queue": main_checker("queue"),
    "replication": ReplicationChecker(),
    "sequential": SequentialChecker(),
    "sessions": SessionChecker(),
    "set": SetChecker(),
    "set with duplicates": SetChecker(allow_duplicates=True),
    "set-full": SetFullChecker(),
    "linearizable set": SetFullChecker(linearizable=True),
    "quiesced set": SetFullChecker(quiesced=True),
    "total-queue": TotalQueueChecker(),
    "exactly once": TotalQueueChecker(exactly_once=True),
    "unique-ids": UniqueIdsChecker(),
    "watch": WatchChecker(),
}


@pytest.mark.parametrize(
    "path", sorted(Path(__file__).with_name("examples").glob("*.txt")), ids=lambda path: path.stem
)
def test_examples(path: Path, golden: GoldenFiles) -> None:
    check_examples(path, CHECKS, golden)
