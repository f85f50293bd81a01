"""Find and describe the scans whose answers are wrong, whatever other transactions did."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.scans import known_rows_missed
from hearsay.histories.calls.call import Ok, Scan, answered_steps, rows_of
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_key, describe_value


def wrong_rows(history: History, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield a finding for each row that a scan must not return, whatever the store holds."""
    for txn, op in enumerate(history.ops):
        for step, answer in answered_steps(op.call, op.outcome):
            if type(step) is not Scan:
                continue
            rows = rows_of(answer)
            counts = Counter(key for key, _ in rows)
            for key, value in rows:
                if counts[key] > 1:
                    problem = "and found that key once more"
                elif not step.covers(key) or step.selects(value) is False:
                    problem = "which does not match the scan"
                else:
                    continue
                action = f"scanned and found {describe_key(key)} -> {describe_value(value)}"
                yield _scan_finding("wrong-row", txn, f"{action}, {problem}", describer)
                break


def missed_matches(history: History, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield a finding for each row that a predicate misses, although its transaction knew it.

    That is no phantom.  A scan without a predicate has read nil there, which other checks report.
    """
    for txn, op in enumerate(history.ops):
        if type(op.outcome) is not Ok:
            continue
        for position, step in enumerate(steps_of(op.call)):
            if type(step) is not Scan or not step.where:
                continue
            for key, value in known_rows_missed(op, position).items():
                problem = (
                    f"scanned and did not find {describe_key(key)}, although the same transaction"
                    f" had read or written the matching value {describe_value(value)} there"
                )
                yield _scan_finding("internal", txn, problem, describer)


def _scan_finding(kind: str, txn: int, problem: str, describer: TxnDescriber) -> Finding:
    return Finding(
        kind=kind,
        txns=(txn,),
        description=f"T1 {problem}",
        details=tuple(describer.legend((txn,))),
        headline=f"{describer.processes(txn)} {problem}",
    )
