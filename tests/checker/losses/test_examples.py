"""Final reads show which writes are lost, even where a checker allows stale reads."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from hearsay.checker.losses.lost_writes import with_losses
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.verdict import Observations, Valid
from tests.checker.examples import Checks, check_examples
from tests.golden_files import GoldenFiles

NOTHING_FOUND = Valid(Observations(used=1, what="reads"), note="nothing is lost")
CHECKS: Checks = {
    "stale reads": partial(with_losses, NOTHING_FOUND),
    "dirty reads": partial(with_losses, NOTHING_FOUND, allows_dirty_reads=True),
    "ordered by session": partial(with_losses, NOTHING_FOUND, order="session"),
    "ordered by time": partial(with_losses, NOTHING_FOUND, order="real time"),
    "lists": TransactionChecker("append", models=("strict-serializable",)),
    "registers": TransactionChecker("wr", models=("strict-serializable",)),
    "serializable lists": TransactionChecker("append", models=("serializable",)),
}


def test_examples(golden: GoldenFiles) -> None:
    check_examples(Path(__file__).with_name("examples.txt"), CHECKS, golden)
