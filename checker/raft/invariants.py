"""Check a finished run by whatever evidence its nodes gave: traces, polls or both.

A *trace* has events that a node has recorded, and a *poll* is one of its answers to ``status()``.
``check_invariants`` takes any mixture of them.  Each source reduces its evidence to facts, such as
"n0 led term 3", and enters them in a ``Ledger``, which reports those that contradict each other.

``check_traces`` is for complete traces alone, such as the built-in cluster writes.  It replays each
node's log, and so can check more.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import repeat
from typing import Final, TypeAlias

from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.complete_traces.monitor import MalformedTrace, RaftMonitor
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.violations import Invariant, Violations, Witness
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Observations, Verdict
from hearsay.histories.cluster.trace import NodeEvent

EVENTS_PER_DEADLINE_CHECK: Final = 4_096
"""A check of traces looks at its deadline once in this many events; a guess."""

_ATOMIC_ADVICE: Final = (
    ". If the node reads its digest and its index at one instant, return Status(..., atomic=True),"
    " which makes them a proof"
)


class DeadlineExceeded(Exception):
    """A ``FactSource`` has stopped at its deadline; the message says how far it got."""


FactSource: TypeAlias = Callable[[Ledger], Observations]
"""A function that enters the facts of some evidence in a ledger, and says what it has used.

It reports what one node alone shows to ``ledger.violations``, and calls ``ledger.finish``.  It
may raise ``DeadlineExceeded``.
"""


def check_invariants(
    sources: Iterable[FactSource], warn: Callable[[str], None] = lambda _: None
) -> Verdict | None:
    """Check each invariant for which the ``sources`` have evidence.

    If polls contradict an invariant without proving a violation, it counts as not checked, whatever
    the other sources say, and ``warn`` gets a message with those polls.

    Returns:
        ``Invalid`` or ``Valid``, whose ``scope`` says which invariants these were; ``None`` if
        there was evidence for none.  If a source ran out of time, all but ``Invalid`` becomes
        ``Inconclusive``.
    """
    violations = Violations()
    # Each source has its own ledger, since its digests may not be comparable with another's.  But
    # they all agree on what it means to lead a term.
    leaders: dict[int, Witness] = {}
    observations = []
    unfinished = None
    for source in sources:
        try:
            observations.append(source(Ledger(violations, leaders)))
        except DeadlineExceeded as stop:
            unfinished = Inconclusive(Cause.TIME_LIMIT, str(stop))
    _warn_of_unproven(violations, warn)

    if violations:
        return Invalid(violations.anomalies(), scope=violations.scope(), undecided=unfinished)
    if unfinished is not None:
        return unfinished
    if not violations.checked:
        return None

    observations = [seen for seen in observations if seen.used]
    observed = Observations(
        used=sum(seen.used for seen in observations),
        what=", ".join(seen.what for seen in observations),
        noun=observations[0].noun,
    )
    note = ", ".join(seen.counted for seen in observations)
    return violations.valid_verdict(observed, note)


def check_traces(traces: Mapping[str, Sequence[NodeEvent]], *, budget: Budget) -> Verdict:
    """Check a run by what its nodes say they did.

    Args:
        traces: All events of each node in its own order, restarts included.
        budget: Only its ``deadline`` applies; memory is not limited.

    Returns:
        ``Invalid`` with one anomaly for each invariant violated (its first evidence and a count);
        ``Inconclusive`` if no leader was elected, nothing was committed, the trace of a member is
        missing or begins late, or an event is malformed; otherwise ``Valid``.

    Cost: O(n log n) in the number of events.
    """
    monitor = RaftMonitor()
    for count, (_, node, event) in enumerate(merge(*_streams(traces), key=_time)):
        if count % EVENTS_PER_DEADLINE_CHECK == 0 and budget.deadline():
            return _aborted_verdict(monitor, Cause.TIME_LIMIT, f"after {count:,} events")
        try:
            monitor.feed(node, event)
        except MalformedTrace as problem:
            return _aborted_verdict(monitor, Cause.INCOMPLETE_EVIDENCE, str(problem))
    return monitor.finish()


def _warn_of_unproven(violations: Violations, warn: Callable[[str], None]) -> None:
    """Warn of each invariant that polls contradict without proof, and mark it as not checked."""
    unproven = {anomaly.kind: anomaly for anomaly in violations.unproven}
    for invariant in Invariant:
        anomaly = unproven.get(invariant.kind)
        if anomaly is None or invariant in violations:
            continue

        violations.checked.discard(invariant)
        violations.required_evidence[invariant] = "polls that do not contradict it"
        advice = _ATOMIC_ADVICE if invariant is Invariant.DETERMINISM else ""
        warn(
            f'polls contradict "{invariant.kind}": {anomaly.explanation}'
            f" ({'; '.join(anomaly.details[:2])}). This may be a bug, but these polls do not"
            f" prove it{advice}; see 'hearsay docs invariants'"
        )


def _aborted_verdict(monitor: RaftMonitor, cause: Cause, detail: str) -> Verdict:
    """Return the verdict of an aborted check: invalid if it found anomalies, else inconclusive."""
    found = monitor.anomalies()
    return Invalid(found) if found else Inconclusive(cause, detail)


def _streams(
    traces: Mapping[str, Sequence[NodeEvent]],
) -> Iterator[Iterable[tuple[int, str, NodeEvent]]]:
    """Yield one stream of (time, node, event) for each node; its times never decrease."""
    for node in sorted(traces):
        yield zip(_monotonic_times(traces[node]), repeat(node), traces[node], strict=False)


def _monotonic_times(events: Sequence[NodeEvent]) -> Iterator[int]:
    """Yield the time of each event of one node, raised where needed so that it never decreases.

    Merging the traces of all nodes by these times keeps each node's events in their order.
    """
    latest = None
    for event in events:
        if latest is None or event.at > latest:
            latest = event.at
        yield latest


def _time(item: tuple[int, str, NodeEvent]) -> int:
    return item[0]
