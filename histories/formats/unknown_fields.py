"""Find out what the unknown fields of a file could mean.

Most are only to be shown, such as the id of a transaction. But one may be a known field under
another name: ``ts`` for the time, or ``kye`` in one line for the key. The sign of that is that no
record has both.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.codecs.base import are_keyed, to_edn, to_scalar
from hearsay.histories.formats.entry import (
    ClientNumbers,
    Data,
    HistoryEntry,
    assign_process_ids,
    calls_of,
)
from hearsay.histories.formats.fields import UPDATES, plain_name, type_named
from hearsay.histories.formats.parsed import Doubts
from hearsay.histories.formats.syntax.timestamps import parse_time

_RESEMBLES: Final[Mapping[str, re.Pattern[str]]] = {
    "time": re.compile(
        r"time|stamp|clock|date|nanos|micros|millis|^(t|ts|at|when|start|begin|end|finish)$"
        r"|^(ts?|start|begin|end)[mun]?s$|edat$"
    ),
    "key": re.compile(
        r"^(?!idempot|request|dedup).*(key|obj|object|reg|register|path|row|table|bucket|namespace|var|variable|slot|cell|pk)"
        r"(name|id)?$|^name$"
    ),
    "process": re.compile(r"(proc|process|client|worker|thread|session|actor)(name|id)?$|^pid$"),
    "value": re.compile(
        r"val|data|payload|content|body|response|reply|amount|delta|item|elem|^(args?|res|ret|by|n)$"
    ),
    "type": re.compile(
        r"(status|state|code|^rc|outcome|result|fail|failed|failure|err|error|exception|timeout"
        r"|timedout|aborted|rejected|refused|unknown|maybe|indeterminate|pending)$|^err"
    ),
    "success": re.compile(
        r"^(is|was)?(ok|success|successful|succeeded|done|completed|applied|committed|acked"
        r"|acknowledged|written|swapped|acquired|added|inserted|created|updated)$"
    ),
}
"""For each role, the plain names that suggest it. "success" is a flag that says "ok" if true."""

_HARMLESS: Final = re.compile(
    r"(server|host|node|replica|leader|region|zone|datacenter|attempts?|retry|retries)(name|id)?$"
)
"""These say where or how often a call was made, and so are neither its key nor its outcome."""
_FALSE_WORDS: Final = frozenset({"false", "no", "n", "0"})
_CODES_MAX: Final = 3
"""A field with at most this many different numbers or flags may be a code for the outcome."""
_UNLIKELY_MAX: Final = 8
"""Only this many meanings are tried for which nothing speaks but that they are possible."""


class PossibleRole(NamedTuple):
    """A meaning that an unknown field may have: a ``Rival``, with the entries that it makes."""

    question: str
    doubts: Doubts
    rewrite: Callable[[], list[HistoryEntry]]


def as_unknown_outcome(completion: HistoryEntry) -> HistoryEntry:
    return replace(completion, type="info", value=None)


def _resembles(name: str, role: str) -> bool:
    _, _, last_part = name.rpartition(".")  # The fields in Porcupine's structs are "Input.Name".
    return _RESEMBLES[role].search(plain_name(last_part)) is not None


def _value(entry: HistoryEntry, name: str) -> Any:
    return entry.extra.get(name) if entry.extra else None


class UnknownFields:
    """The fields of a file's entries that nothing has used."""

    def __init__(self, entries: Sequence[HistoryEntry], names: Collection[str]) -> None:
        self._entries = entries
        self._holders: dict[str, list[HistoryEntry]] = {}
        """For each name, the entries in which it has a value."""
        for entry in entries:
            for name, value in (entry.extra or {}).items():
                if name in names and value is not None:
                    self._holders.setdefault(name, []).append(entry)

    def refuse_possible_endings(self) -> None:
        """Raise ``CodecError`` if a field may say when or how a call ended.

        A rival cannot try such a meaning, because nobody knows which value stands for which end.
        """
        for name, holders in self._holders.items():
            lacking = _lacked_by_all(holders)
            first = holders[0]
            if "end" in lacking and _may_be_end(first, name):
                problem = f"the call has no end, so its outcome would be unknown; if {name!r} is"
                raise CodecError(
                    f"{problem} its end, call it 'end', else leave it out", first, name
                )
            if "output" in lacking and isinstance(_value(first, name), dict):
                problem = f"the call has no answer; if {name!r} is its answer,"
                raise CodecError(f"{problem} call it 'output', else leave it out", first, name)

            if entry := self._with_possible_outcome(name):
                outcome_field = "status" if "type" in entry.missing else "type"
                raise CodecError(
                    f"{to_edn(_value(entry, name))[:40]} may say how the call ended. If it does,"
                    f" say that with ok, fail or unknown in the field {outcome_field!r} instead;"
                    " else leave the field out",
                    entry,
                    name,
                )

    def _with_possible_outcome(self, name: str) -> HistoryEntry | None:
        """Return a completion that counts as ok, although its field ``name`` may deny that."""
        answered = [entry for entry in self._holders[name] if entry.type == "ok"]
        if name.startswith("Input.") or not answered:
            return None
        is_named_so = _resembles(name, "type")
        is_success_flag = _resembles(name, "success")
        for entry in answered:
            value = _value(entry, name)
            says_not_ok = type_named(value) in ("fail", "info")
            if says_not_ok and (is_named_so or "type" in entry.missing):
                return entry
            if is_success_flag and (not value or plain_name(value) in _FALSE_WORDS):
                return entry

        # If the records state no outcome, any difference between them may: {"code": 503}.
        unstated = [entry for entry in answered if "type" in entry.missing]
        for entry in unstated:
            value = _value(entry, name)
            is_code = is_named_so and not isinstance(value, list | dict | float)
            if is_code and value and type_named(value) != "ok":
                is_same_in_all = len(unstated) == self._answer_count and all(
                    _value(other, name) == value for other in unstated
                )
                return None if is_same_in_all else entry
        return None

    @cached_property
    def _answer_count(self) -> int:
        return sum(entry.type == "ok" for entry in self._entries)

    def possible_roles(self) -> list[PossibleRole]:
        """Return the meanings that the fields may have, the likely ones first.

        A meaning is likely if the name suggests it, or if it is just what the other records have
        in that place. Any other meaning counts only if it explains an invalid history.
        """
        roles = [*self._times()]
        for name in self._holders:
            if _HARMLESS.search(plain_name(name)):
                continue
            roles += (*self._outcome(name), *self._argument(name))
            roles += (*self._key(name), *self._process(name))
        likely = [role for role in roles if Doubts.VALID in role.doubts]
        unlikely = [role for role in roles if Doubts.VALID not in role.doubts]
        return likely + unlikely[:_UNLIKELY_MAX]

    def _times(self) -> Iterator[PossibleRole]:
        numeric = [
            name
            for name, holders in self._holders.items()
            if "time" in _lacked_by_all(holders) and self._moments(name)
        ]
        # Invocations and completions may have different names: "started_at" and "ended_at".
        named = [name for name in numeric if _resembles(name, "time")]
        groups = [[name] for name in numeric if name in named or self._grows_in_a_call(name)]
        if len(named) > 1:
            groups.append(named)
        for names in groups:
            rewrite = partial(self._with_times, names)
            yield _role(names[0], "the time", "time", rewrite, is_likely=True)

    def _moments(self, name: str) -> dict[Data, Data]:
        """Return the time that each value of a field would stand for; {} if they are no times."""
        values = [_value(entry, name) for entry in self._holders[name]]
        if all(parse_time(value) is not None for value in values):
            return {value: value for value in values}
        # Texts such as "10:00:03.100" can at least be sorted.
        if _resembles(name, "time") and all(isinstance(value, str) for value in values):
            return {text: rank for rank, text in enumerate(sorted(values))}
        return {}

    def _grows_in_a_call(self, name: str) -> bool:
        """Return whether the field changes from an invocation to its completion, unlike an id."""
        if any(entry.time is not None for entry in self._entries):
            return True  # The other entries have a time in its place.
        return any(
            _value(invocation, name) not in (None, _value(completion, name))
            for invocation, completion in calls_of(self._holders[name])
            if completion is not None
        )

    def _with_times(self, names: Sequence[str]) -> list[HistoryEntry]:
        moments = {name: self._moments(name) for name in names}

        def timed(entry: HistoryEntry) -> HistoryEntry:
            present = (name for name in names if _value(entry, name) is not None)
            times = (moments[name][_value(entry, name)] for name in present)
            return replace(entry, time=next(times, entry.time))

        return list(map(timed, self._entries))

    def _key(self, name: str) -> Iterator[PossibleRole]:
        holders = self._holders[name]
        if name.startswith("Output.") or _resembles(name, "type") or self._has_keys_in_values:
            return
        is_named_so = _resembles(name, "key")
        lacks_key = "key" in _lacked_by_all(holders)
        calls = [entry for entry in holders if entry.type == "invoke"] or holders
        distinct = {to_edn(_value(entry, name)) for entry in calls}

        if lacks_key and self._has_keys:
            is_likely = True
        elif len(distinct) == 1:
            return
        elif is_named_so:  # Beside a key, it may be the table that the key is in.
            is_likely = lacks_key
        elif lacks_key and len(distinct) < len(calls) and calls[0].f != "txn":
            is_likely = False
        else:
            return

        def with_key(entry: HistoryEntry, value: Data) -> HistoryEntry:
            return replace(entry, key=value if entry.key is None else [value, entry.key])

        rewrite = partial(self._rewritten, name, with_key)
        yield _role(name, "the key, or a part of it", "key", rewrite, is_likely=is_likely)

    @cached_property
    def _has_keys(self) -> bool:
        return any(entry.key is not None for entry in self._entries)

    @cached_property
    def _has_keys_in_values(self) -> bool:
        return are_keyed(self._entries)

    def _process(self, name: str) -> Iterator[PossibleRole]:
        if "process" not in _lacked_by_all(self._holders[name]) or "." in name:
            return

        def rewrite() -> list[HistoryEntry]:
            clients = ClientNumbers()
            entries = [replace(entry) for entry in self._entries]
            for entry in entries:
                if (client := _value(entry, name)) is not None:
                    entry.process = clients.of_name(client, entry.number)
                elif "process" in entry.missing:
                    entry.process = clients.of_lone_call(entry.process)
            assign_process_ids(entries)
            return entries

        is_likely = _resembles(name, "process") or any(
            "process" not in entry.missing for entry in self._entries
        )
        yield _role(name, "the client", "process", rewrite, is_likely=is_likely)

    def _argument(self, name: str) -> Iterator[PossibleRole]:
        holders = self._holders[name]
        if "value" not in _lacked_by_all(holders) or name.startswith("Output."):
            return
        kinds = {(entry.type, entry.f) for entry in holders}
        is_likely = _resembles(name, "value") or not kinds.isdisjoint(self._kinds_with_values)

        def with_value(entry: HistoryEntry, value: Data) -> HistoryEntry:
            # In a record of a whole operation, the field is the argument or the answer, not both.
            is_answer_to_update = entry.type != "invoke" and entry.f in UPDATES
            return (
                entry
                if entry.is_return_value and is_answer_to_update
                else replace(entry, value=value)
            )

        rewrite = partial(self._rewritten, name, with_value)
        yield _role(name, "the value", "value", rewrite, is_likely=is_likely)

    @cached_property
    def _kinds_with_values(self) -> set[tuple[str, str]]:
        return {(entry.type, entry.f) for entry in self._entries if entry.value is not None}

    def _outcome(self, name: str) -> Iterator[PossibleRole]:
        """Try each value that may mark the calls which were not ok, if no outcome is stated."""
        answered = [entry for entry in self._holders[name] if entry.type == "ok"]
        if name.startswith("Input.") or not answered or "type" not in _lacked_by_all(answered):
            return
        marks = _possible_marks([_value(entry, name) for entry in answered])
        if len(marks) == 1 and len(answered) == self._answer_count:
            return  # What all calls have marks none of them.

        def marked(mark: Collection[Data], entry: HistoryEntry, value: Data) -> HistoryEntry:
            return (
                as_unknown_outcome(entry)
                if entry.type == "ok" and to_scalar(value) in mark
                else entry
            )

        for mark in marks:
            rewrite = partial(self._rewritten, name, partial(marked, mark))
            yield _role(name, "a sign of how the call ended", "status", rewrite, is_likely=False)

    def _rewritten(
        self, name: str, change: Callable[[HistoryEntry, Data], HistoryEntry]
    ) -> list[HistoryEntry]:
        """Return the entries; those that have the field ``name`` are changed by its value."""
        return [
            entry if (value := _value(entry, name)) is None else change(entry, value)
            for entry in self._entries
        ]


def _possible_marks(values: Sequence[Data]) -> list[Collection[Data]]:
    """Return the groups of a field's values, each of which may mean "not ok".

    That is each of a few flags or numbers, such as false or 503. Texts may all be errors.
    """
    kinds = set(map(type, values))
    if not kinds <= {bool, int} and kinds != {str}:
        return []
    distinct = list(dict.fromkeys(values))
    if kinds == {str} and not set(map(plain_name, distinct)) <= {"true", "false"}:
        return [set(distinct)]
    return [[value] for value in distinct] if len(distinct) <= _CODES_MAX else []


def _lacked_by_all(entries: Sequence[HistoryEntry]) -> frozenset[str]:
    return frozenset.intersection(*{entry.missing for entry in entries})


def _may_be_end(invocation: HistoryEntry, name: str) -> bool:
    start, time = parse_time(invocation.time), parse_time(_value(invocation, name))
    if start is None or time is None or "." in name:
        return False
    return time >= start or plain_name(name).startswith(("duration", "latency", "elapsed"))


def _role(
    name: str,
    meaning: str,
    role: str,
    rewrite: Callable[[], list[HistoryEntry]],
    *,
    is_likely: bool,
) -> PossibleRole:
    question = (
        f"whether the unknown field {name!r:.60} is {meaning}; if it is, say that in the field"
        f" {role!r}, and leave it out only if it says nothing about what the call did"
    )
    doubts = Doubts.INVALID | Doubts.VALID if is_likely else Doubts.INVALID
    return PossibleRole(question, doubts, rewrite)
