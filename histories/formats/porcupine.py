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

from hearsay.histories.formats.codecs.base import DELETES, READS, in_words, is_integer, is_same
from hearsay.histories.formats.codecs.registers import PREVIOUS
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.jepsen import Strange, number_clients
from hearsay.histories.formats.timestamps import parse_time

PAGE_DATA: Final = re.compile(r"\s*(?:const|var|let) data = (?P<data>[\[{].*?);?\s*")
"""Matches the line that holds the history in an HTML visualization written by Porcupine."""

NEVER_RETURNED: Final = "never returned"

_DESCRIBED: Final = re.compile(
    r"(?P<f>[A-Za-z][\w-]*)\s*\((?P<given>.*?)\)(?:\s*->\s*(?P<told>.*))?", re.DOTALL
)
_ITEM: Final = re.compile(
    r"""\s*(?:'(?P<single>.*?)'|"(?P<double>.*?)"|(?P<bare>[^,]*?))\s*(?:,|\Z)""", re.DOTALL
)
_NEVER: Final = 2**62 - 1
"""Half of MaxInt64; as nanoseconds since 1970, it lies in the next century."""
_LARGEST: Final = frozenset({2**31 - 1, 2**32 - 1, 2**53 - 1})
"""MaxInt32, MaxUint32, and the largest safe integer of JavaScript."""
_WHOLE: Final = re.compile(r"-?[0-9]{1,18}")
_CODES: Final = {"0": "get", "1": "put", "2": "append", "3": "append"}
"""The functions of op codes, as in the labs of MIT's course 6.5840; 3 returns the old text."""
_KINDS: Final = {
    **dict.fromkeys(("false", "0", "call"), "call"),
    **dict.fromkeys(("true", "1", "return"), "return"),
}

_UNKNOWN: Final = ("maybe", "unknown", "timeout", "timed out", "deadline")
_REFUSAL: Final = re.compile(r"^fail(ed)?$|version|nokey|mismatch|wrong|not ?leader|refus|reject")
"""Matches errors that prove a call had no effect.  After any other, its outcome is unknown."""
_NEGATIVE: Final = re.compile(r"no.?key|no.?such.?key|not.?found|not.?exist|^(err)?empty$")
"""Matches errors that are answers: the key or the element was not there."""
_DIFFERENT: Final = re.compile(r"mismatch|(compare|cas|precondition).?fail")
"""Matches errors that say that a compare-and-set found another value."""
_WRITES: Final = frozenset({"put", "write", "set", "append"})
_LOOKUPS: Final = frozenset({"contains", "remove", *DELETES})
_TAKES: Final = frozenset({"dequeue", "pop", "poll", "delete-min"})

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
_USUAL: Final = frozenset({"clientid", "input", "output", "call", "return", "metadata"})
_ON_A_PAGE: Final = frozenset(
    {"partitions", "annotations", "history", "partiallinearizations", "largest"}
    | {"clientid", "start", "end", "originalstart", "originalend", "description", "metadata"}
)


class Operation(NamedTuple):
    """A call with its answer.

    ``error`` is the error that it ended with, or "".  ``returned`` is ``None`` if the call never
    returned.  ``unused`` is as in ``HistoryEntry``.
    """

    number: int
    client: int
    called: float
    returned: float | None
    f: str
    key: Data
    asked: Data
    answered: Data
    error: str
    unused: tuple[str, ...] = ()


def operations_of(
    maps: Iterable[tuple[int, Data]], renamed: Mapping[str, str]
) -> Iterator[Operation]:
    """Convert (index, JSON record) pairs to operations.  A malformed record raises ``Strange``."""
    for number, value in maps:
        fields = _fields(value)
        called, returned = _moment(fields.get("call")), _moment(fields.get("return"))
        if called is None or (returned is None and fields.get("return") is not None):
            raise Strange("an operation needs the fields Call and Return, with times", number)
        is_open = returned is None or _is_open_end(called, returned)
        asked, output = _Struct(fields.get("input")), _Struct(fields.get("output"))
        op = asked.take(*_OPS)
        if not isinstance(op, str | int):
            raise Strange(
                "needs a field Op that names the call, such as get, put or cas", number, "Input"
            )
        f = _function(op, renamed)
        key = asked.take("key", "k")
        given = _argument(f, asked)
        error = _error_in(output)
        says_nothing = not error and not output.has(*_VALUES, *_PRESENCE)
        answer = _answer(f, output)
        if says_nothing and (f in READS or f in _TAKES) and any(output.rest("Output")):
            # To go on would take the answer as "nothing was there".
            raise Strange("has no field Value with the answer of this call", number, "Output")
        if given is None and f in _WRITES and any(asked.rest("Input")):
            raise Strange("has no field Value with the value to write", number, "Input")
        if op == 3 and f == "append" and isinstance(answer, str):
            answer = {PREVIOUS: answer}
        others = (name for name, item in fields.items() if name not in _USUAL and item is not None)
        client = fields.get("clientid")
        yield Operation(
            number=number,
            client=client if is_integer(client) else 0,
            called=called,
            returned=None if is_open else returned,
            f=f,
            key=key,
            asked=given,
            answered=answer,
            error=error,
            unused=(*others, *asked.rest("Input"), *output.rest("Output")),
        )


def entries_of_events(
    maps: Iterable[tuple[int, Data]], renamed: Mapping[str, str]
) -> list[HistoryEntry]:
    """Convert (index, JSON record) pairs of Porcupine's events, which have no times, to entries.

    An event is ``{"ClientId": 4, "Kind": false, "Value": ..., "Id": 7}``. ``Kind`` is false for a
    call and true for its return, which has the same ``Id``. ``Value`` is the Input or the Output.

    Raises:
        Strange: An event is malformed, or its ``Id`` does not fit.
    """
    records: dict[int, dict[Data, Data]] = {}
    calling: dict[str, int] = {}
    for number, value in maps:
        fields = _fields(value)
        kind = _KINDS.get(in_words(fields.pop("kind", None)).lower())
        name = fields.pop("id", None)
        if kind is None or name is None:
            raise Strange("an event needs an Id, and a Kind that is false or true", number)
        if (str(name) in calling) != (kind == "return"):
            raise Strange("must be that of one call, and then of its return", number, "Id")
        if kind == "call":
            calling[str(name)] = number
        record = records.setdefault(number if kind == "call" else calling.pop(str(name)), {})
        record |= {kind: number, "input" if kind == "call" else "output": fields.pop("value", None)}
        record |= {field: item for field, item in fields.items() if field not in record}
    try:
        entries = entries_of(operations_of(records.items(), renamed))
    except Strange as error:
        at = records[error.number]["return" if error.field == "Output" else "call"]
        raise Strange(error.problem, cast("int", at), "Value") from error
    entries.sort(key=lambda entry: cast("int", entry.time))
    return [replace(entry, time=None) for entry in entries]


def operations_on(page: Data, line: int, renamed: Mapping[str, str]) -> Iterator[Operation]:
    """Yield the operations in an HTML visualization written by Porcupine.

    ``page`` is the JSON data embedded in the HTML, and ``line`` the index of the line that has it.

    Raises:
        Strange: The data has no history, or describes its operations in an unknown way.
    """
    partitions = page.get("Partitions") if isinstance(page, dict) else page
    if not isinstance(partitions, list):
        raise Strange("Porcupine's HTML page contains no history", line)
    around = _new(page)  # Fields outside the operations are named with the next operation.
    for at, partition in enumerate(partitions):
        shown = partition.get("History") if isinstance(partition, dict) else None
        if not isinstance(partition, dict) or not isinstance(shown, list | None):
            raise Strange("a partition must have a list of operations, its History", line)
        around += _new(partition)
        found: list[Operation] = []
        for value in shown or ():
            fields = _fields(value)
            begin, end, client = map(fields.get, ("start", "end", "clientid"))
            if not (is_integer(begin) and is_integer(end) and is_integer(client)):
                raise Strange("an operation lacks its client, start or end", line)
            described = _described(in_words(fields.get("description")), line, renamed)
            returned = None if _is_open_end(begin, end) else end
            found.append(Operation(line, client, begin, returned, *described, around + _new(value)))
            around = ()
        if any(each.key is not None for each in found):
            found = [_with_key(each) for each in found]
        elif len(partitions) > 1:
            found = [each._replace(key=at) for each in found]  # Each is an object of its own.
        yield from found


def entries_of(operations: Iterable[Operation]) -> list[HistoryEntry]:
    """Return an invocation and a completion for each operation, in the order of the calls.

    Some test programs record client 0 for every call, but a process can make only one call at a
    time. So if any calls of a client overlap, each call of that client gets its own process.
    """
    listed = sorted(operations, key=lambda operation: operation.called)
    overlapping = _overlapping(listed)
    telling_old = _telling_old(listed)
    entries: list[HistoryEntry] = []
    for at, each in enumerate(listed):
        process = -1 - at if each.client in overlapping or each.client < 0 else each.client
        kind, answered, error = _ending(each)
        if each.f in telling_old and type(answered) is type(each.asked):
            answered = {PREVIOUS: None if answered == "" else answered}
        asked = HistoryEntry(
            number=each.number,
            process=process,
            type="invoke",
            f=each.f,
            key=each.key,
            value=each.asked,
            time=each.called,
            returned=True,
        )
        ended = replace(asked, type=kind, value=answered, time=_ended(each), error=error)
        entries += (replace(asked, unused=each.unused), ended)
    return number_clients(entries)


def _new(part: Data) -> tuple[str, ...]:
    """Return the names of the unknown fields in one part of a page's data."""
    return tuple(name for name, item in _fields(part).items() if item and name not in _ON_A_PAGE)


def _moment(time: Data) -> float | None:
    """Return a time as a number; a date becomes nanoseconds.  Return ``None`` for anything else."""
    if isinstance(time, str):
        return parse_time(time)
    return time if isinstance(time, int | float) and not isinstance(time, bool) else None


def _is_open_end(called: float, returned: float) -> bool:
    """Return whether the time ``returned`` stands for "never".

    Porcupine knows no unknown outcomes, so its users write the largest number that they have, or
    leave the field at 0 or -1.
    """
    return returned >= _NEVER or returned in _LARGEST or (returned in {0, -1} and returned < called)


def _with_key(operation: Operation) -> Operation:
    """Take the only argument of a delete as its key; for a set it would be an element."""
    if operation.f in DELETES and operation.key is None:
        return operation._replace(key=operation.asked, asked=None)
    return operation


def _ending(operation: Operation) -> tuple[str, Data, str]:
    """Return the type of an operation's completion, its value and its error."""
    f = operation.f
    error = operation.error.lower()
    if operation.returned is None:
        return "info", None, operation.error or NEVER_RETURNED
    if not error:
        return "ok", operation.answered, ""
    if any(word in error for word in _UNKNOWN):
        return "info", operation.answered, operation.error
    if _NEGATIVE.search(error) and (f in READS or f in _TAKES):
        return "ok", None, ""
    if _NEGATIVE.search(error) and (f in _LOOKUPS or f == "cas"):
        return "ok", False, ""
    if _DIFFERENT.search(error) and f == "cas":
        return "ok", False, ""
    return "fail" if _REFUSAL.search(error) else "info", operation.answered, operation.error


def _telling_old(operations: Sequence[Operation]) -> set[str]:
    """Return the kinds of writes that answer with the old value.

    These answer with a value of the type that they write, and not always with the new value. Unless
    they append, most of their answers have been written before; else they are receipts.
    """
    first_sent = {(str(each.key), str(each.asked)): each.called for each in reversed(operations)}
    lead_of_old = Counter[str]()
    differing: set[str] = set()
    for each in operations:
        given, output = each.asked, each.answered
        if (
            each.f in _WRITES
            and _ending(each)[0] == "ok"
            and type(output) is type(given) is not bool
        ):
            is_new = (
                str(output).endswith(str(given)) if each.f == "append" else is_same(output, given)
            )
            if output and (each.f == "append" or not is_new):
                is_old = first_sent.get((str(each.key), str(output)), inf) <= _ended(each)
                lead_of_old[each.f] += 1 if each.f == "append" or is_old else -1
            differing.update(() if is_new else [each.f])
    return {f for f, lead in lead_of_old.items() if lead >= 0} & differing


def _ended(operation: Operation) -> float:
    """Return when the client was free again: at once, if it gave up at some unknown time.

    Some users end such a call with the history, so its time of return says nothing either.
    """
    is_known = operation.returned is not None and _ending(operation)[0] != "info"
    return cast("float", operation.returned) if is_known else operation.called


def _overlapping(operations: Sequence[Operation]) -> set[int]:
    free_from: dict[int, float] = {}
    found: set[int] = set()
    for each in operations:
        if each.called < free_from.get(each.client, each.called):
            found.add(each.client)
        ended = _ended(each)
        free_from[each.client] = max(ended, free_from.get(each.client, ended))
    return found


def _fields(value: Data) -> dict[str, Data]:
    """Return the map ``value`` with normalized keys: "Client_Id" becomes "clientid".

    Return an empty dict if ``value`` is not a map.
    """
    if not isinstance(value, dict):
        return {}
    return {str(name).replace("_", "").lower(): item for name, item in value.items()}


class _Struct:
    """The Input or Output of an operation.  It keeps track of the fields that nobody has taken."""

    def __init__(self, value: Data) -> None:
        self._left = _fields(value) if isinstance(value, dict) else {"value": value}
        self._names = list(value) if isinstance(value, dict) else []

    def has(self, *names: str) -> bool:
        return any(name in self._left for name in names)

    def take(self, *names: str) -> Data:
        """Remove and return the first of these fields that is there; ``None`` if none is."""
        return next((self._left.pop(name) for name in names if name in self._left), None)

    def flag(self, *names: str) -> bool | None:
        """Remove and return the first of these fields that is true or false, or 1 or 0."""
        flags = [name for name in names if self._left.get(name) in (True, False)]
        return bool(self.take(*flags)) if flags else None

    def drop_zeros(self, *names: str) -> None:
        """Remove these fields if they hold a zero value: other kinds of calls use them."""
        for name in names:
            if not self._left.get(name):
                self._left.pop(name, None)

    def rest(self, title: str) -> Iterator[str]:
        """Yield the names of the fields that are left and say something, such as "Output.Rev"."""
        spelled = _fields({name: name for name in self._names})
        for name, item in self._left.items():
            if item not in (None, ""):
                yield f"{title}.{spelled[name]}" if name in spelled else title


def _function(op: str | int, renamed: Mapping[str, str]) -> str:
    """Return the function for a name or an op code; the user may rename either."""
    written = str(op).lower()
    usual = _CODES.get(written, written)
    return renamed.get(str(op), "") or renamed.get(written, "") or renamed.get(usual, usual)


def _argument(f: str, given: _Struct) -> Data:
    """Return the value in an Input: a plain one, [value, version], or [expected, new]."""
    if f == "cas" and given.has(*_EXPECTED):
        value: Data = [given.take(*_EXPECTED), given.take(*_NEW)]
    elif f in READS or f in _TAKES:
        value = None
    else:
        value, version = given.take(*_VALUES), given.take("version")
        value = value if version is None else [value, version]
    given.drop_zeros(*_VALUES, *_EXPECTED, *_NEW, "version")
    return value


def _answer(f: str, output: _Struct) -> Data:
    """Return the answer in an Output; false stands for "not there" and for "not done"."""
    there, done = output.flag(*_PRESENCE), output.flag(*_SUCCESS)
    answer: Data
    if f in READS or f in _TAKES:
        value, version = output.take(*_VALUES), output.take("version")
        is_absent = there is False or (there is None and done is False and not value)
        answer = None if is_absent else value if version is None else [value, version]
    elif f in _LOOKUPS:
        answer = there if there is not None else done if done is not None else output.take(*_VALUES)
    elif done is False and (f == "cas" or there is None):
        # With a field for reads beside it, the flag is one that only a compare-and-set sets.
        answer = False
    elif output.has(*_PREVIOUS) and (f != "cas" or done is None):
        old = output.take(*_PREVIOUS)
        answer = {PREVIOUS: None if there is False or old == "" else old}
    else:
        answer = True if f == "cas" and done is True else output.take(*_VALUES)
        if f in _WRITES and not answer and (version := output.take("version")):
            answer = {"version": version}  # Reads may return it with the value.
    output.drop_zeros(*_VALUES, *_PREVIOUS, *_PRESENCE, *_SUCCESS, "version")
    return answer


def _error_in(output: _Struct) -> str:
    is_unknown = output.flag("unknown")
    error = _error(output.take("err", "error"))
    return "unknown" if is_unknown else error


def _error(said: Data) -> str:
    error = in_words(said)
    return "" if error.lower() == "ok" else error


def _described(
    text: str, line: int, renamed: Mapping[str, str]
) -> tuple[str, Data, Data, Data, str]:
    """Parse a text such as ``get('x') -> '2'`` into function, key, argument, answer and error."""
    parts = _DESCRIBED.fullmatch(text.strip())
    if parts is None:
        raise Strange(f"{text[:60]!r} does not have the form f(key, value) -> answer", line)
    f = _function(parts["f"], renamed)
    given = _listed(parts["given"])
    output = parts["told"] or ""
    answers = _listed(output[1:-1] if output.startswith("(") else output)
    is_bare = not output.startswith(("'", '"'))
    is_versioned = f in READS and len(answers) == 3  # A value, its version and an error.
    if len(answers) > 1 and not is_versioned:
        raise Strange(f"{text[:60]!r} has more than one answer", line)
    if f in READS:
        if len(given) > 1:
            raise Strange(f"{text[:60]!r} reads more than one key", line)
        key = given[0] if given else None
        if is_versioned:
            value, version, error = answers
            return f, key, None, [value, _integer(version)], _error(error)
        is_error = is_bare and (output in _UNKNOWN or _NEGATIVE.search(output.lower()))
        return f, key, None, answers[0] if answers else None, output if is_error else ""
    answer = answers[0] if answers else None
    error = ""
    if answer in ("true", "false") or (f == "cas" and output == "fail"):
        answer = answer == "true"
    elif isinstance(answer, str) and (is_bare or answer.startswith("Err")):
        answer, error = None, _error(answer)
    elif f == "append" and isinstance(answer, str):
        answer = {PREVIOUS: answer}  # That is how MIT's course describes its op 3.
    key = None
    if len(given) > (2 if f == "cas" else 0 if f in _TAKES else 1):
        key, *given = given
    if f != "cas" and len(given) == 2:
        given[1] = _integer(given[1])
    return f, key, given[0] if len(given) == 1 else given or None, answer, error


def _listed(text: str) -> list[Data]:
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
    return int(value) if isinstance(value, str) and _WHOLE.fullmatch(value) else value
