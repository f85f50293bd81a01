"""Replaying each transcript in ``tests/golden`` gives the output that the transcript records."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.directed.env import InteractionEnv
from tests.directed.transcript import replay
from tests.golden_files import GoldenFiles

GOLDEN = sorted((Path(__file__).parents[3] / "golden").glob("*.txt"))


@pytest.mark.parametrize("path", GOLDEN, ids=lambda path: path.stem)
def test_transcript(path: Path, golden: GoldenFiles) -> None:
    golden.check(path, replay(path.read_text(), InteractionEnv().handle))


def test_there_are_enough_transcripts() -> None:
    assert len(GOLDEN) >= 15
