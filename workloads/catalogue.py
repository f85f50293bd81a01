"""All workloads by name, with their descriptions and options."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from importlib import import_module
from types import MappingProxyType, ModuleType
from typing import Final, cast

from hearsay.workloads.base import Workload
from hearsay.workloads.client_options import CLIENTS, ClientOptions
from hearsay.workloads.errors import BadOption, UnknownWorkload
from hearsay.workloads.options import Option, Setting, options_of, settings_of, with_settings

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


def _module(name: str) -> ModuleType:
    return import_module(f"hearsay.workloads.{_MODULES[name]}")


def workload(name: str, settings: Mapping[str, Setting] | None = None) -> Workload:
    """Return the workload called ``name``, with ``settings`` overriding its default options.

    Raises:
        UnknownWorkload: No workload has that name.
        BadOption: The workload has no such option, or the option cannot have that value.
    """
    chosen, given = _named(name), settings or {}
    known = {one.name: one for one in options(name)}
    for foreign in sorted(given.keys() - known.keys()):
        raise BadOption(foreign, f"unknown option; {name} has {', '.join(known)}")
    clients(given)
    configured = with_settings(chosen.options, given)
    return dataclasses.replace(chosen, options=configured)  # type: ignore[type-var]  # A dataclass.


def clients(settings: Mapping[str, Setting]) -> ClientOptions:
    """Return the default client options with ``settings`` applied.

    Raises:
        BadOption: A setting is out of range.
    """
    return with_settings(CLIENTS, settings)


def about(name: str) -> str:
    """Return what a workload does, finds and misses; the first line is a summary.

    Raises:
        UnknownWorkload: No workload has that name.
    """
    return _module(_named(name).name).__doc__ or ""


def options(name: str) -> tuple[Option, ...]:
    """Return all options of a workload; those that every workload has come last.

    Raises:
        UnknownWorkload: No workload has that name.
    """
    return (*options_of(_named(name).options), *options_of(CLIENTS))


def settings(name: str | None, texts: Iterable[str]) -> dict[str, Setting]:
    """Parse "NAME=VALUE" texts as options of the workload ``name``.

    If ``name`` is ``None``, accept only the options that all workloads share.

    Raises:
        UnknownWorkload: No workload has that name.
        BadOption: The workload has no such option, or the option cannot have that value.
    """
    if name is None:
        return settings_of(texts, options_of(CLIENTS), "every workload")
    chosen = settings_of(texts, options(name), name)
    workload(name, chosen)
    return chosen


def is_judged_by(name: str, setting: str) -> bool:
    """Return whether the option ``setting`` affects how workload ``name`` checks histories."""
    option = next(option for option in options(name) if option.name == setting)
    values = option.words or (option.least, option.most)
    first, *others = [workload(name, {setting: value}) for value in values]
    return any((one.codec, one.checkers()) != (first.codec, first.checkers()) for one in others)


def _named(name: str) -> Workload:
    if name not in WORKLOADS:
        raise UnknownWorkload(name, WORKLOADS)
    return WORKLOADS[name]
