"""Mutation testing lists the mistakes that the tests miss, and no others."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.mutation.mutants import mutants_of
from tests.processes import ROOT

QUORUMS = """
class Votes:
    def __init__(self, count):
        self.count = count

    @property
    def is_majority(self):
        return self.count > 1

def unused(count):
    return not count
"""
WEAK_TEST = """
from quorums import Votes

def test_votes():
    assert Votes(3).is_majority
    assert not Votes(0).is_majority
"""
STRONG_TEST = f"{WEAK_TEST}    assert Votes(2).is_majority and not Votes(1).is_majority\n"


def mutate(folder: Path, test: str, target: str) -> subprocess.CompletedProcess[str]:
    (folder / "quorums.py").write_text(QUORUMS)
    (folder / "test_quorums.py").write_text(test)
    options = ("-q", "--disable-plugin-autoload", "-p", "tests.mutation.plugin")
    command = (sys.executable, "-m", "pytest", *options, f"--mutate={folder / target}")
    return subprocess.run(
        [*command, f"--rootdir={folder}", folder],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.deep
def test_the_mistakes_that_a_weak_test_misses_are_listed(tmp_path: Path) -> None:
    done = mutate(tmp_path, WEAK_TEST, "quorums.py")
    assert done.returncode == 1, done
    assert [line for line in done.stdout.splitlines() if line.startswith("quorums.py")] == [
        "quorums.py:8: survived: self.count > 1  ->  self.count >= 1",
        "quorums.py:8: survived: 1  ->  2",
        "quorums.py:11: not executed by any test: not count  ->  count",
    ]


@pytest.mark.deep
def test_a_strong_test_leaves_no_survivor(tmp_path: Path) -> None:
    done = mutate(tmp_path, STRONG_TEST, "quorums.py:8")
    assert done.returncode == 0, done
    assert "2 noticed, 0 noticed only by hanging, 0 survived" in done.stdout
    assert (tmp_path / "quorums.py").read_text() == QUORUMS


def test_each_operand_of_a_condition_is_left_out_in_turn(tmp_path: Path) -> None:
    path = tmp_path / "rules.py"
    path.write_text("def may_vote(a, b):\n    assert a < b\n    return a and b\n")
    assert [mutant.description for mutant in mutants_of(path)] == [
        "a and b  ->  a or b",
        "a and b  ->  b",
        "a and b  ->  a",
    ]
