"""Turn what people type into the options of a run, and look up its workload and clients."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from difflib import get_close_matches
from inspect import getattr_static
from pathlib import Path
from types import NoneType
from typing import Any, Final, get_args

import msgspec
from msgspec import UNSET

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.loading import load, names_code
from hearsay.base.mistakes import UserCodeFailed, blaming, mistake_in
from hearsay.base.spelling import not_one_of
from hearsay.checker.base import Model
from hearsay.checker.metrics import MSGS_PER_OP
from hearsay.checker.models.catalogue import MODELS
from hearsay.histories.call import Call
from hearsay.histories.cluster.event import Opened
from hearsay.machine.settings import machine_settings
from hearsay.nemesis.schedule import Schedule
from hearsay.runs.limits import OPERATIONS_MAX, check_number, not_a_bug, read_duration
from hearsay.runs.options import DURATION, OPTIONS, RunOption, RunOptions
from hearsay.runs.system_table import BUILT_IN, bugs_of, check_nodes
from hearsay.system_under_test.system import System
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import clients, names_of_workloads, settings, workload
from hearsay.workloads.client_options import ClientOptions
from hearsay.workloads.limits import limits_of
from hearsay.workloads.options import BadSetting, Setting, UnknownWorkload, with_settings
from hearsay.workloads.peers import meant_by
from hearsay.workloads.shapes import shapes_of

READS: Final = ("linearizable", "local", "lease", "mixed")


def read_options(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Convert user-supplied options to a dict of ``RunOptions`` field names and values.

    Args:
        typed: The values that the user gave, by the option's name in Python; ``None`` means that an
            option is not set.  An option that is text on the command line may be given as text or
            as a value: ``"kill,pause"`` or ``("kill", "pause")``.  Other tools' names for
            workloads, such as Maelstrom's, are accepted as aliases.

    Raises:
        BadInput: An option is unknown or has a wrong value; the message names it.
    """
    known = {name: one for one in OPTIONS.values() for name in one.spellings}
    given: dict[str, Any] = {}
    for name, value in typed.items():
        if name not in known:
            there = sorted(one.identifier for one in OPTIONS.values())
            raise BadInput(f"option {not_one_of(name, there)}")
        is_default = value is None or (value == "none" and NoneType in get_args(known[name].type))
        if not is_default:
            given[known[name].field] = value
    chosen: str | Workload | None = given.get("workload")
    preset: Mapping[str, Setting] = {}
    if isinstance(chosen, str) and not names_code(chosen):
        peer = meant_by(chosen, is_foreign=False)
        if peer.workload != chosen:
            given["workload_alias"] = chosen
        given["workload"] = chosen = peer.workload
        preset = peer.settings
    elif isinstance(chosen, str):
        given["workload_place"] = absolute(chosen)
        chosen = load_workload(given["workload_place"], settings_in(typed))
        given["workload"] = chosen.name
    if isinstance(given.get("concurrency"), str):
        given["concurrency"] = _count_clients(given["concurrency"], given.get("nodes"))
    for option in OPTIONS.values():
        if option.field in given:
            given[option.field] = _value(option, given[option.field], chosen)
    if preset:
        given["workload_options"] = {**preset, **given.get("workload_options", {})}
    return given


def settings_in(typed: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings of the system among options as ``read_options`` takes them."""
    settings: dict[str, str] = _value(OPTIONS["set"], typed.get("set") or (), None)
    return settings


def _value(option: RunOption, value: Any, chosen: str | Workload | None) -> Any:
    if option.field in ("workload_options", "settings", "machine"):
        if isinstance(value, Mapping):
            value = [f"{name}={setting}" for name, setting in value.items()]
        texts = value if isinstance(value, list | tuple) else [value]
        if not all(isinstance(text, str) for text in texts):
            raise BadOption(f"--{option.name}", f"{value!r} is not of the form NAME=VALUE")
        if option.field != "workload_options":
            return _named_values(f"--{option.name}", texts)
        return settings_of(chosen, texts)
    if option.field == "faults" and isinstance(value, str):
        value = _kinds(value)
    if option.metavar == DURATION:
        return read_duration(option.name, value)
    try:
        return msgspec.convert(value, option.type)
    except msgspec.ValidationError as error:
        raise BadOption(f"--{option.name}", str(error)) from error


def _count_clients(text: str, nodes: object) -> int:
    """Parse a number of clients, "8", or a number for each of the ``nodes``, "2n"."""
    if (found := re.fullmatch(r"(-?[0-9]{1,30})(n?)", text)) is None:
        raise BadOption(
            "--concurrency", f"{text!r} is neither a whole number nor one per node, as 2n"
        )
    if not found[2]:
        return int(found[1])
    if not isinstance(nodes, int):
        raise BadOption("--concurrency", f"{text} needs the number of nodes; add --nodes")
    return int(found[1]) * nodes


def _kinds(text: str) -> list[str]:
    """Parse a comma-separated list of fault kinds; "none" gives an empty list.

    Empty text raises ``BadInput``: it probably comes from an unset shell variable, and would switch
    off all faults.
    """
    kinds = [kind.replace("_", "-") for part in text.split(",") if (kind := part.strip())]
    if not kinds:
        raise BadOption("--faults", "the list is empty; name kinds of faults, or say 'none'")
    if kinds == ["none"]:
        return []
    if "none" in kinds:
        raise BadOption("--faults", f"'none' cannot be combined with faults, as in {text!r}")
    return kinds


def _named_values(flag: str, texts: Iterable[str]) -> dict[str, str]:
    """Parse the "NAME=VALUE" settings of a system or a machine, which checks them later."""
    settings: dict[str, str] = {}
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals:
            raise BadInput(f"{flag} {name}: it has no value; write NAME=VALUE")
        if name in settings:
            raise BadInput(f"{flag} {name}: it is given twice")
        settings[name] = value
    return settings


def settings_of(name: str | Workload | None, texts: Iterable[str]) -> dict[str, Setting]:
    """Parse "NAME=VALUE" options of the workload ``name``, or of any workload if it is ``None``.

    Raises ``BadInput`` if an option is wrong.
    """
    with _named():
        return settings(name, texts)


def check_options(options: RunOptions) -> None:
    """Raise ``BadInput`` if an option is out of range or names something unknown."""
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
    if options.reads not in READS:
        raise BadOption("--reads", not_one_of(options.reads, READS))
    if options.bug is not None and options.bug not in (bugs := bugs_of(BUILT_IN)):
        raise BadOption("--bug", not_a_bug(options.bug, bugs))
    if options.machine and not options.deterministic:
        raise BadOption("--machine", "only a deterministic run has one; add --deterministic")
    machine_settings(options.machine, options.seed)
    workload_of(options)


def workload_of(options: RunOptions) -> Workload:
    """Return the workload that the options name.

    Raises:
        BadInput: There is no such workload, or it does not accept a given ``--option``.
    """
    place = options.workload_place
    chosen = options.workload if place is None else load_workload(place, options.settings)
    with _named():
        return workload(chosen, options.workload_options)


def refuse_message_limit(options: RunOptions) -> None:
    """Raise ``BadInput`` if a run limits its messages; call this if its system records none."""
    for limit in limits_of(None, options.workload_options):
        if limit.metric == MSGS_PER_OP:
            raise BadInput(
                f"--option {limit.option}: {options.system} does not record its messages, so they"
                " cannot be counted; leave the option out"
            )


def clients_of(options: RunOptions) -> ClientOptions:
    """Return the client settings of a run; raise ``BadInput`` if one is out of range."""
    with _named():
        return clients(options.workload_options)


def opening_of(options: RunOptions, schedule: Schedule) -> Opened:
    """Return the first line of the run's journal."""
    faults = tuple(step.describe() for step in schedule.steps[:-1])
    return Opened(
        workload=options.workload,
        workload_place=options.workload_place or UNSET,
        options=options.workload_options,
        faults=faults,
        is_paced=schedule.is_paced or UNSET,
        consistency_model=options.consistency_model or UNSET,
    )


@contextmanager
def _named() -> Iterator[None]:
    """Turn an unknown workload or a bad workload option into ``BadInput``, naming the flag."""
    try:
        yield
    except UnknownWorkload as error:
        raise BadOption("--workload", not_one_of(error.name, names_of_workloads())) from error
    except BadSetting as error:
        raise BadOption("--option", str(error)) from error


# --------------------------------------------------------------------------------------
# Find a user's workload by its *place*, and see that it is complete.
#
# A place is ``FILE.py:NAME``, or ``FILE.py:SYSTEM.workloads[NAME]`` for a workload that a system
# lists.  A run stores the place, with an absolute path, so that it can be judged again.

_SYSTEM: Final[Any] = System  # mypy refuses an abstract class as a ``type``.
_LISTED: Final = re.compile(r"(?P<system>.+)\.workloads\[(?P<name>[^]]+)]")


def load_workload(place: str, settings: Mapping[str, Setting] | None = None) -> Workload:
    """Return the workload at ``place``; ``settings`` are for the system that lists it.

    Raises:
        BadInput: There is no such workload, or it is incomplete.
    """
    file = place.rpartition(":")[0]
    if file.endswith(".py") and not Path(file).is_file():
        raise BadOption("--workload", f"{file}, which should define the workload, does not exist")
    if (listed := _LISTED.fullmatch(place)) is None:
        return require_complete(load(place, Workload, "--workload"))
    system = with_settings(load(listed["system"], _SYSTEM, "--workload"), settings or {}, System)
    found = workloads_of(system).get(listed["name"])
    if not isinstance(found, Workload):
        raise BadOption("--workload", f"{listed['system']} no longer lists {listed['name']!r}")
    return require_complete(found)


def absolute(place: str, default: str = "workload") -> str:
    """Return ``place`` with an absolute path, and with the name ``default`` if it has none."""
    file, colon, name = place.rpartition(":")
    if not colon:
        file, name = place, default
    return f"{Path(file).resolve() if file.endswith('.py') else file}:{name}"


def place_in(system: str, chosen: Workload) -> str:
    """Return the place of a workload that the system at the place ``system`` lists."""
    return f"{absolute(system, 'system')}.workloads[{chosen.name}]"


def workloads_of(system: System) -> dict[str, str | Workload]:
    """Return the entries of ``System.workloads`` by name, in their order.

    Raises:
        BadInput: It is not a list of names and workloads.
    """
    where = f"{type(system).__name__}.workloads"
    with blaming(where, type(system)):
        entries: object = system.workloads
    if isinstance(entries, str) or not isinstance(entries, Collection):
        raise BadOption("--system", f"{where} is {entries!r}, not a tuple; one entry needs a comma")
    found = (each if isinstance(each, str) else _instance(each) for each in entries)
    return {each if isinstance(each, str) else each.name: each for each in found}


def stock_name(name: str) -> str:
    """Return Hearsay's name of the stock workload that users may know by another tool's name."""
    return meant_by(name, is_foreign=False).workload


def require_complete(chosen: Workload) -> Workload:
    """Return ``chosen``; raise ``UserCodeFailed`` if something is missing or of the wrong kind."""
    kind = type(chosen)
    method = kind.calls if kind.generator is Workload.generator else kind.generator
    if method is Workload.calls:
        raise UserCodeFailed(f"{kind.__name__} needs a method calls(rng), or generator(rng)")
    with blaming(f"the workload {kind.__name__}", method):
        problem = _problem_of(chosen)
    if problem:
        raise mistake_in(method, f"{kind.__name__}{problem}")
    return chosen


def _instance(which: object) -> Workload:
    if isinstance(which, type) and issubclass(which, Workload):
        with blaming(f"{which.__name__}()", which):
            return which()
    if not isinstance(which, Workload):
        raise BadOption(
            "--system", f"among its workloads, {which!r} is neither a name nor a hearsay.Workload"
        )
    return which


def _problem_of(chosen: Any) -> str:
    name, model, checkers = chosen.name, chosen.model, chosen.checkers
    if not isinstance(name, str) or not re.fullmatch(r"\w[\w-]*", name):
        return f".name is {name!r}; use letters, digits, '-' and '_'"
    if model not in (None, *MODELS) and not isinstance(model, Model):
        return f".model is {model!r}, not an instance of a hearsay.Model or a stock model's name"
    if not isinstance(checkers, Collection) or not all(map(_is_checker, checkers)):
        return f".checkers is {checkers!r:.80}, not a tuple of functions; one needs a comma"
    for member in ("model", "checkers", "final_calls"):
        # Misspelt, one of these would be left out silently, and the run might be valid without it.
        if getattr_static(chosen, member) is getattr(Workload, member):
            own = set(dir(chosen)) - set(dir(Workload))
            for typo in get_close_matches(member, [each for each in own if each[0] != "_"], 1, 0.9):
                return f".{typo} means nothing to Hearsay; did you mean {member}?"
    if model is None and not checkers:
        return " has neither a model nor checkers, so nothing would be judged"
    kinds: Collection[object] = shapes_of(chosen.answers)
    for kind in kinds:
        if not (isinstance(kind, type) and issubclass(kind, Call)):
            return f".answers has the key {kind!r}, which is not a class of calls"
    return ""


def _is_checker(each: object) -> bool:
    return callable(each) or type(each).__module__.startswith("hearsay.checker.")
