"""The values that a campaign may choose for a live run, and the options that they stand for."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, TypeAlias

from msgspec import Struct

from hearsay.base.units import MS
from hearsay.nemesis.kinds.kinds import without_variant
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.planning.faults import FAULT_MARGIN_S, parse_fault_time

OptionValue: TypeAlias = tuple[str, str]
"""The name of something that varies, and one of its values: ("nodes", "5")."""

WORKLOAD = "workload"
FAULTS = "faults"
NODES = "nodes"
TIME = "time"
TIMEOUT = "timeout"
RATE = "rate"
CONCURRENCY = "concurrency"
AT_ONCE = "at_once"
AT_EVENTS = "at_events"
AT_LEADER = "at_leader"
CLIENTS = "clients"
KEYS = "keys-active"
SETTING_PREFIX: Final = "set "
"""The prefix of the names that stand for settings of the system."""
MACHINE_PREFIX: Final = "machine "
"""The same for settings of a deterministic run's machine."""
DEFAULT: Final = "(default)"
"""The value of a setting that is left as it is."""
NO_FAULTS: Final = "none"
LONG_TIMEOUT_MS: Final = FaultTiming().duration_max_ns // MS + 3000
"""A client that waits this long hears what a node answers when a fault is over."""
_DEFAULT_VALUES: Final = ((AT_ONCE, "1"), (AT_EVENTS, "no"), (AT_LEADER, "no"), (CLIENTS, "pinned"))
"""A run has these values unless it is told otherwise."""


class Choices(Struct, frozen=True, kw_only=True):
    """What may vary in the runs of one system.

    Attributes:
        matrix: The index of the ``[[matrix]]`` that asks for these runs.
        budget_s: The campaign's time limit; a run is planned for half of it at most, or for 10 s.
        fixed: The options that the user has set, as they were typed.
        values: The values of each thing that varies, the most promising first.
        kinds: For each kind of fault in ``values``, the names that its faults have in journals.
        has_named_faults: True if the user has named ``kinds``; the first is then in most runs.
        conflicts: Pairs of values that no run can have together.
        tuning: The settings whose variants leave the system's guarantee as it is.
        contended: The workloads that can be told how many keys to use.
        burst_clients: The most clients for a profile that asks for a crowd; 0 if no run gets more
            than the usual number.
        knows_leader: True if the system can say which node leads.
        left_out: What is never tried, by the reason for that.
        forbidden: Those kinds of faults in ``left_out`` that this machine does not allow.
    """

    matrix: int = 0
    budget_s: float | None = None
    fixed: dict[str, Any]
    values: dict[str, tuple[str, ...]]
    kinds: dict[str, tuple[str, ...]]
    has_named_faults: bool = False
    conflicts: tuple[tuple[OptionValue, OptionValue], ...] = ()
    tuning: tuple[str, ...] = ()
    contended: tuple[str, ...] = ()
    burst_clients: int = 0
    knows_leader: bool = False
    left_out: dict[str, tuple[str, ...]] = {}
    forbidden: tuple[str, ...] = ()

    def listed_as(self, name: str) -> str:
        """Return the name under which ``kinds`` has the fault ``name``.

        A variant such as "partition:isolate" may have no key of its own, and only be among the
        names in ``kinds["partition"]``.  The result is then "partition".
        """
        kind = without_variant(name)
        return kind if name not in self.kinds and name in self.kinds.get(kind, ()) else name


def startup_values(sampled: Mapping[str, str]) -> list[OptionValue]:
    """Return those of a run's values with which a system may fail to start."""
    names = (
        name
        for name in sampled
        if name.startswith((SETTING_PREFIX, MACHINE_PREFIX, NODES, WORKLOAD))
    )
    return [(name, sampled[name]) for name in names if sampled[name] != DEFAULT]


def startup_checks(choices: Choices) -> Iterator[dict[str, str]]:
    """Yield the values of short runs: the defaults, then each of the ``startup_values`` alone."""
    baseline = {TIME: "2"}
    if FAULTS in choices.values:
        baseline[FAULTS] = NO_FAULTS
    yield baseline

    for name, texts in choices.values.items():
        for text in texts:
            if startup_values({name: text}):
                # ``StartupTracker`` expects the value that is tried last.
                yield _compatible_workload(choices, (name, text)) | baseline | {name: text}


def _compatible_workload(choices: Choices, value: OptionValue) -> dict[str, str]:
    """Return the first workload that can run with ``value``, if the campaign chooses workloads."""
    for workload in choices.values.get(WORKLOAD, ()):
        if (value, (WORKLOAD, workload)) not in choices.conflicts:
            return {WORKLOAD: workload}
    return {}


def to_raw_options(fixed: Mapping[str, Any], sampled: Mapping[str, str]) -> dict[str, Any]:
    """Return a run's options as a user would type them; ``fixed`` ones overrule ``sampled``."""
    lists = {name: pairs_in(fixed.get(name)) for name in ("set", "machine", "option")}
    scalars: dict[str, Any] = {}
    for name, text in sampled.items():
        if text == DEFAULT or (name, text) in _DEFAULT_VALUES:
            continue
        if name.startswith((SETTING_PREFIX, MACHINE_PREFIX)):
            option, setting = name.split(" ", 1)
            lists[option].append(f"{setting}={text}")
        elif name in (CLIENTS, KEYS):
            lists["option"].append(f"{name}={text}")
        elif name in (WORKLOAD, FAULTS, TIMEOUT):
            scalars[name] = text
        elif name in (AT_EVENTS, AT_LEADER):
            scalars[name] = text == "yes"
        else:
            scalars[name] = int(text)

    if CONCURRENCY in sampled:  # A campaign sets the number of clients only to make a crowd.
        scalars["overload"] = True
    if fault_time := fixed.get("fault_time"):
        _, longest_s = parse_fault_time(fault_time)
        scalars[TIME] = max(scalars.get(TIME, 0), math.ceil(longest_s + FAULT_MARGIN_S))
    return {**scalars, **fixed, **{name: pairs or None for name, pairs in lists.items()}}


def pairs_in(given: str | Iterable[str] | Mapping[str, object] | None) -> list[str]:
    """Return the "NAME=VALUE" texts of ``--set`` or ``--option``, in whichever form they came."""
    if isinstance(given, Mapping):
        return [f"{name}={value}" for name, value in given.items()]
    return [given] if isinstance(given, str) else list(given or ())
