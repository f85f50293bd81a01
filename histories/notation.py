"""A text notation for histories, one operation per line, for people and for tests.

    process 4: read k7 -> 3              [1.204 s, 1.209 s]
    process 2: write k7 5: ok            [1.205 s, 1.211 s]
    process 0: cas k7 3 -> 5: swapped    [1.215 s, 1.218 s]
    process 1: cas k7 3 -> 6: saw 5      [1.219 s, 1.230 s]
    process 3: write k7 9: failed (not the leader)  [1.220 s, 1.221 s]
    process 5: write k7 8: unknown (timed out)      [1.222 s, ?]
    process 6: dequeue jobs: nothing     [1.223 s, 1.224 s]
    process 7: txn bank { read a; append b 3 } -> [1, 2]  [1.225 s, 1.226 s]

A dequeue that got ``nothing`` found the queue empty.  The other calls are ``append``, ``add``,
``remove``, ``contains``, ``enqueue`` KEY ELEMENT, ``increment`` KEY BY, ``acquire``, ``release``
KEY OWNER [PERMITS], ``generate-id`` KEY, ``transfer`` KEY SOURCE TARGET AMOUNT and ``put`` KEY
VALUE VERSION.  Transactions may also have the steps ``send`` KEY ELEMENT and ``poll`` KEY [START].
Values are JSON, and ``nil`` means absent; several answers are separated by ``|``.  The parser
accepts lines without ``process`` or ``: ok``, and reads times without a unit as nanoseconds.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from typing import Final, TypeAlias, assert_never

from hearsay.base.names import SECOND, Nanos
from hearsay.base.spelling import choose_from
from hearsay.histories.call import (
    UNTOLD,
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
    Micro,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Scalar,
    Send,
    Transfer,
    Txn,
    Value,
    Write,
    answers_with,
    fields_of,
    function_of,
    key_of,
)
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields
from hearsay.histories.values import are_ints, same

Clock: TypeAlias = Callable[[Nanos], str]
"""A function that formats a time as text."""

Describe: TypeAlias = Callable[[object], str]
"""A function that prints a value, in full or abridged."""

_COUNTED_MAX: Final = 10_000
_COUNTED_MAX_PER_OP: Final = 20
"""A threshold for guessing whether a history's times are nanoseconds or just 0, 1, 2, ...

We make up the latter for a file without timestamps. The times of n operations are taken to be made
up if all are below ``_COUNTED_MAX + n * _COUNTED_MAX_PER_OP``.
"""

_PLAIN_KEY: Final = re.compile(r"[\w./@+-]+")
_WORD: Final = re.compile(r"(?!(?:nil|true|false|Infinity)$)[A-Za-z_/][\w./@+-]*", re.ASCII)


def describe_value(value: object) -> str:
    """Return a value on one line: ``3``, ``true``, ``"text"``, ``nil``, ``[1, 2]``, ``#{1, 2}``."""
    match value:
        case None:
            return "nil"
        case _ if type(value) is int:
            return repr(value)
        case int() | str() | float():
            return json.dumps(value)
        case tuple() | list() if are_ints(value):  # A report prints millions of these.
            return repr(list(value))
        case tuple() | list():
            return "[" + ", ".join(map(describe_value, value)) + "]"
        case frozenset() | set():
            return "#{" + ", ".join(sorted(map(describe_value, value))) + "}"
        case dict():
            pairs = (f"{describe_value(k)}: {describe_value(v)}" for k, v in value.items())
            return "{" + ", ".join(sorted(pairs)) + "}"
        case _:
            return repr(value)


def describe_call(call: Call | Micro) -> str:
    """Return a call as ``write k7 3``, ``cas k7 2 -> 5`` or ``txn { read x; append y 3 }``.

    A user's call is its function and the values of its fields: ``rename a b``.
    """
    f = function_of(call)
    key = describe_key(key_of(call))
    match call:
        case Read() | Dequeue() | GenerateId() | ListCommitted():
            return f"{f} {key}"
        case Write(value=value):
            return f"{f} {key} {describe_value(value)}"
        case CompareAndSet(expected=expected, replacement=replacement):
            return f"{f} {key} {describe_value(expected)} -> {describe_value(replacement)}"
        case Put(value=value, version=version):
            return f"{f} {key} {describe_value(value)} {version}"
        case Poll(start=start):
            return f"{f} {key}" + ("" if start is None else f" {start}")
        case Append() | Add() | Remove() | Contains() | Enqueue() | Send():
            return f"{f} {key} {describe_value(call.element)}"
        case Increment(by=number) | Commit(offset=number):
            return f"{f} {key} {number}"
        case Acquire() | Release():
            permits = "" if call.permits == 1 else f" {call.permits}"
            return f"{f} {key} {describe_value(call.owner)}{permits}"
        case Transfer(source=source, target=target, amount=amount):
            return f"{f} {key} {describe_value(source)} {describe_value(target)} {amount}"
        case Txn(micro=micro):
            store = f"{key} " if call.key else ""
            return f"{f} {store}{{ {'; '.join(describe_call(step) for step in micro)} }}"
        case _:
            return " ".join([f, *map(_describe_field, fields_of(call).values())])


def _describe_field(value: Value) -> str:
    """Return a value; a text has no quotes unless it could be mistaken for something else."""
    is_word = isinstance(value, str) and _WORD.fullmatch(value)
    return str(value) if is_word else describe_value(value)


def describe_key(key: str) -> str:
    """Return the key, in quotes if it could be mistaken for something else."""
    return key if _PLAIN_KEY.fullmatch(key) else json.dumps(key)


def describe_outcome(call: Call, outcome: Outcome, describe: Describe = describe_value) -> str:
    """Return an outcome as text, such as ``-> 3``, ``ok`` or ``failed (why)``.

    A compare-and-set gives ``swapped``, or ``saw 3`` if it found another value.  ``describe``
    prints each value of the answer.
    """
    match outcome:
        case Ok(values=values):
            return _describe_answers(call, values, describe)
        case Failed(reason=reason):
            return "failed" + _parenthesis(reason)
        case Indeterminate(reason=reason):
            return "unknown" + _parenthesis(reason)
        case _:
            assert_never(outcome)


def _describe_answers(call: Call, values: tuple[Value, ...], describe: Describe) -> str:
    if values == (UNTOLD,) and isinstance(call, CompareAndSet | Remove):
        return "mismatch" if isinstance(call, CompareAndSet) else "ok"
    if isinstance(call, CompareAndSet) and len(values) == 1:
        swapped = same(values[0], call.expected)
        return "swapped" if swapped else f"saw {describe_value(values[0])}"
    if values:
        return f"-> {' | '.join(map(describe, values))}"
    return "nothing" if isinstance(call, Dequeue) else "ok"


def _parenthesis(reason: str) -> str:
    return f" ({' '.join(reason.split())})" if reason.strip() else ""


def describe_op(op: Op, clock: Clock | None = None, describe: Describe = describe_value) -> str:
    """Return an operation as one line, as in ``process 4: read k7 -> 3 [1.204 s, 1.209 s]``.

    The node that was asked is named if it is known: ``process 4 at n1: read k7 -> 3 ...``.  Times
    that only give an order are printed as ``[events 17, 19]``.

    Args:
        op: The operation to print.
        clock: Formats the times; by default ``clock_for([op])``.
        describe: Prints each value of the answer.
    """
    clock = clock or clock_for([op])
    outcome = describe_outcome(op.call, op.outcome, describe)
    joint = " " if outcome.startswith("->") else ": "
    what, clock = ("events ", str) if clock is event_number else ("", clock)
    ended = "?" if op.completed == FOREVER else clock(op.completed)
    where = f" at {op.node}" if op.node else ""
    return (
        f"process {op.process}{where}: {describe_call(op.call)}{joint}{outcome}"
        f"  [{what}{clock(op.invoked)}, {ended}]"
    )


def clock_for(ops: Iterable[Op]) -> Clock:
    """Return the shortest time format that keeps the times of these operations distinct.

    The result prints seconds with 3, 6 or 9 decimals. If all times are too small to be real
    timestamps, they are treated as event numbers and printed as ``event 17``.
    """
    known = tuple(ops)
    last = max((op.index for op in known), default=0)
    return clock_for_times((time for op in known for time in (op.invoked, op.completed)), last)


def clock_for_times(moments: Iterable[Nanos], last: int) -> Clock:
    """Return the shortest time format that keeps ``moments`` distinct, ignoring ``FOREVER``.

    ``last`` is the largest index of the operations that the moments belong to. If the moments are
    not much larger than that index, they merely count events (the file had no times), and are shown
    as plain numbers.
    """
    times = {time for time in moments if time != FOREVER}
    if max(times, default=0) < _COUNTED_MAX + _COUNTED_MAX_PER_OP * last:
        return event_number
    for decimals in (3, 6):
        if len({round(time, decimals - 9) for time in times}) == len(times):
            return _seconds(decimals)
    return _seconds(9)


def event_number(time: Nanos) -> str:
    """Return ``time`` as ``event 17``, for histories whose times are only sequence numbers."""
    return f"event {time}"


def _seconds(decimals: int) -> Clock:
    def clock(time: Nanos) -> str:
        whole, rest = divmod(round(time, decimals - 9), SECOND)
        return f"{whole}.{rest:09d}"[: decimals - 9 or None] + " s"

    return clock


def parse_history(text: str) -> History:
    """Parse a history written with one operation per line; skip blanks and ``#`` comments.

    Lines may come in any order: operations are numbered by invocation, then by line.

    Raises:
        MalformedHistory: A line is not an operation (the error names the line), or the operations
            together break an invariant of ``Op``.
    """
    lines: list[tuple[int, Op]] = []
    for number, line in enumerate(text.splitlines(), start=1):
        content = line.strip()
        if content and not content.startswith("#"):
            lines.append((number, _parse_op(content, number)))
    lines.sort(key=lambda line: line[1].invoked)
    try:
        return History.of(replace_fields(op, index=index) for index, (_, op) in enumerate(lines))
    except MalformedHistory as error:
        at = None if error.op is None else lines[error.op][0]
        raise MalformedHistory(error.problem, line=at, field=error.field) from error


_TIME: Final = r"(?:\d+(?:\.\d{1,9})?[ ]s|\d+(?:[ ]ns)?)"
_LINE: Final = re.compile(
    rf"""(?:process\s+)?(?P<process>\d+)(?:\s+at\s+(?P<node>[^\s:]+))?\s*:\s*(?P<what>.*?)
         \s*\[\s*(?:events\s+)?(?P<invoked>{_TIME})\s*,\s*(?P<completed>{_TIME}|\?)\s*\]""",
    re.VERBOSE,
)
_TOKEN: Final = re.compile(r"""\s*("(?:[^"\\]|\\.)*"|->|[:;,|{}\[\]]|[^\s":;,|{}\[\]]+)""")
_ENDS_CALL: Final = frozenset({"", ":", ";", "}", "["})
_PUNCTUATION: Final = _ENDS_CALL | {",", "|", "{", "]", "->"}
_REFUSED: Final = re.compile(r"\s*:\s*(?P<word>failed|unknown)(?:\s*\((?P<reason>.*)\))?\s*")


def _parse_op(line: str, number: int) -> Op:
    parts = _LINE.fullmatch(line)
    if parts is None:
        raise MalformedHistory(
            "must have the form 'process: call outcome [invoked, completed]'", line=number
        )
    reader = _Reader(parts["what"], number)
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


class _Reader:
    """A parser that reads a call and then its outcome from one text, token by token."""

    def __init__(self, text: str, line: int) -> None:
        self._text = text
        self._line = line
        self._at = 0

    def call(self) -> Call:
        f = self._take()
        if f == "txn":
            return self._txn()
        call = self._simple_call(f)
        if isinstance(call, Send | Poll | Commit | ListCommitted):
            raise MalformedHistory(
                f"{f!r} is only possible within a txn", line=self._line, field="call"
            )
        return call

    def outcome(self, call: Call) -> Outcome:
        refused = _REFUSED.fullmatch(self._text, self._at)
        if refused is not None:
            reason = refused["reason"] or ""
            return Failed(reason) if refused["word"] == "failed" else Indeterminate(reason)
        words = self._take() if self._peek() else ""
        if words == ":":
            words = self._take()
        values: tuple[Value, ...] = ()
        match words, call:
            case "->", _:
                values = self._answers()
            case "swapped", CompareAndSet(expected=expected):
                values = (expected,)
            case "saw", CompareAndSet():
                values = (self._value(),)
            case ("mismatch", CompareAndSet()) | ("ok", Remove()):
                values = (UNTOLD,)
            case "nothing", Dequeue():
                pass
            case "" | "ok", _ if answers_with(call, 0):
                pass
            case _:
                raise self._no_outcome(words, call)
        if self._peek() or not answers_with(call, len(values)):
            raise self._no_outcome(self._peek() or words, call)
        return Ok(*values)

    # --- calls -------------------------------------------------------------------

    def _simple_call(self, f: str) -> Call | Micro:
        if f not in _CALLS:
            problem = f"no call is named {f!r}; {choose_from(f, _CALLS)}"
            raise MalformedHistory(problem, line=self._line, field="call")
        key = self._key(f)
        arguments: list[Scalar] = []
        while self._peek() not in {"", ":", ";", "}", "["} and not self._begins_answer(
            f, arguments
        ):
            word = self._take()
            if word != "->":
                arguments.append(self._scalar(word))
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
            case "poll", []:
                return Poll(key)
            case "poll", [int(start)]:
                return Poll(key, start)
            case "commit", [int(offset)]:
                return Commit(key, offset)
            case "list-committed", []:
                return ListCommitted(key)
            case (("append" | "add" | "remove" | "contains" | "enqueue" | "send"), [element]):
                return _ELEMENT_CALLS[f](key, element)
            case "increment", [int(by)]:
                return Increment(key, by)
            case (("acquire" | "release"), [owner, *permits]) if len(permits) < 2:
                lock = Acquire if f == "acquire" else Release
                match permits:
                    case [int(count)]:
                        return lock(key, owner, count)
                    case []:
                        return lock(key, owner)
                    case _:
                        pass
            case "transfer", [source, target, int(amount)]:
                return Transfer(key, str(source), str(target), amount)
            case _:
                pass
        raise MalformedHistory(f"wrong arguments for {f!r}", line=self._line, field="call")

    def _begins_answer(self, f: str, arguments: list[Scalar]) -> bool:
        """Return whether the next token is the arrow before the answer.

        A cas has another arrow, between its two values.
        """
        return self._peek() == "->" and (f != "cas" or len(arguments) != 1)

    def _txn(self) -> Txn:
        store = "" if self._peek() == "{" else self._key("txn")
        steps: list[Micro] = []
        separator = self._take()
        if separator != "{":
            raise MalformedHistory(
                "a txn needs its steps in braces: { step; step }", line=self._line, field="call"
            )
        while separator != "}" and self._peek() != "}":
            step = self._simple_call(self._take())
            if not isinstance(step, Micro):
                problem = f"{describe_call(step)!r} cannot be a step of a transaction"
                raise MalformedHistory(problem, line=self._line, field="call")
            steps.append(step)
            separator = self._take()
            if separator not in {";", "}"}:
                raise MalformedHistory(
                    "each step must end with ; or }", line=self._line, field="call"
                )
        if separator != "}":
            self._take()
        return Txn(store, tuple(steps))

    # --- tokens ------------------------------------------------------------------

    def _peek(self) -> str:
        token = _TOKEN.match(self._text, self._at)
        return "" if token is None else token[1]

    def _take(self) -> str:
        token = _TOKEN.match(self._text, self._at)
        if token is None:
            return ""
        self._at = token.end()
        return token[1]

    def _key(self, f: str) -> str:
        word = self._take()
        if word in _PUNCTUATION:
            raise MalformedHistory(f"wrong arguments for {f!r}", line=self._line, field="call")
        return str(self._scalar(word)) if word.startswith('"') else word

    def _answers(self) -> tuple[Value, ...]:
        values = [self._value()]
        while self._peek() == "|":
            self._take()
            values.append(self._value())
        return tuple(values)

    def _value(self) -> Value:
        word = self._take()
        if word != "[":
            return self._scalar(word)
        elements: list[Scalar] = []
        while (word := self._take()) not in {"]", ""}:
            if word != ",":
                elements.append(self._scalar(word))
        return tuple(elements)

    def _scalar(self, word: str) -> Scalar:
        if word == "nil":
            return None
        try:
            value = json.loads(word)
        except ValueError as error:
            quotes = f"; texts need quotes: {json.dumps(word)}" if word.isidentifier() else ""
            problem = f"{word!r} is not a value{quotes}"
            raise MalformedHistory(problem, line=self._line, field="value") from error
        if isinstance(value, bool | int | float | str):
            return value
        raise MalformedHistory(
            f"{word!r} is not a number, a quoted text, true, false or nil",
            line=self._line,
            field="value",
        )

    def _no_outcome(self, words: str, call: Call) -> MalformedHistory:
        return MalformedHistory(
            f"{words or 'nothing'!r} is not a possible outcome of {describe_call(call)!r}",
            line=self._line,
            field="outcome",
        )


_ELEMENT_CALLS: Final[dict[str, Callable[[str, Scalar], Call | Micro]]] = {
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


def _parse_time(text: str, line: int) -> Nanos:
    whole, _, decimals = text.removesuffix(" ns").removesuffix(" s").partition(".")
    if len(whole) < len(str(FOREVER)) + 1:  # Python refuses to read very long numbers.
        time = int(whole)
        if text.endswith(" s"):
            time = time * SECOND + int(decimals.ljust(9, "0"))
        if time < FOREVER:
            return Nanos(time)
    raise MalformedHistory(
        f"the time {text} is too large: the largest is {FOREVER - 1} ns", line=line
    )
