"""Read the lines of the nodes' ``server.log``, each with the time at which it began to arrive.

Logs have any format, so their own timestamps are of little use.  Instead, the harness notes the
size of each log during the run.  If a log had 300 bytes at 1.0 s and 420 bytes at 1.1 s, then the
lines that begin in between are dated 1.1 s.
"""

from __future__ import annotations

import json
import mmap
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from operator import attrgetter
from pathlib import Path
from typing import Final

from hearsay.analysis.diagnosis.messages import distance_to_nearest
from hearsay.base.printable import printable
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.log_lines import decode_log
from hearsay.histories.cluster.observation import HostAddress, LogSize, Observation, ProxyPort
from hearsay.histories.op import FOREVER


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """One event of a run.

    Attributes:
        at: Nanoseconds on the clock of the journal; ``FOREVER`` for a log's line without a time.
        source: One of ``SOURCES``, "violation" or "cause".
        who: A node, a client process ("p4"), or "" for the run as a whole.
        text: The event, in words.
        op: The number of the operation that began or ended, if any.
        is_proof: True if the line is part of the proof of the violation that is shown.
    """

    at: Nanos
    source: str
    who: str
    text: str
    op: int | None = None
    is_proof: bool = False


LINE_BYTES_MAX: Final = 4_000
"""A longer line is cut, and its length is added."""

NEAR_LINES_MAX: Final = 500
"""An excerpt has at most this many lines of each node for each kind of moment; a guess."""

_END_OF_FILE: Final = FOREVER
_PORT: Final = re.compile(r"(?i)(?:[\w\]]:|port\W{1,3})(\d{4,5})\b")
"""A port, as in "localhost:4711", "[::1]:4711" or "port=4711"."""
_HOST: Final = re.compile(r"(?<![\d.])((?:\d{1,3}\.){3}\d+)(?::\d+)?")
"""An IPv4 address, with or without a port."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLine:
    """A line of a log, as printable text.

    Attributes:
        at: Nanoseconds on the journal's clock; ``FOREVER`` if that is unknown.
        offset: Where the line begins in its file.
    """

    at: Nanos
    node: str
    offset: int
    text: str


@dataclass(frozen=True, slots=True)
class Excerpt:
    """Lines of all nodes, in order of time; ``is_whole`` if none was left out."""

    lines: Sequence[NodeLine] = ()
    is_whole: bool = True


@dataclass(frozen=True, slots=True)
class _Chunk:
    """The bytes from ``begin`` to ``end``, which a log had gained at time ``at``."""

    at: Nanos
    begin: int
    end: int


class NodeLogs:
    """The logs of a run's nodes.

    Args:
        files: The log of each node.
        observations: Those of the run; they date the lines, and say whose an address is.
        origin_ns: The time on the machine's monotonic clock at which the run began.
    """

    def __init__(
        self, files: Mapping[str, Path], observations: Sequence[Observation], origin_ns: int
    ) -> None:
        self._files = files
        self._origin_ns = origin_ns
        self._sizes = [seen for seen in observations if isinstance(seen, LogSize)]
        self._peers = {
            str(seen.port): seen.node for seen in observations if isinstance(seen, ProxyPort)
        }
        self._peers |= {
            seen.address: seen.node for seen in observations if isinstance(seen, HostAddress)
        }

    def lines(self, begin_ns: int = -FOREVER, end_ns: int = FOREVER) -> list[LogLine]:
        """Return the lines that arrived in this interval and are not blank, in order of time.

        Those without a time come last.
        """
        found: list[NodeLine] = []
        for node in self._files:
            found += self._read(
                node, (chunk for chunk in self._chunks(node) if begin_ns <= chunk.at <= end_ns)
            )
        return [
            LogLine(at=line.at, source="log", who=line.node, text=line.text)
            for line in _in_order(found)
        ]

    def around(self, *time_groups: Sequence[int]) -> Excerpt:
        """Return, for each list of moments, the dated lines of each node that are nearest to them.

        For example, ``around(violations, faults)`` gives each node's 500 lines nearest to a
        violation, and 500 more nearest to a fault.  Only these are read, so logs may be huge.
        """
        chosen: dict[tuple[str, int], NodeLine] = {}  # By node and offset.
        has_omitted = False
        for node in self._files:
            chunks = self._chunks(node)
            for times_ns in time_groups:
                if not times_ns:
                    continue
                lines = self._read(node, _nearest_first(chunks, sorted(times_ns)))
                new = (line for line in lines if (node, line.offset) not in chosen)
                chosen |= {(node, line.offset): line for line in islice(new, NEAR_LINES_MAX)}
            lines = self._read(node, chunks)
            if any((node, line.offset) not in chosen for line in lines):
                has_omitted = True

        timestamped = _in_order(line for line in chosen.values() if line.at != FOREVER)
        has_undated = len(timestamped) < len(chosen)
        return Excerpt(timestamped, is_whole=not (has_omitted or has_undated))

    def _chunks(self, node: str) -> list[_Chunk]:
        """Divide the log of ``node`` by when it grew; the rest after that has no time."""
        chunks: list[_Chunk] = []
        end = 0
        for observation in (size for size in self._sizes if size.node == node):
            if observation.size < end:  # Somebody has truncated the file.
                chunks = []
                end = 0
            chunks.append(_Chunk(observation.time, end, observation.size))
            end = observation.size
        return [*chunks, _Chunk(at=FOREVER, begin=end, end=_END_OF_FILE)]

    def _read(self, node: str, chunks: Iterable[_Chunk]) -> Iterator[NodeLine]:
        with (
            suppress(OSError, ValueError),  # An empty file cannot be mapped.
            self._files[node].open("rb") as file,
            mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data,
        ):
            for chunk in chunks:
                for begin, end in _line_ranges(data, chunk):
                    text = _decode(data[begin : min(end, begin + LINE_BYTES_MAX)])
                    at, text = self._parse_json_line(chunk.at, text) or (chunk.at, text)
                    if end - begin > LINE_BYTES_MAX:
                        text += f"… ({end - begin:,} bytes)"
                    if text:
                        text = _HOST.sub(self._add_node, _PORT.sub(self._add_node, text))
                        yield NodeLine(at=at, node=node, offset=begin, text=printable(text))

    def _add_node(self, address: re.Match[str]) -> str:
        """Add the name of the node to a port or a host in a log: ":4711" becomes ":4711[n1]"."""
        peer = self._peers.get(address[1])
        return address[0] if peer is None else f"{address[0]}[{peer}]"

    def _parse_json_line(self, arrived: Nanos, text: str) -> tuple[Nanos, str] | None:
        """Return the exact time and the message of a line in the built-in cluster's format."""
        try:
            fields = json.loads(text) if text.startswith('{"time"') else None
        except ValueError, RecursionError:
            return None
        match fields:
            case {"time": float(), "at": int(at), "level": level, "message": message, **more}:
                more.pop("logger", None)
                extras = " ".join(
                    f"{name}={value}" for name, value in more.items() if value is not None
                )
                claimed_ns = at - self._origin_ns
                # A clock fault may falsify the node's own time.  Believe it only if it lies less
                # than a second (a guess) before the line arrived.
                is_plausible = arrived == FOREVER or 0 <= arrived - claimed_ns < SECOND
                formatted = f"{level}: {message}" + (f" ({extras})" if extras else "")
                return Nanos(claimed_ns) if is_plausible else arrived, formatted
            case _:
                return None


def _in_order(lines: Iterable[NodeLine]) -> list[NodeLine]:
    return sorted(lines, key=attrgetter("at", "node", "offset"))


def _nearest_first(chunks: Sequence[_Chunk], times_ns: Sequence[int]) -> list[_Chunk]:
    return sorted(chunks, key=lambda chunk: distance_to_nearest(chunk.at, times_ns))


def _line_ranges(data: mmap.mmap, chunk: _Chunk) -> Iterator[tuple[int, int]]:
    """Yield the offsets of the first byte of each line, and of the byte after its last."""
    limit = min(chunk.end, len(data))
    begin = chunk.begin
    if begin > 0:  # Skip the rest of a line that began in an earlier chunk.
        newline = data.find(b"\n", begin - 1, limit)
        begin = limit if newline < 0 else newline + 1
    while begin < limit:
        end = data.find(b"\n", begin)
        end = len(data) if end < 0 else end
        yield begin, end
        begin = end + 1


def _decode(line: bytes) -> str:
    # Without its zero bytes, plain text in UTF-16 is readable too.
    return decode_log(line.replace(b"\0", b""), errors="backslashreplace").expandtabs().rstrip()
