"""Turn the entries of another tool's history into operations."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.names import Nanos
from hearsay.histories.call import Indeterminate
from hearsay.histories.formats.codec import Ambiguous, Codec, LeftOut, Unreadable, unknown_field
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.nemesis_entries import faults_of
from hearsay.histories.formats.times import Times, times_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId

NO_CALL: Final = "completions without an invocation"
NO_ORDER: Final = (
    "The file does not say when calls began and ended, so all of them count as concurrent."
)


class Alternative(NamedTuple):
    """Another sensible way to read the same file, with what it leaves out."""

    history: History
    left_out: tuple[tuple[str, int], ...]


class Assembled(NamedTuple):
    """Another tool's history, converted to operations.  For the fields see ``read.Reading``."""

    history: History
    left_out: tuple[tuple[str, int], ...]
    notes: tuple[str, ...]
    timed: bool
    time_unit: str | None
    alternatives: tuple[Alternative, ...]


def assemble(
    entries: Sequence[HistoryEntry],
    codec: Codec,
    *,
    nemesis: Sequence[HistoryEntry] = (),
    unparsed: Counter[str] | None = None,
    nil_is_absent: bool = False,
    in_order: bool = True,
    time_unit: str | None = None,
) -> Assembled:
    """Pair invocations with completions, and return the resulting history.

    If a process calls again after an indeterminate outcome, the old call gets a new process (see
    ``Op.left_by``). So does each operation after the first, if a call stands for several (such as
    the ``:drain`` of a queue).

    Args:
        entries: In the order of the file, without those of the nemesis.
        codec: Says what the entries mean.
        nemesis: The entries of the nemesis, which become faults.
        unparsed: Counts what the file's parser has left out, by reason.
        nil_is_absent: See ``Codec.suited_to``.
        in_order: True if the entries are roughly in the order in which they happened.
        time_unit: The unit of the entries' times; see ``times_of``.

    Raises:
        Unreadable: The entries of a process are out of order, or an entry does not fit the codec.
    """
    are_invoked = not entries or any(entry.type == "invoke" for entry in entries)
    times = times_of(entries, in_order=in_order and are_invoked, unit=time_unit)
    suited = codec.suited_to(entries, nil_is_absent=nil_is_absent)
    read = suited.vocabulary.fields
    left_out = Counter(unparsed)
    left_out += unknown_fields(n for entry in entries for n in entry.unused if n not in read)
    notes = times.notes
    if are_invoked:
        spans = _calls(entries, times.of, left_out)
    else:
        spans = _lone_completions(entries, times)
        notes = notes if times.measured else (NO_ORDER,)
    spans.sort()
    free = max((entry.process for entry in entries), default=0) + 1
    faults = faults_of(nemesis, entries, times)
    made: list[Alternative] = []
    for each in (suited, *(suited.alternatives() if isinstance(suited, Ambiguous) else ())):
        unused = left_out.copy()
        ops = tuple(_operations(spans, each, free, unused))
        made.append(Alternative(History(ops, faults), tuple(unused.items())))
    return Assembled(*made[0], notes, times.measured, times.unit, tuple(made[1:]))


def unknown_fields(unused: Iterable[str]) -> Counter[str]:
    """Count the fields that no reader understood, by name; the rarest are counted together."""
    names = Counter(unused)
    counts = Counter({unknown_field(name).reason: n for name, n in names.most_common(_NAMED_MAX)})
    return counts + Counter({"values of other unknown fields": names.total() - counts.total()})


_NAMED_MAX: Final = 8

_Span: TypeAlias = tuple[int, int, int, HistoryEntry, HistoryEntry | None]
"""A call: (start time, position in the file, end time, invocation, completion or ``None``)."""


def _calls(
    entries: Sequence[HistoryEntry], times: Sequence[int], left_out: Counter[str]
) -> list[_Span]:
    """Pair completions with invocations."""
    calling: dict[int, int] = {}
    spans: list[_Span] = []
    for at, entry in enumerate(entries):
        process = entry.process
        if entry.type == "invoke":
            if process in calling:
                raise Unreadable(
                    f"process {process} calls again before its last call has ended",
                    entry,
                    "process",
                )
            calling[process] = at
        elif process not in calling:
            left_out[NO_CALL] += 1
        else:
            begun = calling.pop(process)
            asked = entries[begun]
            if asked.f != entry.f and entry.f:
                raise Unreadable(
                    f"is {entry.f!r}, but the call that it completes is {asked.f!r}", entry, "f"
                )
            spans.append((times[begun], begun, times[at], asked, entry))
    spans += [(times[at], at, FOREVER, entries[at], None) for at in calling.values()]
    return spans


def _lone_completions(entries: Sequence[HistoryEntry], times: Times) -> list[_Span]:
    """Return one call for each completion, for a file that records no invocations.

    Each call is taken to begin when the previous one of its process ended.  If the file has no
    times, all calls happen at the same instant, so that only the order within each process is
    known.
    """
    free_from: dict[int, int] = {}
    spans: list[_Span] = []
    for at, entry in enumerate(entries):
        ended = times.of[at] if times.measured else 0
        spans.append((free_from.get(entry.process, 0), at, ended, entry, entry))
        free_from[entry.process] = ended
    return spans


def _operations(
    spans: Sequence[_Span], codec: Codec, free: int, left_out: Counter[str]
) -> Iterator[Op]:
    """Yield the operations for the calls in ``spans``.  ``free`` is the first unused process."""
    last_calls = {asked.process: at for _, at, _, asked, _ in spans}
    index = 0
    for began, at, ended, asked, answered in spans:
        for part, reading in enumerate(codec.read(asked, answered)):
            if isinstance(reading, LeftOut):
                left_out[reading.reason] += 1
                continue
            call, outcome = reading
            process, left_by = asked.process, None
            is_open = isinstance(outcome, Indeterminate)
            if part or (is_open and at != last_calls[process]):
                process, left_by, free = free, ProcessId(process) if is_open else None, free + 1
            yield Op(
                index=index,
                process=ProcessId(process),
                call=call,
                outcome=outcome,
                invoked=Nanos(began),
                completed=FOREVER if is_open else Nanos(ended),
                node=(answered is not None and answered.node) or asked.node,
                final=asked.final or (answered is not None and answered.final),
                left_by=left_by,
            )
            index += 1
