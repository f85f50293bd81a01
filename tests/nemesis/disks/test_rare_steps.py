"""Crashes prefer rare steps to routine ones, and among those the ones that were hit least."""

from __future__ import annotations

import random

import pytest

from hearsay.nemesis.disks.crash_points import RARE_TIMEOUT_S
from hearsay.nemesis.disks.rare_steps import QUIET_S, RARE_WAIT_S, RareSteps


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("snapshot-9.tmp", "snapshot-123.tmp", True),
        ("wal/0009-00ff.wal", "wal/000a-0100.wal", True),
        ("snapshot-9.tmp", "snapshot-9.bin", False),
        ("log1", "vote1", False),
    ],
)
def test_numbered_files_are_one_file(one: str, other: str, is_same: bool) -> None:
    steps = RareSteps(random.Random(1))
    first = steps.record_call("n0", "write", [one], 0.0)
    assert (steps.record_call("n1", "write", [other], 0.0) == first) is is_same


def test_a_call_is_rare_after_a_pause_of_its_own_node() -> None:
    steps = RareSteps(random.Random(1))
    calls = [("n0", 0.0), ("n0", 0.1), ("n1", 0.1), ("n0", 0.2 + QUIET_S)]
    found = [steps.record_call(node, "write", ["log"], at_s).is_rare for node, at_s in calls]
    assert found == [True, False, True, True]


def test_the_least_hit_step_comes_first_and_every_step_comes_in_time() -> None:
    steps = RareSteps(random.Random(1))
    vote, rename, *_, append, sync = (
        steps.record_call("n0", call, [name], 0.0)
        for call, name in [("write", "vote"), ("rename", "snapshot")]
        + 2 * [("write", "log"), ("fsync", "log")]
    )
    steps.record_hit(vote)
    steps.record_hit(append)
    waits_s = [steps.wait_s(step) for step in (rename, vote, sync, append)]
    assert waits_s[0] < waits_s[1] < RARE_WAIT_S == waits_s[2] < waits_s[3] < RARE_TIMEOUT_S


def test_each_step_has_its_chance_however_often_another_is_taken() -> None:
    calls = [*["write", "fsync"] * 50, *["unlink", "rename"] * 2]
    first = set()
    for seed in range(20):
        steps = RareSteps(random.Random(seed))
        taken = {steps.record_call("n0", call, ["log"], 0.0) for call in calls}
        first.add(min((step for step in taken if not step.is_rare), key=steps.wait_s).call)
    assert first == {*calls}
