"""Read users' calls from entries that other tools, or people, wrote.

    {:f :rename, :value ["a" "b"]}       {:f :rename, :value {:old "a", :new "b"}}
    {:f :create, :value "a"}             {"f": "rename", "old": "a", "new": "b"}

The answer is the field ``result`` of the completion, or else its value.  But Jepsen's completions
repeat the arguments if there is nothing to say, so a function whose completions all do that has no
answers.  As with ``jepsen.independent``, ``[key nil]`` may be completed by ``[key answer]``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import MISSING, Field, dataclass, field, replace
from typing import Any, Final

from hearsay.histories.calls.call import Call, Ok, StoredCall, function_name
from hearsay.histories.calls.user_calls import (
    build_call,
    call_classes_visible_to,
    declared_fields,
    user_call_classes,
)
from hearsay.histories.calls.values import strict_equal
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.formats.codec import (
    Codec,
    CodecError,
    Decoded,
    DecodedOp,
    Vocabulary,
    unknown_field,
    with_nil_reads,
)
from hearsay.histories.formats.codecs.base import outcome_without_answer, unused_argument
from hearsay.histories.formats.codecs.detect import STOCK_VOCABULARY, detect_codec
from hearsay.histories.formats.entry import EdnSet, HistoryEntry, calls_of, freeze_data

_RESULT: Final = "result"
_ENTRY_FIELDS: Final = frozenset({"process", "type", "f", "value", "time", "index", "error"})
"""The fields that belong to an entry itself, and never to its call."""


@dataclass(frozen=True, slots=True)
class UserCallCodec:
    """The codec for a user's model or checker: entries become instances of the user's classes.

    An entry that names none of them is read as a stock call.  ``list-names``, ``list_names`` and
    ``ListNames`` are the same name.

    Attributes:
        classes: The classes that the user's code names, stock calls too; see ``of``.
        is_for_display: True if an entry that fits nothing is read as a ``StoredCall``.

    The private attributes are set by ``adapt_to``:
        _class_by_function: The class for each of the file's functions; ``None`` for ``StoredCall``.
        _stock: The codec for all other functions.
        _functions_with_answers: The functions whose completions have an answer as their value.
        _fields: The unusual fields in the entries of the user's calls.
    """

    classes: tuple[type[Call], ...] = ()
    is_for_display: bool = False
    _class_by_function: Mapping[str, type[Call] | None] = field(default_factory=dict, compare=False)
    _stock: Codec | None = None
    _functions_with_answers: frozenset[str] = frozenset()
    _fields: frozenset[str] = frozenset()

    @classmethod
    def of(cls, *sources: object) -> UserCallCodec:
        """Return the codec for the calls that a model, a workload or checker functions know."""
        return cls(call_classes_visible_to(sources))

    @property
    def vocabulary(self) -> Vocabulary:
        return replace(STOCK_VOCABULARY, has_user_calls=True, fields=self._fields)

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Codec:
        user_classes = [kind for kind in self.classes if kind in set(user_call_classes())]
        by_name = _by_name(user_classes)
        others = [entry for entry in entries if _normalize(entry.f) not in by_name]
        wanted = {function_name(kind) for kind in self.classes if kind not in user_classes}
        stock = detect_codec(others, wanted)
        if stock is not None and len(others) == len(entries):
            return stock  # The file has only stock calls.

        if stock is None and not self.is_for_display:
            # The remaining entries are no stock calls either, so try all classes that users have.
            by_name = _by_name([*user_classes, *user_call_classes()])
        kinds: dict[str, type[Call] | None] = {}
        for f in {entry.f for entry in entries}:
            if _normalize(f) in by_name:
                kinds[f] = by_name[_normalize(f)]
            elif stock is None and self.is_for_display:
                kinds[f] = None

        user_entries = (entry for entry in entries if entry.f in kinds)
        fields = {name for entry in user_entries for name in entry.unknown_fields}
        adapted = replace(self, _class_by_function=kinds, _stock=stock, _fields=frozenset(fields))
        answering = adapted._find_answering_functions(entries)  # noqa: SLF001  It is a copy of self.
        return replace(adapted, _functions_with_answers=frozenset(answering))

    def with_nil_reads(self) -> Codec:
        if self._stock is None:
            return self
        return replace(self, _stock=with_nil_reads(self._stock))

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        used_fields: set[str] = set()
        if invocation.f in self._class_by_function:
            try:
                fields, is_value_used = self._arguments(invocation)
                call = self._call(invocation.f, fields)
                if completion is None or completion.type != "ok":
                    yield DecodedOp(call, outcome_without_answer(completion))
                else:
                    yield DecodedOp(call, Ok(*self._answers(invocation, completion)))
            except UnsupportedValue as error:
                raise CodecError(str(error), invocation) from error
            used_fields = {_RESULT, *fields}
            if not is_value_used and (completion is None or completion.value != invocation.value):
                yield from unused_argument(invocation.value, invocation)
        elif self._stock is not None:
            yield from self._stock.read(invocation, completion)
        else:
            known = ", ".join(sorted(map(function_name, self.classes))) or "none"
            problem = f"{invocation.f!r} is not a call of this test; its code names {known}"
            raise CodecError(problem, invocation, "f")

        present = set(invocation.unknown_fields)
        if completion is not None:
            present.update(completion.unknown_fields)
        yield from map(unknown_field, sorted((present & self._fields) - used_fields))

    def _find_answering_functions(self, entries: Sequence[HistoryEntry]) -> Iterator[str]:
        """Yield the function of each completion whose value says more than its invocation."""
        for invocation, completion in calls_of(entries):
            if completion is None or invocation.f not in self._class_by_function:
                continue
            try:
                repeats_arguments = self._repeats_arguments(invocation, completion)
            except UnsupportedValue as error:
                raise CodecError(str(error), completion) from error
            has_value = completion.value is not None and _RESULT not in (completion.record or ())
            if completion.type == "ok" and has_value and not repeats_arguments:
                yield invocation.f

    def _repeats_arguments(self, invocation: HistoryEntry, completion: HistoryEntry) -> bool:
        if not strict_equal(freeze_data(completion.value), freeze_data(invocation.value)):
            return False
        _, is_value_used = self._arguments(invocation)
        return is_value_used

    def _answers(self, invocation: HistoryEntry, completion: HistoryEntry) -> tuple[Any, ...]:
        if _RESULT in (completion.record or ()):
            return (freeze_data(completion.record[_RESULT]),)
        match invocation.value, completion.value:
            case _ if invocation.f not in self._functions_with_answers:
                return ()
            case [key, None], [echoed_key, answer] if key == echoed_key:
                return (freeze_data(answer),)
            case _:
                return (freeze_data(completion.value),)

    def _arguments(self, invocation: HistoryEntry) -> tuple[dict[str, Any], bool]:
        """Return the fields of a call, and whether the value of its entry gave some of them."""
        kind = self._class_by_function[invocation.f]
        fields: dict[str, Any] = {} if invocation.key is None else {"key": invocation.key}
        if kind is None:
            return _undeclared_arguments(invocation, fields)

        # Fields of the entry come first: {"f": "rename", "old": "a", "new": "b"}.
        record = invocation.record or {}
        declared = declared_fields(kind)
        given = record.keys() - _ENTRY_FIELDS
        fields |= {spec.name: record[spec.name] for spec in declared if spec.name in given}

        # The value gives the rest, by name or by position.
        value: Any = invocation.value
        missing = [spec for spec in declared if spec.name not in fields]
        if not missing or (value is None and all(map(_has_default, missing))):
            return fields, False
        if isinstance(value, dict) and value and value.keys() <= {spec.name for spec in missing}:
            return fields | value, True
        positional = [spec for spec in missing if not spec.kw_only]
        return fields | _bind_positional(value, positional or missing), True

    def _call(self, f: str, fields: Mapping[str, Any]) -> Call:
        kind = self._class_by_function[f]
        frozen = freeze_data(fields)
        return StoredCall(f, frozen) if kind is None else build_call(kind, frozen)


def _by_name(classes: Sequence[type[Call]]) -> dict[str, type[Call]]:
    """Index classes by their normalized names; the first class with a name wins."""
    return {_normalize(kind.__name__): kind for kind in reversed(classes)}


def _undeclared_arguments(
    invocation: HistoryEntry, fields: dict[str, Any]
) -> tuple[dict[str, Any], bool]:
    """Do what ``_arguments`` does for a call without a class, which takes whatever is there."""
    record = invocation.record or {}
    given = record.keys() - {_RESULT}
    fields = fields | {name: record[name] for name in invocation.unknown_fields if name in given}

    value: Any = invocation.value
    if value is None:
        return fields, False
    if isinstance(value, dict) and all(isinstance(name, str) for name in value):
        return fields | value, True
    return fields | {"value": value}, True


def _has_default(declared: Field[Any]) -> bool:
    return declared.default is not MISSING or declared.default_factory is not MISSING


def _bind_positional(value: Any, fields: Sequence[Field[Any]]) -> dict[str, Any]:
    """Return what the value of an invocation gives to ``fields``, in their order."""
    names = [spec.name for spec in fields]
    # A list is spread over the fields, unless there is only one, which may itself hold a list.
    spreads = len(names) > 1 or fields[0].type in (str, int, "str", "int")
    match value:
        case EdnSet():
            return {names[0]: value}
        case [key, None] if names == ["key"]:
            return {"key": key}
        case [key, [*rest]] if names[0] == "key" and len(names) > 2:
            return {"key": key, **_bind_positional(rest, fields[1:])}
        case [*parts] if spreads:
            if len(parts) > len(names):
                raise UnsupportedValue(f"has {len(parts)} values for the fields {', '.join(names)}")
            return dict(zip(names, parts, strict=False))
        case None if spreads:
            raise UnsupportedValue(f"gives no value for {', '.join(names)}")
        case _:
            return {names[0]: value}


def _normalize(name: str) -> str:
    return name.replace("-", "").replace("_", "").lower()
