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
from contextlib import suppress
from itertools import islice
from typing import Final, cast

from msgspec import Struct, field

from hearsay.base.saved_text import Location
from hearsay.histories.cluster.log_lines import without_escapes
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.syntax.edn import parse_values
from hearsay.histories.formats.syntax.text_file import Progress, TextFile
from hearsay.histories.formats.syntax.timestamps import parse_date
from hearsay.histories.formats.tools.jepsen import NEMESIS

_LOG_PREFIX: Final = r"\s*+(?P<head>.{0,1000}?\bjepsen\.(?:util|print)\b[\s:-]{0,100})"
_ENTRY_START: Final = (
    r"(?P<process>:?[\w.-]{1,4000}+)[\t ]++:(?P<type>(?i:invoke|ok|fail|info))[\t ]++"
)
_ENTRY: Final = (
    _ENTRY_START + r"(?P<f>:\S++|nil)(?:[\t ]++(?P<value>[^\t]*+)(?:\t(?P<error>.*))?)?\s*"
)
_PORCUPINES_PREFIX: Final = re.compile(r"INFO\s+jepsen\.util - ")
_LOGGERS_PREFIX: Final = re.compile(r"(?:[A-Z]{4,5}|\d{4}-\d\d-\d\d)\b.*\bjepsen\.\w")
_TIMESTAMP: Final = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d[,.]\d+")
_BROKEN_ENTRY: Final = re.compile(r"\s*+:?[\w.-]++\t:\w++\t")
_BROKEN_LOG_ENTRY: Final = re.compile(_LOG_PREFIX + _BROKEN_ENTRY.pattern)
_BATCH_LINES: Final = 4096
"""The values of this many lines are parsed at once, which is faster than one by one; a guess."""


class LogFile(Struct, frozen=True):
    """A file with one entry per line.

    Attributes:
        has_prefix: True if each line begins with a logger's prefix, such as level and timestamp.
        has_other_lines: True if other lines appear between entries.
        left_out: Counts the lines read so far that may matter but are no entries, by reason.
    """

    source: TextFile
    has_prefix: bool = False
    has_other_lines: bool = False
    left_out: Counter[str] = field(default_factory=Counter)

    def records(self, progress: Progress = lambda _: None) -> Iterator[tuple[int, Data]]:
        """Yield each entry as a map, with the index of its line.

        Raises:
            MalformedHistory: A line is not an entry.
            UnreadableHistory: The file cannot be opened or read.
        """
        lines = self._entries(progress)
        while batch := list(islice(lines, _BATCH_LINES)):
            parsed = self._values(batch)
            for (number, parts), items in zip(batch, parsed, strict=True):
                value = items[0] if items else None
                entry: dict[Data, Data] = {
                    "process": parts["process"].removeprefix(":"),
                    "type": parts["type"],
                    "f": parts["f"].removeprefix(":"),
                    "value": parts["value"] if _is_nemesis(parts) else value,
                    "error": _error(parts, items),
                }
                # Further values that are not the error go into a made-up field, so that they are
                # reported as unknown instead of being dropped.
                further = items[1:]
                if further and further[0] != entry["error"]:
                    entry["after the value"] = further

                timestamp = _TIMESTAMP.search(parts["head"]) if self.has_prefix else None
                if timestamp and (now_ns := parse_date(timestamp[0])) is not None:
                    entry["time"] = now_ns
                yield number, entry

    def locate(self, number: int, name: str) -> Location:
        """Return where a field starts in entry ``number``; if absent, where the entry starts."""
        line = without_escapes(next(islice(self.source.lines(), number, None)))
        parts = self._pattern.fullmatch(line)
        assert parts is not None, "the line no longer parses: has the file changed?"
        known = name in parts.groupdict() and parts[name] is not None
        return Location(number + 1, parts.start(name if known else "process") + 1)

    @property
    def _pattern(self) -> re.Pattern[str]:
        return re.compile((_LOG_PREFIX if self.has_prefix else r"\s*+") + _ENTRY)

    @property
    def _broken_entry(self) -> re.Pattern[str]:
        return _BROKEN_LOG_ENTRY if self.has_prefix else _BROKEN_ENTRY

    def _entries(self, progress: Progress) -> Iterator[tuple[int, re.Match[str]]]:
        """Yield the index and the fields of each line that is an entry.

        Jepsen prints errors as they are, with their line breaks. A line that only resembles an
        entry raises ``MalformedHistory``, and so does any other unless ``self.has_other_lines``.
        """
        pattern = self._pattern
        may_be_in_error_text = False
        for number, line in enumerate(map(without_escapes, self.source.lines(progress))):
            if parts := pattern.fullmatch(line):
                may_be_in_error_text = parts["error"] is not None or _is_nemesis(parts)
                yield number, parts
            elif not line.strip() or (self.has_other_lines and not _BROKEN_LOG_ENTRY.match(line)):
                continue
            elif may_be_in_error_text and not self._broken_entry.match(line):
                self.left_out["lines after the first line of an error"] += 1
            else:
                raise self.source.error_at(
                    "must have the form 'process :type :f value', as in a Jepsen log",
                    Location(number + 1, 1),
                )

    def _values(self, batch: Sequence[tuple[int, re.Match[str]]]) -> list[list[Data]]:
        """Parse the EDN after the function name in each line: a value, and perhaps an error."""
        texts = []
        for _, parts in batch:
            has_edn = not _is_nemesis(parts) and parts["value"]  # A nemesis may log any text.
            texts.append(f"[{parts['value']}]" if has_edn else "[]")
        try:
            parsed = parse_values("\n".join(texts))
        except ValueError, RecursionError:
            parsed = []
        if len(parsed) == len(batch):
            return cast("list[list[Data]]", parsed)

        # Some line is malformed. Parse them one by one, to find out which.
        for (number, parts), text in zip(batch, texts, strict=True):
            location = Location(number + 1, parts.start("value") + 1)
            try:
                vectors = parse_values(text)
            except (ValueError, RecursionError) as error:
                raise self.source.error_at("is not EDN", location, "value") from error
            if len(vectors) != 1:  # A value such as "1] [2" closes the bracket that we added.
                raise self.source.error_at("is not EDN", location, "value")
        raise AssertionError("these lines' EDN values parse one by one, but not when joined")


def format_of_log(first_line: str) -> str | None:
    """Return the format of a file that begins with this line; ``None`` if it is no log."""
    if _PORCUPINES_PREFIX.match(first_line):
        return "porcupine-log"
    if _LOGGERS_PREFIX.match(first_line):
        return "jepsen-log"
    return "jepsen-text" if re.match(_ENTRY_START, first_line) else None


def has_logged_entries(source: TextFile) -> bool:
    """Return whether any line of the file is an entry as Jepsen's logger prints it."""
    pattern = re.compile(_LOG_PREFIX + _ENTRY)
    candidates = (line for line in source.lines() if "jepsen" in line)
    with suppress(MalformedHistory):  # Such a file is no text, or has too long a line.
        return any(pattern.fullmatch(without_escapes(line)) for line in candidates)
    return False


def _is_nemesis(parts: re.Match[str]) -> bool:
    return parts["process"] == f":{NEMESIS}"


def _error(parts: re.Match[str], items: list[Data]) -> Data:
    """Return the error of a log line, if any.  It usually follows a tab.

    Without one, a :fail or :info line has it as the last of ``items``: after the value, as in
    ``:info :write 4 :timed-out``, or in its place, as in ``:info :write :timed-out``.
    """
    if parts["error"]:
        return parts["error"]
    return items[-1] if items and parts["type"].lower() in {"fail", "info"} else None
