"""Final reads are repeated only for a violation that they are part of."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.analysis.lag import lacks_writes
from hearsay.base.units import SECOND, Nanos
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from tests.checker.scenes import calls
from tests.hearsay.analysis.test_run_checks import Scripted


class Counting(Scripted):
    counts_losses = True


@pytest.mark.parametrize(
    ("evidence", "loss", "may_lag"), [((0,), "", False), ((0, 1), "", True), ((0,), "1 lost", True)]
)
def test_final_reads_may_lag_if_a_write_is_lost_or_a_proof_cites_them(
    evidence: tuple[int, ...], loss: str, *, may_lag: bool
) -> None:
    history = replace(calls("add s 1 @1, read s -> [] @5"), last_reads_from=Nanos(5 * SECOND))
    checker = Counting([Invalid((Anomaly("wrong", "", evidence=evidence),), loss=loss)])
    assert lacks_writes([checker], history) == may_lag
