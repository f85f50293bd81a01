"""The commands of the page "Coming from Maelstrom", and the wrong nodes that each must catch."""

from __future__ import annotations

import re
import shlex
from typing import Final

from tests.processes import ROOT

BUGS: Final = (
    ("1", "EchoesInCapitals", "wrong-echo"),
    ("2", "OmitsItsName", "duplicate-id"),
    ("3a", "ForgetsMessages", "lost-element"),
    ("3b", "NeverRelays", "lost-element"),
    ("3c", "NeverRetries", "lost-element"),
    ("3d", "NeverBatches", "msgs-per-op"),
    ("3e", "BatchesTooLong", "stable-latency"),
    ("4", "TrustsStaleReads", "counter-out-of-bounds"),
    ("4", "AddsWithoutCas", "counter-out-of-bounds"),
    ("5a", "InventsOffsets", "uncommitted-offset"),
    ("5b", "KeepsItsOwnLogs", "inconsistent-offsets"),
    ("6a", "AbortsLongTransactions", "unavailable"),
    ("6b", "NeedsALeader", "unavailable"),
    ("6c", "CommitsFirstWrites", "G1b"),
    ("g-set", "KeepsElementsToItself", "lost-element"),
    ("pn-counter", "MergesEqualDeltas", "counter-out-of-bounds"),
    ("lin-kv", "CachesReads", "nonlinearizable"),
    ("txn-list-append", "ReadsLocally", "G-single"),
)
"""Each row has a challenge, a class of ``wrong.py``, and a text that the verdict must contain."""

_COMMAND: Final = re.compile(r"^# (\S+): .*\nhearsay run (.*)$", re.MULTILINE)


def challenges() -> dict[str, str]:
    """Map each challenge of the page to its arguments of ``hearsay run``."""
    page = (ROOT / "docs" / "maelstrom.md").read_text(encoding="utf-8")
    return dict(_COMMAND.findall(re.sub(r"\\\n +", "", page)))


def with_program(arguments: str, program: str) -> str:
    """Replace the program in a challenge's arguments."""
    return re.sub(r"bin=\S+", lambda _: shlex.quote(f"bin={program}"), arguments)


def with_bug(arguments: str, user_error: str) -> str:
    return with_program(arguments, f"examples/maelstrom/wrong.py {user_error}")
