"""A node that dies or never recovers is blamed, unless Hearsay may have caused that."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.liveness import check_liveness
from hearsay.checker.verdict import Inconclusive, Invalid
from hearsay.histories.cluster.event import Event, LogAlarm, NodeDied, Note, Settled

SETTLED = Settled(time=Nanos(9), settled=True, detail="")


def death(excuse: str) -> NodeDied:
    return NodeDied(time=Nanos(1), node="n0", status="exit 1", last_lines=(), excuse=excuse)


def alarm(excuse: str) -> LogAlarm:
    return LogAlarm(time=Nanos(1), node="n0", line="panic", pattern="panic", excuse=excuse)


def stuck(excuse: str) -> Settled:
    return Settled(time=Nanos(9), settled=False, detail="n0 hangs", excuse=excuse)


@pytest.mark.parametrize(
    "events",
    [
        [death("EINTR"), SETTLED],
        [death("EINTR"), stuck("")],
        [stuck("EINTR")],
        [alarm("EINTR"), SETTLED],
    ],
)
def test_excused_trouble_is_inconclusive_and_names_the_cause(events: list[Event]) -> None:
    verdict = check_liveness(events, {})
    assert isinstance(verdict, Inconclusive)
    assert "EINTR" in verdict.detail


@pytest.mark.parametrize("events", [[death("EINTR"), death(""), SETTLED], [stuck("")], [alarm("")]])
def test_other_trouble_is_invalid(events: list[Event]) -> None:
    assert isinstance(check_liveness(events, {}), Invalid)


@pytest.mark.parametrize(("healed_at", "others"), [(0, []), (5, ["never settles"])])
def test_only_a_death_for_good_explains_an_unsettled_cluster(
    healed_at: int, others: list[str]
) -> None:
    panic = replace(death(""), last_lines=(alarm("").line,))
    healing = Note(time=Nanos(healed_at), text="", topic="healing")
    assert isinstance(
        verdict := check_liveness([alarm(""), panic, healing, stuck("")], {}), Invalid
    )
    assert [it.kind for it in verdict.anomalies] == ["unexpected death", *others]
