"""Matrices share a campaign's time by what their runs really take."""

from __future__ import annotations

from itertools import islice
from typing import Literal

import pytest

from hearsay.campaign.sampling.time_shares import TimeShares
from hearsay.campaign.spec import Matrix
from hearsay.campaign.task import Task


def matrix(world: Literal["live", "simulated"], share: float) -> Matrix:
    return Matrix(world=world, share=share, seeds="0")


def spent_s(matrices: list[Matrix], runs: list[tuple[int, float]], count: int) -> list[float]:
    """Make ``count`` runs; ``runs`` says for each matrix how many it has, and their seconds."""
    shares, spent = TimeShares(matrices), [0.0] * len(matrices)
    owners = [number for number, (available, _) in enumerate(runs) for _ in range(available)]
    tasks = (
        Task.of(0, {}, number=number, matrix=owner, live=False)
        for number, owner in enumerate(owners)
    )
    for task in islice(shares.in_turn(tasks), count):
        shares.on_start(task)
        shares.on_end(task, runs[task.matrix][1])
        spent[task.matrix] += runs[task.matrix][1]
    return spent


def test_shares_hold_however_long_the_runs_take() -> None:
    matrices = [matrix("simulated", 1), matrix("simulated", 0.25)]
    quick, slow = spent_s(matrices, [(500, 0.1), (500, 3.0)], 484)
    assert quick / slow == pytest.approx(4, rel=0.1)


def test_a_matrix_that_is_done_leaves_its_time_to_its_own_world() -> None:
    matrices = [matrix("simulated", 0.9), matrix("simulated", 0.1), matrix("live", 0.5)]
    done, rest, live = spent_s(matrices, [(5, 1.0), (500, 1.0), (500, 1.0)], 300)
    assert (done, done + rest, live) == (5, 200, 100)


def test_a_small_share_does_not_come_before_the_first_runs_of_a_large_one() -> None:
    matrices = [matrix("simulated", 0.05), matrix("simulated", 1)]
    assert spent_s(matrices, [(50, 5.0), (50, 1.0)], 10) == [0, 10]


def test_a_run_under_way_keeps_its_matrix_from_taking_every_worker() -> None:
    shares = TimeShares([matrix("live", 1), matrix("simulated", 1)])
    tasks = [
        Task.of(0, {}, number=number, matrix=number // 3, live=number < 3) for number in range(6)
    ]
    began = []
    for task in islice(shares.in_turn(tasks), 3):
        shares.on_start(task)
        began.append(task.live)
    assert began == [False, True, False]


def test_a_matrix_keeps_its_turn_while_its_runs_are_skipped() -> None:
    shares = TimeShares([matrix("live", 1), matrix("live", 1)])
    lengths = [(0, 10), (0, 99), (1, 20)]
    tasks = [Task.of(0, {"time_s": time_s}, matrix=owner, live=True) for owner, time_s in lengths]
    assert list(shares.in_turn(tasks)) == tasks
