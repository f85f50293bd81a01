"""Check each statement of a printed proof against the history, without the checkers' own code.

A *claim* is a template of a sentence with a function that decides whether it is true.  Each match
of a template is checked and then removed from the text.  What remains must have no digit, since it
would otherwise say something about a process, a value or a time that nothing has checked.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Add, Append, CompareAndSet, Failed, Ok, Read, Txn, Write
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_key, describe_value, event_number

_VALUE: Final = r'-?\d+|nil|"[^"]*"'
_PLACEHOLDERS: Final = {
    "who": r"T\d+|process \d+",
    "key": r"[\w/.-]*\w",
    "value": _VALUE,
    "seen": rf"{_VALUE}|\[[^\]]*\]|a list that ends in \S*\w",
    "number": r"\d+",
    "time": r"event \d+|[\d.]+ s",
    "noun": rf"process \d+'s (?:(?:write|read|append|addition) of (?:{_VALUE})"
    rf"|change from \S+ to (?:{_VALUE})|cas \S+ \S+ -> \S+ that found (?:{_VALUE}))",
    "call": r"(?:add|append|contains) \S+ \d+(?: -> (?:true|false))?",
    "text": r".*?",
}


class Step(NamedTuple):
    """A read or a write of a key; ``value`` is printed, and a list is a tuple of its elements."""

    is_write: bool
    key: str
    value: str | tuple[str, ...]


def steps(op: Op) -> list[Step]:
    """Return what ``op`` read and may have written, as far as that is known."""
    answers = list(op.outcome.values) if isinstance(op.outcome, Ok) else []
    store = f"{op.call.key}/" if isinstance(op.call, Txn) and op.call.key else ""
    found = []
    for step in op.call.micro if isinstance(op.call, Txn) else (op.call,):
        key = describe_key(store + step.key)
        seen = answers.pop(0) if answers and isinstance(step, Read | CompareAndSet) else ...
        if isinstance(seen, tuple):
            found.append(Step(False, key, tuple(map(describe_value, seen))))
        elif seen is not ...:
            found.append(Step(False, key, describe_value(seen)))
        if isinstance(step, Write):
            found.append(Step(True, key, describe_value(step.value)))
        elif isinstance(step, Append | Add):
            found.append(Step(True, key, describe_value(step.element)))
        elif isinstance(step, CompareAndSet) and seen in (..., step.expected):
            found.append(Step(True, key, describe_value(step.replacement)))
    return found


def elements(seen: str | tuple[str, ...]) -> tuple[str, ...]:
    return seen if isinstance(seen, tuple) else () if seen == "nil" else (seen,)


def is_shown_as(seen: str | tuple[str, ...], text: str) -> bool:
    """Return whether ``text`` is the value ``seen``, or a list with "..." for its other parts."""
    if text.startswith("a list that ends in "):
        return elements(seen)[-1:] == (text.rpartition(" ")[2],)
    if not text.startswith("["):
        return seen == text or (seen, text) == ((), "nil")
    parts = re.findall(rf"\.\.\.|{_VALUE}", text)
    pattern = "".join("(.+ )" if part == "..." else re.escape(f"{part} ") for part in parts)
    return re.fullmatch(pattern, "".join(f"{element} " for element in elements(seen))) is not None


@dataclass(frozen=True)
class Facts:
    """A history, and the anomaly that is reported about it."""

    history: History
    anomaly: Anomaly
    has_assumptions: bool = False

    @property
    def evidence(self) -> list[Op]:
        return [self.history.op(index) for index in self.anomaly.evidence]

    def ops(self, who: str) -> list[Op]:
        """Return the operations that "T2" or "process 3" can stand for."""
        if who.startswith("process"):
            return [op for op in self.evidence if who == f"process {op.process}"]
        legend = (re.match(rf"{who} = op (\d+)", line) for line in self.anomaly.details)
        return [self.history.op(int(found[1])) for found in legend if found]

    def reads(self, who: str | Sequence[Op], key: str) -> list[str | tuple[str, ...]]:
        ops = self.ops(who) if isinstance(who, str) else who
        return [
            access.value
            for op in ops
            for access in steps(op)
            if not access.is_write and access.key == key
        ]

    def writes(self, who: str | Sequence[Op], key: str) -> list[Any]:
        ops = self.ops(who) if isinstance(who, str) else who
        return [
            access.value
            for op in ops
            for access in steps(op)
            if access.is_write and access.key == key
        ]

    def has_read(self, who: str, key: str, text: str) -> bool:
        return any(is_shown_as(seen, text) for seen in self.reads(who, key))

    def writers(self, key: str, value: str) -> list[Op]:
        """Return the operations that may have brought ``value`` into ``key``."""
        possible = (
            op
            for op in self.history.ops
            if not isinstance(op.outcome, Failed)
            if not (isinstance(op.call, CompareAndSet) and op.call.expected == op.call.replacement)
        )
        return [op for op in possible if value in self.writes([op], key)]

    def was_seen(self, key: str, value: str) -> bool:
        return any(value in elements(seen) for seen in self.reads(self.history.ops, key))


def is_at(time_ns: int, text: str) -> bool:
    if text.startswith("event"):
        return text == event_number(time_ns)  # type: ignore[arg-type]
    seconds = text.removesuffix(" s")
    return abs(float(seconds) * 1e9 - time_ns) <= 1e9 / 10.0 ** len(seconds.partition(".")[2])


class Claim(NamedTuple):
    pattern: re.Pattern[str]
    is_true: Callable[..., object]


def claim(template: str, is_true: Callable[..., object]) -> Claim:
    """Make a claim; ``is_true`` gets the ``Facts``, and the text of each ``<placeholder>``."""

    def group(name: re.Match[str]) -> str:
        prefix = "(?:key )?" if name[1] == "key" else ""
        return f"{prefix}({_PLACEHOLDERS[name[1]]})"

    return Claim(re.compile(re.sub(r"<(\w+)>", group, template)), is_true)


def problems(text: str, claims: Sequence[Claim], facts: Facts) -> Iterator[str]:
    """Yield the statements of ``text`` that are false, or that no claim covers."""
    rest = text
    for pattern, is_true in claims:
        for found in pattern.finditer(rest):
            if not is_true(facts, *found.groups()):
                yield f"false: {found[0]}"
        rest = pattern.sub("_", rest)
    if re.search(r"\d", rest):
        yield f"unchecked: {rest}"
