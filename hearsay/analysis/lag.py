"""Decide during a run whether its final reads may be behind, so that they must be repeated."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.analysis.checks import run_guarded
from hearsay.checker.base import Budget, Checker
from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.counter import CounterChecker
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.by_workload.losses import with_losses
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.by_workload.watch import WatchChecker
from hearsay.checker.transactions.scans import with_final_scans_as_reads
from hearsay.checker.verdict import Invalid, Observations, Verdict, conclude
from hearsay.histories.history import History

_WITH_OWN_RULES: Final = (
    BankChecker,
    CounterChecker,
    KafkaChecker,
    LogChecker,
    TotalQueueChecker,
    WatchChecker,
)
"""These checkers know losses that ``with_losses`` does not, and need no search for them."""


def lacks_changes(checkers: Sequence[Checker], history: History) -> bool:
    """Return whether the final reads of ``history`` lack a change that was made before them."""

    def check() -> Verdict:
        for checker in checkers:
            if isinstance(checker, _WITH_OWN_RULES):
                return checker.check(history, Budget())
        nothing_found = conclude((), Observations(used=0, what="losses"))
        return with_losses(nothing_found, with_final_scans_as_reads(history), order="real time")

    if not isinstance(verdict := run_guarded(check), Invalid):
        return False
    proofs = (history.op(index) for anomaly in verdict.anomalies for index in anomaly.evidence)
    return bool(verdict.loss) or any(op.invoked >= history.last_reads_from for op in proofs)
