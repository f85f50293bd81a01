"""Read operations as Jepsen prints them, one line per entry.

    0	:invoke	:write	4
    INFO [2026-03-02 10:11:12,355] jepsen worker 0 - jepsen.util 0	:invoke	:write	4
    INFO  jepsen.util - 0	:invoke	:read	nil

The first line is from ``history.txt``.  The second is from ``jepsen.log``, where many other lines
appear between the entries.  The third is from the logs of an etcd test that Porcupine is tested
with.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import Final, cast

from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.jepsen import NEMESIS
from hearsay.histories.formats.source import Place, Progress, TextFile
from hearsay.histories.formats.syntax.edn import values

_LOGGED: Final = r"\s*(?P<head>.*?\bjepsen\.util\b[\s:-]*)"
_ENTRY: Final = (
    r"(?P<process>:?[\w.-]+)[\t ]+:(?P<type>invoke|ok|fail|info)[\t ]+"
    r"(?P<f>:\S+|nil)(?:[\t ]+(?P<value>[^\t]*)(?:\t(?P<error>.*))?)?\s*"
)
_CLOCK: Final = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)[,.](\d{3})")
_BATCH: Final = 4096


@dataclass(frozen=True, slots=True)
class LogFile:
    """A file with one entry per line.

    Attributes:
        logged: True if each line begins with a logger's prefix, such as level and timestamp.
        mixed: True if other lines appear between entries.
    """

    source: TextFile
    logged: bool = False
    mixed: bool = False

    def maps(self, progress: Progress = lambda _: None) -> Iterator[tuple[int, Data]]:
        """Yield each entry as a map, with the index of its line.

        Raises:
            MalformedHistory: A line is not an entry.
            UnreadableHistory: The file cannot be opened or read.
        """
        lines = enumerate(self.source.lines(progress))
        latest = 0
        while batch := list(islice(lines, _BATCH)):
            found = [
                (number, parts) for number, line in batch if (parts := self._parts(number, line))
            ]
            told = self._values(found)
            for (number, parts), said in zip(found, told, strict=True):
                entry: dict[Data, Data] = {
                    "process": parts["process"].removeprefix(":"),
                    "type": parts["type"],
                    "f": parts["f"].removeprefix(":"),
                    "value": parts["value"] if _is_nemesis(parts) else said[0] if said else None,
                    "error": _error(parts, said),
                }
                if self.logged and (clock := _CLOCK.search(parts["head"])):
                    # Many lines are written within a millisecond; their order must not be lost.
                    latest = max(_nanoseconds(clock), latest + 1)
                    entry["time"] = latest
                yield number, entry

    def place_of(self, number: int, field: str) -> Place:
        """Return where ``field`` starts in entry ``number``; if absent, where the entry starts."""
        line = next(islice(self.source.lines(), number, None))
        parts = self._pattern.fullmatch(line)
        assert parts is not None, "the line no longer parses: has the file changed?"
        known = field in parts.groupdict() and parts[field] is not None
        return Place(number + 1, parts.start(field if known else "process") + 1)

    @property
    def _pattern(self) -> re.Pattern[str]:
        return re.compile((_LOGGED if self.logged else r"\s*") + _ENTRY)

    def _parts(self, number: int, line: str) -> re.Match[str] | None:
        """Split a line into the fields of an entry; return ``None`` for a line to skip.

        A line that is neither an entry nor blank raises ``MalformedHistory``, unless
        ``self.mixed``.
        """
        parts = self._pattern.fullmatch(line)
        if parts is None and line.strip() and not self.mixed:
            raise self.source.broken(
                "must have the form 'process :type :f value', as in a Jepsen log",
                Place(number + 1, 1),
            )
        return parts

    def _values(self, found: Sequence[tuple[int, re.Match[str]]]) -> list[list[Data]]:
        """Parse the EDN after the function name in each line: a value, and perhaps an error."""
        # The value of a nemesis entry need not be EDN.
        texts = [f"[{'' if _is_nemesis(parts) else parts['value'] or ''}]" for _, parts in found]
        try:
            told = values("\n".join(texts))
        except (ValueError, RecursionError):
            told = []
        if len(told) == len(found):
            return cast("list[list[Data]]", told)
        for (number, parts), text in zip(found, texts, strict=True):
            try:
                values(text)
            except (ValueError, RecursionError) as error:
                place = Place(number + 1, parts.start("value") + 1)
                raise self.source.broken("is not EDN", place, "value") from error
        raise AssertionError("these lines' EDN values parse one by one, but not when joined")


def _is_nemesis(parts: re.Match[str]) -> bool:
    return parts["process"] == f":{NEMESIS}"


def _error(parts: re.Match[str], said: list[Data]) -> Data:
    """Return the error of a log line, if any.  Some logs have it as the last of the values."""
    if parts["error"]:
        return parts["error"]
    return said[-1] if said and parts["type"] in {"fail", "info"} else None


def _nanoseconds(clock: re.Match[str]) -> int:
    moment = datetime.fromisoformat(f"{clock[1]}T{clock[2]}").replace(tzinfo=UTC)
    return int(moment.timestamp()) * 10**9 + int(clock[3]) * 10**6
