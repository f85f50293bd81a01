"""Read histories of Porcupine: its operations or events as JSON, or its visualization (the *page*).

    {"ClientId": 4, "Input": {"Op": "put", "Key": "x", "Value": "2"}, "Call": 5,
     "Output": {}, "Return": 9}

Each user of Porcupine defines the fields of ``Input`` and ``Output``. This module understands the
names above and those of MIT's course 6.5840. The page has a text for each operation instead, such
as ``get('x') -> '2'``.

Go writes every field of a struct, so a field with a zero value ("", 0, false) may be one that the
call does not use. And unlike Jepsen's ``:fail``, an answer of false or "not found" tells something
about the state: the compare-and-set found another value, or the key was absent.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple, cast

from msgspec.structs import replace

from hearsay.histories.formats.codecs.base import DELETES, READS, is_integer, is_same, to_text
from hearsay.histories.formats.codecs.registers import PREVIOUS
from hearsay.histories.formats.entry import Data, HistoryEntry, error_name, is_err_maybe
from hearsay.histories.formats.syntax.timestamps import parse_time
from hearsay.histories.formats.tools.jepsen import MalformedRecord, assign_process_ids

PAGE_DATA: Final = re.compile(r"\s*(?:const|var|let) data = (?P<data>[\[{].*?);?\s*")
"""Matches the line that holds the history in an HTML visualization written by Porcupine."""

NEVER_RETURNED: Final = "never returned"

_DESCRIPTION: Final = re.compile(
    r"(?P<f>[A-Za-z][\w-]*)\s*\((?P<arguments>.*?)\)(?:\s*->\s*(?P<answer>.*))?", re.DOTALL
)
_ITEM: Final = re.compile(
    r"""\s*(?:'(?P<single>.*?)'|"(?P<double>.*?)"|(?P<bare>[^,]*?))\s*(?:,|\Z)""", re.DOTALL
)
_NEVER_RETURNED_FROM: Final = 2**62 - 1
"""Half of MaxInt64; as nanoseconds since 1970, it lies in the next century."""
_NEVER_RETURNED_TIMES: Final = frozenset({2**31 - 1, 2**32 - 1, 2**53 - 1})
"""MaxInt32, MaxUint32, and the largest safe integer of JavaScript."""
_INTEGER: Final = re.compile(r"-?[0-9]{1,18}")
_OP_CODES: Final = {"0": "get", "1": "put", "2": "append", "3": "append"}
"""The functions of op codes, as in the labs of MIT's course 6.5840."""
_APPEND_RETURNING_OLD: Final = 3
_KINDS: Final = {
    **dict.fromkeys(("false", "0", "call"), "call"),
    **dict.fromkeys(("true", "1", "return"), "return"),
}

_INDETERMINATE_ERRORS: Final = ("maybe", "unknown", "timeout", "timed out", "deadline")
# The next three patterns must match the whole ``error_name``.
_NOT_FOUND_ERROR: Final = re.compile(
    r"no(such)?key|(key|value|element)?(notfound|(doesnot|doesnt|not)exists?)|(queue(is)?)?empty"
)
"""Matches errors that are answers: the key or the element was not there."""
_MISMATCH_ERROR: Final = re.compile(
    r"(value|version|cas)?mismatch|(compare|cas|precondition)fail(ed|ure)?"
)
"""Matches errors that say that a compare-and-set found another value."""
_DEFINITE_ERROR: Final = re.compile(
    r"fail(ed)?|(wrong|bad)?version(conflict)?|nokey|(value|version)?mismatch|wrong(leader|group)"
    r"|not(the)?leader|(connection)?refused|rejected"
)
"""Matches errors that prove a call had no effect.  After any other, its outcome is unknown."""
_WRITES: Final = frozenset({"put", "write", "set", "append"})
_LOOKUPS: Final = frozenset({"contains", "remove", *DELETES})
_DEQUEUES: Final = frozenset({"dequeue", "pop", "poll", "delete-min"})

# The names that users give to the fields of their Input and Output, in the order of preference.
_OPS: Final = ("op", "f", "kind", "type", "method")
_VALUES: Final = ("value", "v", "val", "arg", "arg1", "values", "element", "result")
_EXPECTED: Final = ("expected", "old", "oldvalue", "from", "arg1")
_NEW: Final = ("new", "newvalue", "replacement", "to", "arg2", "value")
_PREVIOUS: Final = ("previous", "prev", "old", "oldvalue", "prevvalue", "previousvalue")
_PRESENCE: Final = ("found", "exists", "existed", "present")
_SUCCESS: Final = (
    "swapped",
    "added",
    "removed",
    "deleted",
    "acquired",
    "succeeded",
    "success",
    "ok",
)
_OPERATION_FIELDS: Final = frozenset({"clientid", "input", "output", "call", "return", "metadata"})
_PAGE_FIELDS: Final = frozenset(
    {"partitions", "annotations", "history", "partiallinearizations", "largest"}
    | {"clientid", "start", "end", "originalstart", "originalend", "description", "metadata"}
)


class Operation(NamedTuple):
    """A call with its answer.

    ``error`` is the error that it ended with, or "".  ``returned`` is ``None`` if the call never
    returned.  ``unknown_fields`` and ``extra`` are as in ``HistoryEntry``.
    """

    number: int
    client: int
    called: float
    returned: float | None
    f: str
    key: Data
    input: Data
    output: Data
    error: str
    unknown_fields: tuple[str, ...]
    extra: Mapping[str, Data]


class _Call(NamedTuple):
    """The part of an ``Operation`` that its Input and Output, or its description, give."""

    f: str
    key: Data
    input: Data
    output: Data
    error: str


def operations_of(
    maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]
) -> Iterator[Operation]:
    """Convert (index, JSON record) pairs to operations.

    A malformed record raises ``MalformedRecord``.
    """
    for number, value in maps:
        fields = _fields(value)
        called, returned = (
            _parse_timestamp(fields.get("call")),
            _parse_timestamp(fields.get("return")),
        )
        if called is None or (returned is None and fields.get("return") is not None):
            raise MalformedRecord(
                "an operation needs the fields Call and Return, with times", number
            )
        is_open = returned is None or _never_returned(called, returned)

        request, output = _GoStruct(fields.get("input")), _GoStruct(fields.get("output"))
        call = _parse_structs(request, output, number, renames)
        others = {
            name: item
            for name, item in fields.items()
            if name not in _OPERATION_FIELDS and item is not None
        }
        unknown = others | request.unused_fields("Input") | output.unused_fields("Output")
        client = fields.get("clientid")
        yield Operation(
            number=number,
            client=client if is_integer(client) else 0,
            called=called,
            returned=None if is_open else returned,
            f=call.f,
            key=call.key,
            input=call.input,
            output=call.output,
            error=call.error,
            unknown_fields=tuple(unknown),
            extra=_with_metadata(unknown, fields),
        )


def entries_of_events(
    maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]
) -> list[HistoryEntry]:
    """Convert (index, JSON record) pairs of Porcupine's events, which have no times, to entries.

    An event is ``{"ClientId": 4, "Kind": false, "Value": ..., "Id": 7}``. ``Kind`` is false for a
    call and true for its return, which has the same ``Id``. ``Value`` is the Input or the Output.

    Raises:
        MalformedRecord: An event is malformed, or its ``Id`` does not fit.
    """
    records = _join_events(maps)
    try:
        entries = entries_of(operations_of(records.items(), renames))
    except MalformedRecord as error:
        # The "times" of a joined record are the indexes of its two events in the file.
        at = records[error.number]["return" if error.field == "Output" else "call"]
        raise MalformedRecord(error.problem, cast("int", at), "Value") from error

    # The times are only the indexes of the events: they give the order, and are then dropped.
    entries.sort(key=lambda entry: cast("int", entry.time))
    return [replace(entry, time=None) for entry in entries]


def operations_from_page(page: Data, line: int, renames: Mapping[str, str]) -> Iterator[Operation]:
    """Yield the operations in an HTML visualization written by Porcupine.

    ``page`` is the JSON data embedded in the HTML, and ``line`` the index of the line that has it.

    Raises:
        MalformedRecord: The data has no history, or describes its operations in an unknown way.
    """
    partitions = page.get("Partitions") if isinstance(page, dict) else page
    if not isinstance(partitions, list):
        raise MalformedRecord("Porcupine's HTML page contains no history", line)
    # Only an operation can report unknown fields, so those of the page and of a partition go to
    # the first operation that follows.
    unreported = tuple(_unknown_page_fields(page))
    for at, partition in enumerate(partitions):
        records = partition.get("History") if isinstance(partition, dict) else None
        if not isinstance(partition, dict) or not isinstance(records, list | None):
            raise MalformedRecord("a partition must have a list of operations, its History", line)
        unreported += tuple(_unknown_page_fields(partition))

        found: list[Operation] = []
        for value in records or ():
            fields = _fields(value)
            begin, end, client = map(fields.get, ("start", "end", "clientid"))
            if not (is_integer(begin) and is_integer(end) and is_integer(client)):
                raise MalformedRecord("an operation lacks its client, start or end", line)
            described = _parse_description(to_text(fields.get("description")), line, renames)
            returned = None if _never_returned(begin, end) else end
            unknown = _unknown_page_fields(value)
            found.append(
                Operation(
                    line,
                    client,
                    begin,
                    returned,
                    *described,
                    unknown_fields=(*unreported, *unknown),
                    extra=_with_metadata(unknown, fields),
                )
            )
            unreported = ()

        if any(operation.key is not None for operation in found):
            # delete('x') may name a key or an element of a set.  Here other calls have keys.
            found = [_with_key_of_delete(operation) for operation in found]
        elif len(partitions) > 1:
            # Each partition is an object of its own.
            found = [operation._replace(key=at) for operation in found]
        yield from found


def entries_of(operations: Iterable[Operation]) -> list[HistoryEntry]:
    """Return an invocation and a completion for each operation, in the order of the calls.

    Some test programs record client 0 for every call, but a process can make only one call at a
    time. So if any calls of a client overlap, each call of that client gets its own process.
    """
    ordered = sorted(operations, key=lambda operation: operation.called)
    overlapping = _overlapping_clients(ordered)
    returning_old = _writes_returning_old(ordered)
    entries: list[HistoryEntry] = []
    for at, operation in enumerate(ordered):
        process = operation.client
        if operation.client in overlapping or operation.client < 0:
            process = -1 - at  # ``assign_process_ids`` replaces it by an unused number.
        kind, output, error = _completion(operation)
        if operation.f in returning_old and type(output) is type(operation.input):
            output = {PREVIOUS: None if output == "" else output}

        invocation = HistoryEntry(
            number=operation.number,
            process=process,
            type="invoke",
            f=operation.f,
            key=operation.key,
            value=operation.input,
            time=operation.called,
            is_return_value=True,
        )
        completion = replace(
            invocation, type=kind, value=output, time=_end_time(operation), error=error
        )
        invocation = replace(
            invocation, unknown_fields=operation.unknown_fields, extra=operation.extra
        )
        entries += (invocation, completion)
    return assign_process_ids(entries)


def _parse_structs(
    request: _GoStruct, output: _GoStruct, number: int, renames: Mapping[str, str]
) -> _Call:
    """Take the fields that we understand out of an operation's Input and Output."""
    op = request.take(*_OPS)
    if not isinstance(op, str | int):
        raise MalformedRecord(
            "needs a field Op that names the call, such as get, put or cas", number, "Input"
        )
    f = _function(op, renames)
    key = request.take("key", "k")
    argument = _take_argument(f, request)

    error = _take_error(output)
    # Ask first, because ``_take_answer`` removes these fields.
    lacks_answer = not error and not output.has(*_VALUES, *_PRESENCE)
    answer = _take_answer(f, output)
    if lacks_answer and (f in READS or f in _DEQUEUES) and output.unused_fields("Output"):
        # To go on would take the answer as "nothing was there".
        raise MalformedRecord("has no field Value with the answer of this call", number, "Output")
    if argument is None and f in _WRITES and request.unused_fields("Input"):
        raise MalformedRecord("has no field Value with the value to write", number, "Input")
    if op == _APPEND_RETURNING_OLD and f == "append" and isinstance(answer, str):
        answer = {PREVIOUS: answer}
    return _Call(f, key, argument, answer, error)


def _join_events(maps: Iterable[tuple[int, Data]]) -> dict[int, dict[Data, Data]]:
    """Join each call and its return into the record of an operation, by the index of the call."""
    records: dict[int, dict[Data, Data]] = {}
    pending: dict[str, int] = {}
    for number, value in maps:
        fields = _fields(value)
        kind = _KINDS.get(to_text(fields.pop("kind", None)).lower())
        call_id = fields.pop("id", None)
        if kind is None or call_id is None:
            raise MalformedRecord("an event needs an Id, and a Kind that is false or true", number)

        is_pending = str(call_id) in pending
        if kind == "call" and not is_pending:
            pending[str(call_id)] = number
            record = records[number] = {"call": number, "input": fields.pop("value", None)}
        elif kind == "return" and is_pending:
            record = records[pending.pop(str(call_id))]
            record |= {"return": number, "output": fields.pop("value", None)}
        else:
            raise MalformedRecord("must be that of one call, and then of its return", number, "Id")
        record |= {field: item for field, item in fields.items() if record.get(field) is None}
    return records


def _unknown_page_fields(part: Data) -> dict[str, Data]:
    """Return the unknown fields in one part of a page's data."""
    return {name: item for name, item in _fields(part).items() if item and name not in _PAGE_FIELDS}


def _with_metadata(unknown: Mapping[str, Data], fields: Mapping[str, Data]) -> Mapping[str, Data]:
    """Return what to show beside an operation that has these ``fields``."""
    metadata = fields.get("metadata")
    return unknown if metadata is None else {"Metadata": metadata, **unknown}


def _parse_timestamp(time: Data) -> float | None:
    """Return a time as a number; a date becomes nanoseconds.  Return ``None`` for anything else."""
    if isinstance(time, str):
        return parse_time(time)
    return time if isinstance(time, int | float) and not isinstance(time, bool) else None


def _never_returned(called: float, returned: float) -> bool:
    """Return whether the time ``returned`` stands for "never".

    Porcupine knows no unknown outcomes, so its users write the largest number that they have, or
    leave the field at 0 or -1.
    """
    return (
        returned >= _NEVER_RETURNED_FROM
        or returned in _NEVER_RETURNED_TIMES
        or (returned in {0, -1} and returned < called)
    )


def _with_key_of_delete(operation: Operation) -> Operation:
    """Take the only argument of a delete as its key."""
    if operation.f in DELETES and operation.key is None:
        return operation._replace(key=operation.input, input=None)
    return operation


def _completion(operation: Operation) -> tuple[str, Data, str]:
    """Return the type of an operation's completion, its value and its error."""
    f = operation.f
    error = operation.error.lower()
    if operation.returned is None:
        return "info", None, operation.error or NEVER_RETURNED
    if not error:
        return "ok", operation.output, ""
    if any(word in error for word in _INDETERMINATE_ERRORS):
        return "info", operation.output, operation.error

    # Some errors are answers, because they tell something about the state.
    name = error_name(error)
    if _NOT_FOUND_ERROR.fullmatch(name) and (f in READS or f in _DEQUEUES):
        return "ok", None, ""
    if _NOT_FOUND_ERROR.fullmatch(name) and (f in _LOOKUPS or f == "cas"):
        return "ok", False, ""
    if _MISMATCH_ERROR.fullmatch(name) and f == "cas":
        return "ok", False, ""

    kind = "fail" if _DEFINITE_ERROR.fullmatch(name) else "info"
    return kind, operation.output, operation.error


def _writes_returning_old(operations: Sequence[Operation]) -> set[str]:
    """Return the kinds of writes that answer with the old value.

    A put of "b" that answers "a" may have returned the old value, or a receipt.  We take it for the
    old value if at least half of such answers are values that were written before.  An append is
    taken to return the old text unless all its answers are empty, or all end in the appended piece.
    """
    first_sent = {
        (str(operation.key), str(operation.input)): operation.called
        for operation in reversed(operations)
    }
    old_value_votes = Counter[str]()
    differing: set[str] = set()
    for operation in operations:
        argument, output = operation.input, operation.output
        if operation.f not in _WRITES:
            continue
        kind, _, _ = _completion(operation)
        if kind != "ok" or type(output) is not type(argument) or type(output) is bool:
            continue

        if operation.f == "append":
            if not str(output).endswith(str(argument)):
                differing.add(operation.f)
            if output:  # Nothing votes against an append, so one such answer is enough.
                old_value_votes[operation.f] += 1
        elif not is_same(output, argument):
            differing.add(operation.f)
            if output:
                sent_at = first_sent.get((str(operation.key), str(output)), inf)
                was_written = sent_at <= _end_time(operation)
                old_value_votes[operation.f] += 1 if was_written else -1
    # If all answers of a function only repeat what was written, they are not old values.
    return {f for f, votes in old_value_votes.items() if votes >= 0} & differing


def _end_time(operation: Operation) -> float:
    """Return when the client could make its next call.

    After a time-out, some test programs record the end of the whole history as the time of return,
    although the client went on.  So a call with an unknown outcome frees its client at once.
    ErrMaybe is the exception: its time is real.
    """
    kind, _, _ = _completion(operation)
    gave_up = kind == "info" and not is_err_maybe(operation.error)
    return operation.called if gave_up or operation.returned is None else operation.returned


def _overlapping_clients(operations: Sequence[Operation]) -> set[int]:
    last_completed: dict[int, float] = {}
    found: set[int] = set()
    for operation in operations:
        if operation.called < last_completed.get(operation.client, operation.called):
            found.add(operation.client)
        ended = _end_time(operation)
        last_completed[operation.client] = max(ended, last_completed.get(operation.client, ended))
    return found


def _fields(value: Data) -> dict[str, Data]:
    """Return the map ``value`` with normalized keys: "Client_Id" becomes "clientid".

    Return an empty dict if ``value`` is not a map.
    """
    if not isinstance(value, dict):
        return {}
    return {str(name).replace("_", "").lower(): item for name, item in value.items()}


class _GoStruct:
    """The Input or Output of an operation.  It keeps track of the fields that nobody has taken."""

    def __init__(self, value: Data) -> None:
        self._remaining = _fields(value) if isinstance(value, dict) else {"value": value}
        self._names = list(value) if isinstance(value, dict) else []

    def has(self, *names: str) -> bool:
        return any(name in self._remaining for name in names)

    def take(self, *names: str) -> Data:
        """Remove and return the first of these fields that is there; ``None`` if none is."""
        return next((self._remaining.pop(name) for name in names if name in self._remaining), None)

    def take_flag(self, *names: str) -> bool | None:
        """Remove and return the first of these fields that is true or false, or 1 or 0."""
        flags = [name for name in names if self._remaining.get(name) in (True, False)]
        return bool(self.take(*flags)) if flags else None

    def drop_zeros(self, *names: str) -> None:
        """Remove these fields if they hold a zero value: other kinds of calls use them."""
        for name in names:
            if not self._remaining.get(name):
                self._remaining.pop(name, None)

    def unused_fields(self, title: str) -> dict[str, Data]:
        """Return the fields that are left and say something, by names such as "Output.Rev"."""
        if not self._remaining:
            return {}
        labels = _fields({name: f"{title}.{name}" for name in self._names})  # By normalized name.
        return {
            str(labels.get(name, title)): item  # A plain value, which is no struct, has no name.
            for name, item in self._remaining.items()
            if item not in (None, "")
        }


def _function(op: str | int, renames: Mapping[str, str]) -> str:
    """Return the function for a name or an op code; the user may rename either."""
    written = str(op).lower()
    canonical = _OP_CODES.get(written, written)
    return renames.get(str(op), "") or renames.get(written, "") or renames.get(canonical, canonical)


def _take_argument(f: str, request: _GoStruct) -> Data:
    """Return the value in an Input: a plain one, [value, version], or [expected, new]."""
    if f == "cas" and request.has(*_EXPECTED):
        value: Data = [request.take(*_EXPECTED), request.take(*_NEW)]
    elif f in READS or f in _DEQUEUES:
        value = None
    else:
        value, version = request.take(*_VALUES), request.take("version")
        value = value if version is None else [value, version]
    request.drop_zeros(*_VALUES, *_EXPECTED, *_NEW, "version")
    return value


def _take_answer(f: str, output: _GoStruct) -> Data:
    """Return the answer in an Output; false stands for "not there" and for "not done".

    A flag such as ``Found`` or ``Swapped`` is ``None`` here if the Output has no such field. An old
    value is returned as ``{PREVIOUS: old}``, which the codec of registers understands.
    """
    is_present, succeeded = output.take_flag(*_PRESENCE), output.take_flag(*_SUCCESS)
    answer: Data
    if f in READS or f in _DEQUEUES:
        answer = _take_read_answer(output, is_present=is_present, succeeded=succeeded)
    elif f in _LOOKUPS:
        flag = succeeded if is_present is None else is_present
        answer = output.take(*_VALUES) if flag is None else flag
    elif f == "cas" and succeeded is not None:
        answer = succeeded
    elif succeeded is False and is_present is None:
        # The call was not done.  But if the Output also has a flag such as ``Found``, all calls
        # share one struct, and only a compare-and-set sets ``succeeded``.
        answer = False
    elif output.has(*_PREVIOUS):
        old = output.take(*_PREVIOUS)
        answer = {PREVIOUS: None if is_present is False or old == "" else old}
    else:
        answer = output.take(*_VALUES)
        if f in _WRITES and not answer and (version := output.take("version")):
            answer = {"version": version}  # Reads may return it with the value.
    output.drop_zeros(*_VALUES, *_PREVIOUS, *_PRESENCE, *_SUCCESS, "version")
    return answer


def _take_read_answer(
    output: _GoStruct, *, is_present: bool | None, succeeded: bool | None
) -> Data:
    """Return what a read or a dequeue found; a flag is ``None`` if the Output does not have it."""
    value, version = output.take(*_VALUES), output.take("version")
    if is_present is False:
        return None
    if is_present is None and succeeded is False and not value:
        return None  # As in Go's ``value, ok := m[key]``.
    return value if version is None else [value, version]


def _take_error(output: _GoStruct) -> str:
    is_unknown = output.take_flag("unknown")
    error = _error_unless_ok(output.take("err", "error"))
    return "unknown" if is_unknown else error


def _error_unless_ok(value: Data) -> str:
    error = to_text(value)
    return "" if error.lower() == "ok" else error


def _parse_description(text: str, line: int, renames: Mapping[str, str]) -> _Call:
    """Parse a text such as ``get('x') -> '2'`` into function, key, argument, answer and error."""
    parts = _DESCRIPTION.fullmatch(text.strip())
    if parts is None:
        raise MalformedRecord(f"{text[:60]!r} does not have the form f(key, value) -> answer", line)
    f = _function(parts["f"], renames)
    args = _parse_list(parts["arguments"])
    answer_text = parts["answer"] or ""
    answers = _parse_list(answer_text[1:-1] if answer_text.startswith("(") else answer_text)
    is_versioned_read = f in READS and len(answers) == 3  # A value, its version and an error.
    if len(answers) > 1 and not is_versioned_read:
        raise MalformedRecord(f"{text[:60]!r} has more than one answer", line)
    answer = answers[0] if answers else None

    if f not in READS:
        key, argument = _split_arguments(f, args)
        output, error = _described_answer(f, answer, answer_text)
        return _Call(f, key, argument, output, error)

    if len(args) > 1:
        raise MalformedRecord(f"{text[:60]!r} reads more than one key", line)
    key = args[0] if args else None
    if is_versioned_read:
        value, version, status = answers
        return _Call(
            f, key, input=None, output=[value, _integer(version)], error=_error_unless_ok(status)
        )
    return _Call(f, key, input=None, output=answer, error=_error_of_read(answer_text))


def _error_of_read(answer_text: str) -> str:
    """Return the answer of a described read if it is an error, and "" if it is a value."""
    is_not_found = _NOT_FOUND_ERROR.fullmatch(error_name(answer_text))
    sounds_like_error = answer_text in _INDETERMINATE_ERRORS or is_not_found
    return answer_text if sounds_like_error and not _is_quoted(answer_text) else ""


def _split_arguments(f: str, args: list[Data]) -> tuple[Data, Data]:
    """Return the key and the argument of a described call; an extra first argument is its key."""
    if f == "cas":
        needed = 2
    elif f in _DEQUEUES:
        needed = 0
    else:
        needed = 1

    key = None
    if len(args) > needed:
        key, *args = args
    if f != "cas" and len(args) == 2:
        args[1] = _integer(args[1])  # A value and its version.
    if len(args) == 1:
        return key, args[0]
    return key, args or None


def _described_answer(f: str, answer: Data, answer_text: str) -> tuple[Data, str]:
    """Return the answer and the error of a call that is no read."""
    if answer in ("true", "false") or (f == "cas" and answer_text == "fail"):
        return answer == "true", ""
    if isinstance(answer, str) and (not _is_quoted(answer_text) or answer.startswith("Err")):
        return None, _error_unless_ok(answer)  # It is a status, such as OK or 'ErrNoKey'.
    if f == "append" and isinstance(answer, str):
        return {PREVIOUS: answer}, ""  # MIT's course describes ``_APPEND_RETURNING_OLD`` so.
    return answer, ""


def _is_quoted(text: str) -> bool:
    return text.startswith(("'", '"'))


def _parse_list(text: str) -> list[Data]:
    """Split comma-separated text into values; each item may be quoted or bare."""
    found: list[Data] = []
    at = 0
    while at < len(text) and (item := _ITEM.match(text, at)):
        at = item.end()
        bare = item["bare"]
        if bare is None:
            found.append(item["single"] if item["double"] is None else item["double"])
        else:
            found.append(None if bare in {"null", "nil", "<nil>"} else _integer(bare))
    return found


def _integer(value: Data) -> Data:
    """Convert a string such as "12" to an ``int``; return any other value unchanged."""
    return int(value) if isinstance(value, str) and _INTEGER.fullmatch(value) else value
