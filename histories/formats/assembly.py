"""Turn the entries of another tool's history into operations.

An *entry* is an invocation or a completion, as the file has it. Entries are first paired into
calls, and a *codec* then says what each call means. Whatever cannot be used is *left out*, and
counted by its reason.

A file may have several sensible *readings*. For example, a read of nil may mean that the key was
absent, or that its value is unknown. All readings are returned, the likeliest first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from typing import Any, Final, NamedTuple

from msgspec import Struct

from hearsay.histories.calls.call import Indeterminate, Ok, Txn, Write
from hearsay.histories.formats.codec import (
    AmbiguousCodec,
    Codec,
    CodecError,
    Decoded,
    DecodedOp,
    InitialValues,
    LeftOut,
    unknown_field,
    with_nil_reads,
)
from hearsay.histories.formats.codecs.base import NIL_READ, NO_KEY_READ, to_text
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.nemesis_entries import faults_of
from hearsay.histories.formats.parsed import ParsedHistory, Reading
from hearsay.histories.formats.results import refuse_vague_answers, with_results
from hearsay.histories.formats.times import in_index_order, times_of
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import FOREVER, Op

NOT_CALLS: Final = "entries of the type info that belong to no call"
NO_ORDER_NOTE: Final = (
    "The file does not say when calls began and ended, so all of them count as concurrent."
)


def assemble(transcript: Transcript, codec: Codec) -> ParsedHistory:
    """Pair invocations with completions, and return the resulting history, as yet without rivals.

    If a process calls again after an indeterminate outcome, the old call gets a new process (see
    ``Op.left_by``). So does each operation after the first, if a call stands for several (such as
    the ``:drain`` of a queue).

    Raises:
        CodecError: The entries of a process are out of order, or an entry does not fit the codec.
    """
    entries = in_index_order(transcript.entries)
    is_paired = has_invocations(entries)
    times = times_of(entries, in_order=transcript.in_order and is_paired, unit=transcript.time_unit)
    faults = faults_of(transcript.nemesis, entries, times)
    times_ns = times.nanos
    if times.order:
        entries = [entries[position] for position in times.order]
        times_ns = [times_ns[position] for position in times.order]
    if transcript.has_results:
        entries = with_results(entries)
    if transcript.has_results or transcript.is_porcupine:
        refuse_vague_answers(entries, zero_is_unused=transcript.is_porcupine)

    adapted = codec.adapt_to(entries)
    if transcript.nil_is_absent:
        adapted = with_nil_reads(adapted)
    known_fields = adapted.vocabulary.fields
    names = chain.from_iterable([entry.unknown_fields for entry in entries if entry.unknown_fields])
    unknown_fields = Counter(name for name in names if name not in known_fields)
    left_out = transcript.left_out + count_unknown_fields(unknown_fields.elements())

    notes = times.notes
    if is_paired:
        spans = _pair_entries(entries, times_ns, adapted, left_out)
    elif times.measured:
        spans = _lone_completions(entries, times_ns)
    else:
        spans = _lone_completions(entries, [0] * len(entries))
        notes = (NO_ORDER_NOTE,)
    last_spans = {span.invocation.process: span for span in spans}

    def build_reading(calls: Iterable[Sequence[Decoded]]) -> Reading:
        built = _build_operations(spans, calls, last_spans, known_fields=known_fields)
        history = History(tuple(built.ops), faults, initial=_initial_state(built.setup))
        return Reading(history, tuple((left_out + built.left_out).items()))

    # Read the file in each way that the codec finds sensible, the likeliest first. If that leaves
    # out reads of nil, read it once more in each way, with nil for an absent key.
    readings, nil_readings = [], []
    alternatives = adapted.alternatives() if isinstance(adapted, AmbiguousCodec) else ()
    for variant in (adapted, *alternatives):
        read = variant.read
        calls = [tuple(read(span.invocation, span.completion)) for span in spans]
        readings.append(build_reading(calls))
        # The likeliest reading decides for all variants whether they get a second reading.
        if _leaves_out_nil_reads(readings[0]):
            nil_readings.append(
                build_reading(_reread_nil_reads(spans, calls, with_nil_reads(variant)))
            )

    best, *others = readings
    return ParsedHistory(
        history=best.history,
        left_out=best.left_out,
        notes=(*transcript.notes, *notes),
        timed=times.measured,
        time_unit=times.unit,
        unknown_fields=frozenset(unknown_fields),
        alternatives=tuple(others),
        with_nil_reads=tuple(nil_readings),
    )


def has_invocations(entries: Sequence[HistoryEntry]) -> bool:
    """Return false if the file records only completions, each of which stands for a call."""
    return not entries or any(entry.type == "invoke" for entry in entries)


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
    """A call of the file, with the nanoseconds at which it began and ended."""

    invocation: HistoryEntry
    began: Any
    completion: HistoryEntry | None = None
    ended: Any = FOREVER


def _pair_entries(
    entries: Sequence[HistoryEntry], times: Sequence[int], codec: Codec, left_out: Counter[str]
) -> list[_Span]:
    """Pair completions with invocations; the entries are in order of time, and so is the result."""
    pending: dict[int, _Span] = {}
    spans: list[_Span] = []
    for entry, time in zip(entries, times, strict=True):
        span = pending.pop(entry.process, None)
        if entry.type == "invoke":
            if span is not None:
                problem = f"process {entry.process} calls again before its last call has ended"
                raise CodecError(f"{problem}; is the line of an answer missing?", entry, "process")
            span = pending[entry.process] = _Span(entry, time)
            spans.append(span)
        elif span is None:
            _refuse_orphan(entry, codec)
            left_out[NOT_CALLS] += 1
        elif span.invocation.f != entry.f and entry.f:
            problem = (
                f"is {entry.f!r:.60}, but the call that it completes is {span.invocation.f!r:.60}"
            )
            raise CodecError(problem, entry, "f")
        else:
            span.completion = entry
            span.ended = time
    return spans


def _refuse_orphan(completion: HistoryEntry, codec: Codec) -> None:
    """Raise ``CodecError`` for a completion without an invocation, unless it is a mere remark.

    To skip the answer of a read could hide that it was stale. To skip a write, even one that timed
    out, would make a read of its value look impossible.
    """
    if completion.type == "info":
        try:
            list(codec.read(completion, None))
        except CodecError:
            return  # It names no call of this test, as in {:type :info, :f :log}.
    raise CodecError(
        "this answer has no call: its process has none in progress. Add the missing line with the"
        " type invoke; if the lines are only out of order, give each of them a time",
        completion,
        "type",
    )


def _lone_completions(entries: Sequence[HistoryEntry], times: Sequence[int]) -> list[_Span]:
    """Return one call for each completion; it begins when the previous one of its process ended."""
    last_completed: dict[int, int] = {}
    spans: list[_Span] = []
    for entry, ended in zip(entries, times, strict=True):
        spans.append(_Span(entry, last_completed.get(entry.process, 0), entry, ended))
        last_completed[entry.process] = ended
    return sorted(spans, key=attrgetter("began"))


def _initial_state(setup: Sequence[Txn]) -> InitialState:
    steps = (step for txn in setup for step in txn.micro)
    contents = {step.key: step.value for step in steps if type(step) is Write}
    return InitialState(contents, tuple((txn, Ok()) for txn in setup))


def _reread_nil_reads(
    spans: Sequence[_Span], calls: Iterable[Sequence[Decoded]], codec: Codec
) -> Iterator[Sequence[Decoded]]:
    """Yield the decoded ``calls``; ``codec`` decodes only the reads of nil among them again."""
    for span, parts in zip(spans, calls, strict=True):
        is_nil_read = parts and type(parts[0]) is LeftOut and parts[0] in (NIL_READ, NO_KEY_READ)
        yield tuple(codec.read(span.invocation, span.completion)) if is_nil_read else parts


class _Built(NamedTuple):
    """The operations of a file, what the codec has left out, and the writes of an initial state."""

    ops: list[Op]
    left_out: Counter[str]
    setup: list[Txn]


def _build_operations(
    spans: Sequence[_Span],
    calls: Iterable[Sequence[Decoded]],
    last_spans: Mapping[int, _Span],
    *,
    known_fields: Container[str],
) -> _Built:
    """Make the operations for the calls in ``spans``, which ``calls`` has in decoded form.

    ``last_spans`` has the last call of each process, and ``known_fields`` are the fields that the
    codec reads.
    """
    ops: list[Op] = []
    left_out = Counter[str]()
    setup: list[Txn] = []
    next_process = max(last_spans, default=0) + 1
    # This loop runs for every call of a file. ``ProcessId`` and ``Nanos`` would each cost a call.
    process: Any
    for span, parts in zip(spans, calls, strict=True):
        invocation = span.invocation
        completion = span.completion or invocation
        extra = ""
        if invocation.extra or completion.extra:
            extra = _describe_extra(invocation, completion, known_fields)

        is_first_part = True
        for decoded in parts:
            if type(decoded) is DecodedOp:
                process, left_by, ended = invocation.process, None, span.ended
                # A process makes one call at a time. So a new process is needed for each further
                # part of a call, and for a call that may still run when its process calls again.
                needs_process = not is_first_part
                if type(decoded.outcome) is Indeterminate:
                    ended = FOREVER
                    if needs_process or span is not last_spans[process]:
                        needs_process, left_by = True, process
                if needs_process:
                    process = next_process
                    next_process += 1
                op = Op(
                    index=len(ops),
                    process=process,
                    call=decoded.call,
                    outcome=decoded.outcome,
                    invoked=span.began,
                    completed=ended,
                    node=completion.node or invocation.node,
                    final=completion.final or invocation.final,
                    left_by=left_by,
                    extra=extra,
                )
                ops.append(op)
            elif isinstance(decoded, LeftOut):
                left_out[decoded.reason] += 1
            elif isinstance(decoded, InitialValues):
                setup.append(decoded.txn)
            is_first_part = False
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
