"""Delay messages by random priorities, modeled on the thread priorities of PCT.

Probabilistic concurrency testing (Burckhardt, Kothari, Musuvathi & Nagarakatte, ASPLOS 2010)
always runs the thread with the highest priority that can run. Priorities are random, and at d - 1
random points the running thread's priority falls below all others. A bug that needs only d
ordering constraints is then found with a known minimum probability. Ozkan et al. (OOPSLA 2018)
give such priorities to chains of messages instead of threads.

Here no message may wait forever, because nodes have timeouts. Instead, the lower a message's
priority, the longer it is delayed. That loses PCT's guarantee but keeps its bias: a few senders
are slow for a long time, and the set of slow senders changes a few times during a run.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

DELAY_EXPONENT: Final = 4
"""The exponent in ``delay = delay_max_ns * rank ** DELAY_EXPONENT``.

A link's rank runs from 0 (highest priority) to 1 (lowest). With the exponent 4, only about a sixth
of the links get more than half the maximum delay.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class PriorityOptions:
    """The delays of messages by priority.

    Attributes:
        by_node: True if each node has one priority for all its messages; otherwise each link has
            its own.
        changes: The number of times that a random node or link drops to the lowest priority.
        delay_max_ns: The delay that the lowest priority adds to each message.
        until_ns: The time at which all delays end.
    """

    by_node: bool
    changes: int
    delay_max_ns: int
    until_ns: int


class DelayableLink(Protocol):
    """A link that can be delayed; each message takes at least ``latency_ns`` nanoseconds."""

    latency_ns: int


class PriorityDelays:
    """Gives links random priorities that change over time, and delays low-priority links most.

    The constructor takes the links in groups, in any order. The links of a group share a priority.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        rng: random.Random,
        options: PriorityOptions,
        groups: Sequence[Sequence[DelayableLink]],
    ) -> None:
        self._delay_max_ns = options.delay_max_ns
        # The list is ordered from highest to lowest priority.
        self._ranked = rng.sample(groups, len(groups))
        self._base_latencies_ns = [(link, link.latency_ns) for links in groups for link in links]
        self._set_delays()
        for _ in range(options.changes):
            time_ns = rng.randrange(options.until_ns)
            links = rng.choice(groups)
            scheduler.call_at(time_ns, self._demote, links)
        scheduler.call_at(options.until_ns, self._lift)

    def _demote(self, links: Sequence[DelayableLink]) -> None:
        self._ranked = [*(other for other in self._ranked if other is not links), links]
        self._set_delays()

    def _set_delays(self) -> None:
        delays = {
            id(link): self._delay_ns(rank)
            for rank, links in enumerate(self._ranked)
            for link in links
        }
        for link, base_ns in self._base_latencies_ns:
            link.latency_ns = base_ns + delays[id(link)]

    def _delay_ns(self, rank: int) -> int:
        share: float = (rank / max(1, len(self._ranked) - 1)) ** DELAY_EXPONENT
        return int(self._delay_max_ns * share)

    def _lift(self, _: object) -> None:
        for link, base_ns in self._base_latencies_ns:
            link.latency_ns = base_ns
