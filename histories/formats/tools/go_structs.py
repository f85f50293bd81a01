"""Read the Input and the Output of an operation of Porcupine.

    {"Op": "put", "Key": "x", "Value": "2"}    {"Err": "ErrWrongLeader"}

Each user of Porcupine defines these structs. This module understands the usual names of their
fields, and those of MIT's course 6.5840. Go writes every field of a struct, so a field with a zero
value ("", 0, false) may be one that the call does not use.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from msgspec import Struct

from hearsay.histories.formats.codecs.base import DELETES, READS, to_edn
from hearsay.histories.formats.codecs.registers import PREVIOUS
from hearsay.histories.formats.entry import Data, MalformedRecord, error_name
from hearsay.histories.formats.fields import (
    FIELD_NAMES,
    error_text,
    find_name,
    plain_name,
    type_named,
)

WRITES: Final = frozenset({"put", "write", "set", "append"})
DEQUEUES: Final = frozenset({"dequeue", "pop", "poll", "delete-min"})
FETCHES: Final = frozenset({*READS, *DEQUEUES})
_LOOKUPS: Final = frozenset({"contains", "remove", *DELETES})
_OP_CODES: Final = {"0": "get", "1": "put", "2": "append", "3": "append"}
"""The functions of op codes, as in the labs of MIT's course 6.5840."""
_APPEND_RETURNING_OLD: Final = 3

INDETERMINATE_ERRORS: Final = ("maybe", "unknown", "timeout", "timed out", "deadline")
# The next three patterns must match the whole ``error_name``.
NOT_FOUND_ERROR: Final = re.compile(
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

# The plain names that users give to the fields of their structs, in the order of preference.
_OPS: Final = (*FIELD_NAMES["f"], "kind", "type")
_VALUES: Final = (*FIELD_NAMES["value"], "arg", "arg1", "values", "element", *FIELD_NAMES["result"])
_EXPECTED: Final = ("expected", "old", "oldvalue", "from", "arg1")
_NEW: Final = ("new", "newvalue", "replacement", "to", "arg2", "value")
_PREVIOUS: Final = ("previous", "prev", "old", "oldvalue", "prevvalue", "previousvalue")
_PRESENCE: Final = ("found", "exists", "existed", "present")
_ABSENCE: Final = ("notfound", "missing", "absent", "empty")
_SUCCESS: Final = (
    *("swapped", "added", "removed", "deleted", "acquired"),
    *("succeeded", "success", "ok"),
)
_STATUS: Final = tuple(name for name in FIELD_NAMES["type"] if name != "type")
_SPARE: Final = frozenset(
    {*_VALUES, *_EXPECTED, *_NEW, *_PREVIOUS, *_PRESENCE, *_ABSENCE, *_SUCCESS, "version"}
)
"""These may be there for other kinds of calls, and then hold a zero value."""
_PLAIN_VALUE: Final = "value"
"""An Input or Output that is no struct counts as one with only this field."""


class GoCall(Struct, gc=False):
    """What an Input and an Output say. Most attributes are as in ``HistoryEntry``.

    Attributes:
        flag: The field that says whether the call found or did something, if it has one.
        lacks_value: True if a get has no field for its answer, or an update none for its argument.
        has_version: True if the argument or the answer includes a version.
        has_status: True if the record names the outcome, and does not merely lack an error.
    """

    f: str
    key: Data
    input: Data
    output: Data
    flag: bool | None = None
    lacks_value: bool = False
    has_version: bool = False
    type: str = "ok"
    error: str = ""
    has_status: bool = False
    unknown_fields: tuple[str, ...] = ()
    extra: dict[str, Data] | None = None
    missing: frozenset[str] = frozenset()


class _InputFields(Struct, frozen=True):
    """The names of the fields that one function uses in an Input; ``None`` for those it lacks.

    ``unused`` has the other names. A compare-and-set has its new value in ``value``.
    """

    key: Any
    value: Any
    expected: Any
    version: Any
    unused: tuple[Data, ...]


class _OutputFields(Struct, frozen=True):
    """The same as ``_InputFields``, for an Output."""

    value: Any
    previous: Any
    version: Any
    presence: Any
    absence: Any
    success: Any
    is_unknown: Any
    status: Any
    error: Any
    unused: tuple[Data, ...]


class StructReader:
    """Reads the calls of one file. All structs of a Go type have the same names, so it caches."""

    def __init__(self, renames: Mapping[str, str]) -> None:
        self._renames = renames
        self._op_names: dict[tuple[Data, ...], Any] = {}
        self._fields: dict[tuple[object, ...], tuple[str, _InputFields, _OutputFields]] = {}

    def read(self, request: Any, output: Any, status: Data, error: Data, number: int) -> GoCall:
        """Return the call in the record ``number``, which may have a status or an error itself.

        Raises:
            MalformedRecord: A struct lacks a field, or a value has no plain meaning.
        """
        if type(output) is not dict:
            output = {_PLAIN_VALUE: output}
        try:
            names = tuple(request)
            op = request[self._op_names[names]]
            f, inputs, outputs = self._fields[op, names, tuple(output)]
        except KeyError, TypeError:
            op, (f, inputs, outputs) = self._learn(request, output, number)

        call = GoCall(f, request.get(inputs.key), _argument(request, inputs), None)
        call.lacks_value = (outputs if f in FETCHES else inputs).value is None
        call.has_version = inputs.version is not None or _answers_version(f, output, outputs)
        call.output = _answer(call, output, outputs, number)

        # The Output and the record may both have these fields, and leave one of them blank.
        status = status if output.get(outputs.status) in (None, "") else output[outputs.status]
        error = error if error_text(output.get(outputs.error)) == "" else output[outputs.error]
        if op == _APPEND_RETURNING_OLD and f == "append" and isinstance(call.output, str):
            call.output = {PREVIOUS: call.output}
        if _flag(output, outputs.is_unknown, number):
            end_with_error(call, "unknown")
        elif status is not None or error is not None:
            _end_with_status(call, status, error_text(error), number)

        if inputs.unused or outputs.unused:
            call.extra = _extra("Input", request, inputs.unused) | _extra(
                "Output", output, outputs.unused
            )
        if call.extra:
            _require_known_values(call, outputs, number)
        return call

    def _learn(
        self, request: Data, output: Mapping[Data, Data], number: int
    ) -> tuple[str | int, tuple[str, _InputFields, _OutputFields]]:
        """Find out what the names in these structs mean for their op; remember and return that."""
        fields = request if isinstance(request, dict) else {}
        names = tuple(fields)
        try:
            op_name = self._op_names[names] = find_name(names, _OPS)
            op = fields.get(op_name)
            if not isinstance(op, str | int):
                problem = "needs a field Op that names the call, such as get, put or cas"
                raise MalformedRecord(problem, number, "value")
            f = function_of(op, self._renames)
            others = tuple(name for name in names if name != op_name)
            found = f, _input_fields(f, others), _output_fields(f, tuple(output))
        except ValueError as error:
            raise MalformedRecord(str(error), number) from error
        self._fields[op, names, tuple(output)] = found
        return op, found


def function_of(op: str | int, renames: Mapping[str, str]) -> str:
    """Return the function for a name or an op code; the user may rename either."""
    written = str(op).lower()
    canonical = _OP_CODES.get(written, written)
    return renames.get(str(op), "") or renames.get(written, "") or renames.get(canonical, canonical)


def _input_fields(f: str, names: tuple[Data, ...]) -> _InputFields:
    key = find_name(names, FIELD_NAMES["key"])
    value = version = None
    expected = find_name(names, _EXPECTED) if f == "cas" else None
    if expected is not None:
        value = find_name(names, _NEW)
    elif f not in FETCHES:
        value, version = find_name(names, _VALUES), find_name(names, ["version"])
    unused = tuple(name for name in names if name not in (key, value, expected, version))
    return _InputFields(key, value, expected, version, unused)


def _output_fields(f: str, names: tuple[Data, ...]) -> _OutputFields:
    presence, success = find_name(names, _PRESENCE), find_name(names, _SUCCESS)
    # If a flag answers the call, as for a cas with {"Ok": true, "Value": 0}, the value is unused.
    is_answered_by_flag = f == "cas" and success is not None
    if f in _LOOKUPS:
        is_answered_by_flag = presence is not None or success is not None

    value = previous = version = None
    if f not in FETCHES and f not in _LOOKUPS and not is_answered_by_flag:
        previous = find_name(names, _PREVIOUS)
    if previous is None and not is_answered_by_flag:
        value = find_name(names, _VALUES)
        if f in FETCHES or f in WRITES:
            version = find_name(names, ["version"])

    absence = find_name(names, _ABSENCE) if f in FETCHES else None
    used = (
        *(value, previous, version, presence, absence, success, find_name(names, ["unknown"])),
        *(find_name(names, _STATUS), find_name(names, FIELD_NAMES["error"])),
    )
    return _OutputFields(*used, unused=tuple(name for name in names if name not in used))


def _argument(request: Mapping[Any, Data], fields: _InputFields) -> Data:
    """Return the value in an Input: a plain one, [value, version], or [expected, new]."""
    value = request.get(fields.value)
    if fields.expected is not None:
        return [request[fields.expected], value]
    version = request.get(fields.version)
    return value if version is None else [value, version]


def _answers_version(f: str, output: Mapping[Any, Data], fields: _OutputFields) -> bool:
    version = output.get(fields.version)
    if f in FETCHES:
        return version is not None
    return bool(version) and not output.get(fields.value)  # See the end of ``_answer``.


def _flag(output: Mapping[Any, Data], name: Data, number: int) -> bool | None:
    """Return a field that is true or false, or 1 or 0; ``None`` if the Output does not have it."""
    flag = output.get(name)
    if flag is None or flag is True or flag is False:
        return flag
    if flag not in (0, 1):
        problem = f"{name} is {to_edn(flag)[:40]}, but must be true or false"
        raise MalformedRecord(problem, number, "result")
    return bool(flag)


def _is_present(output: Mapping[Any, Data], fields: _OutputFields, number: int) -> bool | None:
    if fields.absence is not None:
        return not _flag(output, fields.absence, number)
    return _flag(output, fields.presence, number)


def _answer(call: GoCall, output: Mapping[Any, Data], fields: _OutputFields, number: int) -> Data:
    """Set the flag of a call, and return its answer; false means "not there" or "not done".

    An old value is returned as ``{PREVIOUS: old}``, which the codec of registers understands.
    """
    f = call.f
    is_present = _is_present(output, fields, number)
    succeeded = call.flag = _flag(output, fields.success, number)
    if is_present is not None and (f in FETCHES or f in _LOOKUPS):
        call.flag = is_present
    value, version = output.get(fields.value), output.get(fields.version)
    if f in FETCHES:
        if is_present is None and succeeded is False and not value:
            return None  # As in Go's ``value, ok := m[key]``.
        if is_present is False:
            return None
        return value if version is None else [value, version]
    if f in _LOOKUPS:
        return value if call.flag is None else call.flag
    if f == "cas" and succeeded is not None:
        return succeeded
    if succeeded is False and is_present is None:
        # The call was not done.  But if the Output also has a flag such as ``Found``, all calls
        # share one struct, and only a compare-and-set sets ``succeeded``.
        return False
    if fields.previous is not None:
        old = output[fields.previous]
        return {PREVIOUS: None if is_present is False or old == "" else old}
    if version and not value:
        return {"version": version}  # Reads may return it with the value.
    return value


def _end_with_status(call: GoCall, status: Data, error: str, number: int) -> None:
    """Set the outcome of a call by its status and its error, either of which may be blank."""
    call.has_status = status not in (None, "", 0)  # Go leaves an unused field at zero.
    kind = type_named(status) if call.has_status else "ok"
    if kind == "info":
        call.type, call.error = kind, error or str(status)
    elif kind == "fail":
        end_with_error(call, error or str(status), otherwise="fail")
    elif kind == "ok":
        end_with_error(call, error)
    elif isinstance(status, str) and _meaning_of_error(call.f, status) is not None:
        end_with_error(call, status)
    else:
        problem = f"the status {to_edn(status)[:40]} is not one of ok, fail, unknown"
        raise MalformedRecord(problem, number, "result")


def end_with_error(call: GoCall, error: str, *, otherwise: str = "info") -> None:
    """Set the outcome of a call by its ``error``; one that does not tell gives ``otherwise``."""
    if not error:
        return
    match _meaning_of_error(call.f, error) or otherwise:
        case "nothing found":
            call.output = None
        case "answered false":
            call.output = False
        case kind:
            call.type, call.error = kind, error


@lru_cache(maxsize=2**10)
def _meaning_of_error(f: str, error: str) -> str | None:
    if any(word in error.lower() for word in INDETERMINATE_ERRORS):
        return "info"

    # Some errors are answers, because they tell something about the state.
    name = error_name(error)
    if NOT_FOUND_ERROR.fullmatch(name) and f in FETCHES:
        return "nothing found"
    if NOT_FOUND_ERROR.fullmatch(name) and (f in _LOOKUPS or f == "cas"):
        return "answered false"
    if _MISMATCH_ERROR.fullmatch(name) and f == "cas":
        return "answered false"
    return "fail" if _DEFINITE_ERROR.fullmatch(name) else None


def _extra(title: str, fields: Mapping[Any, Data], unused: Iterable[Data]) -> dict[str, Data]:
    """Return the ``unused`` fields that say something, by names such as "Output.Rev"."""
    return {
        f"{title}.{name}": value
        for name in unused
        if (value := fields[name]) or (value not in (None, "") and plain_name(name) not in _SPARE)
    }


def _require_known_values(call: GoCall, outputs: _OutputFields, number: int) -> None:
    """Refuse a call whose value may be in an unknown field; to go on would take it for nil."""
    # A get may answer {"Data": "a"}, and a put may have the Input {"Op": "put", "Data": "a"}.
    structs = {name.partition(".")[0] for name in call.extra or ()}
    has_answer = any(
        name is not None for name in (outputs.value, outputs.presence, outputs.absence)
    )
    if "Output" in structs and call.f in FETCHES and call.type == "ok" and not has_answer:
        raise MalformedRecord("has no field Value with the answer of this call", number, "result")

    lacks_argument = call.f in WRITES and call.input is None
    if call.f == "cas" and isinstance(call.input, list):
        lacks_argument = call.input[-1:] == [None]
    if "Input" in structs and lacks_argument:
        raise MalformedRecord("has no field Value with the value to write", number, "value")
