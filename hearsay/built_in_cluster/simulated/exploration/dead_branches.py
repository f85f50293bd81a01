"""Sample faults that make logs diverge, and then interrupt their repair (Raft, Figure 8).

Independent faults seldom leave a *dead branch*, a log's tail that will never be committed, and
hardly ever two of them. So these faults come in rounds of three steps. For example:

1. The leader n0 is isolated, and appends entries that nobody else gets.
2. n3 is elected. At that moment n3 and n4 are cut off from the others, so n3's entries die, too.
3. n4 comes back, and rolls back. 20 ms later both are cut off again, with the repair half done.

The two nodes that are cut off together still hear each other, as those of a remote site do.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.nemesis.faults.network import Isolate, OneWay
from hearsay.nemesis.faults.target import Leader, Named
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.nemesis.schedules.trigger import LogsLine

ROUND_ELECTIONS: Final = 10
"""The length of a round, in shortest election time-outs; a guess."""

_REPAIR_EVENTS: Final = ('"type":"truncated"', '"type":"appended"', '"type":"committed"')


def dead_branch_faults(
    rng: random.Random, nodes: Sequence[NodeId], election_ns: int, until_ns: int
) -> list[TimedFault]:
    """Return the rounds that fit before ``until_ns``; ``election_ns`` is the shortest time-out."""
    round_ns = ROUND_ELECTIONS * election_ns
    starts_ns = range(5 * election_ns // 2, until_ns - round_ns + 1, round_ns)
    return [step for at_ns in starts_ns for step in _round(rng, nodes, election_ns, Nanos(at_ns))]


def _round(
    rng: random.Random, nodes: Sequence[NodeId], election_ns: int, at_ns: Nanos
) -> Iterator[TimedFault]:
    def elections(least: float, most: float) -> Nanos:
        return Nanos(int(rng.uniform(least, most) * election_ns) // MS * MS)

    # The three steps are those of the example above, in which ``site`` is n3 and n4.  The trigger
    # ``LogsLine`` makes a fault wait until one of its nodes traces a matching event.
    site = tuple(sorted(rng.sample(nodes, len(nodes) // 2)))
    rest = Named(tuple(node for node in nodes if node not in site))
    yield TimedFault(
        at_ns=at_ns, duration_ns=elections(2, 2.5), fault=Isolate(Leader()), burst=True
    )
    elected = LogsLine(pattern='"role":"leader"', nodes=site, within_ns=Nanos(3 * election_ns))
    for node in site:  # They come back one by one.
        cut = OneWay(Named((node,)), rest)
        yield TimedFault(at_ns=at_ns, duration_ns=elections(2.5, 5.5), fault=cut, when=elected)
    repairs = LogsLine(
        pattern=rng.choice(_REPAIR_EVENTS),
        nodes=site,
        after_ns=rng.choice((Nanos(0), elections(0, 0.1))),
        within_ns=Nanos(4 * election_ns),
    )
    yield TimedFault(
        at_ns=Nanos(at_ns + 3 * election_ns),
        duration_ns=elections(2, 2.9),
        fault=OneWay(Named(site), rest),
        when=repairs,
    )
