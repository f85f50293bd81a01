"""The public generators take calls, iterables and generators alike, and times in seconds."""

from __future__ import annotations

import random
from itertools import count

from hearsay import Read, Workload
from hearsay import generators as g
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Call, Indeterminate
from tests.workloads.generators.test_base import run, takes

A, B = Read("a"), Read("b")


def keys(generator: g.Generator, concurrency: int = 1) -> str:
    return "".join(one.call.key for one in run(generator, takes(1), concurrency))


def test_parts_may_be_calls_iterables_or_generators() -> None:
    digits = (Read(str(number)) for number in count())
    assert keys(g.phases(A, [B, B], g.limit(3, digits), g.until_ok(g.repeat(A)))) == "abb012a"
    assert sorted(keys(g.mix(random.Random(1), A, [B, B]))) == ["a", "b", "b"]


def test_iterator_is_replayed_where_a_part_is_used_again() -> None:
    assert keys(g.repeat(iter([A, B]), 2)) == "abab"
    assert keys(g.each_client(iter([A, B])), 2) == "aabb"
    assert not keys(g.repeat([]))


def test_times_are_seconds() -> None:
    done = run(g.phases(g.sleep(1), g.time_limit(1, g.delay(0.5, g.repeat(A)))), takes(1))
    assert [one.invoked / SECOND for one in done] == [1, 1.5]


def test_reserved_clients_have_their_own_job() -> None:
    done = run(g.reserve((1, [A, A]), rest=[B, B]), takes(1), 2)
    assert {(one.process, one.call) for one in done} == {(0, A), (1, B)}


def test_every_client_makes_the_final_calls_and_tries_each_three_times() -> None:
    class Mine(Workload):
        def final_calls(self) -> list[Call]:
            return [A, B]

    assert keys(Mine().final_generator(()), 2) == "aabb"
    lost = run(Mine().final_generator(()), lambda *_: (Nanos(1), Indeterminate("lost")), 1)
    assert [one.call for one in lost] == [A, A, A, B, B, B]
