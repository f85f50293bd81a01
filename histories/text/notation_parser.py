"""Parse histories that are written in the text notation of ``notation``.

Each line is read once from left to right, and no pattern backtracks, so the time is linear.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from hearsay.base.durations import parse_nanos
from hearsay.base.printable import CONTROL, printable_json
from hearsay.base.saved_text import Location
from hearsay.base.spelling import suggest_choices
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    UNREPORTED,
    Acquire,
    Add,
    Append,
    Call,
    Commit,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    ListCommitted,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Scalar,
    Scan,
    Send,
    Transfer,
    Txn,
    Value,
    Write,
    is_valid_answer_count,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields
from hearsay.histories.text.notation import describe_call

_FIRST_LINE: Final = re.compile(
    r"""\s*+(?:
        process\s*+[0-9] | process\s | op\s++[0-9]
        | [0-9]++(?:\s++at\s | \s*+:(?!(?:invoke|ok|fail|info)\b)\s*+[a-z])  # Not "0 :invoke".
        | \#(?!_ | \{ | [\w./-]++\{ | \w++[./][\w./-]++\s++\{)  # Not EDN's "#_" or "#my.Op{".
    )""",
    re.VERBOSE | re.IGNORECASE,
)
_HEAD: Final = re.compile(
    r"""(?:op\s++[0-9]++\s*+:\s*+)?  # A line that is copied from a proof begins like this.
        (?:process\s*+)?(?P<process>[0-9]{1,30}+)(?:\s++at\s++(?P<node>[^\s:]++))?\s*+:""",
    re.VERBOSE | re.IGNORECASE,
)
_TOKEN: Final = re.compile(
    r"""\s*+("(?:[^"\\]++|\\.)*+"|->|[→:;,|{}\[\]]|(?:[^\s"→:;,|{}\[\]-]++|-(?!>))++|\Z)"""
)
_END: Final = ""
"""The lexeme at the end of the line."""
_ENDS_CALL: Final = frozenset({_END, ":", ";", "}", "["})
_PUNCTUATION: Final = _ENDS_CALL | {",", "|", "{", "]", "->"}
_PLAIN_ELEMENTS: Final = re.compile(r"""(?:(?:-?(?:0|[1-9][0-9]{0,18}+)|"[^"\\]*+"), ?+)++""")
"""Matches integers and simple texts, each with a comma after it."""
_ERROR_OUTCOME: Final = re.compile(
    r"\s*+:\s*+(?P<word>failed|unknown)\b\s*+(?P<parenthesis>\()?", re.IGNORECASE
)
_REASON_END: Final = re.compile(
    r"\)(?=\s*+(?:\Z|\[[^\[\]]*+\]\s*+(?:\Z|#|process|op\b|[0-9]++\s*+(?::|at\b))))", re.IGNORECASE
)
"""Matches the parenthesis before the times, because a reason may have parentheses of its own.

If a line break was lost after the times, the reason must not swallow the next operation.
"""
_INTERVAL: Final = re.compile(
    r"\[\s*+(?P<events>events\s++)?(?P<invoked>[^\[\],]*+),\s*+(?P<completed>[^\[\],]*+)\]",
    re.IGNORECASE,
)
_NOTHING_MORE: Final = re.compile(r"\s*+(?:#[^\v\f\x85\u2028\u2029]*+\s*+)?+")
"""Matches blanks and a comment. That ends where an editor may show the next line."""
_MISTYPED: Final = re.compile(
    rf"""(?P<quote>[\u2018-\u201f\xab\xbb]|^['`])|(?P<dash>[\u2010-\u2015\u2212])|{CONTROL.pattern}"""
)
"""Matches what a word processor or a web page puts into a word, unnoticed."""

_CONSTANTS: Final = {"nil": None, "true": True, "false": False}
_OUTCOME_WORDS: Final = ("ok", "failed", "unknown", "swapped", "saw", "mismatch", "nothing")
_ARGUMENTS_MAX: Final = 3
"""No call but a scan takes more arguments after its key."""
_TIME_CHARS_MAX: Final = 40
_QUOTED_CHARS_MAX: Final = 60
_FORM: Final = "must have the form 'process 0: write x 1: ok [1 s, 2 s]'"


class _Line(NamedTuple):
    """An operation, and where it begins in the file."""

    op: Op
    start: Location


def is_notation(line: str) -> bool:
    """Return whether a file is in the notation, to judge by its first line that is not blank."""
    return _FIRST_LINE.match(line) is not None


def parse_history(text: str) -> History:
    """Parse a whole text; see ``parse_lines``."""
    # ``splitlines`` would also split at characters that a value may hold, such as U+2028.
    return parse_lines(text.split("\n"))


def parse_lines(lines: Iterable[str]) -> History:
    """Parse a history written with one operation per line; skip blanks and ``#`` comments.

    Lines may come in any order: operations are numbered by invocation, then by line.

    Raises:
        MalformedHistory: A line is not an operation, only some times have a unit, or the operations
            together break an invariant of ``Op``.  The error has the line and the column.
    """
    units = _UnitCheck()
    parsed = [
        _Parser(text, number, units).line()
        for number, text in enumerate(_split_at_carriage_returns(lines), start=1)
        if not _NOTHING_MORE.fullmatch(text)
    ]
    parsed = _in_time_order(parsed)
    try:
        return History.of(replace_fields(op, index=index) for index, (op, _) in enumerate(parsed))
    except MalformedHistory as error:
        if error.op is None:
            raise
        raise _error_at(parsed[error.op].start, error.problem, error.field) from error


def _split_at_carriage_returns(lines: Iterable[str]) -> Iterator[str]:
    """Yield the lines without their ends, which may be LF, CR LF or CR."""
    for line in lines:
        # A byte-order mark begins a later line where files were joined with `cat`.
        yield from line.removeprefix("\ufeff").rstrip("\r\n").split("\r")


def _in_time_order(lines: list[_Line]) -> list[_Line]:
    """Sort by invocation; calls of different processes that begin together keep their order."""
    by_process = defaultdict[ProcessId, list[_Line]](list)
    for line in lines:
        by_process[line.op.process].append(line)

    # The lines of each process trade places among themselves, so that its [5, 5] precedes [5, 6].
    ordered = {process: iter(_calls_in_order(calls)) for process, calls in by_process.items()}
    traded = [next(ordered[line.op.process]) for line in lines]
    return sorted(traded, key=lambda line: line.op.invoked)


def _calls_in_order(lines: list[_Line]) -> list[_Line]:
    """Sort the lines of one process by their times."""
    ordered = sorted(lines, key=lambda line: (line.op.invoked, line.op.completed))
    if ordered == lines:
        return lines

    # A coarse clock gives both a write and the next read the times [5, 5]. Only their lines can
    # tell which came first, and those prove nothing in a file that is, say, sorted newest first.
    for first, second in pairwise(ordered):
        if first.op.invoked == second.op.completed:
            raise _error_at(
                second.start,
                f"this call and that in line {first.start.line} have the same times, and the lines"
                f" of process {first.op.process} are not in the order of their times, so nothing"
                " tells which came first; list its calls in the order in which it made them",
            )
    return ordered


def _error_at(location: Location, problem: str, field: str | None = None) -> MalformedHistory:
    return MalformedHistory(problem, line=location.line, column=location.column, field=field)


def _quote(text: str) -> str:
    return repr(text if len(text) <= _QUOTED_CHARS_MAX else f"{text[:_QUOTED_CHARS_MAX]}...")


class _UnitCheck:
    """Checks that all times of a file have a unit, or none has.

    In [5, 6 s], the 5 probably means seconds. As nanoseconds it would make the call begin before
    all others, and so hide a stale read.
    """

    def __init__(self) -> None:
        self._first: dict[bool, tuple[str, Location]] = {}
        """The first time with a unit (under ``True``), and the first without."""

    def add(self, time: str, location: Location, *, has_unit: bool) -> None:
        """Note one time as it is written.  Raises MalformedHistory."""
        self._first.setdefault(has_unit, (time, location))
        if len(self._first) == 1:
            return
        bare, bare_at = self._first[False]
        other, other_at = self._first[True]
        raise _error_at(
            bare_at,
            f"the time {bare} has no unit, but {other} in line {other_at.line} has one;"
            " give every time its unit, such as s or ms",
        )


class _Parser:
    """A parser that reads one line: its process, call, outcome and times."""

    def __init__(self, text: str, number: int, units: _UnitCheck) -> None:
        self._text = text
        self._number = number
        self._units = units
        self._lexeme = _END
        """The next lexeme, which is ``text[start:end]``."""
        self._start = self._end = len(text) - len(text.lstrip())

    def line(self) -> _Line:
        start = Location(self._number, self._start + 1)
        head = _HEAD.match(self._text, self._start)
        if head is None:
            if hidden := CONTROL.search(self._text.replace("\t", " ")):
                raise self._error(_explain_character(hidden), offset=hidden.start())
            raise _error_at(start, f"{_FORM}, with a number for the process")
        self._advance(head.end())

        call = self._call()
        outcome = self._outcome(call)
        invoked, completed = self._interval()
        op = Op(
            index=0,
            process=ProcessId(int(head["process"])),
            call=call,
            outcome=outcome,
            node=head["node"] or "",
            invoked=invoked,
            completed=completed,
        )
        return _Line(op, start)

    # --- calls -------------------------------------------------------------------

    def _call(self) -> Call:
        start = self._start
        if self._skip("txn"):
            return self._txn()
        f = self._lexeme
        call = self._simple_call()
        if isinstance(call, Scan | Send | Poll | Commit | ListCommitted):
            raise self._error(f"{f!r} is only possible within a txn", "call", start)
        return call

    def _simple_call(self) -> Call | MicroOp:
        start, f = self._start, self._lexeme.lower()
        if f not in _CALLS:
            problem = f"no call is named {_quote(self._lexeme)}; {suggest_choices(f, _CALLS)}"
            raise self._error(problem, "call")
        self._take()
        key = self._key(f)
        call = _make_call(f, key, self._arguments(f))
        if call is None:
            raise self._error(f"wrong arguments for {f!r}", "call", start)
        return call

    def _arguments(self, f: str) -> list[Scalar]:
        arguments: list[Scalar] = []
        # The end of a scan's range is a key, and so needs no quotes.
        if f == "scan" and self._lexeme.lower() != "nil":
            arguments.append(self._key(f))
        while self._lexeme not in _ENDS_CALL:
            # An arrow begins the answer, but a cas has another one between its two values.
            if self._lexeme == "->":
                if f != "cas" or len(arguments) != 1:
                    break
                self._take()
            if f != "scan" and len(arguments) > _ARGUMENTS_MAX:
                break
            arguments.append(self._scalar())
        return arguments

    def _txn(self) -> Txn:
        store = "" if self._lexeme == "{" else self._key("txn")
        if not self._skip("{"):
            raise self._error("a txn needs its steps in braces: { step; step }", "call")
        steps: list[MicroOp] = []
        while not self._skip("}"):
            start = self._start
            step = self._simple_call()
            if not isinstance(step, MicroOp):
                problem = f"{_quote(describe_call(step))} cannot be a step of a transaction"
                raise self._error(problem, "call", start)
            steps.append(step)
            if self._lexeme != "}" and not self._skip(";"):
                raise self._error("each step must end with ; or }", "call")
        return Txn(store, tuple(steps))

    def _key(self, f: str) -> str:
        if self._lexeme in _PUNCTUATION:
            raise self._error(f"wrong arguments for {f!r}: the key is missing", "call")
        return str(self._scalar()) if self._lexeme.startswith('"') else self._take()

    # --- outcomes ----------------------------------------------------------------

    def _outcome(self, call: Call) -> Outcome:
        if error := _ERROR_OUTCOME.match(self._text, self._start):
            reason = self._reason(error)
            return Failed(reason) if error["word"].lower() == "failed" else Indeterminate(reason)

        self._skip(":")
        start = self._start
        word = "" if self._lexeme == "[" else self._take()
        values: tuple[Value, ...] | None
        match word.lower(), call:
            case "->", _:
                values = self._answers()
            case "swapped", CompareAndSet(expected=expected):
                values = (expected,)
            case "saw", CompareAndSet():
                values = (self._value(),)
            case ("mismatch", CompareAndSet()) | ("ok", Remove()):
                values = (UNREPORTED,)
            case "nothing", Dequeue():
                values = ()
            case "" | "ok", _ if not isinstance(call, Dequeue):  # It would mean "empty" there.
                values = ()
            case _:
                values = None
        if values is None or not is_valid_answer_count(call, len(values)):
            written = self._text[start : self._start].rstrip()
            problem = f"{_quote(written)} is not a possible" if word else "the line lacks the"
            raise self._error(
                f"{problem} outcome of {_quote(describe_call(call))};"
                f" write {_describe_successes(call)},"
                " ': failed' if it certainly had no effect, or ': unknown'",
                "outcome",
                start,
            )
        return Ok(*values)

    def _reason(self, error: re.Match[str]) -> str:
        """Take a match of ``_ERROR_OUTCOME``, and return the text in the parentheses after it."""
        if not error["parenthesis"]:
            self._advance(error.end())
            return ""
        end = _REASON_END.search(self._text, error.end())
        if end is None:
            problem = "the reason must end with ), and only the times may follow it"
            raise self._error(problem, "outcome", error.start("parenthesis"))
        self._advance(end.end())
        return self._text[error.end() : end.start()]

    def _answers(self) -> tuple[Value, ...]:
        values = [self._value()]
        while self._skip("|"):
            values.append(self._value())
        return tuple(values)

    # --- values ------------------------------------------------------------------

    def _value(self) -> Value:
        if self._lexeme != "[":
            return self._scalar()
        start = self._start
        self._take()
        elements: list[Scalar] = []
        while not self._skip("]"):
            if self._lexeme == _END:
                raise self._error("a list is not closed with ]", "value", start)
            if self._lexeme == "[":
                raise self._error("a list cannot hold another list; is a ] missing?", "value")
            # Long lists are most of a large file, and JSON's parser reads them 25 times as fast.
            if plain := _PLAIN_ELEMENTS.match(self._text, self._start):
                elements += _decode_json(f"[{plain[0].rstrip(', ')}]")
                self._advance(plain.end())
            else:
                elements.append(self._scalar())
                self._skip(",")
        return tuple(elements)

    def _scalar(self) -> Scalar:
        lexeme = self._lexeme
        value: Scalar
        if not lexeme.startswith('"') and lexeme.lower() in _CONSTANTS:
            value = _CONSTANTS[lexeme.lower()]
        else:
            try:
                value = _decode_json(lexeme)
            except json.JSONDecodeError as error:
                raise self._error(_explain_bad_value(lexeme), "value") from error
            except ValueError as error:  # Python refuses to read a longer integer.
                raise self._error("a number may have at most 4,300 digits", "value") from error
            if value is None:
                raise self._error(_explain_bad_value(lexeme), "value")
        self._take()
        return value

    # --- times -------------------------------------------------------------------

    def _interval(self) -> tuple[Nanos, Nanos]:
        interval = _INTERVAL.match(self._text, self._start)
        if interval is None:
            rest = self._text[self._start :].rstrip()
            found = f", not with {_quote(rest)}" if rest else ""
            raise self._error(
                f"the line must end with the two times of the call, such as [1.5 s, 2 s]{found}"
            )
        if not _NOTHING_MORE.fullmatch(self._text, interval.end()):
            rest = self._text[interval.end() :].strip()
            problem = f"only a # comment may follow the times, not {_quote(rest)}"
            raise self._error(problem, offset=interval.end())

        invoked = self._time(interval, "invoked")
        if interval["completed"].rstrip() == "?":
            return invoked, FOREVER
        return invoked, self._time(interval, "completed")

    def _time(self, interval: re.Match[str], name: str) -> Nanos:
        text = interval[name].rstrip()
        location = Location(self._number, interval.start(name) + 1)
        try:
            time = _parse_time(text)
        except ValueError as error:
            raise _error_at(location, str(error)) from error

        has_unit = not text.isdecimal()
        if has_unit and interval["events"]:
            raise _error_at(location, f"events are counted, so {text} cannot have a unit")
        if time:  # Zero is the same in every unit.
            self._units.add(text, location, has_unit=has_unit)
        return time

    # --- lexemes -----------------------------------------------------------------

    def _take(self) -> str:
        lexeme = self._lexeme
        self._advance(self._end)
        return lexeme

    def _skip(self, word: str) -> bool:
        """Take the next lexeme if it is ``word``, in any letter case.  Return whether it was."""
        is_next = self._lexeme.lower() == word
        if is_next:
            self._advance(self._end)
        return is_next

    def _advance(self, offset: int) -> None:
        """Find the lexeme that follows ``offset``."""
        token = _TOKEN.match(self._text, offset)
        if token is None:
            opening = self._text.index('"', offset)
            raise self._error('a quotation mark is not closed with a straight "', offset=opening)
        self._lexeme = "->" if token[1] == "→" else token[1]
        self._start, self._end = token.span(1)

        # Otherwise “x”, or an x with an invisible character, would be a key that differs from x.
        if not self._lexeme.startswith('"') and (mistyped := _MISTYPED.search(self._lexeme)):
            raise self._error(_explain_character(mistyped), offset=self._start + mistyped.start())

    def _error(
        self, problem: str, field: str | None = None, offset: int | None = None
    ) -> MalformedHistory:
        """Return the error to raise; by default it points to the next lexeme."""
        column = 1 + (self._start if offset is None else offset)
        return _error_at(Location(self._number, column), problem, field)


_decode_json: Final = json.JSONDecoder(strict=False).decode
"""Parses JSON, but allows a tab in a text."""


def _parse_time(text: str) -> Nanos:
    """Return a time such as "1.5 ms", or "17" without a unit.  Raises ValueError."""
    if len(text) > _TIME_CHARS_MAX:
        raise ValueError(f"the time {_quote(text)} is too large, or has too many digits")
    # ``casefold`` also turns the micro sign into the Greek letter.
    spelled = " ".join(text.casefold().replace("\N{GREEK SMALL LETTER MU}", "u").split())
    time = int(spelled) if spelled.isdecimal() else parse_nanos(spelled)
    if time is None:
        raise ValueError(
            f"{_quote(text)} is not a time; write a number with its unit, such as 1.5 s"
            " (or ms, µs, ns), or ? for the end of a call whose outcome is unknown"
        )
    if not time.is_integer():
        raise ValueError(f"the time {text} is not a whole number of nanoseconds")
    time = time.numerator
    if time < 0:
        raise ValueError(f"the time {text} is negative; add the same amount to all times")
    if time >= FOREVER:
        raise ValueError(f"the time {text} is too large: the largest is {FOREVER - 1} ns")
    return Nanos(time)


def _explain_character(mistyped: re.Match[str]) -> str:
    """Return the problem with a match of ``_MISTYPED`` or ``CONTROL``."""
    character = mistyped[0]
    if mistyped.lastgroup == "quote":
        return f'{character} is not a straight double quote; write " instead'
    if mistyped.lastgroup == "dash":
        return f"{character} is a typographic dash; write - instead"
    return f"the line has the invisible character U+{ord(character):04X}; type it again"


def _explain_bad_value(lexeme: str) -> str:
    if lexeme in _PUNCTUATION:
        return f"a value is missing before {lexeme or 'the end of the line'}"
    problem = f"{_quote(lexeme)} is not a value"
    if lexeme.startswith('"'):
        return f"{problem}; a backslash begins an escape of JSON, so write \\\\ for one"
    # To advise quotes for the next two would turn an outcome or an absent value into a text.
    if lexeme.lower() in _OUTCOME_WORDS:
        return f"{problem}; an outcome follows a colon, as in ': {lexeme}'"
    if lexeme.lower() in {"null", "none"}:
        return f"{problem}; an absent value is nil"
    if lexeme.isidentifier() and len(lexeme) <= _QUOTED_CHARS_MAX:
        return f"{problem}; texts need quotes: {printable_json(lexeme)}, and an absent value is nil"
    return f"{problem}; write a number, a quoted text, true, false or nil"


def _describe_successes(call: Call) -> str:
    """Return how the outcomes are written with which ``call`` can succeed."""
    if isinstance(call, CompareAndSet):
        return "': swapped', ': saw VALUE', ': mismatch'"
    if isinstance(call, Dequeue):
        return "'-> VALUE', ': nothing' if the queue was empty"
    if is_valid_answer_count(call, 0):
        return "': ok'"
    return "'-> VALUE | VALUE', one for each read" if isinstance(call, Txn) else "'-> VALUE'"


_ELEMENT_CALLS: Final[dict[str, Callable[[str, Scalar], Call | MicroOp]]] = {
    "append": Append,
    "add": Add,
    "remove": Remove,
    "contains": Contains,
    "enqueue": Enqueue,
    "send": Send,
}


_CALLS: Final = (
    "read",
    "write",
    "cas",
    "put",
    *_ELEMENT_CALLS,
    "scan",
    "poll",
    "dequeue",
    "increment",
    "acquire",
    "release",
    "generate-id",
    "transfer",
    "txn",
    "commit",
    "list-committed",
)


def _make_call(f: str, key: str, arguments: list[Scalar]) -> Call | MicroOp | None:  # noqa: C901  It is a flat match.
    """Return the call of the function ``f``; ``None`` if it does not take these ``arguments``."""
    match f, arguments:
        case "read", []:
            return Read(key)
        case "write", [value]:
            return Write(key, value)
        case "cas", [expected, replacement]:
            return CompareAndSet(key, expected, replacement)
        case "dequeue", []:
            return Dequeue(key)
        case "generate-id", []:
            return GenerateId(key)
        case "put", [value, int(version)]:
            return Put(key, value, version)
        case "scan", [str() | None as end, *where]:
            return Scan(key, end, tuple(where))
        case "poll", []:
            return Poll(key)
        case "poll", [int(start)]:
            return Poll(key, start)
        case "commit", [int(offset)]:
            return Commit(key, offset)
        case "list-committed", []:
            return ListCommitted(key)
        case _, [element] if f in _ELEMENT_CALLS:
            return _ELEMENT_CALLS[f](key, element)
        case "increment", [int(by)]:
            return Increment(key, by)
        case "acquire", [owner]:
            return Acquire(key, owner)
        case "acquire", [owner, int(permits)]:
            return Acquire(key, owner, permits)
        case "release", [owner]:
            return Release(key, owner)
        case "release", [owner, int(permits)]:
            return Release(key, owner, permits)
        case "transfer", [source, target, int(amount)]:
            return Transfer(key, str(source), str(target), amount)
        case _:
            return None
