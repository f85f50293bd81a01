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
VALUE VERSION.  Transactions may also have the steps ``scan`` KEY END, ``send`` KEY ELEMENT and
``poll`` KEY [START].  Values are JSON, and ``nil`` means absent; several answers are separated by
``|``.

The parser accepts lines without ``process`` or ``: ok``, its own words in any letter case, ``→``
for ``->``, and a ``#`` comment on a line of its own or after the times.  A time is written like the
duration of an option: ``1s``, ``1.5 ms``, ``20 µs``.  Either all times of a file have a unit, or
none has and they are whole numbers; only 0 may always go without.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Final, TypeAlias, assert_never

from hearsay.base.printable import printable_json
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import (
    STOCK_FUNCTIONS,
    UNREPORTED,
    Acquire,
    Call,
    CompareAndSet,
    Dequeue,
    Failed,
    GenerateId,
    Indeterminate,
    ListCommitted,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Read,
    Release,
    Remove,
    Scan,
    Txn,
    Value,
    fields_of,
    function_of,
    key_of,
)
from hearsay.histories.calls.values import are_ints, strict_equal
from hearsay.histories.op import FOREVER, Op

TimeFormatter: TypeAlias = Callable[[Nanos], str]
"""A function that formats a time as text."""

ValueFormatter: TypeAlias = Callable[[object], str]
"""A function that prints a value, in full or abridged."""

ANSWER_ARROW: Final = "->"
"""The token of the notation that precedes the values of an answer."""

# A file without timestamps gets the event numbers 0, 1, 2 ... as its times.  The times of n
# operations are taken for such if all are below 10,000 + 20 n; both numbers are guesses.
_EVENT_NUMBERS_SLACK: Final = 10_000
_EVENT_NUMBERS_PER_OP: Final = 20

_PLAIN_KEY: Final = re.compile(r"[\w./@+-]+")
_WORD: Final = re.compile(r"(?!(?:nil|true|false|Infinity)$)[A-Za-z_/][\w./@+-]*", re.ASCII)

_EXTRA_CHARS_MAX: Final = 200


def describe_value(value: object) -> str:
    """Return a value on one line: ``3``, ``true``, ``"text"``, ``nil``, ``[1, 2]``, ``#{1, 2}``."""
    match value:
        case None:
            return "nil"
        case _ if type(value) is int:
            return repr(value)
        case int() | str() | float():
            return printable_json(value)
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


def describe_call(call: Call | MicroOp) -> str:
    """Return a call as ``write k7 3``, ``cas k7 2 -> 5`` or ``txn { read x; append y 3 }``.

    A user's call is its function and the values of its fields: ``rename a b``.
    """
    f = function_of(call)
    key = describe_key(key_of(call))
    match call:
        case Read() | Dequeue() | GenerateId() | ListCommitted():
            return f"{f} {key}"
        case CompareAndSet(expected=expected, replacement=replacement):
            return f"{f} {key} {describe_value(expected)} -> {describe_value(replacement)}"
        case Scan(end=end, where=where):
            return " ".join([f, key, _describe_range_end(end), *map(describe_value, where)])
        case Poll(start=start):
            return f"{f} {key}" + ("" if start is None else f" {start}")
        case Acquire() | Release():
            permits = "" if call.permits == 1 else f" {call.permits}"
            return f"{f} {key} {describe_value(call.owner)}{permits}"
        case Txn(micro=micro):
            store = f"{key} " if call.key else ""
            return f"{f} {store}{{ {'; '.join(describe_call(step) for step in micro)} }}"
        case _ if type(call) in STOCK_FUNCTIONS:
            _, *values = fields_of(call).values()
            return " ".join([f, key, *map(describe_value, values)])
        case _:
            return " ".join([f, *map(_describe_field, fields_of(call).values())])


def _describe_range_end(end: str | None) -> str:
    if end is None:
        return "nil"
    return describe_value(end) if end.lower() == "nil" else describe_key(end)


def _describe_field(value: Value) -> str:
    """Return a value; a text has no quotes unless it could be mistaken for something else."""
    is_word = isinstance(value, str) and _WORD.fullmatch(value)
    return str(value) if is_word else describe_value(value)


def describe_key(key: str) -> str:
    """Return the key, in quotes if it could be mistaken for something else."""
    return key if _PLAIN_KEY.fullmatch(key) else printable_json(key)


def describe_outcome(
    call: Call, outcome: Outcome, describe: ValueFormatter = describe_value
) -> str:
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


def _describe_answers(call: Call, values: tuple[Value, ...], describe: ValueFormatter) -> str:
    if values == (UNREPORTED,) and isinstance(call, CompareAndSet | Remove):
        return "mismatch" if isinstance(call, CompareAndSet) else "ok"
    if isinstance(call, CompareAndSet) and len(values) == 1:
        swapped = strict_equal(values[0], call.expected)
        return "swapped" if swapped else f"saw {describe_value(values[0])}"
    if values:
        return f"{ANSWER_ARROW} {' | '.join(map(describe, values))}"
    return "nothing" if isinstance(call, Dequeue) else "ok"


def _parenthesis(reason: str) -> str:
    return f" ({' '.join(reason.split())})" if reason.strip() else ""


def describe_op(
    op: Op, format_time: TimeFormatter | None = None, describe: ValueFormatter = describe_value
) -> str:
    """Return an operation as one line, as in ``process 4: read k7 -> 3 [1.204 s, 1.209 s]``.

    The node that was asked is named if it is known: ``process 4 at n1: read k7 -> 3 ...``.  Times
    that only give an order are printed as ``[events 17, 19]``.

    Args:
        op: The operation to print.
        format_time: Formats the times; by default ``time_formatter_for([op])``.
        describe: Prints each value of the answer.
    """
    format_time = format_time or time_formatter_for([op])
    outcome = describe_outcome(op.call, op.outcome, describe)
    separator = " " if outcome.startswith(ANSWER_ARROW) else ": "
    time_prefix = ""
    if format_time is event_number:  # Print [events 17, 19], and not [event 17, event 19].
        time_prefix = "events "
        format_time = str
    ended = "?" if op.completed == FOREVER else format_time(op.completed)
    where = f" at {op.node}" if op.node else ""
    return (
        f"{op.who}{where}: {describe_call(op.call)}{separator}{outcome}"
        f"  [{time_prefix}{format_time(op.invoked)}, {ended}]"
    )


def describe_extra(op: Op) -> str:
    """Return what follows an operation that has extra fields in its file: "  {txn-id=17}"."""
    if len(op.extra) > _EXTRA_CHARS_MAX:
        return f"  {{{op.extra[:_EXTRA_CHARS_MAX]}...}}"
    return f"  {{{op.extra}}}" if op.extra else ""


def time_formatter_for(ops: Iterable[Op]) -> TimeFormatter:
    """Return the shortest time format that keeps the times of these operations distinct.

    The result prints seconds with 3, 6 or 9 decimals. If all times are too small to be real
    timestamps, they are treated as event numbers and printed as ``event 17``.
    """
    known = tuple(ops)
    last = max((op.index for op in known), default=0)
    return formatter_for_times((time for op in known for time in (op.invoked, op.completed)), last)


def formatter_for_times(timestamps: Iterable[Nanos], last_index: int) -> TimeFormatter:
    """Return the shortest time format that keeps ``timestamps`` distinct, ignoring ``FOREVER``.

    ``last_index`` is the largest index of the operations that the times belong to.  Times that are
    not much larger than that are event numbers, and are shown as such.
    """
    times = {time for time in timestamps if time != FOREVER}
    if max(times, default=0) < _EVENT_NUMBERS_SLACK + _EVENT_NUMBERS_PER_OP * last_index:
        return event_number
    for decimals in (3, 6):
        # The times are nanoseconds, so 3 decimals of a second are -6 digits for ``round``.
        if len({round(time, decimals - 9) for time in times}) == len(times):
            return _seconds_formatter(decimals)
    return _seconds_formatter(9)


def event_number(time: Nanos) -> str:
    """Return ``time`` as ``event 17``, for histories whose times are only sequence numbers."""
    return f"event {time}"


def _seconds_formatter(decimals: int) -> TimeFormatter:
    def format_time(time: Nanos) -> str:
        whole, rest = divmod(round(time, decimals - 9), SECOND)
        fraction = f"{rest:09d}"[:decimals]
        return f"{whole}.{fraction} s"

    return format_time
