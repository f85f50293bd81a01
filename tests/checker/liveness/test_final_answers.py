"""A final call that reached no node counts only if no other reached one."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import Mock

import pytest

from hearsay.checker.liveness.final_answers import FinalAnswersChecker
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Failed
from tests.checker.metrics.test_impact import at, journal


@pytest.mark.parametrize(
    ("node", "calls", "verdict"), [("", 150, Valid), ("", 80, Invalid), ("n2", 150, Invalid)]
)
def test_a_failed_connect_is_no_silent_node(node: str, calls: int, verdict: type) -> None:
    _, history = journal([], lambda _: (node, 0, Failed("no connection")))
    history = replace(history, ops=history.ops[:calls], last_reads_from=at(5))
    assert type(FinalAnswersChecker().check(history, Mock())) is verdict
