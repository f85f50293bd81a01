"""Triggers: what a fault waits for, if it begins at an event instead of at a time."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final, TypeAlias

from msgspec import Struct

from hearsay.base.errors import BadField
from hearsay.base.globs import matches, recursive_glob, require_glob
from hearsay.base.names import NodeId
from hearsay.base.units import Nanos

LINE_MAX_CHARS: Final = 200
"""The journal quotes at most this many characters of the log line that fired a fault."""


@dataclass(frozen=True, slots=True)
class TriggerEvent:
    """An event that has happened at ``node``.

    ``kind`` is the class of the triggers that it may fire.  ``subject`` is the line that was
    logged, or the path of the changed file within the node's directory.
    """

    kind: type[Trigger]
    node: NodeId
    subject: str = ""

    def describe(self) -> str:
        """Return the event in words, such as "n0 changed data/epoch"."""
        if self.kind is LogsLine:
            return f"{self.node} logged {self.subject.strip()[:LINE_MAX_CHARS]!r}"
        if self.kind is ChangesFile:
            return f"{self.node} changed {self.subject}"
        if self.kind is BecomesLeader:
            return f"{self.node} became the leader"
        return f"{self.node} was restarted"


class _Trigger(Struct, frozen=True, kw_only=True, tag_field="event", forbid_unknown_fields=True):
    """What all triggers have in common.

    Attributes:
        nodes: Only events at these nodes count; by default those at any node.
        count: The trigger fires at the ``count``-th matching event, counted from 1.
        after_ns: The fault begins this long after that event.
        within_ns: The trigger gives up after this time; by default when the run heals.
    """

    nodes: tuple[NodeId, ...] = ()
    count: int = 1
    after_ns: Nanos = Nanos(0)
    within_ns: Nanos | None = None

    def __post_init__(self) -> None:
        if self.count < 1:
            raise BadField("count", f"{self.count} is too small; it must be at least 1")
        if self.after_ns < 0:
            raise BadField("after_ns", "the time is negative")
        if self.within_ns is not None and self.within_ns <= 0:
            raise BadField("within_ns", "the time must be positive")

    def matches(self, event: TriggerEvent, since_previous_ns: int) -> bool:
        """Return whether ``event`` counts; an equal one last happened ``since_previous_ns`` ago."""
        node_matches = not self.nodes or event.node in self.nodes
        return (
            event.kind is type(self)
            and node_matches
            and self._matches_subject(event.subject, since_previous_ns)
        )

    def describe(self) -> str:
        """Return the trigger in words, such as "200 ms after n0 is restarted"."""
        when = f"{self.after_ns / 1e6:g} ms after" if self.after_ns else "when"
        nth = f" (occurrence {self.count})" if self.count > 1 else ""
        return f"{when} {' or '.join(self.nodes) or 'a node'} {self._describe_event()}{nth}"

    def _matches_subject(self, subject: str, since_previous_ns: int) -> bool:
        del subject, since_previous_ns
        return True

    def _describe_event(self) -> str:
        raise NotImplementedError


class LogsLine(_Trigger, frozen=True, tag="log"):
    """A trigger: a node logs a line in which the regular expression ``pattern`` is found."""

    pattern: str

    def __post_init__(self) -> None:
        super().__post_init__()
        try:
            re.compile(self.pattern)
        except (re.error, OverflowError, RecursionError) as error:
            problem = f"{self.pattern!r} is not a regular expression: {error}"
            raise BadField("pattern", problem) from error

    def _matches_subject(self, subject: str, since_previous_ns: int) -> bool:
        del since_previous_ns
        return re.search(self.pattern, subject) is not None

    def _describe_event(self) -> str:
        # People cannot read a regular expression in passing; the schedule's file has it.
        is_plain = set(self.pattern).isdisjoint(r"\.^$*+?{}[]|()")
        return f"logs {self.pattern!r}" if is_plain else "logs the awaited line"


class ChangesFile(_Trigger, frozen=True, tag="file"):
    """A trigger: a node creates, writes, renames or deletes a file that matches ``glob``.

    The glob is relative to the node's directory; without a slash it matches at any depth.  Only a
    file that has not changed for ``quiet_ns`` counts, which tells rare writes from busy files.
    """

    glob: str
    quiet_ns: Nanos = Nanos(0)

    def __post_init__(self) -> None:
        super().__post_init__()
        require_glob("glob", self.glob)
        if self.quiet_ns < 0:
            raise BadField("quiet_ns", "the time is negative")

    def _matches_subject(self, subject: str, since_previous_ns: int) -> bool:
        return since_previous_ns >= self.quiet_ns and matches(subject, recursive_glob(self.glob))

    def _describe_event(self) -> str:
        what = "a file" if self.glob == "*" else self.glob
        quiet = f" that was left alone for {self.quiet_ns / 1e9:g} s" if self.quiet_ns else ""
        return f"changes {what}{quiet}"


class BecomesLeader(_Trigger, frozen=True, tag="leader"):
    """A trigger: a node is the leader, and another one was before (or it has restarted since)."""

    def _describe_event(self) -> str:
        return "becomes the leader"


class Restarts(_Trigger, frozen=True, tag="restart"):
    """A trigger: the process of a node is started again; it need not be ready yet."""

    def _describe_event(self) -> str:
        return "is restarted"


Trigger: TypeAlias = LogsLine | ChangesFile | BecomesLeader | Restarts


class LeaderTracker:
    """Detects changes of the leader from repeated polls."""

    def __init__(self) -> None:
        self._leader: NodeId | None = None
        self._has_restarted = False

    def record_restart(self, node: NodeId) -> None:
        """Note a restart; if ``node`` was the leader and leads again, it was elected again."""
        if node == self._leader:
            self._has_restarted = True

    def record_leader(self, leader: NodeId) -> bool:
        """Record who leads, and return whether that is a change; the first leader seen is not."""
        is_other = self._leader is not None and self._leader != leader
        is_new = is_other or self._has_restarted
        self._leader, self._has_restarted = leader, False
        return is_new
