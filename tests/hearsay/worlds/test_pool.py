"""Worker processes share items of work; if a worker dies, only its current item is lost."""

from __future__ import annotations

import gc
import os
import signal
import threading
import weakref

import pytest

from hearsay.base.errors import EnvironmentFailure
from hearsay.worlds.pool import Pool, WorkerDied, imap_unordered


def square(number: int) -> int:
    return number * number


def test_every_item_comes_back_once_whatever_the_number_of_processes() -> None:
    for jobs in (1, 2):
        assert sorted(imap_unordered(square, range(20), jobs)) == [(n, n * n) for n in range(20)]


def dies_of_three(number: int) -> int:
    if number == 3:
        os.kill(os.getpid(), signal.SIGKILL)
    return number


def test_a_process_that_ends_by_itself_ends_the_work() -> None:
    with pytest.raises(EnvironmentFailure, match=r"worker died \(status -9\), while doing 3"):
        list(imap_unordered(dies_of_three, range(5), 2))


@pytest.mark.parametrize("jobs", [1, 2])
def test_a_lost_process_is_replaced_and_its_item_reported(jobs: int) -> None:
    losses: list[str] = []

    def lost(item: int, ended: WorkerDied) -> int:
        losses.append(str(ended))
        return -item

    with Pool(dies_of_three, jobs, on_worker_death=lost) as pool:
        assert sorted(pool.imap_unordered(range(6))) == [
            (0, 0),
            (1, 1),
            (2, 2),
            (3, -3),
            (4, 4),
            (5, 5),
        ]
        assert sorted(pool.imap_unordered(range(3))) == [(0, 0), (1, 1), (2, 2)]
    assert losses == ["worker died (status -9), while doing 3"]


def never_ends_with_one(number: int) -> int:
    if number == 1:
        threading.Event().wait()
    return number


def test_a_process_that_takes_too_long_is_ended_and_the_rest_goes_on() -> None:
    def lost(item: int, ended: WorkerDied) -> int:
        return -item if ended.reason == "worker killed after 0.3 s" else -99

    with Pool(never_ends_with_one, 1, on_worker_death=lost, timeout_s=lambda _: 0.3) as pool:
        assert list(pool.imap_unordered(range(3))) == [(0, 0), (1, -1), (2, 2)]


def test_workers_without_room_stay_idle() -> None:
    with Pool[int, int](lambda _: os.getpid(), 3, has_capacity=lambda _: False) as pool:
        processes = [process for _, process in pool.imap_unordered(range(4))]
    assert (len(processes), len(set(processes))) == (4, 1)


@pytest.mark.deep
def test_a_worker_may_have_workers() -> None:
    def total(count: int) -> int:
        return sum(result for _, result in imap_unordered(abs, range(count), 2))

    assert dict(imap_unordered(total, (3, 4), 2)) == {3: 3, 4: 6}


def test_a_worker_finalizes_none_of_our_garbage() -> None:
    finalizers: list[int] = []

    def collect(_: int) -> bool:
        gc.collect()
        return os.getpid() in finalizers

    cycle: set[object] = set()
    cycle.add(cycle.clear)
    weakref.finalize(cycle, lambda: finalizers.append(os.getpid()))
    del cycle
    assert list(imap_unordered(collect, [0], jobs=2)) == [(0, False)]


def test_an_abandoned_iteration_leaves_its_items_and_its_dead_worker_to_the_next() -> None:
    with Pool(dies_of_three, 1, on_worker_death=lambda *_: -1) as pool:
        assert next(pool.imap_unordered([3])) == (3, -1)
        assert [item for item, _ in pool.imap_unordered([1])] == [1]

    with Pool(dies_of_three, 2) as pool:
        first, _ = next(pool.imap_unordered([1, 2]))
        assert [item for item, _ in pool.imap_unordered([])] == [3 - first]
