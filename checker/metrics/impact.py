"""Count what the faults of a run did to the service."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from msgspec import UNSET, Struct

from hearsay.checker.inconclusive.failover import FailoverAttempt, failover_attempts
from hearsay.checker.liveness.cluster_state import RESTART_EFFECTS
from hearsay.checker.liveness.stalls import ok_completion_times
from hearsay.checker.metrics.longest_stall import LongestStall, longest_stall
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    Note,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import effects_of
from hearsay.histories.cluster.resources import Resource
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import format_count, join_names


class Impact(Struct, frozen=True, kw_only=True):
    """What the faults of one run did, or those of many.

    Attributes:
        injected: The number of faults of each kind that began.
        ineffective: The number of those that are known to have had no effect.
        failovers: The changes of the leader under a fault, before it ended.
        restarts: The times that a fault ended the process of a node.
        served_during, served_between: The calls that succeeded while a fault was active, and
            in the rest of the main phase.
        attempts: The faults that stopped the leader or cut it off, if another should take over.
        failed_over: The kinds of the faults under which the leader changed.
        longest_stall: The longest time without a successful write, under any fault.
        majority_stall_ns: The longest stall to which ``stall_max_s`` applied, in a live run.
        used: Whether any node has used each resource, as far as that was measured.
        bypassed: The resources that nodes have used out of the reach of faults; see ``Note``.
        exercised: The answer of ``Inspector.exercised``.
        assertions: Whether each Sometimes, Reachable and Always that the nodes have declared or
            evaluated came true at least once: ``{"Sometimes 'a snapshot is sent'": False}``.
    """

    injected: dict[str, int] = {}
    ineffective: dict[str, int] = {}
    failovers: int = 0
    restarts: int = 0
    served_during: int = 0
    served_between: int = 0
    attempts: tuple[FailoverAttempt, ...] = ()
    failed_over: frozenset[str] = frozenset()
    longest_stall: LongestStall = LongestStall()
    majority_stall_ns: int = 0
    used: dict[Resource, bool] = {}
    bypassed: dict[Resource, str] = {}
    exercised: dict[str, int] = {}
    assertions: dict[str, bool] = {}

    def __add__(self, other: Impact) -> Impact:
        return Impact(
            injected=_add_counts(self.injected, other.injected),
            ineffective=_add_counts(self.ineffective, other.ineffective),
            failovers=self.failovers + other.failovers,
            restarts=self.restarts + other.restarts,
            served_during=self.served_during + other.served_during,
            served_between=self.served_between + other.served_between,
            attempts=self.attempts + other.attempts,
            failed_over=self.failed_over | other.failed_over,
            longest_stall=max(self.longest_stall, other.longest_stall),
            majority_stall_ns=max(self.majority_stall_ns, other.majority_stall_ns),
            exercised=_add_counts(self.exercised, other.exercised),
            assertions=_true_in_either(self.assertions, other.assertions),
            used=_true_in_either(self.used, other.used),
            bypassed=other.bypassed | self.bypassed,
        )

    def __str__(self) -> str:
        """Return a phrase such as "17 faults, 6 failovers and 2 restarts"."""
        counts = [format_count(self.faults, "fault")]
        if self.attempt_kinds or self.failovers:
            counts.append(format_count(self.failovers, "failover"))
        if self.restarts:
            counts.append(format_count(self.restarts, "restart"))
        return join_names(counts)

    @property
    def faults(self) -> int:
        """Return the number of faults that took effect, or may have."""
        return sum(self.injected.values()) - sum(self.ineffective.values())

    @property
    def attempt_kinds(self) -> frozenset[str]:
        """Return the kinds of the ``attempts``."""
        return frozenset(attempt.kind for attempt in self.attempts)

    def describe_service(self) -> str:
        """Return a phrase that says how many calls succeeded during the faults and between them."""
        during = format_count(self.served_during, "call")
        return f"{during} succeeded during faults, and {self.served_between:,} between them"

    def describe_stalls(self) -> str:
        """Return a sentence about the longest stall, or "" if no write was made."""
        if not self.longest_stall.duration_ns:
            return ""
        return f"The longest stall was {self.longest_stall}."


def _add_counts(first: Mapping[str, int], second: Mapping[str, int]) -> dict[str, int]:
    return {name: first.get(name, 0) + second.get(name, 0) for name in {**first, **second}}


def _true_in_either[Key](first: Mapping[Key, bool], second: Mapping[Key, bool]) -> dict[Key, bool]:
    return {key: first.get(key, False) or second.get(key, False) for key in {**first, **second}}


def impact_of(events: Sequence[Event], history: History, roles: Roles) -> Impact:
    """Return what the faults did in the run with this journal, which must have its calls, too."""
    cluster_events = without_calls(events)
    failovers = _failover_kinds(cluster_events, history)
    notes = [event for event in cluster_events if isinstance(event, Note)]
    served_during, served_between = _count_answers(history, notes)

    return Impact(
        injected=Counter(fault.kind for fault in history.faults),
        ineffective=Counter(fault.kind for fault in history.faults if fault.effect is False),
        failovers=len(failovers),
        restarts=_count_restarts(history),
        served_during=served_during,
        served_between=served_between,
        attempts=tuple(failover_attempts(cluster_events, roles)),
        failed_over=frozenset(failovers),
        longest_stall=longest_stall(events, history),
        used=next((note.used for note in notes if note.used), {}),
        bypassed=next((note.bypassed for note in notes if note.bypassed), {}),
    )


def _failover_kinds(events: Iterable[Event], history: History) -> list[str]:
    """Return the kind of each effective fault under which another node took over."""
    effective = {window.number for window in history.effective_faults}
    kinds: dict[int, str] = {}
    failovers = []
    for event in events:
        if isinstance(event, FaultBegan) and event.fault in effective:
            kinds[event.fault] = event.kind
        elif isinstance(event, FaultEnded) and event.fault in kinds:
            has_failed_over = event.successor is not UNSET
            if has_failed_over:
                failovers.append(kinds[event.fault])
    return failovers


def _count_restarts(history: History) -> int:
    faults = history.effective_faults
    return sum(len(fault.nodes) for fault in faults if effects_of(fault.kind) & RESTART_EFFECTS)


def _count_answers(history: History, notes: Iterable[Note]) -> tuple[int, int]:
    """Return how many calls succeeded under a fault, and how many in the rest of the main phase."""
    answers_ns = ok_completion_times(history.ops)

    # Faults may overlap, so each one counts only the answers after those of the faults before it.
    during = 0
    counted_until = 0  # A position in ``answers_ns``.
    for window in sorted(history.effective_faults, key=lambda window: window.confirmed):
        start_position = max(counted_until, bisect_left(answers_ns, window.confirmed))
        counted_until = max(start_position, bisect_right(answers_ns, window.ended))
        during += counted_until - start_position

    # A live run notes both the beginning and the end of its main phase; a simulated one neither.
    phase_times = [note.time for note in notes if note.topic == "main-phase"]
    main_end_ns = phase_times[1] if len(phase_times) > 1 else FOREVER
    # A fault may end after the main phase.  Its answers are in ``during``, so the total needs them.
    answer_count = max(counted_until, bisect_right(answers_ns, main_end_ns))
    return during, answer_count - during


def no_failover_warning(kinds: Iterable[str]) -> str:
    """Return the warning that faults of these kinds hit the leader, but no other took over."""
    return f"no other node took over when the leader was hit by {join_names(sorted(kinds))}"
