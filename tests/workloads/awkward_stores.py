"""Stores that are correct, but unlike a quorum of equal nodes.  They crash as the flawed do."""

from __future__ import annotations

from itertools import count
from typing import Any, Final

from msgspec.structs import replace

from hearsay.base.units import MS, SECOND
from hearsay.checker.interface.observations import elements_of
from hearsay.histories.calls.call import (
    Acquire,
    Dequeue,
    Enqueue,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
)
from hearsay.workloads.base import Workload
from tests.hearsay.driver.fake_store import FAULT_AT, HANGS_UP, Reply, Request
from tests.hearsay.driver.objects import execute
from tests.workloads.flawed_stores import CRASH_AT, RESTART_AT, Store, only_reads


class Backlog(Store):
    """It acknowledges a change at once, but one slow worker makes the changes visible in turn."""

    pace_ns = 100 * MS

    def __init__(self, workload: str | Workload, seed: int, **options: Any) -> None:
        super().__init__(workload, seed, **options)
        self._visible_at: dict[tuple[str, object], int] = {}

    def serve(self, request: Request) -> Outcome | None:
        match request.call:
            case Enqueue(key, element):
                latest = max([request.now, *self._visible_at.values()])
                self._visible_at[key, element] = latest + self.pace_ns
            case Dequeue(key) if waiting := self.data.get(key):
                if request.now < self._visible_at[key, waiting[0]]:
                    return Ok()
            case _ if only_reads(request) and (pending := self.log[request.now // self.pace_ns :]):
                return execute(dict(pending[0].before), request.call)
            case _:
                pass
        return super().serve(request)


class LongBacklog(Backlog):
    """Its worker is so slow that the backlog outlasts the run."""

    pace_ns = SECOND


class Shards(Store):
    """Each dequeue asks the next of sixteen shards."""

    def __init__(self, workload: str | Workload, seed: int, **options: Any) -> None:
        super().__init__(workload, seed, **options)
        self._turns = count()

    def shard_of(self, request: Request) -> int:
        return (
            int(str(request.call.element)) % 16
            if type(request.call) is Enqueue
            else next(self._turns) % 16
        )

    def serve(self, request: Request) -> Outcome | None:
        call = request.call
        assert isinstance(call, Enqueue | Dequeue)
        return execute(self.data, replace(call, key=f"{call.key}/{self.shard_of(request)}"))


class QueuePerNode(Shards):
    """Each node has a queue of its own."""

    def shard_of(self, request: Request) -> int:
        return request.node


class ShortPolls(Store):
    """A dequeue or a poll may come back empty, and a poll delivers two messages at most."""

    empty_share = 0.15

    def serve(self, request: Request) -> Outcome | None:
        is_empty = self._rng.random() < self.empty_share
        if type(request.call) is Dequeue and is_empty:
            return Ok()
        outcome = super().serve(request)
        if not (only_reads(request) and isinstance(outcome, Ok)):
            return outcome
        return Ok(() if is_empty else elements_of(outcome.values[0])[:4])


class MostlyEmptyPolls(ShortPolls):
    empty_share = 0.95


class ShedsLoad(Store):
    """It refuses four calls in ten, before the crash and after it."""

    def serve(self, request: Request) -> Outcome | None:
        return Failed("busy") if self._rng.random() < 0.4 else super().serve(request)


class StartsSlowly(Store):
    """One node answers nothing at first, and none does in the four seconds after the restart."""

    def serve(self, request: Request) -> Outcome | None:
        is_cold = request.node == 2 or request.now >= RESTART_AT
        return None if is_cold and request.now < RESTART_AT + 4 * SECOND else super().serve(request)


class Tiers(Store):
    """Only the store crashes.  Front ends relay the calls, and cannot know what became of them."""

    def serve(self, request: Request) -> Outcome | None:
        if request.node == 0:
            return Failed("clients must use a front end")
        if RESTART_AT <= request.now < RESTART_AT + request.node * SECOND:
            return Indeterminate("the front end has not reconnected yet")
        return super().serve(request)

    def _reply(self, request: Request) -> Reply:
        return HANGS_UP if CRASH_AT <= request.now < RESTART_AT else super()._reply(request)


class LocksEndWithHolder(Store):
    """Only n0 is killed, and the locks that were taken through it are then free."""

    def __init__(self, workload: str | Workload, seed: int, **options: Any) -> None:
        super().__init__(workload, seed, **{"locks_end_with_holder": True, **options})
        self.holders: dict[str, int] = {}
        self.fake.run.confirm_after = MS
        self.fake.run.at(FAULT_AT + 2 * MS, self.end_locks)

    def end_locks(self) -> None:
        self.data |= {key: None for key, node in self.holders.items() if node == 0}

    def serve(self, request: Request) -> Outcome | None:
        outcome = super().serve(request)
        if type(request.call) is Acquire and isinstance(outcome, Ok):
            self.holders[request.call.key] = request.node
        return outcome

    def is_down(self, request: Request) -> bool:
        return request.node == 0 and FAULT_AT + 2 * MS <= request.now < RESTART_AT


AWKWARD: Final[dict[str, type[Store]]] = {
    "backlog": Backlog,
    "long backlog": LongBacklog,
    "shards": Shards,
    "queue per node": QueuePerNode,
    "short polls": ShortPolls,
    "mostly empty polls": MostlyEmptyPolls,
    "shed load": ShedsLoad,
    "slow starts": StartsSlowly,
    "tiers": Tiers,
    "locks that end": LocksEndWithHolder,
}
