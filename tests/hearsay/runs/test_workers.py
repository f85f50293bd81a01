"""Worker processes share items of work; if a worker dies, only its current item is lost."""

from __future__ import annotations

import os
import signal
import threading

import pytest

from hearsay.base.errors import EnvironmentFailure
from hearsay.runs.workers import Pool, WorkerEnded, spread


def square(number: int) -> int:
    return number * number


def test_every_item_comes_back_once_whatever_the_number_of_processes() -> None:
    for jobs in (1, 2):
        assert sorted(spread(square, range(20), jobs)) == [(n, n * n) for n in range(20)]


def dies_of_three(number: int) -> int:
    if number == 3:
        os.kill(os.getpid(), signal.SIGKILL)
    return number


def test_a_process_that_ends_by_itself_ends_the_work() -> None:
    with pytest.raises(EnvironmentFailure, match=r"worker died \(status -9\), while doing 3"):
        list(spread(dies_of_three, range(5), 2))


@pytest.mark.parametrize("jobs", [1, 2])
def test_a_lost_process_is_replaced_and_its_item_told_of(jobs: int) -> None:
    losses: list[str] = []

    def lost(item: int, ended: WorkerEnded) -> int:
        losses.append(str(ended))
        return -item

    with Pool(dies_of_three, jobs, lost=lost) as pool:
        assert sorted(pool.spread(range(6))) == [(0, 0), (1, 1), (2, 2), (3, -3), (4, 4), (5, 5)]
        assert sorted(pool.spread(range(3))) == [(0, 0), (1, 1), (2, 2)]
    assert losses == ["worker died (status -9), while doing 3"]


def never_ends_with_one(number: int) -> int:
    if number == 1:
        threading.Event().wait()
    return number


def test_a_process_that_takes_too_long_is_ended_and_the_rest_goes_on() -> None:
    def lost(item: int, ended: WorkerEnded) -> int:
        return -item if ended.how == "worker killed after 0.3 s" else -99

    with Pool(never_ends_with_one, 1, lost=lost, seconds_max=0.3) as pool:
        assert list(pool.spread(range(3))) == [(0, 0), (1, -1), (2, 2)]


def test_workers_without_room_stay_idle() -> None:
    with Pool[int, int](lambda _: os.getpid(), 3, has_room=lambda _: False) as pool:
        processes = [process for _, process in pool.spread(range(4))]
    assert (len(processes), len(set(processes))) == (4, 1)


def test_a_worker_may_have_workers() -> None:
    def total(count: int) -> int:
        return sum(result for _, result in spread(abs, range(count), 2))

    assert dict(spread(total, (3, 4), 2)) == {3: 3, 4: 6}
