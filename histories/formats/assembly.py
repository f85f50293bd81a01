"""Turn the entries of another tool's history into operations.

An *entry* is an invocation or a completion, as the file has it. Entries are first paired into
calls, and a *codec* then says what each call means. Whatever cannot be used is *left out*, and
counted by its reason.

A file may have several sensible *readings*. For example, a read of nil may mean that the key was
absent, or that its value is unknown. All readings are returned, the likeliest first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Indeterminate, Ok, Txn, Write
from hearsay.histories.formats.codec import (
    AmbiguousCodec,
    Codec,
    CodecError,
    Decoded,
    InitialValues,
    LeftOut,
    unknown_field,
    with_nil_reads,
)
from hearsay.histories.formats.codecs.base import NIL_READ, NO_KEY_READ, to_text
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.nemesis_entries import faults_of
from hearsay.histories.formats.times import Times, times_of
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import FOREVER, Op, ProcessId

ORPHAN_COMPLETIONS: Final = "completions without an invocation"
NO_ORDER_NOTE: Final = (
    "The file does not say when calls began and ended, so all of them count as concurrent."
)


class Reading(NamedTuple):
    """One sensible way to read a file, with what it leaves out."""

    history: History
    left_out: tuple[tuple[str, int], ...]


class Assembled(NamedTuple):
    """Another tool's history, converted to operations.

    Attributes:
        left_out: The reasons why parts of the file were left out, each with a count.
        notes: Sentences about how the file was read.
        timed: True if the times are those of the file; otherwise they only give an order.
        time_unit: The unit of the file's times; ``None`` if nothing shows it.
        alternatives: The other readings of the file, if it is ambiguous.
        with_nil_reads: If reads of nil were left out, the readings in which the key was absent.
    """

    history: History
    left_out: tuple[tuple[str, int], ...]
    notes: tuple[str, ...]
    timed: bool
    time_unit: str | None
    alternatives: tuple[Reading, ...]
    with_nil_reads: tuple[Reading, ...]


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
        nil_is_absent: True if a read of nil means that the key was absent.
        in_order: True if the entries are roughly in the order in which they happened.
        time_unit: The unit of the entries' times; see ``times_of``.

    Raises:
        CodecError: The entries of a process are out of order, or an entry does not fit the codec.
    """
    has_invocations = not entries or any(entry.type == "invoke" for entry in entries)
    times = times_of(entries, in_order=in_order and has_invocations, unit=time_unit)
    adapted = codec.adapt_to(entries)
    if nil_is_absent:
        adapted = with_nil_reads(adapted)
    known_fields = adapted.vocabulary.fields
    left_out = Counter(unparsed)
    unknown_fields = (name for entry in entries for name in entry.unknown_fields)
    left_out += count_unknown_fields(name for name in unknown_fields if name not in known_fields)

    notes = times.notes
    if has_invocations:
        spans = _pair_entries(entries, times.nanos, left_out)
    else:
        spans = _lone_completions(entries, times)
        if not times.measured:
            notes = (NO_ORDER_NOTE,)
    spans.sort(key=attrgetter("began", "position"))
    next_process = max((entry.process for entry in entries), default=0) + 1
    faults = faults_of(nemesis, entries, times)

    def build_reading(calls: Iterable[Sequence[Decoded]]) -> Reading:
        built = _build_operations(spans, calls, next_process, known_fields=known_fields)
        history = History(tuple(built.ops), faults, initial=_initial_state(built.setup))
        return Reading(history, tuple((left_out + built.left_out).items()))

    # Read the file in each way that the codec finds sensible, the likeliest first. If that leaves
    # out reads of nil, read it once more in each way, with nil for an absent key.
    readings, nil_readings = [], []
    alternatives = adapted.alternatives() if isinstance(adapted, AmbiguousCodec) else ()
    for variant in (adapted, *alternatives):
        calls = [tuple(variant.read(span.invocation, span.completion)) for span in spans]
        readings.append(build_reading(calls))
        # The likeliest reading decides for all variants whether they get a second reading.
        if _leaves_out_nil_reads(readings[0]):
            nil_readings.append(
                build_reading(_reread_nil_reads(spans, calls, with_nil_reads(variant)))
            )

    best, *others = readings
    return Assembled(
        history=best.history,
        left_out=best.left_out,
        notes=notes,
        timed=times.measured,
        time_unit=times.unit,
        alternatives=tuple(others),
        with_nil_reads=tuple(nil_readings),
    )


def _leaves_out_nil_reads(reading: Reading) -> bool:
    return any(reason in (NIL_READ.reason, NO_KEY_READ.reason) for reason, _ in reading.left_out)


def count_unknown_fields(unused: Iterable[str]) -> Counter[str]:
    """Count the fields that no reader understood, by name; the rarest are counted together."""
    names = Counter(unused)
    counts = Counter({unknown_field(name).reason: n for name, n in names.most_common(_NAMED_MAX)})
    return counts + Counter({"values of other unknown fields": names.total() - counts.total()})


_NAMED_MAX: Final = 8
"""The most unknown fields that are reported by name."""
_EXTRA_CHARS_MAX: Final = 80
"""The value of a field that is shown beside an operation is cut to this length."""


class _Span(Struct, gc=False):
    """A call of the file; ``position`` is that of its invocation among the entries."""

    began: int
    position: int
    ended: int
    invocation: HistoryEntry
    completion: HistoryEntry | None


def _pair_entries(
    entries: Sequence[HistoryEntry], times: Sequence[int], left_out: Counter[str]
) -> list[_Span]:
    """Pair completions with invocations."""
    pending: dict[int, int] = {}
    spans: list[_Span] = []
    for position, entry in enumerate(entries):
        process = entry.process
        if entry.type == "invoke":
            if process in pending:
                raise CodecError(
                    f"process {process} calls again before its last call has ended",
                    entry,
                    "process",
                )
            pending[process] = position
        elif process not in pending:
            left_out[ORPHAN_COMPLETIONS] += 1
        else:
            start = pending.pop(process)
            invocation = entries[start]
            if invocation.f != entry.f and entry.f:
                raise CodecError(
                    f"is {entry.f!r}, but the call that it completes is {invocation.f!r}",
                    entry,
                    "f",
                )
            spans.append(_Span(times[start], start, times[position], invocation, entry))
    spans += [
        _Span(times[position], position, FOREVER, entries[position], None)
        for position in pending.values()
    ]
    return spans


def _lone_completions(entries: Sequence[HistoryEntry], times: Times) -> list[_Span]:
    """Return one call for each completion, for a file that records no invocations.

    Each call is taken to begin when the previous one of its process ended.  If the file has no
    times, all calls happen at the same instant, so that only the order within each process is
    known.
    """
    last_completed: dict[int, int] = {}
    spans: list[_Span] = []
    for position, entry in enumerate(entries):
        ended = times.nanos[position] if times.measured else 0
        spans.append(_Span(last_completed.get(entry.process, 0), position, ended, entry, entry))
        last_completed[entry.process] = ended
    return spans


def _initial_state(setup: Sequence[Txn]) -> InitialState:
    steps = (step for txn in setup for step in txn.micro)
    contents = {step.key: step.value for step in steps if type(step) is Write}
    return InitialState(contents, tuple((txn, Ok()) for txn in setup))


def _reread_nil_reads(
    spans: Sequence[_Span], calls: Iterable[Sequence[Decoded]], codec: Codec
) -> Iterator[Sequence[Decoded]]:
    """Yield the decoded ``calls``; ``codec`` decodes only the reads of nil among them again."""
    for span, parts in zip(spans, calls, strict=True):
        is_nil_read = NIL_READ in parts or NO_KEY_READ in parts
        yield tuple(codec.read(span.invocation, span.completion)) if is_nil_read else parts


class _Built(NamedTuple):
    """The operations of a file, what the codec has left out, and the writes of an initial state."""

    ops: list[Op]
    left_out: Counter[str]
    setup: list[Txn]


def _build_operations(
    spans: Sequence[_Span],
    calls: Iterable[Sequence[Decoded]],
    next_process: int,
    *,
    known_fields: Container[str],
) -> _Built:
    """Make the operations for the calls in ``spans``, which ``calls`` has in decoded form.

    ``known_fields`` are those that the codec reads, and ``next_process`` is the first unused one.
    """
    ops: list[Op] = []
    left_out = Counter[str]()
    setup: list[Txn] = []
    last_calls = {span.invocation.process: span.position for span in spans}
    for span, parts in zip(spans, calls, strict=True):
        invocation, completion = span.invocation, span.completion
        extra = ""
        if invocation.extra or (completion is not None and completion.extra):
            extra = _describe_extra(invocation, completion or invocation, known_fields)
        node, final = invocation.node, invocation.final
        if completion is not None:
            node = completion.node or node
            final = final or completion.final

        for part, decoded in enumerate(parts):
            if isinstance(decoded, LeftOut):
                left_out[decoded.reason] += 1
                continue
            if isinstance(decoded, InitialValues):
                setup.append(decoded.txn)
                continue

            call, outcome = decoded
            process, left_by = invocation.process, None
            is_open = isinstance(outcome, Indeterminate)
            # A process makes one call at a time. So a new process is needed for each further part
            # of a call, and for a call that may still be running when its process calls again.
            if part > 0 or (is_open and span.position != last_calls[process]):
                left_by = ProcessId(process) if is_open else None
                process = next_process
                next_process += 1
            op = Op(
                index=len(ops),
                process=ProcessId(process),
                call=call,
                outcome=outcome,
                invoked=Nanos(span.began),
                completed=FOREVER if is_open else Nanos(span.ended),
                node=node,
                final=final,
                left_by=left_by,
                extra=extra,
            )
            ops.append(op)
    return _Built(ops, left_out, setup)


def _describe_extra(
    invocation: HistoryEntry, completion: HistoryEntry, known_fields: Container[str]
) -> str:
    """Return the ``Op.extra`` of a call; of a field that both entries have, the later value."""
    fields = {**(invocation.extra or {}), **(completion.extra or {})}
    texts = []
    for name, value in fields.items():
        if name in known_fields:
            continue
        text = to_text(value)
        if len(text) > _EXTRA_CHARS_MAX:
            text = text[:_EXTRA_CHARS_MAX] + "..."
        if text:
            texts.append(f"{name}={text}")
    return ", ".join(texts)
