"""Some clients write events to a few logs, and others follow those logs (etcd's watches).

Each write is a transaction of one event or several, and its answer gives their revisions.  A watch
is a call that returns the events from a given revision on.  The next watch usually continues after
them.  Some watches instead restart from the newest known write.  A log may be a group of keys that
one watch covers, or anything else that keeps events in an order.  Writes and watches are both a
``Txn``: a write has a ``Send`` for each event, and a watch has one ``Poll``.  Both use revisions as
offsets.

Finds: events that a watch passes over (missed-event), shows twice (duplicate-event), in the wrong
order (misordered-events) or before they are written (future-event), events that nobody wrote
(unwritten-event), transactions of which a watch shows only part (torn-transaction), and events that
no watch has shown by the end of the run (lasting-loss).
Misses: how late an event is shown.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.watch import WatchChecker
from hearsay.histories.calls.call import Call, Poll, Send, Txn
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.options import option
from hearsay.workloads.stock.kafka import LogsWorkload


class WatchWorkload(LogsWorkload):
    """Transactions that write events, and watches."""

    name = "watch"
    checkers = (WatchChecker(),)

    keys_active, ops_per_key, concurrency_per_key_max = 2, 500, 1000
    events_max: int = option(
        2, "largest number of events that one transaction writes", least=1, most=9
    )
    anew_percent: int = option(
        20,
        "percentage of watches that skip to the newest write; the rest continue the previous watch",
        most=100,
    )

    def call(self, key: KeyState, process: ProcessId, number: int) -> Call:
        del process
        if number % 100 < self.reads_percent:
            skips_to_latest = number // 100 % 100 < self.anew_percent
            latest = key.observed if skips_to_latest and isinstance(key.observed, int) else None
            # Without a start, ``Consumers`` lets the poll continue the process's previous one.
            return Txn(key.name, (Poll(key.name, latest),))
        # Each write has ``events_max`` numbers of its own, so that no event recurs.
        first = key.unique_value * self.events_max
        count = 1 + number // 100 % self.events_max
        return Txn(key.name, tuple(Send(key.name, first + event) for event in range(count)))


WORKLOAD: Final = WatchWorkload()
