"""Choose the options of a campaign's live runs, in the order that covers most.  No I/O.

A few minutes hold only some dozens of live runs, too few to leave them to chance.  So *mixes* of
faults that have often found bugs take turns by their weights; and each other option gets the value
that is most overdue, given how often it was tried alone and with the run's other values. That is
the greedy way to a covering array (Cohen et al. 1997, "The AETG system").

The seed decides when each mix has its first turn, within limits that put the most promising mixes
first.  So short campaigns with different seeds try different things.

A campaign file may name a *pool* of faults instead.  Its runs then try all of those soon.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import permutations
from typing import Any, Final, TypeAlias

from msgspec import Struct

from hearsay.base.units import MS
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    KINDS,
    is_default_variant,
    variants_of,
    without_variant,
)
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

_RUN_DURATIONS_S: Final = (18, 18, 26, 18, 26, 45)
"""The lengths of a mix's runs, in turn; ``run_durations`` lengthens them for a slow system."""


class Choices(Struct, frozen=True, kw_only=True):
    """What may vary in the runs of one system.

    Attributes:
        matrix: The index of the ``[[matrix]]`` that asks for these runs.
        budget_s: The campaign's time limit; no run takes more than half of it.
        fixed: The options that the user has set, as they were typed.
        values: The values of each thing that varies, the most promising first.
        kinds: For each kind of fault in ``values``, the names that its faults have in journals.
        has_pool: True if the user has named ``kinds``; the first is then part of every mix.
        conflicts: Pairs of values that no run can have together.
        tuning: The settings whose variants leave the system's guarantee as it is.
        contended: The workloads that can be told how many keys to use.
        burst_clients: The number of clients in runs with bursts; 0 for the usual one.
        shares_nodes: True if the nodes run elsewhere, so that two runs would interfere.
        left_out: What is never tried, by the reason for that.
        forbidden: The kinds of faults among that which this machine does not allow.
    """

    matrix: int = 0
    budget_s: float | None = None
    fixed: dict[str, Any]
    values: dict[str, tuple[str, ...]]
    kinds: dict[str, tuple[str, ...]]
    has_pool: bool = False
    conflicts: tuple[tuple[OptionValue, OptionValue], ...] = ()
    tuning: tuple[str, ...] = ()
    contended: tuple[str, ...] = ()
    burst_clients: int = 0
    shares_nodes: bool = False
    left_out: dict[str, tuple[str, ...]] = {}
    forbidden: tuple[str, ...] = ()

    def listed_as(self, name: str) -> str:
        """Return the kind of the variant ``name`` if ``kinds`` has it only there; else ``name``."""
        kind = without_variant(name)
        return kind if name not in self.kinds and name in self.kinds.get(kind, ()) else name


# These ranges and the weights were tuned on the track record.  The first turn of a mix is due ...
_FIRST: Final = (0, 1)  # at once, if one run finds the most common bugs;
_SOONEST: Final = (1, 2)  # right after that, if it changes the leader often;
_SOON: Final = (1, 3)  # among those, if it is for rare bugs, and so needs many runs;
_EARLY: Final = (2, 7)  # then, if it finds other common bugs;
_NEXT: Final = (8, 10)  # among their second turns, if it brings a further family of faults;
_LATER: Final = (15, 36)  # last, if it combines these in other ways.


@dataclass(frozen=True, slots=True)
class _FaultMix:
    """A mix of faults.

    Attributes:
        weight: Its share of the runs.
        kinds: Those of them that the system supports are injected.
        custom_count, extra: The number of its own kinds, and of any kinds, that are added: the
            least tried, from families that no run has had yet if there are any.
        is_single: True if it has nothing but the least tried variant.  One fault then hits the
            same node again and again.
        length: The factor for the length of its runs.  Short runs find nodes that are stuck, since
            that shows only at the end; faults that need several restarts in a row need long ones.
        first_turn: The range of the positions, counted in runs, at which its first turn is due.
        keys: The number of keys in use, if not the usual one.  Few make calls conflict, and a
            burst needs many, since workloads limit the calls in flight on each.
        always: Values that all its runs have; the other values of these options vary.
        preferred: Values that its first run has, and then every other one.
    """

    weight: float
    kinds: tuple[str, ...] = ()
    custom_count: int = 0
    extra: int = 0
    is_single: bool = False
    length: float = 1
    first_turn: tuple[float, float] = _LATER
    keys: int = 0
    always: Mapping[str, str] = field(default_factory=dict)
    preferred: Mapping[str, str] = field(default_factory=dict)


PRESSURE_CLIENTS: Final = 30
"""A campaign presses on the leader with this many clients; more swamp ZooKeeper with sessions."""
_SERIAL: Final = {AT_ONCE: "1", AT_EVENTS: "no"}
_OVERLAPPING: Final = {AT_ONCE: "2", AT_EVENTS: "no"}
_AT_EVENTS: Final = {AT_ONCE: "2", AT_EVENTS: "yes"}
_LONG_TIMEOUT: Final = {TIMEOUT: f"{LONG_TIMEOUT_MS}ms", CLIENTS: "pinned", RATE: "100"}
_FOLLOWING: Final = {CLIENTS: "leader"}  # Many systems refuse all calls at the other nodes.
# Other nodes would make up for what one forgets.
_SINGLE_NODE: Final = {**_FOLLOWING, NODES: "1", RATE: "400"}
_CONTENDED: Final = {CLIENTS: "roaming", RATE: "400"}
# At a low rate, most of the many clients are idle, and ready for a burst.
_BURSTS: Final = {**_OVERLAPPING, **_LONG_TIMEOUT, RATE: "30"}
# A few calls that all go to the leader cost little, and soon show that the system serves again.
_TRANSFERS: Final = {**_OVERLAPPING, NODES: "3", RATE: "30", CLIENTS: "leader"}
# A set shows every lost write, while a register may be overwritten before anybody reads it.
_ROTATING: Final = {**_AT_EVENTS, AT_ONCE: "3", NODES: "3", RATE: "100", WORKLOAD: "set-full"}
# Clients that wait long for a lost leader would be missing at its successor.
_PRESSURE: Final = {**_OVERLAPPING, AT_LEADER: "yes", RATE: "100", TIMEOUT: DEFAULT}
_pressing: Final = partial(
    _FaultMix, first_turn=_SOONEST, keys=15, always=_PRESSURE, preferred=_FOLLOWING
)
_FAULT_MIXES: Final = (
    _FaultMix(9, ("partition",), first_turn=_FIRST, always=_SERIAL, preferred=_LONG_TIMEOUT),
    _FaultMix(7, ("power",), first_turn=_FIRST, always=_SERIAL, preferred=_SINGLE_NODE),
    _pressing(
        50, ("partition:isolate", "partition:one-way", "pause", "membership:transfer"), extra=1
    ),
    _pressing(40, ("kill", "partition:isolate", "membership:transfer"), extra=2),
    _pressing(30, ("kill", "kill:all", "power", "partition:isolate"), extra=2),
    _pressing(15, ("disk", "disk:full", "partition:isolate"), extra=1, first_turn=_SOON),
    _FaultMix(25, ("partition:isolate",), first_turn=_EARLY, length=0.5, keys=15, always=_BURSTS),
    _FaultMix(
        60, ("membership:transfer", "partition:isolate"), first_turn=_EARLY, always=_TRANSFERS
    ),
    _FaultMix(
        50,
        ("kill:all", "kill"),
        first_turn=_SOONEST,
        length=1.5,
        always=_ROTATING,
        preferred=_FOLLOWING,
    ),
    _FaultMix(6, first_turn=_EARLY, length=0.5, keys=2, always=_SERIAL, preferred=_CONTENDED),
    _FaultMix(5.1, ("clock:skew", "clock"), first_turn=_SOON, always=_SERIAL, preferred=_FOLLOWING),
    _FaultMix(5.8, ("kill:all",), first_turn=_NEXT, always=_SERIAL),
    _FaultMix(5, ("partition:hub",), first_turn=(10, 11), always=_SERIAL),
    _FaultMix(5.6, ("partition", "kill", "pause"), always=_OVERLAPPING),
    _FaultMix(5.5, ("membership",), first_turn=_NEXT, custom_count=3, always=_SERIAL),
    _FaultMix(5.2, ("crash",), first_turn=_NEXT, always=_SERIAL, preferred=_SINGLE_NODE),
    _FaultMix(8, ("partition:slow", "pause", "membership:transfer"), keys=15, always=_BURSTS),
    _FaultMix(5.4, ("kill",), always=_AT_EVENTS),
    _FaultMix(4.9, ("partition",), custom_count=2, always=_OVERLAPPING),
    _FaultMix(4.2, ("kill",), custom_count=2, always=_OVERLAPPING),
    _FaultMix(
        4.8, ("partition", "partition:flapping"), always=_OVERLAPPING, preferred=_LONG_TIMEOUT
    ),
    _FaultMix(4.6, extra=3, preferred=_OVERLAPPING),
    _FaultMix(4.4, extra=2),
    _FaultMix(4, ("connections:split", "connections:cut"), always=_SERIAL),
    _FaultMix(3.5, ("pause",), always=_SERIAL, preferred=_LONG_TIMEOUT),
    _FaultMix(3.2, ("kill:restart", "kill:loop", "kill:all"), always=_AT_EVENTS),
    _FaultMix(3, ("power", "kill"), preferred={**_OVERLAPPING, **_SINGLE_NODE}),
    _FaultMix(2.8, ("membership", "membership:storm", "partition"), preferred=_OVERLAPPING),
    _FaultMix(2.5, extra=1, always=_SERIAL),
    # Only these runs get past a system's first version.
    _FaultMix(95, ("upgrade", "partition"), first_turn=_FIRST, preferred=_SERIAL),
    _FaultMix(92, ("upgrade:rolling",), first_turn=_FIRST, always=_SERIAL, preferred={NODES: "3"}),
    _FaultMix(76, ("upgrade",), first_turn=_EARLY, extra=1),
    _FaultMix(50, ("upgrade", "kill", "power"), first_turn=_EARLY, preferred=_SERIAL),
    _FaultMix(32, ("upgrade:back", "partition"), first_turn=_NEXT, preferred=_SERIAL),
)


def _mixes_for_pool(first: str) -> list[_FaultMix]:
    mix = partial(_FaultMix, kinds=(first,), extra=3, first_turn=_SOON)
    return [
        mix(4.5, first_turn=_FIRST, always=_AT_EVENTS),
        mix(4, always=_OVERLAPPING),
        mix(3.5, always=_SERIAL),
        mix(3, always={**_OVERLAPPING, AT_ONCE: "3"}),
        _FaultMix(2.5, is_single=True, first_turn=_EARLY, always=_SERIAL),
    ]


def sample(choices: Choices, rng: random.Random) -> Iterator[dict[str, str]]:
    """Yield the values for one run after another, without end."""
    sampler = _Sampler(choices, rng)
    while True:
        yield sampler.next_run()


def startup_values(sampled: Mapping[str, str]) -> list[OptionValue]:
    """Return those of a run's values with which a system may fail to start."""
    names = (
        name
        for name in sampled
        if name.startswith((SETTING_PREFIX, MACHINE_PREFIX, NODES, WORKLOAD))
    )
    return [(name, sampled[name]) for name in names if sampled[name] != DEFAULT]


def startup_probes(choices: Choices) -> Iterator[dict[str, str]]:
    """Yield the values of a short run without any of those, and then of one with each alone."""
    baseline = {TIME: "2"} | ({FAULTS: NO_FAULTS} if FAULTS in choices.values else {})
    yield baseline
    for name, texts in choices.values.items():
        for text in (text for text in texts if startup_values({name: text})):
            workloads = choices.values.get(WORKLOAD, ())
            compatible = [
                it for it in workloads if ((name, text), (WORKLOAD, it)) not in choices.conflicts
            ]
            yield ({WORKLOAD: compatible[0]} if compatible else {}) | baseline | {name: text}


def to_raw_options(fixed: Mapping[str, Any], sampled: Mapping[str, str]) -> dict[str, Any]:
    """Return a run's options as a user would type them; ``fixed`` ones overrule ``sampled``."""
    lists = {name: pairs_in(fixed.get(name)) for name in ("set", "machine", "option")}
    scalars: dict[str, Any] = {}
    for name, text in sampled.items():
        if name.startswith((SETTING_PREFIX, MACHINE_PREFIX)):
            option, setting = name.split(" ", 1)
            lists[option] += [] if text == DEFAULT else [f"{setting}={text}"]
        elif name in (CLIENTS, KEYS):
            lists["option"] += [] if text == "pinned" else [f"{name}={text}"]
        elif name in (WORKLOAD, FAULTS, TIMEOUT):
            scalars[name] = text
        elif (name, text) not in (*_SERIAL.items(), (AT_LEADER, "no")):
            scalars[name] = True if name in (AT_EVENTS, AT_LEADER) else int(text)
    if CONCURRENCY in sampled:  # A campaign chooses only numbers of clients that press the nodes.
        scalars["overload"] = True
    if fault_time := fixed.get("fault_time"):
        needed_s = math.ceil(parse_fault_time(fault_time)[1] + FAULT_MARGIN_S)
        scalars[TIME] = max(scalars.get(TIME, 0), needed_s)
    return {**scalars, **fixed, **{name: pairs or None for name, pairs in lists.items()}}


def pairs_in(given: str | Iterable[str] | Mapping[str, object] | None) -> list[str]:
    """Return the "NAME=VALUE" texts of ``--set`` or ``--option``, in whichever form they came."""
    if isinstance(given, Mapping):
        return [f"{name}={value}" for name, value in given.items()]
    return [given] if isinstance(given, str) else list(given or ())


class _Sampler:
    """Counts what the runs so far have tried, and chooses the next."""

    def __init__(self, choices: Choices, rng: random.Random) -> None:
        self._choices = choices
        self._rng = rng
        self._conflicts = {*choices.conflicts, *((b, a) for a, b in choices.conflicts)}
        self._custom_kinds = [kind for kind in choices.kinds if kind not in FAULT_KINDS]
        self._mixes = [mix for mix in _FAULT_MIXES if self._is_possible(mix)]
        if FAULTS not in choices.values:  # The user has chosen them.
            self._mixes = [_FaultMix(1)]
        elif choices.has_pool:
            self._mixes = _mixes_for_pool(next(iter(choices.kinds)))
        self._due = [rng.uniform(*mix.first_turn) for mix in self._mixes]
        """The position, counted in runs, at which the next turn of each mix is due."""
        self._mix_counts: Counter[int] = Counter()
        self._had_variants: dict[int | None, bool] = {None: False}
        """Whether the last run of each mix, and the last one of all, had variants of settings."""
        self._single_counts: Counter[str] = Counter()
        self._value_counts: Counter[OptionValue] = Counter()
        self._pair_counts: Counter[tuple[OptionValue, OptionValue]] = Counter()

    def _is_possible(self, mix: _FaultMix) -> bool:
        kinds = self._choices.kinds
        if mix.custom_count:  # Changes of membership are operations of the system's own, too.
            return bool(self._custom_kinds) or "membership" in kinds.keys() & mix.kinds
        if mix.extra and not mix.kinds:
            return bool(kinds)
        return not mix.kinds or self._choices.listed_as(mix.kinds[0]) in kinds

    def next_run(self) -> dict[str, str]:
        mixes, values = self._mixes, self._choices.values
        number = min(range(len(mixes)), key=self._due.__getitem__)
        mix, turn = mixes[number], self._mix_counts[number]
        self._mix_counts[number] += 1
        # This is stride scheduling: the mixes get runs in proportion to their weights.
        self._due[number] += sum(it.weight for it in mixes) / mix.weight
        kinds = self._choose_kinds(mix)
        chosen = [(FAULTS, self._choices.listed_as(kind)) for kind in kinds or [NO_FAULTS]]
        if WORKLOAD not in values:  # A variant must suit the user's workload, too.
            chosen.append((WORKLOAD, self._choices.fixed[WORKLOAD]))
        preferred = {AT_LEADER: "no"} if FAULTS in values else {}
        preferred |= {**({} if turn % 2 else mix.preferred), **mix.always}
        if preferred.get(TIMEOUT) == DEFAULT and TIMEOUT in values:
            preferred[TIMEOUT] = values[TIMEOUT][-1]
        has_variants = not self._had_variants.get(number, self._had_variants[None])
        self._had_variants |= {number: has_variants, None: has_variants}
        sampled = {FAULTS: ",".join(kinds) or NO_FAULTS} if FAULTS in values else {}
        for name in (name for name in values if name != FAULTS):
            wanted = (
                [preferred[name]]
                if name in preferred
                else self._settings(name, has_variants=has_variants)
            )
            sampled[name] = self._least_covered(name, chosen, wanted)
            chosen.append((name, sampled[name]))
        self._value_counts.update(chosen)
        self._pair_counts.update(permutations(chosen, 2))
        time_s = _RUN_DURATIONS_S[turn % len(_RUN_DURATIONS_S)] * mix.length
        sampled[TIME] = str(math.ceil(min(time_s, (self._choices.budget_s or math.inf) / 2)))
        if mix.always is _BURSTS and self._choices.burst_clients:
            sampled[CONCURRENCY] = str(self._choices.burst_clients)
        elif mix.always is _PRESSURE and AT_LEADER in values and self._choices.burst_clients:
            sampled[CONCURRENCY] = str(min(self._choices.burst_clients, PRESSURE_CLIENTS))
        if mix.keys and dict(chosen)[WORKLOAD] in self._choices.contended:
            sampled[KEYS] = str(mix.keys)
        return sampled

    def _settings(self, name: str, *, has_variants: bool) -> list[str]:
        """Return the variants of a setting, or else its default.

        The two take turns.  A variant makes rare code run often, such as that for snapshots, but
        it can also hide a bug: a snapshot overwrites a replica that has diverged.
        """
        takes_turns = name in self._choices.tuning and not self._choices.has_pool
        texts = self._choices.values[name] if takes_turns else ()
        return [text for text in texts if (text != DEFAULT) == has_variants]

    def _choose_kinds(self, mix: _FaultMix) -> list[str]:
        known = self._choices.kinds
        variants = [it for it in known if not variants_of(it)]
        if mix.is_single:
            single = min(
                self._least_tried(variants, len(variants)), key=self._single_counts.__getitem__
            )
            self._single_counts[single] += 1
            return [single]
        kinds = [kind for kind in mix.kinds if self._choices.listed_as(kind) in known]
        kinds += self._least_tried(self._custom_kinds, mix.custom_count)
        if self._choices.has_pool:  # In a short run, a kind seldom gets past its first variant.
            others = variants
        else:  # A usual variant adds nothing to its kind.
            others = [
                it for it in known if not (is_default_variant(it) and without_variant(it) in known)
            ]
        others = self._least_tried((it for it in others if it not in kinds), len(others))
        others.sort(key=lambda it: self._choices.has_pool or not self._is_missing_family(it))
        return kinds + others[: mix.extra]

    def _is_missing_family(self, kind: str) -> bool:
        """Return whether ``kind`` is a whole family that no run had, and no early mix brings."""
        early = (it for mix in self._mixes if mix.first_turn <= _EARLY for it in mix.kinds)
        is_untried = kind in KINDS and not self._value_counts[FAULTS, kind]
        return is_untried and kind not in map(without_variant, early)

    def _least_tried(self, kinds: Iterable[str], count: int) -> list[str]:
        return sorted(kinds, key=lambda it: self._value_counts[FAULTS, it] + self._rng.random())[
            :count
        ]

    def _least_covered(
        self, name: str, chosen: Sequence[OptionValue], wanted: Collection[str]
    ) -> str:
        values = self._choices.values[name]
        possible = [
            text
            for text in values
            if not any(((name, text), other) in self._conflicts for other in chosen)
        ]
        possible = [text for text in possible if text in wanted] or possible

        def cost(text: str) -> float:
            tried = self._value_counts[name, text] / 4 + sum(
                self._pair_counts.get(((name, text), other), 0) * (1 if other[0] == FAULTS else 0.1)
                for other in chosen
            )
            # A pool's few runs shall differ as much as they can, so no setting goes first.
            is_flat = self._choices.has_pool and name.startswith(SETTING_PREFIX)
            rarity = 1 if is_flat else _rarity(name, values.index(text))
            return (1 + tried) * rarity * self._rng.uniform(1, 1.2)

        return min(possible or values, key=cost)


def _rarity(name: str, rank: int) -> float:
    """Return how many times less often a value is tried than the first one of its option."""
    # Workloads are many, and each sees other anomalies.  Other sizes and rates cost more.
    exponent = {WORKLOAD: 0.7, TIMEOUT: 0.3, NODES: 1.7, RATE: 1.5}.get(name, 1.2)
    return float((rank + 1) ** exponent)
