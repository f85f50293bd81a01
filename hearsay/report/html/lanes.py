"""Assign the operations of a history to the rows of the report's timeline."""

from __future__ import annotations

from collections.abc import Sequence
from heapq import heappop, heappush
from typing import Final

from hearsay.checker.inconclusive.vacuity import peak_concurrency
from hearsay.histories.op import FOREVER, Op

ROWS_MAX: Final = 40
"""Above this many processes, the timeline lets a new process reuse any finished process's row.

In smaller histories, a row is reused only after a call that got no answer.
"""


def clients_of(ops: Sequence[Op]) -> list[int]:
    """Infer which client made each operation, so that the timeline can give each client one row.

    After a call without an answer, a client goes on as a new process. By convention, with 5
    clients, client 2 is process 2, then 7, then 12. A process that breaks this convention is
    assigned to the client that has been free longest, or else to a new client.

    A client is free once its process has made a call that got no answer. To save rows in a history
    of more than ``ROWS_MAX`` processes, a client is also free once its process has finished.
    """
    begins = {op.process: op.invoked for op in reversed(ops)}
    ends = {op.process: op.invoked if op.completed == FOREVER else op.completed for op in ops}
    retired = {op.process for op in ops if op.completed == FOREVER}
    # Subtract 1, so that a process that begins just as another ends does not overlap with it.
    concurrency = peak_concurrency(begins.values(), (end - 1 for end in ends.values()))

    # A client goes by the number of its first process.
    client_of: dict[int, int] = {}
    idle = _IdleClients()
    for process, begins_at in sorted(begins.items(), key=lambda item: item[1]):
        client = client_of.get(process - concurrency, process)  # This follows the convention.
        if process >= concurrency and not idle.has(client, begins_at):
            longest_idle = idle.pop_longest(begins_at)
            client = process if longest_idle is None else longest_idle
        client_of[process] = client

        becomes_free = process in retired or len(begins) > ROWS_MAX
        idle.set_idle_from(client, ends[process] if becomes_free else FOREVER)
    return [client_of[op.process] for op in ops]


class _IdleClients:
    def __init__(self) -> None:
        self._idle_from: dict[int, int] = {}
        self._heap: list[tuple[int, int]] = []
        """Pairs of a time and a client.  One is outdated if its client has been used again."""

    def set_idle_from(self, client: int, at: int) -> None:
        self._idle_from[client] = at
        heappush(self._heap, (at, client))

    def has(self, client: int, at: int) -> bool:
        return self._idle_from.get(client, FOREVER) <= at

    def pop_longest(self, at: int) -> int | None:
        while self._heap and self._heap[0][0] <= at:
            since, client = heappop(self._heap)
            if self._idle_from[client] == since:
                return client
        return None
