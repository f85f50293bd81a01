"""Follow a run that is still going on, by reading its journal and the traces of its nodes."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, assert_never

import msgspec
from msgspec import Struct

from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND
from hearsay.base.wall_clock import pause, utc_now
from hearsay.histories.call import Failed, Indeterminate, Ok
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    Invoked,
    JournalHeader,
    LogAlarm,
    NodeDied,
    Note,
    Settled,
    Stuck,
    WorkloadState,
)
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.journal import decode_event
from hearsay.report.wording import shorten
from hearsay.runs.store import RunDirectory

POLL_INTERVAL_S: Final = 0.5
IDLE_TIMEOUT_S: Final = 60.0
"""A run counts as ended when its journal has not grown for this long."""

EVENTS_MAX: Final = 40
RATE_WINDOW_S: Final = 120
"""The rate of answers is reported for this many of the most recent seconds."""

_CHUNK_BYTES: Final = 4 << 20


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


def is_in_progress(run: RunDirectory) -> bool:
    """Return whether a run seems to be going on: unchecked, and with a journal that still grows."""
    try:
        mtime_s = run.journal.stat().st_mtime
    except (OSError, BadInput):
        return False
    return not run.verdict.exists() and utc_now().timestamp() - mtime_s < IDLE_TIMEOUT_S


class _FileTail:
    """Follows a growing file, like ``tail -f``, and returns each complete line once."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._partial_line = b""

    def read_new_lines(self) -> list[bytes]:
        data = b"".join(_read_from(self._path, self._offset))
        self._offset += len(data)
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        return lines


class ProgressReader:
    """Reports the progress of a run, by reading what is new in its files."""

    def __init__(self, run: RunDirectory) -> None:
        self._run = run
        self._journal = _FileTail(run.journal)
        self._traces: dict[Path, _FileTail] = {}
        self._time_ns = self._ok = self._failed = self._unknown = 0
        self._elected = (0, "")
        self._faults: dict[int, str] = {}
        self._events: deque[str] = deque(maxlen=EVENTS_MAX)
        self._buckets: deque[tuple[int, bool]] = deque([(0, False)], maxlen=RATE_WINDOW_S)

    def poll(self) -> Progress:
        """Read what the run has written since the last call, and return its progress so far."""
        # Look for the verdict first: then all that was written before it is read below.
        has_verdict = self._run.verdict.exists()
        for line in self._journal.read_new_lines():
            try:
                self._on_event(decode_event(line))
            except msgspec.DecodeError:
                continue
        self._scan_elections()
        term, leader = self._elected
        return Progress(
            time=self._time_ns,
            ok=self._ok,
            failed=self._failed,
            unknown=self._unknown,
            leader=leader and f"{leader}, term {term}",
            faults=tuple(self._faults.values()),
            seconds=tuple(self._buckets),
            events=tuple(self._events),
            judged=has_verdict,
        )

    def _scan_elections(self) -> None:
        for path in self._run.traces().values():
            for line in self._traces.setdefault(path, _FileTail(path)).read_new_lines():
                if b'"role":"leader"' not in line:
                    continue
                with suppress(msgspec.DecodeError):
                    elected = msgspec.json.decode(line, type=RoleChanged)
                    self._elected = max(self._elected, (elected.term, path.parent.name))

    def _on_event(self, event: Event) -> None:
        if isinstance(event, JournalHeader):
            return
        self._advance_to(event.time)
        match event:
            case Invoked():
                pass
            case Completed(outcome=outcome):
                answers, has_fault = self._buckets[-1]
                self._buckets[-1] = answers + isinstance(outcome, Ok), has_fault
                self._ok += isinstance(outcome, Ok)
                self._failed += isinstance(outcome, Failed)
                self._unknown += isinstance(outcome, Indeterminate)
            case FaultBegan(fault=fault, kind=kind, nodes=nodes):
                self._buckets[-1] = self._buckets[-1][0], True
                self._faults[fault] = f"{kind} {', '.join(nodes)}".strip()
                self._add_line(event.started, f"{self._faults[fault]} begins")
            case FaultEnded(fault=fault):
                self._add_line(event.time, f"{self._faults.pop(fault, 'a fault')} ended")
            case NodeDied(node=node, status=status):
                self._add_line(event.time, f"{node} died by itself: {status}")
            case LogAlarm(node=node, line=line):
                self._add_line(event.time, f"{node} logged: {line}")
            case AssertionFailed(node=node):
                self._add_line(event.time, f"{node} {event.description}")
            case Stuck() | Settled() | Interference() | WorkloadState() | Note():
                self._add_line(event.time, event.description)
            case _:
                assert_never(event)
        self._time_ns = event.time

    def _advance_to(self, time_ns: int) -> None:
        """Extend the per-second counts of ok operations with zeros, up to ``time_ns``."""
        for _ in range(min(time_ns // SECOND - self._time_ns // SECOND, RATE_WINDOW_S)):
            self._buckets.append((0, bool(self._faults)))

    def _add_line(self, time_ns: int, text: str) -> None:
        self._events.append(f"{time_ns / 1e9:7.1f} s  {shorten(text)}")


async def server_sent_events(run: RunDirectory) -> AsyncIterator[str]:
    """Yield a server-sent event whenever the run's progress changes, until the run is over."""
    reader = ProgressReader(run)
    previous = None
    while True:
        progress = reader.poll()
        if progress != previous:
            yield f"data: {msgspec.json.encode(progress).decode()}\n\n"
            previous = progress
        if progress.judged or not is_in_progress(run):
            yield "event: over\ndata: {}\n\n"
            return
        await pause(POLL_INTERVAL_S)


def _read_from(path: Path, offset: int) -> Iterator[bytes]:
    try:
        with path.open("rb") as stream:
            stream.seek(offset)
            while data := stream.read(_CHUNK_BYTES):
                yield data
    except FileNotFoundError:
        return
