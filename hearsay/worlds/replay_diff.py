"""Compare a replay with its original."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import takewhile, zip_longest
from pathlib import Path
from typing import NamedTuple

from hearsay.base.files import digest_of
from hearsay.base.stored_data import formats
from hearsay.base.units import MS
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.lines import upgraded_line, version_in
from hearsay.store.store import RunDirectory
from hearsay.worlds.live.deterministic.kernel import find_kernel
from hearsay.worlds.live.deterministic.machine_record import read_machine


class Difference(NamedTuple):
    file: Path
    line_number: int
    original: str
    replayed: str


def first_difference(
    original: RunDirectory, replay: RunDirectory, until_ns: int | None = None
) -> Difference | None:
    """Return the first file and line in which two runs differ, and that line of each.

    The journal is compared first, then the nodes' logs.  If the replay has stopped at ``until_ns``,
    only the journal up to that time counts.

    Raises:
        BadInput, HistoryError: A file of either run cannot be read.
    """
    files = [original.journal]
    if until_ns is None:
        files += original.logs().values()

    for file in files:
        name = file.relative_to(original.path)
        original_lines, replayed_lines = _lines_of(file), _lines_of(replay.path / name)
        if file == original.journal:
            original_lines = _in_todays_format(original_lines, file)
        if until_ns is not None:
            # The replay must have the lines that were certainly written by then.  If it has more,
            # they must match too.
            original_lines = original_lines[
                : max(len(replayed_lines), _lines_until(original, until_ns))
            ]

        pairs = zip_longest(original_lines, replayed_lines, fillvalue="(its end)")
        for number, (original_line, replayed_line) in enumerate(pairs, start=1):
            if original_line != replayed_line:
                return Difference(name, number, original_line, replayed_line)
    return None


def _lines_of(file: Path) -> list[str]:
    if not file.exists():
        return []
    return file.read_text(encoding="utf-8", errors="replace").splitlines()


def _in_todays_format(journal: list[str], file: Path) -> list[str]:
    """Convert the lines of a journal, so that an older format does not count as a difference."""
    lines = [line.encode() for line in journal]
    version = version_in(lines[0], formats.JOURNAL, str(file)) if lines else 0
    return [
        upgraded_line(line, formats.JOURNAL, version, str(file), number).decode()
        for number, line in enumerate(lines, start=1)
    ]


def journal_lag_ns(run: RunDirectory) -> int:
    """Return the time within which an event of a deterministic run is in its journal."""
    # A few system calls lie between an event and the writing of its line; the factor is a guess.
    return 10 * (MS + read_machine(run).settings.call_ns)


def _lines_until(run: RunDirectory, until_ns: int) -> int:
    """Return the number of lines that the journal of ``run`` certainly had at that time."""
    written_ns = until_ns - journal_lag_ns(run)
    events = read_journal(run.journal).events
    times = (0 if isinstance(event, JournalHeader) else event.time for event in events)
    due = list(takewhile(lambda time: time <= written_ns, times))
    # The header and the notes of time 0 are written when the journal is opened, which may be later.
    has_only_time_zero = all(time == 0 for time in due)
    return 0 if has_only_time_zero else len(due)


def changes_since(original: RunDirectory, files: dict[str, str]) -> Iterator[str]:
    """Name what has changed since a run; ``files`` are those that its replay has read.

    Raises:
        BadInput: The run cannot be read.
        EnvironmentFailure: The kernel is not available.
    """
    record = read_machine(original)
    if digest_of(original.journal) != record.journal:
        yield "the original's journal"
    if digest_of(find_kernel()) != record.kernel:
        yield "the kernel"
    yield from (path for path, digest in files.items() if record.files.get(path, digest) != digest)
    yield from (f"{path} (it is gone)" for path in record.files if not Path(path).exists())
