"""How long processes hold their locks, and which leases that shows to be too short."""

from __future__ import annotations

import random
from itertools import pairwise

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid, combine
from hearsay.histories.calls.call import Acquire, Call, Failed, Ok, Outcome, Release
from hearsay.workloads.catalogue import all_checkers, workload
from tests.hearsay.driver.fake_store import FAULT_AT, Request
from tests.workloads.flawed_stores import Store
from tests.workloads.generators.simulation import SimulatedCall, history_of, simulate

CALLS = 200


class Locks:
    """A lock service whose leases end after ``lease_ns``."""

    def __init__(self, lease_ns: int) -> None:
        self._lease_ns = lease_ns
        self._held: dict[str, tuple[object, int]] = {}
        self._token = 0

    def answer(self, call: Call, now: Nanos) -> tuple[Nanos, Outcome]:
        return Nanos(MS), self._outcome(call, now)

    def _outcome(self, call: Call, now: Nanos) -> Outcome:
        holder, until = self._held.get(call.key, (None, 0))
        is_free = holder is None or now >= until
        match call:
            case Acquire(key=key, owner=owner) if is_free:
                self._held[key] = owner, now + self._lease_ns
                self._token += 1
                return Ok(self._token)
            case Release(key=key, owner=owner) if holder == owner and not is_free:
                del self._held[key]
                return Ok()
            case _:
                return Failed("somebody else has the lock")


def played(hold_ms: int, lease_ms: int) -> list[SimulatedCall]:
    generator = workload("lock", {"hold-ms": hold_ms, "keepers-percent": 0}).generator(
        random.Random(1)
    )
    service = Locks(lease_ms * MS)
    done = simulate(generator, concurrency=10, answer=service.answer, calls_max=CALLS)
    return sorted(done, key=lambda one: one.invoked)


@pytest.mark.parametrize("hold_ms", [0, 70])
def test_a_process_holds_its_lock_as_long_as_configured_and_makes_no_other_call(
    hold_ms: int,
) -> None:
    done = played(hold_ms, lease_ms=1_000)
    held = 0
    for process in {one.process for one in done}:
        for call, following in pairwise(one for one in done if one.process == process):
            if isinstance(call.call, Acquire) and isinstance(call.outcome, Ok):
                assert following.call == Release(call.call.key, process)
                assert following.invoked == call.completed + hold_ms * MS
                held += 1
    assert held > CALLS / 10


@pytest.mark.parametrize(("lease_ms", "expected"), [(1_000, Valid), (50, Invalid)])
def test_a_lease_that_ends_while_its_owner_works_is_found(lease_ms: int, expected: type) -> None:
    checker, *_ = all_checkers(workload("lock"))
    assert isinstance(checker.check(history_of(played(70, lease_ms)), Budget()), expected)


class LapsesInFault(Store):
    """Late in the fault, it grants the locks that were already held early in the fault."""

    def is_down(self, request: Request) -> bool:
        del request
        return False

    def serve(self, request: Request) -> Outcome | None:
        has_lapsed = FAULT_AT + SECOND // 2 < request.now < FAULT_AT + SECOND
        since = self.data_at(FAULT_AT + SECOND // 4).get(request.call.key)
        if has_lapsed and isinstance(request.call, Acquire) and since is not None:
            self.data.pop(request.call.key, None)
        return super().serve(request)


@pytest.mark.parametrize("seed", range(3))
def test_a_kept_lock_is_tried_while_the_fault_lasts(seed: int) -> None:
    assert isinstance(combine(LapsesInFault("lock", seed).fake.verdicts().values()), Invalid)
