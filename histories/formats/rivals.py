"""Assemble a history together with its *rivals*: the meanings that its file does not rule out.

Suppose that no entry has a key, but each has a field ``object`` that Hearsay does not know. The
history has one register, and a rival has one for each object. If their verdicts differ, nobody can
know which is right, and the result is inconclusive.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Final

from msgspec import structs

from hearsay.histories.formats.assembly import assemble, has_invocations
from hearsay.histories.formats.codec import Codec, CodecError
from hearsay.histories.formats.codecs.base import ANSWERED_FALSE, READS, normalize_number
from hearsay.histories.formats.entry import HistoryEntry, MalformedRecord
from hearsay.histories.formats.parsed import Doubts, ParsedHistory, Reading, Rival
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.formats.unknown_fields import UnknownFields, as_unknown_outcome
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields

type _Rewrite = Callable[[], Sequence[HistoryEntry]]

_ZERO_QUESTION: Final = (
    'whether a value of 0 or "" means that the key was absent; if keys begin with that value, add'
    " it as --initial, or use --model kv for texts"
)
_EMPTY_OUTPUT_QUESTION: Final = (
    'whether a get without a Value has read 0 or "", or found no key; give its Output a field Found'
)


def assemble_with_rivals(transcript: Transcript, codec: Codec) -> ParsedHistory:
    """Return the history of a file, and its rivals.

    Raises:
        CodecError: See ``assemble``. Or an unknown field may say when or how a call ended.
    """
    parsed = assemble(transcript, codec)
    rivals = list(_rivals(parsed, transcript, codec))

    if transcript.is_porcupine and (apart := _apart_where_touching(parsed)) is not parsed:
        question = (
            "whether a client's call comes after its previous one if that returned at the very"
            " same time; Porcupine takes them for concurrent, so record finer times"
        )
        rivals.append(Rival(question, Doubts.VALID_BY_SESSIONS, read=lambda: parsed))
        return replace(apart, rivals=tuple(rivals))
    return replace(parsed, rivals=tuple(rivals))


def _rivals(parsed: ParsedHistory, transcript: Transcript, codec: Codec) -> Iterator[Rival]:
    entries = transcript.entries

    def read(rewrite: _Rewrite) -> ParsedHistory | None:
        try:
            rival = assemble(structs.replace(transcript, entries=rewrite()), codec)
        except CodecError, MalformedRecord:
            return None
        return _apart_where_touching(rival) if transcript.is_porcupine else rival

    if parsed.unknown_fields:
        fields = UnknownFields(entries, parsed.unknown_fields)
        fields.refuse_possible_endings()
        for question, role_doubts, with_role in fields.possible_roles():
            yield Rival(question, role_doubts, partial(read, with_role))

    # With only answers, a stale read looks valid, since it may have begun before the write ended.
    if not has_invocations(entries) and not transcript.is_timeless:
        question = (
            "when the calls began, but the file has only their ends; add an entry with the type"
            " invoke for each call, or give each record a start and an end"
        )
        yield Rival(question, Doubts.VALID, partial(read, partial(_as_instants, entries)))

    if doubts := _doubts_about_swaps(transcript):
        question = (
            "whether a compare-and-set without an answer swapped; let each answer true or false"
        )
        yield Rival(question, doubts, partial(read, partial(_without_silent_swaps, entries)))

    if transcript.is_porcupine:
        for question, rewrite in _questions_about_go(parsed, entries):
            yield Rival(question, Doubts.INVALID, partial(read, rewrite))

    if not transcript.in_order and not transcript.is_porcupine and _has_whole_float(entries):
        question = "whether 2.0 is the same value as 2; give all whole numbers the same type"
        yield Rival(question, Doubts.INVALID, partial(read, partial(_with_integers, entries)))


def _questions_about_go(
    parsed: ParsedHistory, entries: Sequence[HistoryEntry]
) -> Iterator[tuple[str, _Rewrite]]:
    """Yield what Go's zero values leave open, each with the entries in the other meaning."""
    # Go writes every field of a struct, so a put may answer false because it never set the flag.
    if ANSWERED_FALSE.reason in dict(parsed.left_out):
        question = (
            "whether the updates that answered false certainly had no effect; give the Output of"
            " each a field Status with ok, fail or unknown, in place of the flag"
        )
        yield question, partial(_false_as_unknown, entries)

    # If the clock starts with the first call, one that never returned has both times at 0.
    if any(map(_returns_at_zero, entries)):
        question = (
            "whether a call whose Call and Return are both 0 has returned; if not, leave out its"
            " Return, or else add 1 to all times"
        )
        yield question, partial(_open_at_zero, entries)

    if question := _question_about_zero(entries):
        yield question, partial(_without_zeros, entries)


def _is_silent_cas(entry: HistoryEntry) -> bool:
    return entry.type == "ok" and entry.is_return_value and entry.f == "cas" and entry.value is None


def _doubts_about_swaps(transcript: Transcript) -> Doubts | None:
    """Return which verdicts are in doubt because a compare-and-set has answered nothing.

    That may mean false: Go's ``omitempty`` leaves it out, and Redis turns it into nil.
    """
    ends = [entry for entry in transcript.entries if entry.f == "cas" and entry.type != "invoke"]
    if not any(map(_is_silent_cas, ends)):
        return None
    if any(end.type == "fail" or end.value is False for end in ends):
        return None  # The file has another way to say that a call did not swap.
    if transcript.is_porcupine or any(end.is_return_value and end.value for end in ends):
        return Doubts.VALID | Doubts.INVALID
    return Doubts.INVALID  # In a table, the column of results is simply blank for all updates.


def _without_silent_swaps(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    return [structs.replace(e, value=False) if _is_silent_cas(e) else e for e in entries]


def _returns_at_zero(entry: HistoryEntry) -> bool:
    return entry.time == 0 and entry.type == "ok"


def _open_at_zero(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    return [as_unknown_outcome(entry) if _returns_at_zero(entry) else entry for entry in entries]


def _sees_zero(entry: HistoryEntry) -> bool:
    """Return whether a read answers Go's zero value, or a compare-and-set expects it."""
    if entry.f == "cas":
        return isinstance(entry.value, list) and entry.value[:1] in ([0], [""])
    return entry.value in (0, "") and entry.type == "ok" and entry.f in READS


def _has_no_answer(entry: HistoryEntry) -> bool:
    return "value" in entry.missing and entry.type == "ok" and entry.f in READS


def _writes_zero(entry: HistoryEntry) -> bool:
    if entry.type != "invoke":
        return False
    if entry.f == "cas" and isinstance(entry.value, list):
        return entry.value[1:] in ([0], [""])
    return entry.value in (0, "")


def _question_about_zero(entries: Sequence[HistoryEntry]) -> str:
    """Return what a file leaves open about Go's zero values, which may also stand for "absent"."""
    if any(map(_writes_zero, entries)):
        return _EMPTY_OUTPUT_QUESTION if any(map(_has_no_answer, entries)) else ""
    return _ZERO_QUESTION if any(map(_sees_zero, entries)) else ""


def _without_zeros(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Return the entries in the other meaning that ``_question_about_zero`` asks about."""
    if any(map(_writes_zero, entries)):
        return [as_unknown_outcome(entry) if _has_no_answer(entry) else entry for entry in entries]

    def as_absent(entry: HistoryEntry) -> HistoryEntry:
        value = [None, *entry.value[1:]] if isinstance(entry.value, list) else None
        return structs.replace(entry, value=value)

    return [as_absent(entry) if _sees_zero(entry) else entry for entry in entries]


def _has_whole_float(entries: Sequence[HistoryEntry]) -> bool:
    """Return whether a value is one such as 2.0, which a data frame makes of 2 beside a NaN."""
    return any(type(entry.value) is float and entry.value.is_integer() for entry in entries)


def _with_integers(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    return [structs.replace(entry, value=normalize_number(entry.value)) for entry in entries]


def _as_instants(completions: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Let each call begin right before it ended. What is valid so is valid however long it took."""
    entries: list[HistoryEntry] = []
    for completion in completions:
        entries += (structs.replace(completion, type="invoke"), completion)
    return entries


def _false_as_unknown(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    def is_refusal(entry: HistoryEntry) -> bool:
        return entry.type == "ok" and entry.value is False and entry.f != "cas"

    return [as_unknown_outcome(entry) if is_refusal(entry) else entry for entry in entries]


def _apart_where_touching(parsed: ParsedHistory) -> ParsedHistory:
    """Return ``parsed``, in which a client gets a new process wherever two of its calls touch.

    Porcupine's intervals are closed, whatever the client: a put in [1, 2] is concurrent with a get
    in [2, 3]. But checkers take the operations of one process to be in order.
    """

    def apart(reading: Reading) -> Reading:
        return reading._replace(history=_with_new_processes(reading.history))

    history = _with_new_processes(parsed.history)
    if history is parsed.history:
        return parsed
    return replace(parsed, history=history, alternatives=tuple(map(apart, parsed.alternatives)))


def _with_new_processes(history: History) -> History:
    ends = {op.completed for op in history.ops}
    if ends.isdisjoint([op.invoked for op in history.ops]):
        return history

    unused = count(max(op.process for op in history.ops) + 1)
    successors: dict[ProcessId, ProcessId] = {}
    last_completed: dict[ProcessId, int] = {}
    ops: list[Op] = []
    for op in history.ops:
        client = op.session
        # A call that begins as the last one ends may have come first, so it gets another process.
        if last_completed.get(client) == op.invoked:
            successors[client] = ProcessId(next(unused))
        if op.completed != FOREVER:
            last_completed[client] = op.completed

        if client not in successors:
            ops.append(op)
        elif op.left_by is None:
            ops.append(replace_fields(op, process=successors[client]))
        else:
            ops.append(replace_fields(op, left_by=successors[client]))
    return replace(history, ops=tuple(ops)) if successors else history
