"""The stock workloads by name; the description, options and checkers of any workload."""

from __future__ import annotations

import copy
import inspect
from collections.abc import Iterable, Iterator, Mapping
from importlib import import_module
from types import MappingProxyType, ModuleType
from typing import Final, cast

from hearsay.checker.inconclusive.vacuity import VacuityChecker
from hearsay.checker.interface.base import Checker
from hearsay.checker.interface.function_checker import as_checkers
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.liveness.final_answers import FinalAnswersChecker
from hearsay.checker.models.catalogue import MODELS
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.base import Workload
from hearsay.workloads.client_options import CLIENTS, ClientOptions
from hearsay.workloads.errors import BadSetting, UnknownWorkload
from hearsay.workloads.limits import limit_options, limits_of
from hearsay.workloads.options import (
    Option,
    Setting,
    options_of,
    parse_settings,
    suggest_options,
    with_settings,
)

_MODULES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "register": "register",
        "cas-register": "cas_register",
        "read-modify-write": "read_modify_write",
        "versioned-kv": "versioned",
        "multi-register": "multi_register",
        "set": "sets",
        "set-full": "sets_full",
        "broadcast": "broadcast",
        "list": "lists",
        "counter": "counter",
        "monotonic": "monotonic",
        "queue": "queue",
        "total-queue": "total_queue",
        "lock": "locks",
        "unique-ids": "ids",
        "log": "log",
        "kafka": "kafka",
        "watch": "watch",
        "causal": "causal",
        "causal-reverse": "causal_reverse",
        "sequential": "sequential",
        "session-guarantees": "session_guarantees",
        "append": "append",
        "wr": "wr",
        "mini": "mini",
        "insert": "insert",
        "long-fork": "long_fork",
        "bank": "bank",
        "echo": "echo",
        "phantom": "phantom",
    }
)
"""The module of each workload, by the workload's name."""


class _Workloads(Mapping[str, Workload]):
    """A mapping from names to workloads that imports each workload's module on first use.

    Importing all of them would take longer than checking a small file, which needs only one.
    """

    def __getitem__(self, name: str) -> Workload:
        return cast("Workload", _module(name).WORKLOAD)

    def __iter__(self) -> Iterator[str]:
        return iter(_MODULES)

    def __len__(self) -> int:
        return len(_MODULES)

    def __contains__(self, name: object) -> bool:
        return name in _MODULES


WORKLOADS: Final[Mapping[str, Workload]] = _Workloads()
"""Each workload with its default options."""


def workload_names() -> dict[str, str]:
    """Map the name of each stock workload to itself, and then other tools' names to ours."""
    return {name: name for name in WORKLOADS} | {
        name: alias.workload for name, alias in WORKLOAD_ALIASES.items()
    }


def _module(name: str) -> ModuleType:
    return import_module(f"hearsay.workloads.stock.{_MODULES[name]}")


def workload(which: str | Workload, settings: Mapping[str, Setting] | None = None) -> Workload:
    """Return a workload, or the stock one of that name, with ``settings`` applied to its options.

    Raises:
        UnknownWorkload: No workload has that name.
        BadSetting: The workload has no such option, or the option cannot have that value.
    """
    chosen = _find(which)
    given = settings or {}
    known = [option.name for option in all_options(chosen)] if given else []
    if unknown_names := given.keys() - known:
        unknown = min(unknown_names)
        raise BadSetting(unknown, f"unknown option; {suggest_options(unknown, chosen.name, known)}")
    # These two calls only validate the settings that all workloads share.
    clients(given)
    limits_of(chosen, given)
    return with_settings(chosen, given, Workload, independent_copy)


def independent_copy(chosen: Workload) -> Workload:
    """Return a deep copy of a workload, if possible.

    In such a copy, ``self.checkers = (self.check,)`` refers to the copy, and sees its options.
    """
    try:
        return copy.deepcopy(chosen)
    except TypeError, copy.Error:  # It holds a lock, say.
        return copy.copy(chosen)


def clients(settings: Mapping[str, Setting]) -> ClientOptions:
    """Return the default client options with ``settings`` applied.

    Raises:
        BadSetting: A setting is out of range.
    """
    return with_settings(CLIENTS, settings)


def is_stock(chosen: Workload) -> bool:
    """Return whether the class of a workload is one of Hearsay's."""
    return type(chosen).__module__.startswith("hearsay.workloads.")


def describe_workload(which: str | Workload) -> str:
    """Return what a workload does, finds and misses; the first line is a summary.

    Raises:
        UnknownWorkload: No workload has that name.
    """
    chosen = _find(which)
    text = _module(chosen.name).__doc__ if is_stock(chosen) else type(chosen).__doc__
    return inspect.cleandoc(text or f"The workload {type(chosen).__name__}.")


def options(which: str | Workload) -> tuple[Option, ...]:
    """Return a workload's own options, and then those that all workloads have.

    The limits on its metrics are left out; see ``all_options``.

    Raises:
        UnknownWorkload: No workload has that name.
        BadSetting: One of its options has the name of one that every workload has.
    """
    own, shared = options_of(_find(which), Workload), options_of(CLIENTS)
    if clashes := {option.name for option in own} & {option.name for option in shared}:
        name = min(clashes)
        raise BadSetting(name, "every workload has this option already; give yours another name")
    return (*own, *shared)


def all_options(which: str | Workload) -> tuple[Option, ...]:
    """Return ``options``, and then the limits on the workload's metrics; raises like it."""
    return (*options(which), *limit_options(_find(which)))


def settings(which: str | Workload | None, texts: Iterable[str]) -> dict[str, Setting]:
    """Parse "NAME=VALUE" texts as options of a workload.

    If ``which`` is ``None``, accept only the options that all workloads share.

    Raises:
        UnknownWorkload: No workload has that name.
        BadSetting: The workload has no such option, or the option cannot have that value.
    """
    if which is None:
        return parse_settings(texts, (*options_of(CLIENTS), *limit_options(None)), "every workload")
    return parse_settings(texts, all_options(which), _find(which).name)


def all_checkers(chosen: Workload) -> tuple[Checker, ...]:
    """Return all checkers: the model's, the workload's own, and one that enough was tested."""
    model = MODELS[chosen.model](None) if isinstance(chosen.model, str) else chosen.model
    checkers: list[Checker] = [] if model is None else [LinearizabilityChecker(model)]
    checkers += as_checkers(chosen.checkers, existing=checkers)
    if chosen.quiet_s:
        checkers.append(FinalAnswersChecker())
    vacuity = VacuityChecker(
        acknowledged_min=chosen.acknowledged_min,
        observed_min=chosen.observed_min,
        concurrency_min=chosen.concurrency_min,
    )
    return (*checkers, vacuity)


def affects_checking(chosen: Workload, setting: str) -> bool:
    """Return whether the option ``setting`` may affect how a workload checks histories."""
    if setting in (option.name for option in options_of(CLIENTS)):
        return False
    if not is_stock(chosen) or setting in (option.name for option in limit_options(chosen)):
        return True

    # Try each choice, or both ends of the range, and see whether the checkers differ.
    option = next(option for option in options(chosen) if option.name == setting)
    values = option.choices or option.bounds or ()
    first, *others = [all_checkers(workload(chosen, {setting: value})) for value in values]
    return any(checkers != first for checkers in others)


def _find(which: str | Workload) -> Workload:
    if isinstance(which, Workload):
        return which
    if which not in WORKLOADS:
        raise UnknownWorkload(which, WORKLOADS)
    return WORKLOADS[which]
