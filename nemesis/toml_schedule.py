"""Read and write schedules in TOML, the form for people ('hearsay docs faults' has one).

This module is pure: it does no input or output.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any, Final, get_args

import msgspec
from msgspec.structs import replace

from hearsay.base.durations import nanoseconds_in
from hearsay.base.errors import WrongField
from hearsay.base.names import SECOND, Nanos, NodeId
from hearsay.base.spelling import choose_from
from hearsay.histories.validation import Field, misfit_of
from hearsay.nemesis.catalogue import STOCK, Catalogue
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.kinds import (
    FAULT_KINDS,
    KINDS,
    SAMPLE_NODES,
    FaultSeries,
    Simultaneous,
    faults_of,
    forms_of,
    variants_of,
    why_unknown,
)
from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.schedule import (
    STEPS_MAX,
    TIME_MAX_NS,
    Schedule,
    Timed,
    heal_at,
    misfit_of_step,
)
from hearsay.nemesis.target import WORDS, parse_target
from hearsay.nemesis.toml_lines import MalformedToml, line_of, parse
from hearsay.nemesis.trigger import Trigger

_LONGEST: Final = f"{TIME_MAX_NS // SECOND // 3600} hours"
_TOP: Final = ("fault", "heal_at")
_TARGETS: Final = frozenset({"target", "source", "dest"})
_STEP: Final = ("kind", "at", "when", "lasts", "every", "times")


def read(text: str, nodes: Sequence[NodeId], catalogue: Catalogue = STOCK) -> Schedule:
    """Return the schedule in ``text`` for a cluster of ``nodes``.  Its faults may be in any order.

    Raises:
        MalformedSchedule: The message begins with the line, and names the field: "7: lasts: ...".
    """
    try:
        document = parse(text)
    except MalformedToml as error:
        if error.field:
            raise _wrong(text, error.field, error.problem) from error
        raise MalformedSchedule(str(error)) from error
    unknown = sorted(document.keys() - set(_TOP))
    if unknown:
        raise _wrong(text, (unknown[0],), f"unknown field; {choose_from(unknown[0], _TOP)}")
    tables = document.get("fault", [])
    if not (isinstance(tables, list) and all(isinstance(table, dict) for table in tables)):
        raise _wrong(text, ("fault",), "begin each fault with a line [[fault]]")
    steps: list[Timed] = []
    for number, table in enumerate(tables):
        steps += _Table(table, text, number, catalogue).steps(nodes, STEPS_MAX - len(steps))
    steps.sort(key=lambda step: step.at_ns)
    ended = max((step.end_ns for step in steps), default=0)
    healed = ended
    if "heal_at" in document:
        healed = _duration(document["heal_at"], text, ("heal_at",))
        if healed < ended:
            raise _wrong(
                text,
                ("heal_at",),
                f"must not be before {ended / 1e9:g} s, when the last fault ends",
            )
        steps = [_limited(step, healed) for step in steps]
    return Schedule(steps=(*steps, heal_at(healed)))


def write(schedule: Schedule) -> str:
    """Return the text of a schedule, which ``read`` accepts."""
    *steps, healing = schedule.steps
    lines = [f"heal_at = {_format_time(healing.at_ns)}"]
    for step in steps:
        fields = {"at_ns": step.at_ns, "lasts_ns": step.duration_ns, **_fields(step.fault)}
        if isinstance(step.fault, Custom):
            fields["kind"] = fields.pop("name")
        if step.when is not None:
            fields["when"] = _fields(step.when)
        lines += ["", f"[[fault]]  # {' '.join(step.describe().split())}", *_assignments(fields)]
    return "\n".join(lines) + "\n"


def _fields(value: msgspec.Struct) -> dict[str, Any]:
    """Return the tag of a struct and those of its fields that differ from their defaults."""
    plain = {f.name for f in msgspec.structs.fields(value) if getattr(value, f.name) == f.default}
    return {name: it for name, it in msgspec.to_builtins(value).items() if name not in plain}


def _assignments(stored: Mapping[str, Any]) -> Iterator[str]:
    """Yield "name = value" for each field; this undoes ``_Table._stored``."""
    for name, value in stored.items():
        if name.endswith("_ns"):
            yield f"{name.removesuffix('_ns')} = {_format_time(value)}"
        elif name in _TARGETS:
            role = value.get("name")
            named = value.get("nodes") or (f"role:{role}" if role in WORDS else role)
            yield f"{name} = {json.dumps(named or value['role'], ensure_ascii=False)}"
        elif isinstance(value, dict):
            yield f"{name} = {{{', '.join(_assignments(value))}}}"
        elif value is not None:
            yield f"{name} = {json.dumps(value, ensure_ascii=False)}"


def _format_time(time_ns: int) -> str:
    if time_ns % (SECOND // 1_000):
        return f'"{time_ns} ns"'
    return f'"{time_ns / SECOND:.3f}'.rstrip("0").rstrip(".") + ' s"'


def _limited(step: Timed, healed_ns: int) -> Timed:
    """Let a trigger without a limit give up in time for its fault to end by ``healed_ns``."""
    if step.when is None or step.when.within_ns is not None or step.end_ns == healed_ns:
        return step
    return replace(step, when=replace(step.when, within_ns=healed_ns - step.end_ns))


class _Table:
    """One ``[[fault]]`` table, with its position in the TOML text for error messages."""

    def __init__(
        self, table: Mapping[str, Any], text: str, number: int, catalogue: Catalogue
    ) -> None:
        self._catalogue = catalogue
        self._table = table
        self._text = text
        self._place: Field = ("fault", number)

    def steps(self, nodes: Sequence[NodeId], steps_max: int) -> Iterator[Timed]:
        when = self._nested("when", "event", Trigger) if "when" in self._table else None
        at, lasts = self._time("at", None if when is None else 0), self._time("lasts", 0)
        every = self._time("every", 0)
        times = self._table.get("times", 1)
        if not isinstance(times, int) or isinstance(times, bool) or times < 1:
            raise self._wrong("times", f"{times!r} is not a positive whole number")
        if times > 1 and every <= 0 and when is None:
            raise self._wrong("times", "needs the field 'every', the time between repetitions")
        if times > steps_max:
            raise self._wrong(
                "times", f"{times} is too many; a schedule may have at most {STEPS_MAX:,} faults"
            )
        step = Timed(at_ns=Nanos(at), duration_ns=Nanos(lasts), fault=self._fault(), when=when)
        if step.end_ns + (times - 1) * every > TIME_MAX_NS:
            raise self._wrong(
                "times", f"{times}: the last repetition ends after the limit of {_LONGEST}"
            )
        if found := misfit_of_step(step, nodes) or self._catalogue.refusal_of_step(step):
            raise self._wrong(*found)
        for number in range(times):
            yield replace(step, at_ns=Nanos(at + number * every))

    def _time(self, field: str, default: int | None) -> int:
        if field not in self._table and default is not None:
            return default
        if field not in self._table:
            raise self._wrong(field, "is missing; set it to the time at which the fault begins")
        value = _duration(self._table[field], self._text, (*self._place, field))
        if value < 0:
            raise self._wrong(field, f"{self._table[field]!r} is negative")
        return value

    def _fault(self) -> Any:
        if "kind" not in self._table:
            raise self._wrong("kind", "is missing")
        name = str(self._table["kind"]).replace("_", "-")
        if name == kind_of(HealAll()):
            problem = "heal-all is added to every schedule automatically; set its time with heal_at"
            raise self._wrong("kind", problem)
        if name not in self._catalogue.kinds:
            raise self._wrong("kind", why_unknown(name, self._catalogue.kinds))
        if name in (classes := _by_tag(Fault)):
            return self._convert(self._table, classes[name], "", _STEP)
        usual = self._first_fault(name)
        return self._convert(self._table, type(usual), "", _STEP, msgspec.to_builtins(usual))

    def _first_fault(self, name: str) -> Fault:
        """Return the fault whose fields are the defaults of a name without a class of its own."""
        if name in KINDS:
            variants = ", ".join(variants_of(name))
            raise self._wrong("kind", f"{name} has several variants; choose one of {variants}")
        first = forms_of(name, SAMPLE_NODES, self._catalogue.kinds)[0]
        if name in FAULT_KINDS and isinstance(first, FaultSeries):
            single = kind_of(first.faults[0])
            raise self._wrong("kind", f"{name} is a series; repeat {single} with every and times")
        if isinstance(first, Simultaneous):
            kinds = " and ".join(map(kind_of, first.faults))
            raise self._wrong("kind", f"{name} is several faults; schedule {kinds} at one time")
        return faults_of([first])[0]

    def _nested(self, field: str, tag: str, union: object) -> Any:
        """Return the member of ``union`` that the table in ``field`` names in its field ``tag``."""
        given = self._table[field]
        classes = _by_tag(union)
        if not isinstance(given, dict):
            raise self._wrong(field, f'{given!r} is not a table; write it like {{{tag} = "..."}}')
        if (name := str(given.get(tag, ""))) not in classes:
            problem = f"{name!r} is unknown" if name else "is missing"
            raise self._wrong(f"{field}.{tag}", f"{problem}; {choose_from(name, classes)}")
        return self._convert(given, classes[name], f"{field}.", (tag,))

    def _convert(
        self,
        given: Mapping[str, Any],
        kind: type[msgspec.Struct],
        prefix: str,
        others: Sequence[str],
        defaults: Mapping[str, Any] | None = None,
    ) -> Any:
        """Make a ``kind`` of the fields in ``given``, which may also have the fields ``others``."""
        known = {name.removesuffix("_ns"): name for name in kind.__struct_fields__}
        stored = dict(defaults or {})
        for name, value in given.items():
            if name in known:
                stored[known[name]] = self._stored(prefix + name, known[name], value)
            elif name not in others:
                advice = choose_from(name, sorted({*known, *others}))
                raise self._wrong(prefix + name, f"unknown field; {advice}")
        try:
            return msgspec.convert(stored, kind)
        except msgspec.ValidationError as error:
            where, problem = misfit_of(error, kind)
            if not where and isinstance(cause := error.__cause__, WrongField):
                where = (cause.field,)
                problem = cause.problem
            raise self._wrong(prefix + str(where[0]).removesuffix("_ns"), problem) from error

    def _stored(self, field: str, stored_name: str, value: Any) -> Any:
        """Return ``value`` as ``schedule.json`` has it: nanoseconds, and tagged targets."""
        if field == "how":
            return msgspec.to_builtins(self._nested("how", "condition", Condition))
        if field in _TARGETS and isinstance(value, str):
            return msgspec.to_builtins(parse_target(value))
        if field in _TARGETS:
            return {"role": "named", "nodes": value}
        if not stored_name.endswith("_ns"):
            return value
        if not (isinstance(value, str) or field.startswith("when.")):  # 30 s, or 30 ms?
            raise self._wrong(field, f'{value!r} is not a time; write it like "500 ms"')
        return _duration(value, self._text, (*self._place, *field.split(".")))

    def _wrong(self, field: str, problem: str) -> MalformedSchedule:
        return _wrong(self._text, (*self._place, *field.split(".")), problem)


def _by_tag(union: object) -> dict[str, type[msgspec.Struct]]:
    return {member.__struct_config__.tag: member for member in get_args(union)}


def _duration(value: object, text: str, field: Field) -> int:
    if isinstance(value, int | float) and not isinstance(value, bool):
        time: float | Fraction | None = value * float(SECOND)
    else:
        time = nanoseconds_in(str(value))
    if time is None:
        problem = f'{value!r} is not a time; write it like "500 ms", or 3.5 for seconds'
        raise _wrong(text, field, problem)
    if not -TIME_MAX_NS <= time <= TIME_MAX_NS:
        raise _wrong(text, field, f"{value!r} is longer than {_LONGEST}")
    return round(time)


def _wrong(text: str, field: Field, problem: str) -> MalformedSchedule:
    """Return an error that reads "LINE: KEY: PROBLEM"; KEY is the last part of ``field``."""
    name = f"{field[-1]}: " if field[-1] else ""
    return MalformedSchedule(f"{line_of(text, field)}: {name}{problem}")
