"""Sample faults that leave nodes sick but not dead (Huang et al., "Gray Failure", HotOS 2017).

Such faults do harm only in a narrow range: a leader that is a little slow is worse than one that is
very slow, and is replaced.  So their strength is sampled around the election time-out, and they
last for longer than the cluster may stall.  The exact ranges are guesses.

In most scenarios, the healthy nodes are a majority, and can simply ignore the sick ones.  In two of
them healthy nodes are killed, too, so that a sick one must catch up and vote.

A ``Relay`` is a follower from which another follower pulls entries.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.degraded_limit import (
    DELAY_TIMEOUTS_MAX,
    LINK_BYTES_PER_S_MIN,
)
from hearsay.built_in_cluster.simulated.faults import DROP_HEARTBEATS, DROP_PULLS
from hearsay.nemesis.faults.disk import DiskFailSync, DiskFull, DiskReadOnly, DiskSlow
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import (
    Direction,
    Hub,
    Isolate,
    LossyLinks,
    OneWay,
    Shun,
    SlowLinks,
    SlowRandom,
)
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, Follower, Leader, Named, Relay, Target, minority_size
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind, Slow, Throttled
from hearsay.nemesis.schedules.schedule import TimedFault


@dataclass(frozen=True, slots=True, kw_only=True)
class Degradations:
    """Samples the faults of one run.  Each public method returns the steps of one scenario.

    Attributes:
        election_ns: The shortest election time-out.
        lasting_ns: The time for which the last fault of a scenario stays, with those before it.
        large_entry_bytes: The size of the large entries among those that clients write.
    """

    rng: random.Random
    nodes: Sequence[NodeId]
    election_ns: int
    lasting_ns: int
    large_entry_bytes: int = 0

    def slow_leader(self) -> list[TimedFault]:
        """Delay the leader's messages so much that they are late, but not overdue."""
        return self._staggered(SlowLinks(Leader(), self._sample_timeouts_ns(0.25, 0.6)))

    def full_leader(self) -> list[TimedFault]:
        return self._staggered(DiskFull(Leader(), reclaims=True))

    def sick_minority(self) -> list[TimedFault]:
        """Degrade the leader in any way, and up to a minority of nodes with it."""
        count = self.rng.randint(1, minority_size(len(self.nodes)))
        others = [self.rng.choice((Leader(), Follower(), Relay())) for _ in range(count - 1)]
        # After a short gap, the next fault hits a node before it can take over.  After a long one,
        # ``Leader()`` is the successor.
        gap_ns = self._sample_timeouts_ns(0.1, 6)
        return self._staggered(*map(self._sickness, (Leader(), *others)), gap_ns=gap_ns)

    def sick_relay(self) -> list[TimedFault]:
        """Let a follower pull from another one, which then gets no more entries."""
        source_fails = DiskFull(Relay(), reclaims=True)
        return self._staggered(
            Shun(Follower()), source_fails, gap_ns=self._sample_timeouts_ns(4, 5)
        )

    def distant_hub(self) -> list[TimedFault]:
        """Let a node miss a snapshot, and then be the only one that reaches a majority."""
        center = Named((self.rng.choice(self.nodes),))
        away = TimedFault(
            at_ns=self._first_ns, duration_ns=self._sample_timeouts_ns(8, 10), fault=Kill(center)
        )
        hub = TimedFault(
            at_ns=Nanos(away.end_ns - MS),
            duration_ns=Nanos(self.lasting_ns),
            fault=Hub(center, isolates_leader=True),
        )
        return [away, hub]

    def needed_behind_thin_link(self) -> list[TimedFault]:
        """Let the majority need a node to which a large entry may take several time-outs."""
        entry_ns = self._sample_timeouts_ns(0.7, 3.5)
        thin = Throttled(max(LINK_BYTES_PER_S_MIN, self.large_entry_bytes * SECOND // entry_ns))
        return self._needed(partial(Isolate, how=thin))

    def needed_slow_node(self) -> list[TimedFault]:
        """Let the majority need a node whose links or disk leave just time for an election."""
        delay_ns = self._sample_timeouts_ns(0.1, DELAY_TIMEOUTS_MAX)
        if self.rng.random() < 0.5:
            return self._needed(partial(Isolate, how=Slow(delay_ns)))
        return self._needed(partial(DiskSlow, latency_ns=delay_ns))

    def _needed(self, sickness: Callable[[Target], Fault]) -> list[TimedFault]:
        """Degrade a node, let it fall behind, and then kill as many others as the cluster can lose.

        Chance decides whether the leader is the sick node, is killed, or stays.
        """
        sick, *lost = self.rng.sample(self.nodes, 1 + minority_size(len(self.nodes)))
        gap_ns = self._sample_timeouts_ns(2, 8)
        steps = self._staggered(sickness(Named((sick,))), Kill(Named(tuple(lost))), gap_ns=gap_ns)
        if self.rng.random() < 0.5:
            return steps
        # It is also down until just before that, so that it lacks much, and perhaps a snapshot.
        away = TimedFault(
            at_ns=self._first_ns, duration_ns=Nanos(gap_ns - MS), fault=Kill(Named((sick,)))
        )
        return [away, *steps]

    @property
    def _first_ns(self) -> Nanos:
        return Nanos(4 * self.election_ns)

    def _staggered(self, *faults: Fault, gap_ns: int = 0) -> list[TimedFault]:
        """Begin ``faults`` one after the other, and end them together."""
        starts_ns = [self._first_ns + number * gap_ns for number in range(len(faults))]
        end_ns = starts_ns[-1] + self.lasting_ns
        return [
            TimedFault(at_ns=Nanos(at_ns), duration_ns=Nanos(end_ns - at_ns), fault=fault)
            for at_ns, fault in zip(starts_ns, faults, strict=True)
        ]

    def _sickness(self, target: Target) -> Fault:
        rng = self.rng
        delay_ns = self._sample_timeouts_ns(0.1, 3)
        direction = rng.choice(tuple(Direction))
        share = round(rng.uniform(0.2, 0.95), 2)
        throttled = Throttled(rng.choice((1_000, 3_000, 10_000, 30_000)))
        choices: tuple[Fault, ...] = (
            SlowLinks(target, delay_ns, direction=direction),
            SlowRandom(target, delay_ns, delay_ns, direction=direction),
            LossyLinks(target, loss=share),
            Isolate(target, how=Slow(delay_ns)),
            Isolate(target, how=throttled),
            rng.choice(
                (OneWay(target, All(), how=throttled), OneWay(All(), target, how=throttled))
            ),
            Isolate(
                target, how=RpcFault(RpcFaultKind.DELAY, probability=share, latency_ns=delay_ns)
            ),
            Isolate(target, how=RpcFault(RpcFaultKind.DROP_REPLY, probability=share)),
            Isolate(target, how=DROP_PULLS),
            Isolate(target, how=DROP_HEARTBEATS),
            DiskSlow(target, delay_ns),
            DiskSlow(target, delay_ns),  # Twice, so that it is chosen more often.
            DiskFull(target, reclaims=rng.random() < 0.5),
            rng.choice((DiskReadOnly(target), DiskFailSync(target))),
        )
        return rng.choice(choices)

    def _sample_timeouts_ns(self, least: float, most: float) -> Nanos:
        """Sample a multiple of the election time-out; each order of magnitude is equally likely."""
        factor = least * (most / least) ** self.rng.random()
        return Nanos(int(factor * self.election_ns) // MS * MS)


class Scenario(NamedTuple):
    sample: Callable[[Degradations], list[TimedFault]]
    cluster_sizes: tuple[int, ...]


SCENARIOS: Final = (
    Scenario(Degradations.slow_leader, cluster_sizes=(3,)),
    Scenario(Degradations.sick_minority, cluster_sizes=(3, 4)),
    Scenario(Degradations.sick_relay, cluster_sizes=(5,)),
    Scenario(Degradations.full_leader, cluster_sizes=(3,)),
    Scenario(Degradations.distant_hub, cluster_sizes=(5,)),
    Scenario(Degradations.sick_minority, cluster_sizes=(5, 5, 7, 9)),
    Scenario(Degradations.needed_behind_thin_link, cluster_sizes=(3, 3, 3, 3, 3, 5)),
    Scenario(Degradations.needed_slow_node, cluster_sizes=(3, 3, 3, 5)),
)
"""The scenarios that consecutive seeds go through."""
