"""A fingerprint changes with all that is compiled into a JIT function, and with nothing else."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Any

import pytest

from hearsay.base.jit_fingerprint import fingerprint

HELPERS = '''
import enum, numba, numpy, typing
STEP, LIMIT, UNUSED = 1, 2, 3
TABLE = numpy.arange(5000)

class Kind(enum.IntEnum):
    FIRST = 4

class Pair(typing.NamedTuple):
    left: int
    right: int

class Result(typing.NamedTuple):
    low: int
    high: int

@numba.njit(nogil=True)
def descend(number, floor=5):
    """Count down."""
    return descend(number - STEP) if number > floor else TABLE[number]

def explain():
    return "a message"
'''
MAIN = """
import helpers, numba
from helpers import Kind, Result, descend

@numba.njit
def main(pairs):  # A comment.
    scaled = [pair.left * 6 + helpers.LIMIT for pair in pairs]
    return Result(low=descend(scaled[0]), high=Kind.FIRST)
"""


def fingerprint_after(old: str, new: str) -> str:
    """Return the fingerprint of ``main``, with ``old`` replaced by ``new`` in both modules."""
    assert old in HELPERS + MAIN
    modules: dict[str, Any] = {name: ModuleType(name) for name in ("helpers", "main")}
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, "helpers", modules["helpers"])
        for module, source in zip(modules.values(), (HELPERS, MAIN), strict=True):
            exec(source.replace(old, new), vars(module))  # noqa: S102
    main = modules["main"].main
    return fingerprint(main, [main.typeof_pyval((modules["helpers"].Pair(1, 2),))])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("* 6", "* 7"),
        ("number > floor", "number >= floor"),
        ("floor=5", "floor=6"),
        ("nogil=True", "nogil=False"),
        ("= 1, 2, 3", "= 9, 2, 3"),
        ("= 1, 2, 3", "= 1.0, 2, 3"),
        ("= 1, 2, 3", "= 1, 9, 3"),
        ("arange(5000)", "arange(5000); TABLE[2500] = 0"),
        ("low=descend(scaled[0]), high=", "high=descend(scaled[0]), low="),
        ("FIRST = 4", "FIRST = 9"),
        ("left: int\n    right: int", "right: int\n    left: int"),
        ("low: int\n    high: int", "high: int\n    low: int"),
    ],
)
def test_it_changes_with_code_callees_constants_and_the_fields_of_tuples(
    old: str, new: str
) -> None:
    assert fingerprint_after(old, new) != fingerprint_after("", "")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("A comment.", "Another one."),
        ("Count down.", "Count to the floor."),
        ("\n@numba", "\n\n\n@numba"),
        ("a message", "another message"),
        ("= 1, 2, 3", "= 1, 2, 9"),
    ],
)
def test_it_survives_other_edits_of_the_same_files(old: str, new: str) -> None:
    assert fingerprint_after(old, new) == fingerprint_after("", "")
