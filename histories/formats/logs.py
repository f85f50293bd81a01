"""Read operations as Jepsen prints them, one line per entry.

    0	:invoke	:write	4
    INFO [2026-03-02 10:11:12,355] jepsen worker 0 - jepsen.util 0	:invoke	:write	4
    INFO  jepsen.util - 0	:invoke	:read	nil

The first line is from ``history.txt``.  The second is from ``jepsen.log``, where many other lines
appear between the entries; newer versions of Jepsen name the logger ``jepsen.print``.  The third is
from the logs of an etcd test that Porcupine is tested with.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, cast

from hearsay.base.names import SECOND
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.jepsen import NEMESIS
from hearsay.histories.formats.source import Place, Progress, TextFile
from hearsay.histories.formats.syntax.edn import values
from hearsay.histories.formats.timestamps import parse_date

_LOGGED: Final = r"\s*(?P<head>.*?\bjepsen\.(?:util|print)\b[\s:-]*)"
_ENTRY: Final = (
    r"(?P<process>:?[\w.-]+)[\t ]+:(?P<type>invoke|ok|fail|info)[\t ]+"
    r"(?P<f>:\S+|nil)(?:[\t ]+(?P<value>[^\t]*)(?:\t(?P<error>.*))?)?\s*"
)
_CLOCK: Final = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d[,.]\d+")
_BROKEN_ENTRY: Final = re.compile(r"\s*:?[\w.-]+\t:\w+\t")
_BROKEN_LOGGED: Final = re.compile(_LOGGED + _BROKEN_ENTRY.pattern)
_BATCH: Final = 4096


@dataclass(frozen=True, slots=True)
class LogFile:
    """A file with one entry per line.

    Attributes:
        logged: True if each line begins with a logger's prefix, such as level and timestamp.
        mixed: True if other lines appear between entries.
        left_out: Counts the lines read so far that may matter but are no entries, by reason.
    """

    source: TextFile
    logged: bool = False
    mixed: bool = False
    left_out: Counter[str] = field(default_factory=Counter)

    def maps(self, progress: Progress = lambda _: None) -> Iterator[tuple[int, Data]]:
        """Yield each entry as a map, with the index of its line.

        Raises:
            MalformedHistory: A line is not an entry.
            UnreadableHistory: The file cannot be opened or read.
        """
        lines = self._entries(progress)
        latest = 0
        while found := list(islice(lines, _BATCH)):
            parsed = self._values(found)
            for (number, parts), said in zip(found, parsed, strict=True):
                entry: dict[Data, Data] = {
                    "process": parts["process"].removeprefix(":"),
                    "type": parts["type"],
                    "f": parts["f"].removeprefix(":"),
                    "value": parts["value"] if _is_nemesis(parts) else said[0] if said else None,
                    "error": _error(parts, said),
                }
                if said[1:] and entry["error"] != said[1]:
                    entry["after the value"] = said[1:]
                clock = self.logged and _CLOCK.search(parts["head"])
                if clock and (now := parse_date(clock[0])) is not None:
                    # Threads read the clock before their turn to write, so the order of lines
                    # counts. A step back by a second or more is where another log begins.
                    latest = entry["time"] = now if now <= latest - SECOND else max(now, latest)
                yield number, entry

    def place_of(self, number: int, name: str) -> Place:
        """Return where a field starts in entry ``number``; if absent, where the entry starts."""
        line = next(islice(self.source.lines(), number, None))
        parts = self._pattern.fullmatch(line)
        assert parts is not None, "the line no longer parses: has the file changed?"
        known = name in parts.groupdict() and parts[name] is not None
        return Place(number + 1, parts.start(name if known else "process") + 1)

    @property
    def _pattern(self) -> re.Pattern[str]:
        return re.compile((_LOGGED if self.logged else r"\s*") + _ENTRY)

    def _entries(self, progress: Progress) -> Iterator[tuple[int, re.Match[str]]]:
        """Yield the index and the fields of each line that is an entry.

        Jepsen prints errors as they are, with their line breaks. Any other line that is not blank
        raises ``MalformedHistory``, unless ``self.mixed``.
        """
        pattern, may_go_on = self._pattern, False
        for number, line in enumerate(self.source.lines(progress)):
            if parts := pattern.fullmatch(line):
                may_go_on = parts["error"] is not None or _is_nemesis(parts)
                yield number, parts
            elif self.mixed and _BROKEN_LOGGED.match(line):
                self.left_out["lines that only resemble entries"] += 1
            elif self.mixed or not line.strip():
                continue
            elif may_go_on and not _BROKEN_ENTRY.match(line):
                self.left_out["lines after the first line of an error"] += 1
            else:
                raise self.source.error_at(
                    "must have the form 'process :type :f value', as in a Jepsen log",
                    Place(number + 1, 1),
                )

    def _values(self, found: Sequence[tuple[int, re.Match[str]]]) -> list[list[Data]]:
        """Parse the EDN after the function name in each line: a value, and perhaps an error."""
        # The value of a nemesis entry need not be EDN.
        texts = [f"[{'' if _is_nemesis(parts) else parts['value'] or ''}]" for _, parts in found]
        try:
            parsed = values("\n".join(texts))
        except (ValueError, RecursionError):
            parsed = []
        if len(parsed) == len(found):
            return cast("list[list[Data]]", parsed)
        for (number, parts), text in zip(found, texts, strict=True):
            try:
                values(text)
            except (ValueError, RecursionError) as error:
                place = Place(number + 1, parts.start("value") + 1)
                raise self.source.error_at("is not EDN", place, "value") from error
        raise AssertionError("these lines' EDN values parse one by one, but not when joined")


def _is_nemesis(parts: re.Match[str]) -> bool:
    return parts["process"] == f":{NEMESIS}"


def _error(parts: re.Match[str], said: list[Data]) -> Data:
    """Return the error of a log line, if any.  Some logs have it as the last of the values."""
    if parts["error"]:
        return parts["error"]
    return said[-1] if said and parts["type"] in {"fail", "info"} else None
