"""Read and write schedules in TOML, the format for people ('hearsay docs faults' has one).

This module is pure: it does no input or output.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Any, Final, get_args

import msgspec
from msgspec.structs import replace

from hearsay.base.durations import parse_nanos
from hearsay.base.errors import BadField
from hearsay.base.names import FieldPath, NodeId
from hearsay.base.printable import printable_json
from hearsay.base.spelling import suggest_choices
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import VERSION_FIELD, UnknownVersion
from hearsay.base.toml_lines import MalformedToml, line_of, parse
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.journal.validation import parse_validation_error
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.target import TARGETS_BY_NAME, parse_target
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    KINDS,
    SAMPLE_NODES,
    FaultSeries,
    Simultaneous,
    faults_of,
    templates_of,
    unknown_kind_message,
    variants_of,
)
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.links.conditions import Condition
from hearsay.nemesis.schedules.schedule import (
    STEPS_MAX,
    TIME_MAX_NS,
    Schedule,
    TimedFault,
    heal_at,
    step_mismatch,
)
from hearsay.nemesis.schedules.trigger import Trigger

_TIME_MAX_TEXT: Final = f"{TIME_MAX_NS // SECOND // 3600} hours"
_TOP_LEVEL_KEYS: Final = ("fault", "heal_at")
_TARGET_KEYS: Final = frozenset({"target", "source", "dest"})
_STEP_KEYS: Final = ("kind", "at", "when", "lasts", "every", "times", "burst")


def read(
    text: str, nodes: Sequence[NodeId], catalogue: Catalogue = SIMULATOR_CATALOGUE
) -> Schedule:
    """Return the schedule in ``text`` for a cluster of ``nodes``.  Its faults may be in any order.

    Raises:
        MalformedSchedule: The message begins with the line, and names the field: "7: lasts: ...".
    """
    document = _parse_document(text)
    tables = document.get("fault", [])
    if not (isinstance(tables, list) and all(isinstance(table, dict) for table in tables)):
        raise _error(text, ("fault",), "begin each fault with a line [[fault]]")

    steps: list[TimedFault] = []
    for number, table in enumerate(tables):
        steps += _FaultTable(table, text, number, catalogue).steps(nodes, STEPS_MAX - len(steps))
    steps.sort(key=lambda step: step.at_ns)

    ended_ns = max((step.end_ns for step in steps), default=0)
    healed_ns = ended_ns
    if "heal_at" in document:
        healed_ns = _parse_duration_ns(document["heal_at"], text, ("heal_at",))
        if healed_ns < ended_ns:
            raise _error(
                text,
                ("heal_at",),
                f"must not be before {ended_ns / 1e9:g} s, when the last fault ends",
            )
        steps = [_limit_trigger(step, healed_ns) for step in steps]
    return Schedule(steps=(*steps, heal_at(healed_ns)))


def write(schedule: Schedule) -> str:
    """Return the text of a schedule, which ``read`` accepts."""
    *steps, healing = schedule.steps
    lines = [
        f"{VERSION_FIELD} = {formats.TOML_SCHEDULE.version}",
        f"heal_at = {_format_time(healing.at_ns)}",
    ]
    for step in steps:
        fields = {"at_ns": step.at_ns, "lasts_ns": step.duration_ns, **_fields(step.fault)}
        if isinstance(step.fault, Custom):
            fields["kind"] = fields.pop("name")
        if step.when is not None:
            fields["when"] = _fields(step.when)
        if step.burst:
            fields["burst"] = True
        lines += ["", f"[[fault]]  # {' '.join(step.describe().split())}", *_assignments(fields)]
    return "\n".join(lines) + "\n"


def _parse_document(text: str) -> Mapping[str, Any]:
    try:
        written = parse(text)
    except MalformedToml as error:
        if error.field:
            raise _error(text, error.field, error.problem) from error
        raise MalformedSchedule(str(error)) from error

    try:
        version = formats.TOML_SCHEDULE.known_version(written.get(VERSION_FIELD))
    except UnknownVersion as error:
        raise _error(text, (VERSION_FIELD,), str(error)) from error
    document: Mapping[str, Any] = formats.TOML_SCHEDULE.migrate(written, version)

    unknown = sorted(document.keys() - {*_TOP_LEVEL_KEYS, VERSION_FIELD})
    if unknown:
        advice = suggest_choices(unknown[0], _TOP_LEVEL_KEYS)
        raise _error(text, (unknown[0],), f"unknown field; {advice}")
    return document


def _fields(struct: msgspec.Struct) -> dict[str, Any]:
    """Return the tag of a struct and those of its fields that differ from their defaults."""
    stored: dict[str, Any] = msgspec.to_builtins(struct)
    for field in msgspec.structs.fields(struct):
        if getattr(struct, field.name) == field.default:
            stored.pop(field.name, None)
    return stored


def _assignments(stored: Mapping[str, Any]) -> Iterator[str]:
    """Yield "name = value" for each field; this undoes ``_FaultTable._to_json_value``."""
    for name, value in stored.items():
        if name.endswith("_ns"):
            yield f"{name.removesuffix('_ns')} = {_format_time(value)}"
        elif name in _TARGET_KEYS:
            yield f"{name} = {printable_json(_target_name(value))}"
        elif isinstance(value, dict):
            yield f"{name} = {{{', '.join(_assignments(value))}}}"
        elif value is not None:
            yield f"{name} = {printable_json(value)}"


def _target_name(target: Mapping[str, Any]) -> Any:
    """Return what users write for a stored target: a list of nodes, a stock target, or a role."""
    if target.get("nodes"):
        return target["nodes"]
    if "name" not in target:
        return target["role"]  # This is the tag of a stock target, such as "leader".

    # A system may have a role "leader" of its own, which needs a prefix to tell it apart.
    system_role = target["name"]
    return f"role:{system_role}" if system_role in TARGETS_BY_NAME else system_role


def _format_time(time_ns: int) -> str:
    if time_ns % (SECOND // 1_000):
        return f'"{time_ns} ns"'
    seconds = f"{time_ns / SECOND:.3f}".rstrip("0").rstrip(".")
    return f'"{seconds} s"'


def _limit_trigger(step: TimedFault, healed_ns: int) -> TimedFault:
    """Let a trigger without a limit give up in time for its fault to end by ``healed_ns``."""
    # A step that ends exactly at ``healed_ns`` would get a limit of 0, which is not allowed.
    if step.when is None or step.when.within_ns is not None or step.end_ns == healed_ns:
        return step
    return replace(step, when=replace(step.when, within_ns=healed_ns - step.end_ns))


class _FaultTable:
    """One ``[[fault]]`` table, with its position in the TOML text for error messages."""

    def __init__(
        self, table: Mapping[str, Any], text: str, number: int, catalogue: Catalogue
    ) -> None:
        self._catalogue = catalogue
        self._table = table
        self._text = text
        self._path: FieldPath = ("fault", number)

    def steps(self, nodes: Sequence[NodeId], steps_max: int) -> Iterator[TimedFault]:
        """Yield one step for each repetition of the fault."""
        when = (
            self._parse_nested("when", tag="event", union=Trigger)
            if "when" in self._table
            else None
        )
        if when is None and "at" not in self._table:
            raise self._error("at", "is missing; set it to the time at which the fault begins")
        at_ns = self._time_ns("at")
        duration_ns = self._time_ns("lasts")
        period_ns = self._time_ns("every")
        times = self._times(steps_max, can_repeat=period_ns > 0 or when is not None)
        burst = self._table.get("burst", False)
        if not isinstance(burst, bool):
            raise self._error("burst", f"{burst!r} is neither true nor false")

        step = TimedFault(
            at_ns=Nanos(at_ns),
            duration_ns=Nanos(duration_ns),
            fault=self._fault(),
            when=when,
            burst=burst,
        )
        if step.end_ns + (times - 1) * period_ns > TIME_MAX_NS:
            raise self._error(
                "times", f"{times}: the last repetition ends after the limit of {_TIME_MAX_TEXT}"
            )
        mismatch = step_mismatch(step, nodes) or self._catalogue.step_error(step)
        if mismatch:
            raise self._error(*mismatch)

        for number in range(times):
            yield replace(step, at_ns=Nanos(at_ns + number * period_ns))

    def _times(self, steps_max: int, *, can_repeat: bool) -> int:
        times = self._table.get("times", 1)
        if not isinstance(times, int) or isinstance(times, bool) or times < 1:
            raise self._error("times", f"{times!r} is not a positive whole number")
        if times > 1 and not can_repeat:
            raise self._error("times", "needs the field 'every', the time between repetitions")
        if times > steps_max:
            raise self._error(
                "times", f"{times} is too many; a schedule may have at most {STEPS_MAX:,} faults"
            )
        return times

    def _time_ns(self, field: str) -> int:
        """Return the time in ``field``, or 0 if the table does not have it."""
        if field not in self._table:
            return 0
        value = _parse_duration_ns(self._table[field], self._text, (*self._path, field))
        if value < 0:
            raise self._error(field, f"{self._table[field]!r} is negative")
        return value

    def _fault(self) -> Any:
        if "kind" not in self._table:
            raise self._error("kind", "is missing")
        name = str(self._table["kind"]).replace("_", "-")
        if name == kind_of(HealAll()):
            problem = "heal-all is added to every schedule automatically; set its time with heal_at"
            raise self._error("kind", problem)
        if name not in self._catalogue.kinds:
            raise self._error("kind", unknown_kind_message(name, self._catalogue.kinds))

        classes = _by_tag(Fault)
        if name in classes:
            return self._convert(self._table, classes[name], other_keys=_STEP_KEYS)
        template = self._template_of_variant(name)
        defaults = msgspec.to_builtins(template)
        return self._convert(self._table, type(template), other_keys=_STEP_KEYS, defaults=defaults)

    def _template_of_variant(self, name: str) -> Fault:
        """Return the fault that a variant such as "kill:terminate", or a system's fault, means.

        Its fields are the defaults of the table.  A name that means several faults is refused.
        """
        if name in KINDS:
            variants = ", ".join(variants_of(name))
            raise self._error("kind", f"{name} has several variants; choose one of {variants}")
        first = templates_of(name, SAMPLE_NODES, self._catalogue.kinds)[0]
        if name in FAULT_KINDS and isinstance(first, FaultSeries):
            single = kind_of(first.faults[0])
            raise self._error("kind", f"{name} is a series; repeat {single} with every and times")
        if isinstance(first, Simultaneous):
            kinds = " and ".join(map(kind_of, first.faults))
            raise self._error("kind", f"{name} is several faults; schedule {kinds} at one time")
        return faults_of([first])[0]

    def _parse_nested(self, field: str, *, tag: str, union: object) -> Any:
        """Parse an inline table such as ``when = {event = "log"}``, whose ``tag`` is "event"."""
        given = self._table[field]
        classes = _by_tag(union)
        if not isinstance(given, dict):
            raise self._error(field, f'{given!r} is not a table; write it like {{{tag} = "..."}}')
        name = str(given.get(tag, ""))
        if name not in classes:
            problem = f"{name!r} is unknown" if name else "is missing"
            raise self._error(f"{field}.{tag}", f"{problem}; {suggest_choices(name, classes)}")
        return self._convert(given, classes[name], prefix=f"{field}.", other_keys=(tag,))

    def _convert(
        self,
        given: Mapping[str, Any],
        struct_type: type[msgspec.Struct],
        *,
        other_keys: Sequence[str],
        prefix: str = "",
        defaults: Mapping[str, Any] | None = None,
    ) -> Any:
        """Make a struct of ``given``, without its ``other_keys``; errors put ``prefix`` first."""
        known = {name.removesuffix("_ns"): name for name in struct_type.__struct_fields__}
        stored = dict(defaults or {})
        for name, value in given.items():
            if name in known:
                stored[known[name]] = self._to_json_value(prefix + name, known[name], value)
            elif name not in other_keys:
                advice = suggest_choices(name, sorted({*known, *other_keys}))
                raise self._error(prefix + name, f"unknown field; {advice}")

        try:
            return msgspec.convert(stored, struct_type)
        except msgspec.ValidationError as error:
            where, problem = parse_validation_error(error, struct_type)
            if not where and isinstance(cause := error.__cause__, BadField):
                where = (cause.field,)
                problem = cause.problem
            raise self._error(prefix + str(where[0]).removesuffix("_ns"), problem) from error

    def _to_json_value(self, field: str, stored_name: str, value: Any) -> Any:
        """Return ``value`` as ``schedule.json`` has it: nanoseconds, and tagged targets."""
        if field == "how":
            return msgspec.to_builtins(self._parse_nested("how", tag="condition", union=Condition))
        if field in _TARGET_KEYS and isinstance(value, str):
            return msgspec.to_builtins(parse_target(value))
        if field in _TARGET_KEYS:
            return {"role": "named", "nodes": value}
        if not stored_name.endswith("_ns"):
            return value
        # A fault's parameter needs its unit, because "latency = 30" could mean 30 s or 30 ms.
        may_omit_unit = field.startswith("when.")  # A trigger's times are seconds, like "at".
        if not (isinstance(value, str) or may_omit_unit):
            raise self._error(field, f'{value!r} is not a time; write it like "500 ms"')
        return _parse_duration_ns(value, self._text, (*self._path, *field.split(".")))

    def _error(self, field: str, problem: str) -> MalformedSchedule:
        return _error(self._text, (*self._path, *field.split(".")), problem)


def _by_tag(union: object) -> dict[str, type[msgspec.Struct]]:
    return {member.__struct_config__.tag: member for member in get_args(union)}


def _parse_duration_ns(value: object, text: str, field: FieldPath) -> int:
    if isinstance(value, int | float) and not isinstance(value, bool):
        time_ns: float | Fraction | None = value * float(SECOND)
    else:
        time_ns = parse_nanos(str(value))
    if time_ns is None:
        problem = f'{value!r} is not a time; write it like "500 ms", or 3.5 for seconds'
        raise _error(text, field, problem)
    if not -TIME_MAX_NS <= time_ns <= TIME_MAX_NS:
        raise _error(text, field, f"{value!r} is longer than {_TIME_MAX_TEXT}")
    return round(time_ns)


def _error(text: str, field: FieldPath, problem: str) -> MalformedSchedule:
    """Return an error that reads "LINE: KEY: PROBLEM"; KEY is the last part of ``field``."""
    name = f"{field[-1]}: " if field[-1] else ""
    return MalformedSchedule(f"{line_of(text, field)}: {name}{problem}")
