"""Print a verdict on Raft's invariants in few lines, so that a test can compare all of it."""

from __future__ import annotations

from collections.abc import Iterator

from hearsay.checker.verdicts.log_diff import LogDiff, LogExcerpt
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Verdict


def describe(verdict: Verdict | None) -> Iterator[str]:
    """Yield the anomalies with their proofs, or else the invariants that were checked, if any."""
    assert not isinstance(verdict, Inconclusive), verdict
    if isinstance(verdict, Invalid):
        for anomaly in verdict.anomalies:
            yield anomaly.explanation
            yield f"    blames {' '.join(anomaly.nodes)}; {' | '.join(anomaly.details)}"
            if anomaly.logs is not None:
                yield f"    {describe_logs(anomaly.logs)}"
    elif verdict is not None and verdict.scope is not None:
        yield f"checked: {', '.join(verdict.scope.checked)}"


def describe_logs(logs: LogDiff | None) -> str:
    """Return both excerpts; "7/2" is entry 7 of term 2, and its command follows if it has one."""

    def describe_log(log: LogExcerpt) -> str:
        entries = (f"{entry.index}/{entry.term} {entry.command}".strip() for entry in log.entries)
        return f"{log.label}: [{' '.join(entries)}]"

    assert logs is not None
    return f"{describe_log(logs.left)} and {describe_log(logs.right)} differ at {logs.differs_at}"
