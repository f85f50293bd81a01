from __future__ import annotations

import shlex
from dataclasses import replace

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from tests.explore.command import ExploreOptions, run_explore

TINY = ExploreOptions(
    nodes=None, entries=0, terms=1, crashes=1, bug=None, time=60.0, states=10_000, replay=None
)


@pytest.mark.deep
def test_correct_nodes_are_valid_if_the_search_is_complete(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run_explore(TINY) is ExitCode.VALID
    assert " states checked).\n  complete search: " in capsys.readouterr().out


def test_a_search_without_time_or_room_is_inconclusive(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_explore(replace(TINY, states=1)) is ExitCode.INCONCLUSIVE
    assert (
        "memory limit: search complete only to depth 0; it saw 1 states" in capsys.readouterr().out
    )
    assert run_explore(replace(TINY, time=1e-9)) is ExitCode.INCONCLUSIVE
    assert "time limit: search complete only to depth 0" in capsys.readouterr().out


def test_a_violation_comes_with_a_command_that_shows_it_again(
    capsys: pytest.CaptureFixture[str],
) -> None:
    wrong = replace(TINY, bug="votes-twice")
    assert run_explore(wrong) is ExitCode.INVALID
    message = capsys.readouterr().out
    assert "Invalid: one vote a term" in message
    assert "votes for n0 in term 1" in message
    *_, steps = shlex.split(message.splitlines()[-1])
    assert run_explore(replace(wrong, replay=steps)) is ExitCode.INVALID
    assert "Invalid: one vote a term" in capsys.readouterr().out
    assert run_explore(replace(TINY, replay=steps)) is ExitCode.VALID


def test_an_unknown_bug_is_reported() -> None:
    with pytest.raises(BadInput, match="did you mean votes-twice"):
        run_explore(replace(TINY, bug="votes-twise"))
