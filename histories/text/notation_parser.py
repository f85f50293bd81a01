"""Parse histories that are written in the text notation of ``notation``."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Final

from hearsay.base.spelling import suggest_choices
from hearsay.base.units import SECOND, Nanos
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


def parse_history(text: str) -> History:
    """Parse a history written with one operation per line; skip blanks and ``#`` comments.

    Lines may come in any order: operations are numbered by invocation, then by line.

    Raises:
        MalformedHistory: A line is not an operation (the error names the line), or the operations
            together break an invariant of ``Op``.
    """
    parsed: list[tuple[int, Op]] = []
    for number, line in enumerate(text.splitlines(), start=1):
        content = line.strip()
        if content and not content.startswith("#"):
            parsed.append((number, _parse_op(content, number)))
    parsed.sort(key=lambda numbered_op: numbered_op[1].invoked)
    line_numbers = [number for number, _ in parsed]
    try:
        return History.of(replace_fields(op, index=index) for index, (_, op) in enumerate(parsed))
    except MalformedHistory as error:
        at = None if error.op is None else line_numbers[error.op]
        raise MalformedHistory(error.problem, line=at, field=error.field) from error


_TIME: Final = r"(?:\d+(?:\.\d{1,9})?[ ]s|\d+(?:[ ]ns)?)"
_LINE: Final = re.compile(
    rf"""(?:op\s+\d+\s*:\s*)?  # A line that is copied from a proof begins like this.
         (?:process\s+)?(?P<process>\d{{1,30}})(?:\s+at\s+(?P<node>[^\s:]+))?\s*:\s*(?P<what>.*?)
         \s*\[\s*(?:events\s+)?(?P<invoked>{_TIME})\s*,\s*(?P<completed>{_TIME}|\?)\s*\]""",
    re.VERBOSE,
)
_TOKEN: Final = re.compile(r"""\s*("(?:[^"\\]|\\.)*"|->|[:;,|{}\[\]]|[^\s":;,|{}\[\]]+)""")
_END: Final = ""
"""The lexeme at the end of the text."""
_ENDS_CALL: Final = frozenset({_END, ":", ";", "}", "["})
_PUNCTUATION: Final = _ENDS_CALL | {",", "|", "{", "]", "->"}
_ERROR_OUTCOME: Final = re.compile(r"\s*:\s*(?P<word>failed|unknown)(?:\s*\((?P<reason>.*)\))?\s*")


def _parse_op(line: str, number: int) -> Op:
    parts = _LINE.fullmatch(line)
    if parts is None:
        raise MalformedHistory(
            "must have the form 'process: call outcome [invoked, completed]'", line=number
        )
    reader = _Parser(parts["what"], number)
    call = reader.call()
    return Op(
        index=0,
        process=ProcessId(int(parts["process"])),
        call=call,
        outcome=reader.outcome(call),
        node=parts["node"] or "",
        invoked=_parse_time(parts["invoked"], number),
        completed=FOREVER if parts["completed"] == "?" else _parse_time(parts["completed"], number),
    )


class _Parser:
    """A parser that reads a call and then its outcome from one text, lexeme by lexeme."""

    def __init__(self, text: str, line: int) -> None:
        self._text = text
        self._line = line
        self._offset = 0

    def call(self) -> Call:
        f = self._take()
        if f == "txn":
            return self._txn()
        call = self._simple_call(f)
        if isinstance(call, Scan | Send | Poll | Commit | ListCommitted):
            raise MalformedHistory(
                f"{f!r} is only possible within a txn", line=self._line, field="call"
            )
        return call

    def outcome(self, call: Call) -> Outcome:
        error_match = _ERROR_OUTCOME.fullmatch(self._text, self._offset)
        if error_match is not None:
            reason = error_match["reason"] or ""
            return Failed(reason) if error_match["word"] == "failed" else Indeterminate(reason)
        lexeme = self._take()
        if lexeme == ":":
            lexeme = self._take()
        values: tuple[Value, ...] = ()
        match lexeme, call:
            case "->", _:
                values = self._answers()
            case "swapped", CompareAndSet(expected=expected):
                values = (expected,)
            case "saw", CompareAndSet():
                values = (self._value(),)
            case ("mismatch", CompareAndSet()) | ("ok", Remove()):
                values = (UNREPORTED,)
            case "nothing", Dequeue():
                pass
            case _ if lexeme in {_END, "ok"} and is_valid_answer_count(call, 0):
                pass
            case _:
                raise self._outcome_error(lexeme, call)
        if self._peek() or not is_valid_answer_count(call, len(values)):
            raise self._outcome_error(self._peek() or lexeme, call)
        return Ok(*values)

    # --- calls -------------------------------------------------------------------

    def _simple_call(self, f: str) -> Call | MicroOp:
        if f not in _CALLS:
            problem = f"no call is named {f!r}; {suggest_choices(f, _CALLS)}"
            raise MalformedHistory(problem, line=self._line, field="call")
        key = self._key(f)
        call = _make_call(f, key, self._arguments(f))
        if call is None:
            raise MalformedHistory(f"wrong arguments for {f!r}", line=self._line, field="call")
        return call

    def _arguments(self, f: str) -> list[Scalar]:
        arguments: list[Scalar] = []
        # The end of a scan's range is a key, and so needs no quotes.
        if f == "scan" and self._peek() != "nil":
            arguments.append(self._key(f))
        while self._peek() not in _ENDS_CALL and not self._begins_answer(f, arguments):
            lexeme = self._take()
            if lexeme != "->":
                arguments.append(self._scalar(lexeme))
        return arguments

    def _begins_answer(self, f: str, arguments: list[Scalar]) -> bool:
        """Return whether the next lexeme is the arrow before the answer.

        A cas has another arrow, between its two values.
        """
        return self._peek() == "->" and (f != "cas" or len(arguments) != 1)

    def _txn(self) -> Txn:
        store = "" if self._peek() == "{" else self._key("txn")
        steps: list[MicroOp] = []
        if self._take() != "{":
            raise MalformedHistory(
                "a txn needs its steps in braces: { step; step }", line=self._line, field="call"
            )
        while self._peek() != "}":
            step = self._simple_call(self._take())
            if not isinstance(step, MicroOp):
                problem = f"{describe_call(step)!r} cannot be a step of a transaction"
                raise MalformedHistory(problem, line=self._line, field="call")
            steps.append(step)
            if self._peek() == ";":
                self._take()
            elif self._peek() != "}":
                raise MalformedHistory(
                    "each step must end with ; or }", line=self._line, field="call"
                )
        self._take()  # The closing brace.
        return Txn(store, tuple(steps))

    # --- tokens ------------------------------------------------------------------

    def _peek(self) -> str:
        lexeme = self._next_token()
        return _END if lexeme is None else lexeme[1]

    def _take(self) -> str:
        lexeme = self._next_token()
        if lexeme is None:
            return _END
        self._offset = lexeme.end()
        return lexeme[1]

    def _next_token(self) -> re.Match[str] | None:
        lexeme = _TOKEN.match(self._text, self._offset)
        if lexeme is None and self._text[self._offset :].strip():
            raise MalformedHistory("a quotation mark is not closed", line=self._line)
        return lexeme

    def _key(self, f: str) -> str:
        lexeme = self._take()
        if lexeme in _PUNCTUATION:
            raise MalformedHistory(f"wrong arguments for {f!r}", line=self._line, field="call")
        return str(self._scalar(lexeme)) if lexeme.startswith('"') else lexeme

    def _answers(self) -> tuple[Value, ...]:
        values = [self._value()]
        while self._peek() == "|":
            self._take()
            values.append(self._value())
        return tuple(values)

    def _value(self) -> Value:
        lexeme = self._take()
        if lexeme != "[":
            return self._scalar(lexeme)
        elements: list[Scalar] = []
        while (lexeme := self._take()) not in {"]", _END}:
            if lexeme != ",":
                elements.append(self._scalar(lexeme))
        return tuple(elements)

    def _scalar(self, lexeme: str) -> Scalar:
        if lexeme == "nil":
            return None
        try:
            value = json.loads(lexeme)
        except ValueError as error:
            quotes = f"; texts need quotes: {json.dumps(lexeme)}" if lexeme.isidentifier() else ""
            problem = f"{lexeme[:60]!r} is not a value{quotes}"
            raise MalformedHistory(problem, line=self._line, field="value") from error
        if isinstance(value, bool | int | float | str):
            return value
        raise MalformedHistory(
            f"{lexeme!r} is not a number, a quoted text, true, false or nil",
            line=self._line,
            field="value",
        )

    def _outcome_error(self, lexeme: str, call: Call) -> MalformedHistory:
        return MalformedHistory(
            f"{lexeme or 'nothing'!r} is not a possible outcome of {describe_call(call)!r}",
            line=self._line,
            field="outcome",
        )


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


def _parse_time(text: str, line: int) -> Nanos:
    whole, _, decimals = text.removesuffix(" ns").removesuffix(" s").partition(".")
    if len(whole) <= len(str(FOREVER)):  # Python refuses to read very long numbers.
        time = int(whole)
        if text.endswith(" s"):
            time = time * SECOND + int(decimals.ljust(9, "0"))
        if time < FOREVER:
            return Nanos(time)
    raise MalformedHistory(
        f"the time {text[:60]} is too large: the largest is {FOREVER - 1} ns", line=line
    )
