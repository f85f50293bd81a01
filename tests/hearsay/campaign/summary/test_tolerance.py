"""A campaign tolerates only runs in which the system recovered, but too little was tested."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from hearsay import RunResult
from hearsay.base.units import Nanos
from hearsay.campaign.records import EXIT_CODES, NO_EFFECT
from hearsay.campaign.workers.tolerance import verdict_in_campaign
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.history import History
from hearsay.options.options import RunOptions
from tests.hearsay.campaign.findings import task

KILL = FaultBegan(time=Nanos(1), fault=0, kind="kill", nodes=("n0",), detail="")
OF_FAULTS = {Cause.NO_EFFECT, Cause.NO_FAILOVER}
OF_ANSWERS = {Cause.NOTHING_TO_CHECK, Cause.FEW_ANSWERS}


def verdict_of(
    *causes: Cause, is_random: bool = True, has_faults: bool = True, **fields: bool
) -> str:
    run = RunResult(
        verdicts={cause.name: Inconclusive(cause, "") for cause in causes},
        history=History(()),
        options=RunOptions(seed=0),
        events=(KILL,) if has_faults else (),
    )
    return verdict_in_campaign(
        run, replace(task(0, live=True), choices_index=0 if is_random else None, **fields)
    )


@pytest.mark.parametrize(
    ("is_random", "has_faults", "tolerated"),
    [(True, True, OF_FAULTS | OF_ANSWERS), (False, True, OF_FAULTS), (True, False, OF_FAULTS)],
)
def test_a_tolerated_cause_hides_no_other(
    is_random: bool, has_faults: bool, tolerated: set[Cause]
) -> None:
    for causes in (*permutations(Cause, 1), *permutations(Cause, 2)):
        verdict = verdict_of(*causes, is_random=is_random, has_faults=has_faults)
        assert (verdict not in EXIT_CODES) == tolerated.issuperset(causes), causes
        ours = {Cause.CHECKER_CRASHED, Cause.NOT_RUN, Cause.FULL_DISK}
        assert (verdict == "environment") != ours.isdisjoint(causes)


@pytest.mark.parametrize("live", [False, True])
@pytest.mark.parametrize("is_extra", [False, True])
def test_only_a_simulated_run_that_fills_the_time_counts_as_random(
    *, live: bool, is_extra: bool
) -> None:
    verdict = verdict_of(Cause.FEW_ANSWERS, is_random=False, live=live, is_extra=is_extra)
    assert (verdict not in EXIT_CODES) == (is_extra and not live)


def test_a_run_is_without_effect_only_if_nothing_else_is_amiss() -> None:
    assert verdict_of(Cause.NO_EFFECT) == NO_EFFECT
    assert verdict_of(Cause.NO_EFFECT, Cause.NOTHING_TO_CHECK) != NO_EFFECT
