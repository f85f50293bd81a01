"""Read the history in Porcupine's visualization (the *page*).

The page has a text for each operation, such as ``get('x') -> '2'``, instead of Input and Output.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from hearsay.histories.formats.codecs.base import DELETES, READS, is_integer, to_text
from hearsay.histories.formats.codecs.registers import PREVIOUS
from hearsay.histories.formats.entry import Data, MalformedRecord, error_name
from hearsay.histories.formats.fields import error_text, plain_name
from hearsay.histories.formats.syntax import json_text
from hearsay.histories.formats.syntax.nesting import Nesting
from hearsay.histories.formats.tools.go_structs import (
    DEQUEUES,
    INDETERMINATE_ERRORS,
    NOT_FOUND_ERROR,
    GoCall,
    end_with_error,
    function_of,
)
from hearsay.histories.formats.tools.porcupine import Operation, operation_of

_DATA: Final = re.compile(r"\s*+(?:const|var|let) data = (?=[\[{])")
"""Matches the beginning of the line that holds the history."""
_DESCRIPTION: Final = re.compile(
    r"(?P<f>[A-Za-z][\w-]*+)\s*+\((?P<arguments>.*?)\)(?:\s*+->\s*+(?P<answer>.*))?", re.DOTALL
)
_CLOSING_QUOTES: Final = {quote: re.compile(rf"{quote}\s*+(?:,|\Z)") for quote in "'\""}
_BLANKS: Final = re.compile(r"\s*")
_INTEGER: Final = re.compile(r"-?[0-9]{1,18}")
_PAGE_FIELDS: Final = frozenset(
    {"partitions", "annotations", "history", "partiallinearizations", "largest"}
    | {"clientid", "start", "end", "originalstart", "originalend", "description", "metadata"}
)


def operations_of(lines: Iterable[str], renames: Mapping[str, str]) -> Iterator[Operation]:
    """Yield the operations in the lines of a page.  Raises MalformedRecord."""
    for number, line in enumerate(lines):
        if found := _DATA.match(line):
            return _operations_in(_parse_data(line[found.end() :], number), number, renames)
    raise MalformedRecord("the page lacks the data that Porcupine writes, 'const data = ...'", 0)


def _parse_data(text: str, line: int) -> Any:
    if Nesting(text).is_too_deep():
        raise MalformedRecord("the data in Porcupine's HTML page is nested too deeply", line)
    try:
        (page,) = json_text.parse_values(text.rstrip().removesuffix(";"), has_commas=False)
    except ValueError as error:
        raise MalformedRecord("the data in Porcupine's HTML page is not JSON", line) from error
    return page


def _operations_in(page: Data, line: int, renames: Mapping[str, str]) -> Iterator[Operation]:
    """Yield the operations in the data of a page, which is in the line with the index ``line``."""
    partitions = _fields(page).get("partitions") if isinstance(page, dict) else page
    if not isinstance(partitions, list):
        raise MalformedRecord("Porcupine's HTML page contains no history", line)
    # Only an operation can report unknown fields, so those of the page and of a partition go to
    # the first operation that follows.
    unreported = tuple(_unknown_fields(page))
    for at, partition in enumerate(partitions):
        records = _fields(partition).get("history", False)
        if not isinstance(records, list | None):
            raise MalformedRecord("a partition must have a list of operations, its History", line)
        unreported += tuple(_unknown_fields(partition))

        found = [_operation(record, line, renames) for record in records or ()]
        if found:
            found[0].call.unknown_fields += unreported
            unreported = ()

        calls = [operation.call for operation in found]
        has_keys = any(call.key is not None for call in calls)
        for call in calls:
            # delete('x') may name a key or an element of a set.  Here other calls have keys.
            if has_keys and call.f in DELETES and call.key is None:
                call.key, call.input = call.input, None
            elif not has_keys and len(partitions) > 1:
                call.key = at  # Each partition is an object of its own.
        yield from found


def _operation(record: Data, line: int, renames: Mapping[str, str]) -> Operation:
    fields = _fields(record)
    begin, end, client = map(fields.get, ("start", "end", "clientid"))
    if not (is_integer(begin) and is_integer(end) and is_integer(client)):
        raise MalformedRecord("an operation lacks its client, start or end", line)

    call, error = _parse_description(to_text(fields.get("description")), line, renames)
    end_with_error(call, error)
    unknown = _unknown_fields(record)
    call.unknown_fields = tuple(unknown)
    call.extra = {"Metadata": fields["metadata"], **unknown} if fields.get("metadata") else unknown
    return operation_of(line, client, begin, end, call)


def _fields(value: Data) -> dict[str, Data]:
    """Return the map ``value`` with plain names; an empty dict if it is not a map."""
    if not isinstance(value, dict):
        return {}
    return {plain_name(name): item for name, item in value.items()}


def _unknown_fields(part: Data) -> dict[str, Data]:
    return {name: item for name, item in _fields(part).items() if item and name not in _PAGE_FIELDS}


def _parse_description(text: str, line: int, renames: Mapping[str, str]) -> tuple[GoCall, str]:
    """Parse a text such as ``get('x') -> '2'`` into the call and its error, if any."""
    parts = _DESCRIPTION.fullmatch(text.strip())
    if parts is None:
        raise MalformedRecord(f"{text[:60]!r} does not have the form f(key, value) -> answer", line)
    f = function_of(parts["f"], renames)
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
        return GoCall(f, key, argument, output), error

    if len(args) > 1:
        raise MalformedRecord(f"{text[:60]!r} reads more than one key", line)
    key = args[0] if args else None
    if is_versioned_read:
        value, version, status = answers
        return GoCall(f, key, input=None, output=[value, _integer(version)]), error_text(status)
    return GoCall(f, key, input=None, output=answer), _error_of_read(answer_text)


def _error_of_read(answer_text: str) -> str:
    """Return the answer of a described read if it is an error, and "" if it is a value."""
    is_not_found = NOT_FOUND_ERROR.fullmatch(error_name(answer_text))
    sounds_like_error = answer_text in INDETERMINATE_ERRORS or is_not_found
    return answer_text if sounds_like_error and not _is_quoted(answer_text) else ""


def _split_arguments(f: str, args: list[Data]) -> tuple[Data, Data]:
    """Return the key and the argument of a described call; an extra first argument is its key."""
    if f == "cas":
        needed = 2
    elif f in DEQUEUES:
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
        return None, error_text(answer)  # It is a status, such as OK or 'ErrNoKey'.
    if f == "append" and isinstance(answer, str):
        return {PREVIOUS: answer}, ""  # MIT's course describes ``_APPEND_RETURNING_OLD`` so.
    return answer, ""


def _is_quoted(text: str) -> bool:
    return text.startswith(("'", '"'))


def _parse_list(text: str) -> list[Data]:
    """Split comma-separated text into values; each item may be quoted or bare."""
    found: list[Data] = []
    unclosed_quotes = set()  # To search for their end again and again would take quadratic time.
    at = 0
    while at < len(text):
        blanks = _BLANKS.match(text, at)
        at = blanks.end() if blanks else at
        quote = text[at : at + 1]
        if quote in _CLOSING_QUOTES and quote not in unclosed_quotes:
            if closing := _CLOSING_QUOTES[quote].search(text, at + 1):
                found.append(text[at + 1 : closing.start()])
                at = closing.end()
                continue
            unclosed_quotes.add(quote)

        comma = text.find(",", at)
        end = len(text) if comma < 0 else comma
        bare = text[at:end].strip()
        found.append(None if bare in {"null", "nil", "<nil>"} else _integer(bare))
        at = end + 1
    return found


def _integer(value: Data) -> Data:
    """Convert a string such as "12" to an ``int``; return any other value unchanged."""
    return int(value) if isinstance(value, str) and _INTEGER.fullmatch(value) else value
