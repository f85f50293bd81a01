"""Choose the options of a campaign's live runs, in the order that covers most.  No I/O.

A few minutes hold only some dozens of live runs, too few to leave them to chance.  So *themes*,
mixes of faults that have often found bugs, take turns by their weights; and each other option gets
the value that is most overdue, given how often it was tried alone and with the run's other values.
That is the greedy way to a covering array (Cohen et al. 1997, "The AETG system").

A campaign file may name a *pool* of faults instead.  Its runs then try all of those soon.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Any, Final, TypeAlias

from msgspec import Struct

from hearsay.base.names import MS
from hearsay.nemesis.kinds import FAULT_KINDS, is_usual, variants_of, without_variant
from hearsay.nemesis.plan import Pace
from hearsay.planning.faults import FAULT_MARGIN_S, read_fault_time

Value: TypeAlias = tuple[str, str]
"""The name of something that varies, and one of its values: ("nodes", "5")."""

WORKLOAD = "workload"
FAULTS = "faults"
NODES = "nodes"
TIME = "time"
TIMEOUT = "timeout"
RATE = "rate"
AT_ONCE = "at_once"
AT_EVENTS = "at_events"
CLIENTS = "clients"
KEYS = "keys-active"
SETTING: Final = "set "
"""The prefix of the names that stand for settings of the system."""
MACHINE: Final = "machine "
"""The same for settings of a deterministic run's machine."""
DEFAULT: Final = "(default)"
"""The value of a setting that is left as it is."""
NO_FAULTS: Final = "none"
LONG_TIMEOUT_MS: Final = Pace().duration_max_ns // MS + 3000
"""A client that waits this long hears what a node answers when a fault is over."""

_TIMES_S: Final = (18, 18, 26, 18, 26, 45)
"""The lengths of a theme's runs, in turn; ``sizing`` lengthens them for a slow system."""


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
        contended: The workloads that can be told to use fewer keys.
        shares_nodes: True if the nodes run elsewhere, so that two runs would interfere.
        left_out: What is never tried, by the reason for that.
    """

    matrix: int = 0
    budget_s: float | None = None
    fixed: dict[str, Any]
    values: dict[str, tuple[str, ...]]
    kinds: dict[str, tuple[str, ...]]
    has_pool: bool = False
    conflicts: tuple[tuple[Value, Value], ...] = ()
    contended: tuple[str, ...] = ()
    shares_nodes: bool = False
    left_out: dict[str, tuple[str, ...]] = {}


@dataclass(frozen=True, slots=True)
class _Theme:
    """A mix of faults.

    Attributes:
        weight: Its share of the runs.
        kinds: Those of them that the system supports are injected.
        own, others: The number of its own kinds, and of any kinds, that are added: the least tried.
        is_single: True if it has nothing but the least tried variant.  One fault then hits the
            same node again and again.
        always: Values that all its runs have; the other values of these options vary.
        at_first: Values that its first run has, and then every other one.
    """

    weight: float
    kinds: tuple[str, ...] = ()
    own: int = 0
    others: int = 0
    is_single: bool = False
    always: Mapping[str, str] = field(default_factory=dict)
    at_first: Mapping[str, str] = field(default_factory=dict)


_PLAIN: Final = {AT_ONCE: "1", AT_EVENTS: "no"}
_DENSE: Final = {AT_ONCE: "2", AT_EVENTS: "no"}
_AT_EVENTS: Final = {AT_ONCE: "2", AT_EVENTS: "yes"}
_PATIENT: Final = {TIMEOUT: f"{LONG_TIMEOUT_MS}ms", CLIENTS: "pinned", RATE: "100"}
_ALONE: Final = {NODES: "1", RATE: "400"}  # Other nodes would make up for what one forgets.
_CALM: Final = _Theme(6, always=_PLAIN, at_first={CLIENTS: "roaming", RATE: "400"})
_THEMES: Final = (
    _Theme(9, ("partition",), always=_PLAIN, at_first=_PATIENT),
    _Theme(7, ("power",), always=_PLAIN, at_first=_ALONE),
    _CALM,
    _Theme(5.8, ("kill:all",), always=_PLAIN),
    _Theme(5.6, ("partition", "kill", "pause"), always=_DENSE),
    _Theme(5.4, ("kill",), always=_AT_EVENTS),
    _Theme(5.2, ("crash",), always=_PLAIN, at_first=_ALONE),
    _Theme(5.1, ("clock:skew", "clock"), always=_PLAIN),
    _Theme(5, ("partition", "kill"), own=2, always=_DENSE),
    _Theme(4.8, ("partition", "partition:flapping"), always=_DENSE, at_first=_PATIENT),
    _Theme(4.6, others=3, at_first=_DENSE),
    _Theme(4.4, others=2),
    _Theme(4, ("connections:split", "connections:cut"), always=_PLAIN),
    _Theme(3.5, ("pause",), always=_PLAIN, at_first=_PATIENT),
    _Theme(3.2, ("kill:restart", "kill:loop", "kill:all"), always=_AT_EVENTS),
    _Theme(3, ("power", "kill"), at_first={**_DENSE, **_ALONE}),
    _Theme(2.8, ("membership", "membership:storm", "partition"), at_first=_DENSE),
    _Theme(2.5, others=1, always=_PLAIN),
)


def _themes_of_pool(first: str) -> list[_Theme]:
    return [
        _Theme(4, (first,), others=3, always=_DENSE),
        _Theme(3.5, (first,), others=3, always=_PLAIN),
        _Theme(3, (first,), others=3, always={**_DENSE, AT_ONCE: "3"}),
        _Theme(2.5, is_single=True, always=_PLAIN),
        _Theme(2, (first,), others=2, always=_AT_EVENTS),
    ]


def sample(choices: Choices, rng: random.Random) -> Iterator[dict[str, str]]:
    """Yield the values for one run after another, without end."""
    order = _Order(choices, rng)
    while True:
        yield order.next_run()


def needed_to_start(sampled: Mapping[str, str]) -> list[Value]:
    """Return those of a run's values with which a system may fail to start."""
    names = (name for name in sampled if name.startswith((SETTING, MACHINE, NODES, WORKLOAD)))
    return [(name, sampled[name]) for name in names if sampled[name] != DEFAULT]


def probes_of(choices: Choices) -> Iterator[dict[str, str]]:
    """Yield the values of a short run without any of those, and then of one with each alone."""
    calm = {TIME: "2"} | ({FAULTS: NO_FAULTS} if FAULTS in choices.values else {})
    yield calm
    for name, texts in choices.values.items():
        for text in (text for text in texts if needed_to_start({name: text})):
            workloads = choices.values.get(WORKLOAD, ())
            suiting = [
                it for it in workloads if ((name, text), (WORKLOAD, it)) not in choices.conflicts
            ]
            yield ({WORKLOAD: suiting[0]} if suiting else {}) | calm | {name: text}


def typed_options(fixed: Mapping[str, Any], sampled: Mapping[str, str]) -> dict[str, Any]:
    """Return a run's options as a user would type them; ``fixed`` ones overrule ``sampled``."""
    typed = {name: pairs_in(fixed.get(name)) for name in ("set", "machine", "option")}
    plain: dict[str, Any] = {}
    for name, text in sampled.items():
        if name.startswith((SETTING, MACHINE)):
            option, setting = name.split(" ", 1)
            typed[option] += [] if text == DEFAULT else [f"{setting}={text}"]
        elif name in (CLIENTS, KEYS):
            typed["option"] += [] if text == "pinned" else [f"{name}={text}"]
        elif name in (WORKLOAD, FAULTS, TIMEOUT):
            plain[name] = text
        elif (name, text) not in _PLAIN.items():
            plain[name] = True if name == AT_EVENTS else int(text)
    if fault_time := fixed.get("fault_time"):
        needed_s = math.ceil(read_fault_time(fault_time)[1] + FAULT_MARGIN_S)
        plain[TIME] = max(plain.get(TIME, 0), needed_s)
    return {**plain, **fixed, **{name: pairs or None for name, pairs in typed.items()}}


def pairs_in(given: str | Iterable[str] | Mapping[str, object] | None) -> list[str]:
    """Return the "NAME=VALUE" texts of ``--set`` or ``--option``, in whichever form they came."""
    if isinstance(given, Mapping):
        return [f"{name}={value}" for name, value in given.items()]
    return [given] if isinstance(given, str) else list(given or ())


class _Order:
    """Counts what the runs so far have tried, and chooses the next."""

    def __init__(self, choices: Choices, rng: random.Random) -> None:
        self._choices = choices
        self._rng = rng
        self._conflicts = {*choices.conflicts, *((b, a) for a, b in choices.conflicts)}
        self._own = [kind for kind in choices.kinds if kind not in FAULT_KINDS]
        self._themes = [theme for theme in _THEMES if self._is_possible(theme)]
        if FAULTS not in choices.values:  # The user has chosen them.
            self._themes = [_Theme(1)]
        elif choices.has_pool:
            self._themes = _themes_of_pool(next(iter(choices.kinds)))
        self._turns: Counter[int] = Counter()
        self._singles: Counter[str] = Counter()
        self._alone: Counter[Value] = Counter()
        self._together: Counter[tuple[Value, Value]] = Counter()

    def _is_possible(self, theme: _Theme) -> bool:
        kinds = self._choices.kinds
        if theme.own or theme.others:
            return bool(self._own if theme.own else kinds)
        return not theme.kinds or theme.kinds[0] in kinds

    def next_run(self) -> dict[str, str]:
        themes, values = self._themes, self._choices.values
        number = min(range(len(themes)), key=lambda n: (1 + 2 * self._turns[n]) / themes[n].weight)
        theme, turn = themes[number], self._turns[number]
        self._turns[number] += 1
        kinds = self._kinds(theme)
        chosen = [(FAULTS, kind) for kind in kinds or [NO_FAULTS]]
        if WORKLOAD not in values:  # A variant must suit the user's workload, too.
            chosen.append((WORKLOAD, self._choices.fixed[WORKLOAD]))
        wanted = {**({} if turn % 2 else theme.at_first), **theme.always}
        sampled = {FAULTS: ",".join(kinds) or NO_FAULTS} if FAULTS in values else {}
        for name in (name for name in values if name != FAULTS):
            sampled[name] = self._most_overdue(name, chosen, wanted.get(name))
            chosen.append((name, sampled[name]))
        self._alone.update(chosen)
        self._together.update(permutations(chosen, 2))
        time_s = _TIMES_S[turn % len(_TIMES_S)] // (2 if theme is _CALM else 1)
        sampled[TIME] = str(math.ceil(min(time_s, (self._choices.budget_s or math.inf) / 2)))
        if theme is _CALM and dict(chosen)[WORKLOAD] in self._choices.contended:
            sampled[KEYS] = "2"
        return sampled

    def _kinds(self, theme: _Theme) -> list[str]:
        known = self._choices.kinds
        variants = [it for it in known if not variants_of(it)]
        if theme.is_single:
            single = min(self._least_tried(variants, len(variants)), key=self._singles.__getitem__)
            self._singles[single] += 1
            return [single]
        kinds = [kind for kind in theme.kinds if kind in known]
        kinds += self._least_tried(self._own, theme.own)
        if self._choices.has_pool:  # In a short run, a kind seldom gets past its first variant.
            others = variants
        else:  # A usual variant adds nothing to its kind.
            others = [it for it in known if not (is_usual(it) and without_variant(it) in known)]
        return kinds + self._least_tried((it for it in others if it not in kinds), theme.others)

    def _least_tried(self, kinds: Iterable[str], count: int) -> list[str]:
        return sorted(kinds, key=lambda it: self._alone[FAULTS, it] + self._rng.random())[:count]

    def _most_overdue(self, name: str, chosen: Sequence[Value], wanted: str | None) -> str:
        values = self._choices.values[name]
        possible = [
            text
            for text in values
            if not any(((name, text), other) in self._conflicts for other in chosen)
        ]
        if wanted is not None and wanted in possible:
            return wanted

        def cost(text: str) -> float:
            tried = self._alone[name, text] / 4 + sum(
                self._together.get(((name, text), other), 0) * (1 if other[0] == FAULTS else 0.1)
                for other in chosen
            )
            # A pool's few runs shall differ as much as they can, so no setting goes first.
            is_flat = self._choices.has_pool and name.startswith(SETTING)
            rarity = 1 if is_flat else _rarity(name, values.index(text))
            return (1 + tried) * rarity * self._rng.uniform(1, 1.2)

        return min(possible or values, key=cost)


def _rarity(name: str, rank: int) -> float:
    """Return how many times less often a value is tried than the first one of its option."""
    # Workloads are many, and each sees other anomalies.  Other sizes and rates cost more.
    exponent = {WORKLOAD: 0.7, TIMEOUT: 0.3, NODES: 1.7, RATE: 1.5}.get(name, 1.2)
    return float((rank + 1) ** exponent)
