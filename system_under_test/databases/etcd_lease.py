"""etcd's leases, each of which must end when its time is over, and not before.

Clients take leases that nobody renews, and list those that are alive.  To see leases outlast their
time in etcd 3.4, run with --faults clock:skew.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import count
from random import Random
from typing import Any, NamedTuple

from hearsay import Anomaly, Call, Defaults, History, Node, Ok, Op, Outcome, Workload
from hearsay.system_under_test.databases import etcd

SECOND_NS = 1_000_000_000
TTL_S = 2
LEASE_MIN_NS = TTL_S * SECOND_NS * 9 // 10  # Clocks may drift a little.
LEASE_MAX_NS = (TTL_S + 1) * SECOND_NS  # A new leader adds its election time-out.


@dataclass(frozen=True)
class Grant(Call):
    lease: int
    read_only = False


@dataclass(frozen=True)
class ListLeases(Call):
    """Answered with the term of the leader, followed by the leases that are alive."""

    read_only = True


class Listing(NamedTuple):
    """An answered `ListLeases`; `ended` has the grants of the earlier leases that it lacks."""

    op: Op
    term: int
    alive: list[int]
    ended: dict[int, Op]


def listings(history: History) -> Iterator[Listing]:
    answered = [(op, op.outcome) for op in history if isinstance(op.outcome, Ok)]
    grants = {op.call.lease: op for op, _ in answered if isinstance(op.call, Grant)}
    for op, outcome in answered:
        if isinstance(op.call, ListLeases):
            answer: Any = outcome.values[0]
            term, *alive = answer
            absent = {lease: grants[lease] for lease in grants.keys() - alive}
            ended = {
                lease: grant for lease, grant in absent.items() if grant.completed < op.invoked
            }
            yield Listing(op, term, alive, ended)


def leases_last(history: History) -> Iterator[Anomaly]:
    """Report leases that ended before their time."""
    reported = set()
    for listing, _, _, ended in listings(history):
        for lease, grant in ended.items():
            age_ns = listing.completed - grant.invoked
            if age_ns < LEASE_MIN_NS and lease not in reported:
                reported.add(lease)
                text = f"lease {lease} of {TTL_S} s was gone after {age_ns / SECOND_NS:.1f} s"
                yield Anomaly("short-lease", text, ops=[grant, listing])


def leases_end(history: History) -> Iterator[Anomaly]:
    """Report leases that outlasted their time.

    A lease may end late if its node is slow or paused, and every new leader renews it.  So we
    need more evidence.  Lease 1 is listed at 0 s, and lease 9 is granted at 4 s, when 1 should be
    over.  At 7 s, in the same term, 9 is gone but 1 is still listed.  Then the node does end
    leases, and has passed over 1.
    """
    first_seen: dict[tuple[int, int], Op] = {}
    reported = set()
    for listing, term, alive, ended in listings(history):
        newest_ended = max(ended.values(), key=lambda grant: grant.invoked, default=None)
        for lease in alive:
            first_listing = first_seen.setdefault((term, lease), listing)
            if newest_ended is None or lease in reported:
                continue
            if newest_ended.invoked > first_listing.completed + LEASE_MAX_NS:
                reported.add(lease)
                age_s = (listing.invoked - first_listing.completed) / SECOND_NS
                text = (
                    f"lease {lease} of {TTL_S} s was still alive after {age_s:.1f} s, although a"
                    " lease that was granted after its time had already ended"
                )
                yield Anomaly("overdue-lease", text, ops=[first_listing, newest_ended, listing])


class Leases(Workload):
    """Leases are granted and listed."""

    checkers = (leases_last, leases_end)

    def calls(self, rng: Random) -> Iterator[Call]:
        for lease in count():
            yield Grant(lease) if rng.random() < 0.2 else ListLeases()

    def final_calls(self) -> list[Call]:
        return [ListLeases()]


class Client(etcd.Client):
    def call(self, call: Call) -> Outcome:
        if isinstance(call, Grant):
            self.write_set = {f"lease/{call.lease}": call.lease}
            self.commit(self.grant_lease(TTL_S))
            return Ok()
        answer = self.rpc("kv/range", etcd.keys_under("lease"))
        alive = sorted(etcd.decode(pair).value for pair in answer.get("kvs", ()))
        return Ok((int(answer["header"]["raft_term"]), *alive))


class EtcdLease(etcd.Etcd):
    workloads = (Leases(),)
    defaults = Defaults(nodes=1)
    # No lease survives a monotonic clock that runs at another rate.  And a leader that tries to
    # hand over drops revocations; etcd repeats them only after its time-out for requests.
    campaign = replace(
        etcd.Etcd.campaign,
        nodes=(1, 3),
        tolerates=lambda kind: kind not in ("clock:rate", "kill:terminate", "membership"),
    )

    def connect(self, node: Node) -> Client:
        return Client(node)


system = EtcdLease()
