"""Candidates and symptoms for tests, with times in seconds."""

from __future__ import annotations

from hearsay.base.units import SECOND, Nanos
from hearsay.base.units import Nanos as JournalTime
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.faults.fault import Fault, kind_of
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.shrinking.candidate import Candidate, ViolationTiming


def step(at: float, lasts: float, fault: Fault) -> TimedFault:
    return TimedFault(at_ns=ns(at), duration_ns=ns(lasts), fault=fault)


def ns(seconds: float) -> Nanos:
    return Nanos(round(seconds * SECOND))


def symptom(candidate: Candidate, seen_ns: int, node: str = "n1") -> ViolationTiming:
    """Return the symptom of a run in which every fault began in time, and hit ``node``."""
    began = {
        number: FaultBegan(
            time=JournalTime(one.at_ns),
            fault=number,
            kind=kind_of(one.fault),
            nodes=(node,),
            detail="",
            leader=node,
        )
        for number, one in enumerate(candidate.steps)
    }
    return ViolationTiming(since_ns=seen_ns, seen_ns=seen_ns, began=began)
