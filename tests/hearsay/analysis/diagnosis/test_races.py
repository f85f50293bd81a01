from __future__ import annotations

import pytest

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults
from hearsay.checker.verdicts.concurrent_writes import with_concurrent_writes
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.history import FaultWindow
from tests.checker.scenes import at, calls

GAP = "write x 1 @1, read x -> nil @9, write x 2 @9.05"
PAUSES = (at(3, "pause"), at(6, "pause"))


@pytest.mark.parametrize(
    ("text", "faults", "is_race"),
    [
        (GAP, (), True),
        (GAP, PAUSES, True),
        (f"{GAP}, n1: read y -> nil @20", PAUSES, True),
        (GAP, (at(0.5, "pause"),), True),
        (f"{GAP}, n1: read y -> nil @20", (at(0.5, "pause"),), False),
        (GAP, (*PAUSES, at(7.5, "kill")), False),
        (GAP.replace("@9.05", "@12"), PAUSES, False),
        (f"n1: {GAP}", PAUSES, False),
        (GAP.replace("nil", "0"), PAUSES, False),
    ],
    ids=[
        "no fault",
        "pauses",
        "pauses in a cluster",
        "a lone node wrote during a pause",
        "a leader may have been deposed",
        "a kill may have lost it",
        "no write overlaps",
        "the node never had the key",
        "an old value",
    ],
)
def test_a_read_that_finds_its_key_empty_during_a_write_is_put_down_to_that_write(
    text: str, faults: tuple[FaultWindow, ...], *, is_race: bool
) -> None:
    history = calls(text, *faults)
    missed = Anomaly("nonlinearizable", "", symptom="stale-read", evidence=(0, 1))
    verdict = with_concurrent_writes(Invalid((missed,)), history)
    assert isinstance(verdict, Invalid)

    found = diagnose_by_faults(history, verdict.anomalies[0])
    assert ("found x empty while op 2 (write x 2) was under way" in found.description) == is_race
    assert bool(found.candidates) != is_race
