"""A node that dies or never recovers is blamed, unless Hearsay may have caused that."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.liveness.liveness import check_liveness
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid
from hearsay.histories.cluster.event import (
    Event,
    InterferenceKind,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
)
from tests.interferences import interference

SETTLED = LagChecked(time=Nanos(9), caught_up=True, detail="")
DEATH = NodeDied(time=Nanos(1), node="n0", status="exit 1", last_lines=())
ALARM = LogAlarm(time=Nanos(1), node="n0", line="panic", pattern="panic")
UNSETTLED = LagChecked(time=Nanos(1), caught_up=False, detail="n0 hangs")
CAN_KILL = (InterferenceKind.PAUSE, InterferenceKind.FULL_DISK, InterferenceKind.SIDE_EFFECT)


@pytest.mark.parametrize("kind", InterferenceKind)
@pytest.mark.parametrize("trouble", [DEATH, ALARM, UNSETTLED])
def test_an_interference_excuses_only_what_it_can_cause_at_that_time(
    trouble: Event, kind: InterferenceKind
) -> None:
    verdict = check_liveness([interference(kind, 0, 1), trouble, SETTLED], {})
    if trouble is UNSETTLED or kind in CAN_KILL:
        assert isinstance(verdict, Inconclusive)
        assert verdict.detail.endswith(f"may not be at fault: {kind.value}")
    else:
        assert isinstance(verdict, Invalid)
    for since, until in ((0, 0), (2, 3)):
        assert isinstance(check_liveness([interference(kind, since, until), trouble], {}), Invalid)


def test_what_hearsay_did_to_one_node_does_not_excuse_another() -> None:
    elsewhere = interference(InterferenceKind.SIDE_EFFECT, 0, 1, "n1")
    assert isinstance(check_liveness([elsewhere, DEATH, SETTLED], {}), Invalid)


@pytest.mark.parametrize(("healed_at", "others"), [(0, []), (5, ["never settles"])])
def test_only_a_death_for_good_explains_an_unsettled_cluster(
    healed_at: int, others: list[str]
) -> None:
    panic = replace(DEATH, last_lines=(ALARM.line,))
    healing = Note(time=Nanos(healed_at), text="", topic="healing")
    assert isinstance(verdict := check_liveness([ALARM, panic, healing, UNSETTLED], {}), Invalid)
    assert [it.kind for it in verdict.anomalies] == ["unexpected death", *others]
