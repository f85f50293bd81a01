"""Enter the facts that the polls of a run show in a ledger."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polled_life import lives_of
from hearsay.checker.raft.polled_logs import holes_in, record_logs
from hearsay.checker.raft.polled_statuses import check_terms, leaderships, states
from hearsay.checker.verdict import Observations
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded
from hearsay.histories.cluster.fault_effects import EFFECTS, Effect
from hearsay.histories.cluster.poll import NodePoll


def record_polls(
    polls: Iterable[NodePoll], events: Sequence[Event], ledger: Ledger
) -> Observations:
    """Enter what ``polls`` show in ``ledger``: this is a ``Source`` for ``check_invariants``.

    Args:
        polls: Statuses and logs, those of each node in the order in which it was asked.
        events: The run's journal, for the faults that make nodes forget.
    """
    lives_by_node = lives_of(polls)
    holes = holes_in(lives_by_node)
    everything = [life for lives in lives_by_node.values() for life in lives]
    led = [pair for life in everything for pair in leaderships(life).items()]
    for term, streak in sorted(led, key=lambda pair: pair[1].polls[0].asked):
        ledger.record_leader(term, streak.seen(f"led term {term}"))
    for node, lives in lives_by_node.items():
        check_terms(lives, _times_of_forgetting(node, events), ledger.findings)
        for life in lives:
            for state in states(life, is_last=life is lives[-1]):
                ledger.record_state(*state)
        record_logs(lives, holes, ledger)
    ledger.finish()
    return Observations(used=sum(len(life.polls) for life in everything), what="polls")


def _times_of_forgetting(node: str, events: Sequence[Event]) -> list[int]:
    """Return when faults began and ended that may have taken durable data from ``node``.

    A user's own kind of fault may do anything.
    """
    faults = {
        event.fault
        for event in events
        if isinstance(event, FaultBegan)
        and Effect.FORGETS in EFFECTS.get(event.kind, Effect.FORGETS)
        and (node in event.nodes or not event.nodes)
    }
    return [e.time for e in events if isinstance(e, FaultBegan | FaultEnded) and e.fault in faults]
