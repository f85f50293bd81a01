"""Count what the faults of a run did to the service."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import UNSET, Struct

from hearsay.checker.failover import FailoverAttempt, failover_attempts
from hearsay.checker.stalls import STALL_MIN_NS, Stall, ok_completion_times
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    Note,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.formatting import format_count
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

_RESTARTS: Final = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS


class Impact(Struct, frozen=True, kw_only=True):
    """What the faults of one live run did, or those of many.

    Attributes:
        faults: The faults that took effect, or may have.
        failovers: The changes of the leader under a fault, before it ended.
        restarts: The times that a fault ended the process of a node.
        served_during, served_between: The calls that succeeded while a fault was active, and
            in the rest of the main phase.
        attempts: The faults that stopped the leader or cut it off, if another should take over.
        failed_over: The kinds of the faults under which the leader changed.
        stall_ns: The longest stall of all calls.
        read_stall_ns, change_stall_ns: The longest stall of reads, and of changes.
        exercised: The answer of ``Inspector.exercised``.
        assertions: Whether each Sometimes, Reachable and Always that the nodes have declared or
            evaluated came true at least once: ``{"Sometimes 'a snapshot is sent'": False}``.
    """

    faults: int = 0
    failovers: int = 0
    restarts: int = 0
    served_during: int = 0
    served_between: int = 0
    attempts: tuple[FailoverAttempt, ...] = ()
    failed_over: frozenset[str] = frozenset()
    stall_ns: int = 0
    read_stall_ns: int = 0
    change_stall_ns: int = 0
    exercised: dict[str, int] = {}
    assertions: dict[str, bool] = {}

    def __add__(self, other: Impact) -> Impact:
        return Impact(
            faults=self.faults + other.faults,
            failovers=self.failovers + other.failovers,
            restarts=self.restarts + other.restarts,
            served_during=self.served_during + other.served_during,
            served_between=self.served_between + other.served_between,
            attempts=self.attempts + other.attempts,
            failed_over=self.failed_over | other.failed_over,
            stall_ns=max(self.stall_ns, other.stall_ns),
            read_stall_ns=max(self.read_stall_ns, other.read_stall_ns),
            change_stall_ns=max(self.change_stall_ns, other.change_stall_ns),
            exercised={
                name: self.exercised.get(name, 0) + other.exercised.get(name, 0)
                for name in self.exercised | other.exercised
            },
            assertions={
                name: self.assertions.get(name, False) or other.assertions.get(name, False)
                for name in self.assertions | other.assertions
            },
        )

    def __str__(self) -> str:
        has_leader = self.attempt_kinds or self.failovers
        return (
            f"{format_count(self.faults, 'fault')}, "
            + (f"{format_count(self.failovers, 'failover')}, " if has_leader else "")
            + f"{format_count(self.restarts, 'restart')};"
            f" {format_count(self.served_during, 'call')} served"
            f" during faults and {self.served_between:,} between" + self.longest_stall
        )

    @property
    def attempt_kinds(self) -> frozenset[str]:
        """Return the kinds of the ``attempts``."""
        return frozenset(it.kind for it in self.attempts)

    @property
    def longest_stall(self) -> str:
        """Describe the longest stall as a suffix for a summary line; "" if there was none."""
        return describe_longest("stall", self.stall_ns, self.read_stall_ns, self.change_stall_ns)


def describe_longest(what: str, all_ns: int, reads_ns: int, changes_ns: int) -> str:
    """Return "; longest stall 1.0 s", and the same for a service that stood still much longer."""
    parts = [(what, all_ns)] if all_ns else []
    for service, duration_ns in (("reads", reads_ns), ("changes", changes_ns)):
        if duration_ns > all_ns + STALL_MIN_NS:
            parts.append((f"{what} of {service}", duration_ns))
    return "".join(f"; longest {name} {duration_ns / 1e9:.1f} s" for name, duration_ns in parts)


def impact_of(
    events: Sequence[Event], history: History, nodes: Sequence[str], stalls: Iterable[Stall]
) -> Impact:
    """Return what the faults did in the live run with this journal."""
    windows = history.effective_faults
    counted = {window.number for window in windows}
    began = {it.fault: it for it in events if isinstance(it, FaultBegan) and it.fault in counted}
    ends = (it for it in events if isinstance(it, FaultEnded) and it.fault in began)
    failovers = [began[it.fault].kind for it in ends if it.successor is not UNSET]
    answers = ok_completion_times(history.ops)
    during = 0
    covered = 0
    for window in sorted(windows, key=lambda it: it.began):
        first = max(covered, bisect_left(answers, window.began))
        covered = max(first, bisect_right(answers, window.ended))
        during += covered - first
    phase_times = [it.time for it in events if isinstance(it, Note) and it.topic == "main-phase"]
    served = max(
        covered, bisect_right(answers, phase_times[1] if len(phase_times) > 1 else FOREVER)
    )
    longest = {it.service: it.duration_ns for it in sorted(stalls, key=lambda it: it.duration_ns)}
    return Impact(
        faults=len(windows),
        failovers=len(failovers),
        restarts=sum(len(it.nodes) for it in windows if effects_of(it.kind) & _RESTARTS),
        served_during=during,
        served_between=served - during,
        attempts=tuple(failover_attempts(events, nodes)),
        failed_over=frozenset(failovers),
        stall_ns=longest.get(None, 0),
        read_stall_ns=longest.get("reads", 0),
        change_stall_ns=longest.get("changes", 0),
    )


def no_failover_warning(kinds: Iterable[str]) -> str:
    """Return the warning that faults of these kinds hit the leader, but no other took over."""
    return f"faults on the leader never caused a failover ({', '.join(sorted(kinds))})"
