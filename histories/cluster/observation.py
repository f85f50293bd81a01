"""What the harness observes of the nodes during a live run; it is shown, but never judged.

A run's ``observations.jsonl`` has one ``Observation`` on each line, in order of time.  Each says
that something has changed since the last look, some milliseconds before.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TypeAlias

from msgspec import DecodeError, Struct, json

from hearsay.histories.op import Nanos


class _Observation(Struct, frozen=True, array_like=True):
    time: Nanos
    node: str


class Up(_Observation, frozen=True, tag="up"):
    """The node's process runs."""


class Down(_Observation, frozen=True, tag="down"):
    """The node's process has ended, for whatever reason."""


class Leading(_Observation, frozen=True, tag="leader"):
    """``System.leader`` names this node; "" if it names none."""


class LogSize(_Observation, frozen=True, tag="log"):
    """The node's ``server.log`` has ``size`` bytes.  This dates the lines that it has gained."""

    size: int


Observation: TypeAlias = Up | Down | Leading | LogSize


def read_observations(path: Path) -> list[Observation]:
    """Return the lines that can be read; none for a run without this file."""
    decode = json.Decoder(Observation).decode
    found: list[Observation] = []
    with suppress(OSError), path.open("rb") as file:
        for line in file:
            with suppress(DecodeError, UnicodeError):  # Damage here must not cost a verdict.
                found.append(decode(line))
    return found
