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
from typing import Any, Final, NamedTuple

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
from hearsay.histories.formats.codecs.base import outcome_without_answer, report_unused_argument
from hearsay.histories.formats.codecs.detect import STOCK_VOCABULARY, detect_codec
from hearsay.histories.formats.entry import (
    RESULT_FIELD,
    EdnSet,
    HistoryEntry,
    calls_of,
    freeze_data,
)
from hearsay.histories.formats.fields import FIELD_NAMES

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
        _class_by_function: The class for each function of the file that is no stock call.
        _stock: The codec for all other functions.
        _functions_with_answers: The functions whose completions have an answer as their value.
        _extra_fields: The unusual fields in the entries of the user's calls.
    """

    classes: tuple[type[Call], ...] = ()
    is_for_display: bool = False
    _class_by_function: Mapping[str, type[Call]] = field(default_factory=dict, compare=False)
    _stock: Codec | None = None
    _functions_with_answers: frozenset[str] = frozenset()
    _extra_fields: frozenset[str] = frozenset()

    @classmethod
    def of(cls, *sources: object) -> UserCallCodec:
        """Return the codec for the calls that a model, a workload or checker functions know."""
        return cls(call_classes_visible_to(sources))

    @property
    def vocabulary(self) -> Vocabulary:
        return replace(STOCK_VOCABULARY, has_user_calls=True, fields=self._extra_fields)

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Codec:
        user_classes = [kind for kind in self.classes if kind in set(user_call_classes())]
        by_name = _by_name(user_classes)
        unmatched = [entry for entry in entries if _normalize(entry.f) not in by_name]
        stock_functions = {function_name(kind) for kind in self.classes if kind not in user_classes}
        stock = detect_codec(unmatched, stock_functions)
        if stock is not None and len(unmatched) == len(entries):
            return stock  # The file has only stock calls.

        functions = {entry.f for entry in entries}
        if stock is not None:
            kinds = _classes_by_function(functions, user_classes)
        elif self.is_for_display:
            kinds = dict.fromkeys(functions, StoredCall)
            kinds |= _classes_by_function(functions, user_classes)
        else:
            # The unmatched entries are no stock calls either, so try all classes that users have.
            kinds = _classes_by_function(functions, [*user_classes, *user_call_classes()])

        user_entries = (entry for entry in entries if entry.f in kinds)
        fields = {name for entry in user_entries for name in entry.unknown_fields}
        adapted = replace(
            self, _class_by_function=kinds, _stock=stock, _extra_fields=frozenset(fields)
        )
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
            used_fields = {RESULT_FIELD, *fields}
            if not is_value_used and (completion is None or completion.value != invocation.value):
                yield from report_unused_argument(invocation.value, invocation)
        elif self._stock is not None:
            yield from self._stock.read(invocation, completion)
        else:
            known = ", ".join(sorted(map(function_name, self.classes))) or "none"
            problem = f"{invocation.f!r} is not a call of this test; its code names {known}"
            raise CodecError(problem, invocation, "f")

        # Our vocabulary claims the extra fields, so ``assemble`` does not report the unused ones.
        present = set(invocation.unknown_fields)
        if completion is not None:
            present.update(completion.unknown_fields)
        yield from map(unknown_field, sorted((present & self._extra_fields) - used_fields))

    def _find_answering_functions(self, entries: Sequence[HistoryEntry]) -> Iterator[str]:
        """Yield the function of each completion whose value says more than its invocation."""
        for invocation, completion in calls_of(entries):
            if completion is None or invocation.f not in self._class_by_function:
                continue
            try:
                repeats_arguments = self._repeats_arguments(invocation, completion)
            except UnsupportedValue as error:
                raise CodecError(str(error), completion) from error
            has_value = completion.value is not None and not _has_result_field(completion)
            if completion.type == "ok" and has_value and not repeats_arguments:
                yield invocation.f

    def _repeats_arguments(self, invocation: HistoryEntry, completion: HistoryEntry) -> bool:
        if not strict_equal(freeze_data(completion.value), freeze_data(invocation.value)):
            return False
        # The call may have a field ``v``, which is another name for the value.
        fields, uses_value = self._arguments(invocation)
        return uses_value or not fields.keys().isdisjoint(FIELD_NAMES["value"])

    def _answers(self, invocation: HistoryEntry, completion: HistoryEntry) -> tuple[Any, ...]:
        if _has_result_field(completion):
            return (freeze_data(completion.record[RESULT_FIELD]),)
        match invocation.value, completion.value:
            case _ if invocation.f not in self._functions_with_answers:
                return ()
            case [key, None], [echoed_key, answer] if key == echoed_key:
                return (freeze_data(answer),)
            case _:
                return (freeze_data(completion.value),)

    def _arguments(self, invocation: HistoryEntry) -> _Arguments:
        kind = self._class_by_function[invocation.f]
        fields: dict[str, Any] = {} if invocation.key is None else {"key": invocation.key}
        if kind is StoredCall:
            return _undeclared_arguments(invocation, fields)

        # Fields of the entry come first: {"f": "rename", "old": "a", "new": "b"}.
        record = invocation.record or {}
        declared = declared_fields(kind)
        given = record.keys() - _ENTRY_FIELDS
        if "k" in given and "k" in {spec.name for spec in declared}:
            fields = {}  # That is the call's own field, and no other name for the key.
        fields |= {spec.name: record[spec.name] for spec in declared if spec.name in given}

        # The value gives the rest, by name or by position.
        value: Any = invocation.value
        missing = [spec for spec in declared if spec.name not in fields]
        if not missing or (value is None and all(map(_has_default, missing))):
            return _Arguments(fields, uses_value=False)
        if isinstance(value, dict) and value and value.keys() <= {spec.name for spec in missing}:
            return _Arguments(fields | value, uses_value=True)
        positional = [spec for spec in missing if not spec.kw_only]
        return _Arguments(fields | _bind_positional(value, positional or missing), uses_value=True)

    def _call(self, f: str, fields: Mapping[str, Any]) -> Call:
        kind = self._class_by_function[f]
        frozen = freeze_data(fields)
        return StoredCall(f, frozen) if kind is StoredCall else build_call(kind, frozen)


class _Arguments(NamedTuple):
    """The fields of a call, and whether the ``value`` of its entry gave some of them."""

    fields: dict[str, Any]
    uses_value: bool


def _classes_by_function(
    functions: Iterable[str], classes: Sequence[type[Call]]
) -> dict[str, type[Call]]:
    """Return the class for each of those ``functions`` that are named like one of ``classes``."""
    by_name = _by_name(classes)
    return {f: by_name[_normalize(f)] for f in functions if _normalize(f) in by_name}


def _has_result_field(completion: HistoryEntry) -> bool:
    return RESULT_FIELD in (completion.record or ())


def _by_name(classes: Sequence[type[Call]]) -> dict[str, type[Call]]:
    """Index classes by their normalized names; the first class with a name wins."""
    return {_normalize(kind.__name__): kind for kind in reversed(classes)}


def _undeclared_arguments(invocation: HistoryEntry, fields: dict[str, Any]) -> _Arguments:
    """Do what ``_arguments`` does for a call without a class, which takes whatever is there."""
    record = invocation.record or {}
    given = record.keys() - {RESULT_FIELD}
    fields = fields | {name: record[name] for name in invocation.unknown_fields if name in given}

    value: Any = invocation.value
    if value is None:
        return _Arguments(fields, uses_value=False)
    if isinstance(value, dict) and all(isinstance(name, str) for name in value):
        return _Arguments(fields | value, uses_value=True)
    return _Arguments(fields | {"value": value}, uses_value=True)


def _has_default(declared: Field[Any]) -> bool:
    return declared.default is not MISSING or declared.default_factory is not MISSING


def _bind_positional(value: Any, fields: Sequence[Field[Any]]) -> dict[str, Any]:
    """Return what the value of an invocation gives to ``fields``, in their order."""
    names = [spec.name for spec in fields]
    # ["a" "b"] fills two fields. A single field gets the whole list, unless it is declared as str
    # or int: then ["a"] gives "a".
    is_scalar = fields[0].type in (str, int, "str", "int")  # Annotations may be strings.
    spreads = len(names) > 1 or is_scalar
    match value:
        case EdnSet():
            return {names[0]: value}
        case [key, None] if names == ["key"]:  # A read with an independent key: ["k" nil]
            return {"key": key}
        case [key, [*rest]] if names[0] == "key" and len(names) > 2:  # ["k" [1 2]]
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
