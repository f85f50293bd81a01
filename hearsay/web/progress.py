"""Follow a run that is still going on, by reading its journal and the traces of its nodes."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, assert_never

import msgspec
from msgspec import Struct

from hearsay.base.names import SECOND
from hearsay.base.wall_clock import pause, utc_now
from hearsay.histories.call import Failed, Indeterminate, Ok
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Invoked,
    LogAlarm,
    NodeDied,
    Note,
    Opened,
    Settled,
    Stuck,
)
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.journal import decode_event
from hearsay.report.wording import shorten
from hearsay.runs.store import RunDirectory

LOOK_AGAIN_S: Final = 0.5
SILENCE_MAX_S: Final = 60.0
"""A run counts as ended when its journal has not grown for this long."""

EVENTS_MAX: Final = 40
SECONDS_MAX: Final = 120
"""The rate of answers is reported for this many of the most recent seconds."""

_BYTES_AT_ONCE: Final = 4 << 20


class Progress(Struct, frozen=True, kw_only=True):
    """The progress of a run so far.

    Attributes:
        time: The time of the latest event, in nanoseconds since the start of the run.
        ok, failed, unknown: The number of operations with each outcome.
        leader: The node that was elected last, with its term; empty if no trace shows an election.
        faults: The faults that are active now.
        seconds: One pair for each recent second: the number of ok operations, and whether a fault
            was active.
        events: The latest faults and notes in words, the newest last.
        judged: True if the verdict is stored, so that nothing more will come.
    """

    time: int
    ok: int
    failed: int
    unknown: int
    leader: str
    faults: tuple[str, ...]
    seconds: tuple[tuple[int, bool], ...]
    events: tuple[str, ...]
    judged: bool


def is_under_way(run: RunDirectory) -> bool:
    """Return whether a run seems to be going on: unjudged, and with a journal that still grows."""
    try:
        written = run.journal.stat().st_mtime
    except OSError:
        return False
    return not run.verdict.exists() and utc_now().timestamp() - written < SILENCE_MAX_S


class _Growing:
    """Follows a growing file, like ``tail -f``, and returns each complete line once."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._torn = b""

    def fresh_lines(self) -> list[bytes]:
        data = b"".join(_read_from(self._path, self._offset))
        self._offset += len(data)
        *lines, self._torn = (self._torn + data).split(b"\n")
        return lines


class ProgressReader:
    """Reports the progress of a run, by reading what is new in its files."""

    def __init__(self, run: RunDirectory) -> None:
        self._run = run
        self._journal = _Growing(run.journal)
        self._traces: dict[Path, _Growing] = {}
        self._time = self._ok = self._failed = self._unknown = 0
        self._elected = (0, "")
        self._faults: dict[int, str] = {}
        self._events: deque[str] = deque(maxlen=EVENTS_MAX)
        self._seconds: deque[tuple[int, bool]] = deque([(0, False)], maxlen=SECONDS_MAX)

    def look(self) -> Progress:
        """Read what the run has written since the last call, and return its progress so far."""
        # Look for the verdict first: then all that was written before it is read below.
        judged = self._run.verdict.exists()
        for line in self._journal.fresh_lines():
            try:
                self._saw(decode_event(line))
            except msgspec.DecodeError:
                continue
        self._look_for_leaders()
        term, leader = self._elected
        return Progress(
            time=self._time,
            ok=self._ok,
            failed=self._failed,
            unknown=self._unknown,
            leader=leader and f"{leader}, term {term}",
            faults=tuple(self._faults.values()),
            seconds=tuple(self._seconds),
            events=tuple(self._events),
            judged=judged,
        )

    def _look_for_leaders(self) -> None:
        for path in self._run.nodes.glob("*/trace.jsonl"):
            for line in self._traces.setdefault(path, _Growing(path)).fresh_lines():
                if b'"role":"leader"' not in line:
                    continue
                with suppress(msgspec.DecodeError):
                    elected = msgspec.json.decode(line, type=RoleChanged)
                    self._elected = max(self._elected, (elected.term, path.parent.name))

    def _saw(self, event: Event) -> None:
        if isinstance(event, Opened):
            return
        self._reach(event.time)
        match event:
            case Invoked():
                pass
            case Completed(outcome=outcome):
                answers, has_fault = self._seconds[-1]
                self._seconds[-1] = answers + isinstance(outcome, Ok), has_fault
                self._ok += isinstance(outcome, Ok)
                self._failed += isinstance(outcome, Failed)
                self._unknown += isinstance(outcome, Indeterminate)
            case FaultBegan(fault=fault, kind=kind, nodes=nodes):
                self._seconds[-1] = self._seconds[-1][0], True
                self._faults[fault] = f"{kind} {', '.join(nodes)}".strip()
                self._say(event.time, f"{self._faults[fault]} begins")
            case FaultEnded(fault=fault):
                self._say(event.time, f"{self._faults.pop(fault, 'a fault')} ended")
            case NodeDied(node=node, status=status):
                self._say(event.time, f"{node} died by itself: {status}")
            case LogAlarm(node=node, line=line):
                self._say(event.time, f"{node} logged: {line}")
            case Stuck() | Settled() | Note():
                self._say(event.time, event.words)
            case _:
                assert_never(event)
        self._time = event.time

    def _reach(self, time: int) -> None:
        """Extend the per-second counts of ok operations with zeros, up to ``time``."""
        for _ in range(min(time // SECOND - self._time // SECOND, SECONDS_MAX)):
            self._seconds.append((0, bool(self._faults)))

    def _say(self, time: int, text: str) -> None:
        self._events.append(f"{time / 1e9:7.1f} s  {shorten(text)}")


async def events_of(run: RunDirectory) -> AsyncIterator[str]:
    """Yield a server-sent event whenever the run's progress changes, until the run is over."""
    follower = ProgressReader(run)
    before = None
    while True:
        now = follower.look()
        if now != before:
            yield f"data: {msgspec.json.encode(now).decode()}\n\n"
            before = now
        if now.judged or not is_under_way(run):
            yield "event: over\ndata: {}\n\n"
            return
        await pause(LOOK_AGAIN_S)


def _read_from(path: Path, offset: int) -> Iterator[bytes]:
    try:
        with path.open("rb") as stream:
            stream.seek(offset)
            while data := stream.read(_BYTES_AT_ONCE):
                yield data
    except FileNotFoundError:
        return
