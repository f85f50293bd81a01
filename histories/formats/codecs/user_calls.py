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

from hearsay.histories.call import Call, Ok, StoredCall, function_name
from hearsay.histories.errors import NotAValue
from hearsay.histories.formats.codec import (
    Codec,
    Exchange,
    Reading,
    Unreadable,
    Vocabulary,
    unknown_field,
)
from hearsay.histories.formats.codecs.any import STOCK, first_fitting
from hearsay.histories.formats.codecs.base import outcome_without_answer, unused_argument
from hearsay.histories.formats.entry import HistoryEntry, Members, freeze_data
from hearsay.histories.user_calls import all_classes, build_call, classes_seen_by, declared_fields
from hearsay.histories.values import same

_RESULT: Final = "result"
_OF_ENTRIES: Final = frozenset({"process", "type", "f", "value", "time", "index", "error"})
"""The fields that belong to an entry itself, and never to its call."""


@dataclass(frozen=True, slots=True)
class UserCalls:
    """The codec for a user's model or checker: entries become instances of the user's classes.

    An entry that names none of them is read as a stock call.  ``list-names``, ``list_names`` and
    ``ListNames`` are the same name.

    Attributes:
        classes: The classes that the user's code names, stock calls too; see ``of``.
        is_for_display: True if an entry that fits nothing is read as a ``StoredCall``.
    """

    classes: tuple[type[Call], ...] = ()
    is_for_display: bool = False
    _kinds: Mapping[str, type[Call] | None] = field(default_factory=dict, compare=False)
    _stock: Codec | None = None
    _answering: frozenset[str] = frozenset()
    _fields: frozenset[str] = frozenset()

    @classmethod
    def of(cls, *users: object) -> UserCalls:
        """Return the codec for the calls that a model, a workload or checker functions know."""
        return cls(classes_seen_by(users))

    @property
    def vocabulary(self) -> Vocabulary:
        return replace(STOCK, has_user_calls=True, fields=self._fields)

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Codec:
        own = [kind for kind in self.classes if kind in set(all_classes())]
        by_name = {_plain(kind.__name__): kind for kind in reversed(own)}
        others = [entry for entry in entries if _plain(entry.f) not in by_name]
        wanted = {function_name(kind) for kind in self.classes if kind not in own}
        stock = first_fitting(others, wanted, nil_is_absent=nil_is_absent)
        if stock is not None and len(others) == len(entries):
            return stock
        if stock is None and not self.is_for_display:
            by_name = {_plain(k.__name__): k for k in reversed([*own, *all_classes()])}
        kinds = {
            f: by_name.get(_plain(f))
            for f in {entry.f for entry in entries}
            if _plain(f) in by_name or (stock is None and self.is_for_display)
        }
        fields = {name for entry in entries if entry.f in kinds for name in entry.unused}
        suited = replace(self, _kinds=kinds, _stock=stock, _fields=frozenset(fields))
        return replace(suited, _answering=frozenset(suited._with_answers(entries)))  # noqa: SLF001

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        used = {_RESULT}
        if asked.f in self._kinds:
            try:
                fields, is_value_used = self._arguments(asked)
                call = self._call(asked.f, fields)
                if answered is None or answered.type != "ok":
                    yield Exchange(call, outcome_without_answer(answered))
                else:
                    yield Exchange(call, Ok(*self._answers(asked, answered)))
            except NotAValue as error:
                raise Unreadable(str(error), asked) from error
            used.update(fields)
            if not is_value_used and (answered is None or answered.value != asked.value):
                yield from unused_argument(asked.value, asked)
        elif self._stock is not None:
            yield from self._stock.read(asked, answered)
            used.clear()
        else:
            known = ", ".join(sorted(map(function_name, self.classes))) or "none"
            problem = f"{asked.f!r} is not a call of this test; its code names {known}"
            raise Unreadable(problem, asked, "f")
        unused = {*asked.unused, *(answered.unused if answered else ())} & self._fields
        yield from map(unknown_field, sorted(unused - used))

    def _with_answers(self, entries: Sequence[HistoryEntry]) -> Iterator[str]:
        """Yield the function of each completion whose value says more than its invocation."""
        calling: dict[int, HistoryEntry] = {}
        for entry in entries:
            if entry.type == "invoke":
                calling[entry.process] = entry
            elif (asked := calling.pop(entry.process, entry)).f in self._kinds:
                try:
                    is_news = not same(freeze_data(entry.value), freeze_data(asked.value))
                    is_news = is_news or not self._arguments(asked)[1]
                except NotAValue as error:
                    raise Unreadable(str(error), entry) from error
                has_value = entry.value is not None and _RESULT not in (entry.record or ())
                if entry.type == "ok" and is_news and has_value:
                    yield asked.f

    def _answers(self, asked: HistoryEntry, answered: HistoryEntry) -> tuple[Any, ...]:
        if _RESULT in (answered.record or ()):
            return (freeze_data(answered.record[_RESULT]),)
        match asked.value, answered.value:
            case _ if asked.f not in self._answering:
                return ()
            case [key, None], [again, answer] if key == again:
                return (freeze_data(answer),)
            case _:
                return (freeze_data(answered.value),)

    def _arguments(self, asked: HistoryEntry) -> tuple[dict[str, Any], bool]:
        """Return the fields of a call, and whether the value of its entry gave some of them."""
        kind = self._kinds[asked.f]
        value: Any = asked.value
        record = asked.record or {}
        fields: dict[str, Any] = {} if asked.key is None else {"key": asked.key}
        if kind is None:
            fields |= {
                name: record[name] for name in asked.unused if name in record.keys() - {_RESULT}
            }
            if value is None:
                return fields, False
            is_named = isinstance(value, dict) and all(isinstance(name, str) for name in value)
            return fields | (value if is_named else {"value": value}), True
        declared = {each.name: each for each in declared_fields(kind)}
        fields |= {name: record[name] for name in declared if name in record.keys() - _OF_ENTRIES}
        missing = [each for name, each in declared.items() if name not in fields]
        is_needed = any(each.default is each.default_factory is MISSING for each in missing)
        if not missing or (value is None and not is_needed):
            return fields, False
        if isinstance(value, dict) and value and value.keys() <= {each.name for each in missing}:
            return fields | value, True
        return fields | _spread(value, [f for f in missing if not f.kw_only] or missing), True

    def _call(self, f: str, fields: Mapping[str, Any]) -> Call:
        kind = self._kinds[f]
        frozen = freeze_data(fields)
        return StoredCall(f, frozen) if kind is None else build_call(kind, frozen)


def _spread(value: Any, fields: Sequence[Field[Any]]) -> dict[str, Any]:
    """Return what the value of an invocation gives to ``fields``, in their order."""
    names = [each.name for each in fields]
    is_single = fields[0].type in (str, int, "str", "int")
    match value:
        case Members():
            return {names[0]: value}
        case [key, None] if names == ["key"]:
            return {"key": key}
        case [key, [*rest]] if names[0] == "key" and len(names) > 2:
            return {"key": key, **_spread(rest, fields[1:])}
        case [*parts] if len(names) > 1 or is_single:
            if len(parts) > len(names):
                raise NotAValue(f"has {len(parts)} values for the fields {', '.join(names)}")
            return dict(zip(names, parts, strict=False))
        case None if len(names) > 1 or is_single:
            raise NotAValue(f"gives no value for {', '.join(names)}")
        case _:
            return {names[0]: value}


def _plain(name: str) -> str:
    return name.replace("-", "").replace("_", "").lower()
