"""The page "Coming from Maelstrom" is complete, and its commands tell right nodes from wrong ones.

``nox -s databases -- maelstrom`` runs all of its commands at their full length.
"""

from __future__ import annotations

import ast
import shlex
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from tests.commands import hearsay_here
from tests.databases.maelstrom import BUGS, challenges, with_bug
from tests.processes import ROOT
from tests.tidy.source_tree import parsed

CHALLENGES = challenges()
FOUND = {user_error: found for _, user_error, found in BUGS}
SHORT = ("--time", "1", "--rate", "200", "--faults", "none", "--seed", "1")


def test_every_challenge_has_a_command() -> None:
    assert " ".join(CHALLENGES).startswith("1 2 3a 3b 3c 3d 3e 4 5a 5b 5c 6a 6b 6c ")


def test_every_wrong_node_has_a_trial() -> None:
    wrong = parsed(ROOT / "examples" / "maelstrom" / "wrong.py").body
    assert {node.name for node in wrong if isinstance(node, ast.ClassDef)} == set(FOUND)
    assert {name for name, _, _ in BUGS} <= set(CHALLENGES)


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize(
    ("challenge", "bug"),
    [
        ("1", ""),
        ("1", "EchoesInCapitals"),
        ("lin-kv", ""),
        ("2", "OmitsItsName"),
        ("6c", ""),
    ],
)
def test_a_short_run_catches_only_a_wrong_node(tmp_path: Path, challenge: str, bug: str) -> None:
    arguments = with_bug(CHALLENGES[challenge], bug) if bug else CHALLENGES[challenge]
    done = hearsay_here("run", *shlex.split(arguments), *SHORT, "--store", tmp_path)
    assert done.returncode == (ExitCode.INVALID if bug else ExitCode.VALID), done
    assert FOUND.get(bug, "Valid") in done.stdout
