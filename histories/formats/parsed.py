"""The result of reading a file: its history, and the other ways in which it may be meant."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Flag, auto
from typing import NamedTuple

from hearsay.histories.cluster.event import Event
from hearsay.histories.history import History


class Reading(NamedTuple):
    """One sensible way to read a file, with what it leaves out."""

    history: History
    left_out: tuple[tuple[str, int], ...]


class Doubts(Flag):
    """The verdicts that a rival calls into question."""

    INVALID = auto()
    VALID = auto()
    VALID_BY_SESSIONS = auto()
    """The verdict valid, if it rests on the order of each client's calls and not on their times."""


class Rival(NamedTuple):
    """Another meaning that a file may have. A verdict that it ``doubts`` must hold there, too.

    Attributes:
        question: Continues "the verdict depends on ...", and says how to settle that.
        read: Returns the file in this meaning; ``None`` if it makes no sense so.
    """

    question: str
    doubts: Doubts
    read: Callable[[], ParsedHistory | None]


@dataclass(frozen=True, slots=True)
class ParsedHistory:
    """The history that a file holds, and how it was read.

    Attributes:
        history: The operations.
        format: One of ``read.FORMATS``.
        left_out: The reasons why entries or operations were left out, each with a count.
        torn: Describes the unfinished last line of a journal, if there is one.
        notes: Sentences about how the file was read, such as how its times were changed.
        timed: True if the times are those of the file. Otherwise they only give an order.
        time_unit: The unit of the file's times; ``None`` if nothing shows it.
        events: A journal's events, such as faults.
        unknown_fields: The names of the entries' fields that nothing has used.
        alternatives: The other ways in which the answers of writes may be meant.
        with_nil_reads: If reads of nil were left out, the ways to read the file in which they mean
            that the key was absent.
        rivals: The meanings that the file does not rule out.
    """

    history: History
    format: str = ""
    left_out: tuple[tuple[str, int], ...] = ()
    torn: str | None = None
    notes: tuple[str, ...] = ()
    timed: bool = True
    time_unit: str | None = "ns"
    events: Sequence[Event] = ()
    unknown_fields: frozenset[str] = frozenset()
    alternatives: tuple[Reading, ...] = ()
    with_nil_reads: tuple[Reading, ...] = ()
    rivals: tuple[Rival, ...] = field(default=(), compare=False)
