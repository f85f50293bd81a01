"""Turn what people type into the options of a run, and check their values."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from types import NoneType
from typing import Any, Final, NamedTuple, get_args

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.loading import is_import_path
from hearsay.base.spelling import not_one_of
from hearsay.checker.metrics.metrics import MSGS_PER_OP
from hearsay.options.ineffective import ineffective_options
from hearsay.options.limits import OPERATIONS_MAX, check_number, unknown_bug_message
from hearsay.options.machine_settings import machine_settings
from hearsay.options.options import OPTIONS, GivenOptions, RunOptions
from hearsay.options.system_table import check_nodes
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import (
    absolute_import_path,
    load_workload,
    parse_workload_options,
)
from hearsay.workloads.aliases import resolve_alias
from hearsay.workloads.base import Workload
from hearsay.workloads.limits import limits_of
from hearsay.workloads.options import Setting

READ_MODES: Final = ("linearizable", "local", "lease", "mixed")
_BY_SPELLING: Final = {name: option for option in OPTIONS.values() for name in option.spellings}


def parse_options(raw: Mapping[str, Any], objects: UserObjects = NO_OBJECTS) -> dict[str, Any]:
    """Convert user-supplied options to a dict of ``RunOptions`` field names and values.

    Args:
        raw: The values that the user gave, by the option's name in Python; ``None`` means that an
            option is not set.  An option that is text on the command line may be given as text or
            as a value: ``"kill,pause"`` or ``("kill", "pause")``.  Other tools' names for
            workloads, such as Maelstrom's, are accepted as aliases.

    Raises:
        BadInput: An option is unknown, has a wrong value or contradicts another; the message
            names it.
    """
    raw = normalize_options(raw)
    given = _by_field(raw)
    chosen = _choose_workload(given.get("workload"), raw, objects)
    given |= chosen.fields

    for option in OPTIONS.values():
        if option.field in given:
            given[option.field] = option.parse(given[option.field], given)
    if "workload_options" in given:  # Only the workload knows the types of its options.
        given["workload_options"] = parse_workload_options(
            chosen.workload, given["workload_options"]
        )
    _require_agreement(raw, given)
    if chosen.preset:
        given["workload_options"] = {**chosen.preset, **given.get("workload_options", {})}
    return given


def _by_field(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values, still unparsed, under the names of the fields of ``RunOptions``."""
    values = {}
    for name, value in raw.items():
        option = _BY_SPELLING[name]
        is_optional = NoneType in get_args(option.type)
        if not (is_optional and value == "none"):  # TOML has no null, so "none" stands for it.
            values[option.field] = value
    return values


class _ChosenWorkload(NamedTuple):
    """A workload, the ``fields`` of ``RunOptions`` that name it, and the options of its alias."""

    workload: str | Workload | None
    fields: Mapping[str, str] = {}
    preset: Mapping[str, Setting] = {}


def _choose_workload(
    name: str | Workload | None, raw: Mapping[str, Any], objects: UserObjects
) -> _ChosenWorkload:
    if not isinstance(name, str):
        return _ChosenWorkload(name)
    if is_import_path(name):
        import_path = absolute_import_path(name)
        loaded = load_workload(import_path, parse_system_settings(raw), objects)
        return _ChosenWorkload(loaded, {"workload_place": import_path, "workload": loaded.name})

    alias = resolve_alias(name, is_foreign=False)
    fields = {"workload": alias.workload}
    if alias.workload != name:
        fields["workload_alias"] = name
    return _ChosenWorkload(alias.workload, fields, alias.settings)


def normalize_options(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options that are set, each under its ``identifier``.

    Raises:
        BadInput: An option is unknown, or is given in both of its spellings.
    """
    found: dict[str, Any] = {}
    for name, value in raw.items():
        if (option := _BY_SPELLING.get(name)) is None:
            choices = sorted(known.identifier for known in OPTIONS.values())
            raise BadInput(f"option {not_one_of(name, choices)}")
        if value is None:
            continue
        if option.identifier in found:
            raise BadInput(f"{' and '.join(option.spellings)} are the same option; give only one")
        found[option.identifier] = value
    return found


def _require_agreement(raw: Mapping[str, Any], given: Mapping[str, Any]) -> None:
    """Raise ``BadInput`` if two options decide the same thing, so that one would be ignored."""
    is_eventual = given.get("workload_options", {}).get("consistency") == "eventual"
    if is_eventual and (model := raw.get("consistency_model")) not in (None, "none"):
        raise BadOption(
            "--consistency-model",
            f"{model} contradicts --option consistency=eventual; give only one",
        )

    # Each of these flags is short for a setting of the built-in cluster.
    shortcuts = (
        ("--bug", "bug", raw.get("bug")),
        ("--reads", "reads", raw.get("reads")),
        ("--option", "retries", given.get("workload_options", {}).get("retries")),
    )
    settings = given.get("settings", {})
    for flag, name, value in shortcuts:
        if value is not None and name in settings and settings[name] != value:
            contradiction = f"{name}={value} contradicts --set {name}={settings[name]}"
            raise BadOption(flag, f"{contradiction}; give only one of them")


def refuse_ineffective(*runs: GivenOptions, among: Collection[str] | None = None) -> None:
    """Raise ``BadInput`` if the user gave an option that has an effect in none of ``runs``.

    If ``among`` is given, only the options with these identifiers are refused.
    """
    for option in OPTIONS.values():
        runs_with_option = [given for given in runs if option.field in given]
        if not runs_with_option or (among is not None and option.identifier not in among):
            continue
        reasons = [ineffective_options(given).get(option.field) for given in runs_with_option]
        if all(reasons):
            raise BadOption(f"--{option.name}", str(reasons[0]))


def system_in(raw: Mapping[str, Any]) -> str:
    """Return the name of the system among options as ``parse_options`` takes them."""
    return str(raw.get("system", OPTIONS["system"].default))


def parse_system_settings(raw: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings of the system among options as ``parse_options`` takes them."""
    settings: dict[str, str] = OPTIONS["set"].parse(raw.get("set") or (), {})
    return settings


def validate_options(options: RunOptions, bugs: Collection[str] = ()) -> None:
    """Raise ``BadInput`` if an option is out of range or names something unknown.

    ``bugs`` are those that can be planted in the system.  The system itself, the workload and the
    faults are checked when they are loaded.
    """
    for name, option in OPTIONS.items():
        value = getattr(options, option.field)
        if isinstance(value, int | float) and not isinstance(value, bool):
            check_number(name, value)

    check_nodes(options.system, options.nodes)
    if options.time_s * options.rate_hz > OPERATIONS_MAX:
        calls = f"{options.rate_hz:g} operations a second for {options.time_s:g} s"
        raise BadOption(
            "--rate",
            f"{calls} would exceed the limit of {OPERATIONS_MAX:,} operations per run;"
            " lower --rate or --time",
        )
    if options.reads not in READ_MODES:
        raise BadOption("--reads", not_one_of(options.reads, READ_MODES))
    if bugs and options.bug is not None and options.bug not in bugs:
        raise BadOption("--bug", unknown_bug_message(options.bug, bugs))
    machine_settings(options.machine, options.seed)


def refuse_message_limit(options: RunOptions) -> None:
    """Raise ``BadInput`` if a run limits its messages; call this if its system records none."""
    for limit in limits_of(None, options.workload_options):
        if limit.metric == MSGS_PER_OP:
            raise BadInput(
                f"--option {limit.option}: {options.system} does not record its messages, so they"
                " cannot be counted; leave the option out"
            )
