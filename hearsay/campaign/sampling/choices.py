"""Find out what a campaign may vary in the runs of a system, and what it must leave out."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, Final, NamedTuple

from hearsay.analysis.checker_choice.requested_checkers import InapplicableGuarantee
from hearsay.base.errors import BadInput, BadOption
from hearsay.campaign.sampling.fault_choices import (
    FaultChoices,
    fault_choices,
    survives_loss_of_a_node,
)
from hearsay.campaign.sampling.values import (
    AT_EVENTS,
    AT_LEADER,
    AT_ONCE,
    CLIENTS,
    CONCURRENCY,
    DEFAULT,
    FAULTS,
    KEYS,
    LONG_TIMEOUT_MS,
    MACHINE_PREFIX,
    NO_FAULTS,
    NODES,
    RATE,
    SETTING_PREFIX,
    TIMEOUT,
    WORKLOAD,
    Choices,
    OptionValue,
    to_raw_options,
)
from hearsay.checker.metrics.metrics import AVAILABILITY
from hearsay.nemesis.faults.damage import is_damage
from hearsay.nemesis.kinds.kinds import with_variants
from hearsay.options.ineffective import PLAIN_READ_WORKLOADS, needs_plain_reads
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options, parse_system_settings
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.options.workload_file import stock_name, workload_of, workloads_of
from hearsay.planning.defaults import with_defaults
from hearsay.system_under_test.interface.definition import (
    has_fixed_size,
    stall_max_s,
    variants_of,
    with_settings,
)
from hearsay.system_under_test.interface.system import System, knows_leader, overrides
from hearsay.system_under_test.interface.transaction_steps import STEP_WORKLOADS
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.options import options_of
from hearsay.worlds.live.plan import LivePlan, require_environment, with_images
from hearsay.worlds.live.world import LIVE

_RATES_HZ: Final = ("100", "400", "30", "1500")
"""The rates that runs get, the most promising first; guesses."""
_MACHINE_TIMINGS: Final = {
    "call-ns": (DEFAULT, "500", "6000"),
    "sync-us": (DEFAULT, "10000", "100"),
}
"""What only a deterministic run can vary; see ``MachineSettings``."""
_BUILT_IN_FIRST_WORKLOADS: Final = ("register", "append", "queue", "counter", "set", "list", "log")
"""These workloads come first for the built-in cluster: together, they use all of its commands."""
_TIMEOUT_SENSITIVE_OPTIONS: Final = frozenset({AVAILABILITY, "unanswered"})
"""With these options of a workload, a call that times out counts against the system."""
_CALLS_PER_STALL_LIMIT: Final = 4
"""A client whose calls all time out still makes this many within ``stall_max_s``; a guess."""
_STICKY_NAME_PARTS: Final = (
    "sequential",
    "session",
    "causal",
    "monotonic",
    "pram",
    "read-your",
    "writes-",
)
"""A guarantee whose name contains one of these holds only for a client that stays with its node.

Examples are "monotonic-reads" and "strong-session-serializable".
"""


def unpack_and_check(plan: LivePlan) -> tuple[System, RunOptions]:
    """Unpack a live run's images, and return its system and options; or raise ``BadInput``."""
    require_environment(plan)
    with_images(plan)  # Now, so that unpacking does not count against the time of a run.
    system, options, schedule = plan.system, plan.options, plan.schedule

    has_damage = any(is_damage(step.fault) for step in schedule.steps)
    if has_damage and options.schedule is None and not system.files.tolerated:
        raise BadOption(
            "--faults",
            "a campaign only damages the files of a system that claims to survive damage; if"
            f" {type(system).__name__} does, set files = Files(tolerates_damage=True) in its class",
        )
    return system, options


def choices_for(fixed: Mapping[str, Any], pool: Sequence[str] = ()) -> Choices:
    """Return what can vary in live runs that have the ``fixed`` options, as the user typed them.

    If ``pool`` names kinds of faults, runs get only these and their variants.

    Raises:
        BadInput: No run can have these options, or any fault of the pool.
    """
    return _ChoicesBuilder(fixed, pool).choices()


class _Selection(NamedTuple):
    """The values that an option may have, and what is left out, each with the reason."""

    values: tuple[str, ...]
    left_out: Mapping[str, str]


class _ChoicesBuilder:
    """Finds out which values the options of a run may have, without making one."""

    def __init__(self, fixed: Mapping[str, Any], pool: Sequence[str]) -> None:
        self._fixed = dict(fixed)
        self._fault_pool = pool
        self._system, self._options = self._try_options()

    def choices(self) -> Choices:
        offered = self._offered_workloads()
        supported = self._supported_values(WORKLOAD, offered.values)
        sizes = self._supported_values(NODES, self._cluster_sizes())
        routings = self._routings()
        values = {
            WORKLOAD: supported.values,
            NODES: sizes.values,
            **self._setting_values(),
            TIMEOUT: tuple(f"{ms}ms" for ms in dict.fromkeys(self._timeouts_ms())),
            RATE: _RATES_HZ[:1] if self._is_too_slow_for_high_rates() else _RATES_HZ,
            CLIENTS: routings.values,
            **self._machine_choices(),
        }
        workloads = supported.values or offered.values
        conflicts = list(self._conflicts_of_settings(values, workloads))

        # The campaign chooses the kinds of faults only if the user has not.
        faults = FaultChoices(kinds={}, left_out={})
        if FAULTS not in self._fixed and "schedule" not in self._fixed:
            faults = self._fault_choices(values)
            values[FAULTS] = self._fault_values(faults.kinds)
            values[AT_ONCE] = ("1", "2", "3") if faults.kinds else ()
            conflicts += faults.conflicts

        # Whoever chose the kinds, the campaign may aim the faults, unless a schedule fixes them.
        has_random_faults = "schedule" not in self._fixed and bool(
            faults.kinds or self._options.faults
        )
        if has_random_faults:
            values |= self._aiming_choices(faults.kinds)
        if AT_LEADER in values:
            conflicts.append(((AT_LEADER, "yes"), (AT_EVENTS, "yes")))
            conflicts.append(((AT_LEADER, "yes"), (NODES, "1")))

        parts = (offered, supported, sizes, routings, faults)
        left_out = chain.from_iterable(part.left_out.items() for part in parts)
        return Choices(
            fixed=self._fixed,
            values={name: some for name, some in values.items() if some and self._may_vary(name)},
            kinds=faults.kinds,
            has_named_faults=bool(self._fault_pool),
            conflicts=tuple(conflicts),
            tuning=self._tuning_settings(values),
            contended=tuple(filter(self._may_choose_key_count, workloads)),
            burst_clients=self._burst_clients(),
            knows_leader=knows_leader(self._system),
            left_out=_names_by_reason(left_out),
            forbidden=faults.forbidden,
        )

    def _aiming_choices(self, kinds: Collection[str]) -> dict[str, tuple[str, ...]]:
        """Return the values of ``--at-events`` and ``--at-leader``, if the system allows them."""
        # These options are refused in a run without faults, so they are tried with some fault.
        some_fault = {FAULTS: next(iter(kinds))} if kinds else {}

        def is_supported(option: str) -> bool:
            return not self._unsupported_reason({**some_fault, option: "yes"})

        values: dict[str, tuple[str, ...]] = {}
        if is_supported(AT_EVENTS):
            values[AT_EVENTS] = ("no", "yes")
        if self._may_aim_at_leader() and is_supported(AT_LEADER):
            values[AT_LEADER] = ("no", "yes")
        return values

    def _may_aim_at_leader(self) -> bool:
        system = self._system
        if self._fault_pool or not system.automatic_failover:
            return False
        # If the system does not name its leader, each node is hit in turn.  That tests a failover
        # only if the others make a majority.
        return knows_leader(system) or survives_loss_of_a_node(system, self._options.nodes)

    def _try_options(self, sampled: Mapping[str, str] | None = None) -> tuple[System, RunOptions]:
        no_faults = {} if "schedule" in self._fixed else {FAULTS: NO_FAULTS}
        raw_options = to_raw_options(self._fixed, {**no_faults, **(sampled or {})})
        return unpack_and_check(LIVE.plan(0, parse_options(with_defaults(raw_options))))

    def _unsupported_reason(self, sampled: Mapping[str, str]) -> str | None:
        try:
            self._try_options(sampled)
        except InapplicableGuarantee as error:
            return error.reason  # Workloads with the same reason are listed together.
        except BadOption as error:
            return error.problem  # The campaign has tried this option; the user has not given it.
        except BadInput as error:
            return str(error)
        return None

    def _may_vary(self, name: str) -> bool:
        """Return whether the user has left the option or setting ``name`` to the campaign."""
        if not name.startswith(SETTING_PREFIX):
            return name not in self._fixed and name not in self._options.workload_options

        given = {setting.replace("-", "_") for setting in parse_system_settings(self._fixed)}
        # These two settings of the built-in cluster can be given in another way, too.
        if "reads" in self._fixed:
            given.add("reads")
        if "retries" in self._options.workload_options:
            given.add("retries")
        return name.removeprefix(SETTING_PREFIX).replace("-", "_") not in given

    def _supported_values(self, name: str, values: Iterable[str]) -> _Selection:
        """Try out each of ``values``, unless the user has fixed the option ``name``."""
        supported = []
        left_out = {}
        if self._may_vary(name):
            for value in dict.fromkeys(values):
                if reason := self._unsupported_reason({name: value}):
                    left_out[f"{name} {value}"] = reason
                else:
                    supported.append(value)
        return _Selection(tuple(supported), left_out)

    def _offered_workloads(self) -> _Selection:
        """Return the default workload, and then the others that the system lists."""
        listed = self._listed_workloads()
        first = self._fixed.get(WORKLOAD) or self._system.defaults.workload
        first = first or next(iter(listed), self._options.workload)
        if WORKLOAD in self._fixed:
            return _Selection((first,), left_out={})

        if not listed:
            reason = "the system lists none in System.workloads"
            return _Selection((first,), left_out={"other workloads": reason})
        if self._is_exercise():
            return _Selection((first,), left_out={"other workloads": "name one with --workload"})
        others = (name for name in listed if name != stock_name(first))
        return _Selection((first, *others), left_out={})

    def _listed_workloads(self) -> list[str]:
        if self._options.system != BUILT_IN:
            return list(workloads_of(self._system))
        listed = [*_BUILT_IN_FIRST_WORKLOADS, *STEP_WORKLOADS, *WORKLOADS]
        if needs_plain_reads({"reads": self._options.reads}):
            return [name for name in listed if name in PLAIN_READ_WORKLOADS]
        return listed

    def _is_exercise(self) -> bool:
        """Return whether the nodes are Maelstrom's kind: slow programs that know one workload."""
        entry = SYSTEMS.get(self._options.system)
        return entry is not None and entry.has_one_workload

    def _cluster_sizes(self) -> list[str]:
        if has_fixed_size(self._system):
            return []
        sizes = [self._options.nodes]
        # A system whose members can change must get its majorities right for an even number, too.
        if sizes == [3] and overrides(self._system, "remove_node"):
            sizes.append(4)
        return [str(size) for size in (*sizes, *self._system.campaign.nodes)]

    def _setting_values(self) -> dict[str, tuple[str, ...]]:
        """Return the values of each setting that may vary, the default among them."""
        options = {option.attribute: option for option in options_of(self._system, System)}
        variants = {}
        for setting, texts in variants_of(self._system).items():
            name = SETTING_PREFIX + setting
            option = options[setting.replace("-", "_")]
            default = getattr(self._system, option.attribute)

            others = [text for text in texts if option.parse(text) != default]
            others = [text for text in others if self._tolerates_fixed_faults(name, text)]
            if others and self._may_vary(name):
                # Earlier values are chosen more often, so one variant goes before the default.
                variants[name] = (others[0], DEFAULT, *others[1:])
        return variants

    def _tolerates_fixed_faults(self, name: str, text: str) -> bool:
        """Return whether a variant tolerates the user's faults as well as the system itself."""
        variant, baseline = self._system_with(name, text).campaign, self._system.campaign
        kinds = chain.from_iterable(map(with_variants, self._options.faults))
        return all(variant.allows(kind) or not baseline.allows(kind) for kind in kinds)

    def _routings(self) -> _Selection:
        """Return the ways in which clients may choose their nodes."""
        guarantee = self._options.consistency_model or self._system.promises
        if any(part in guarantee for part in _STICKY_NAME_PARTS):
            reason = f"{guarantee} only holds for a client that stays with one node"
            return _Selection((), left_out={"roaming clients": reason})
        if self._system.locks_end_with_holder:  # Each client must stay at its node.
            return _Selection((), left_out={})
        if knows_leader(self._system):
            return _Selection(("pinned", "roaming", "leader"), left_out={})
        return _Selection(("pinned", "roaming"), left_out={})

    def _timeouts_ms(self) -> list[int]:
        """Return the time-outs to try.  Without a pool, the sampler expects the default last."""
        default_ms = self._options.operation_timeout_ms
        if _TIMEOUT_SENSITIVE_OPTIONS & self._options.workload_options.keys():
            return [default_ms]

        wanted_ms = [LONG_TIMEOUT_MS, default_ms]
        if self._fault_pool:  # Its runs are dense, and the next fault waits for calls that hang.
            wanted_ms = [default_ms, 2 * default_ms]

        # Suppose that stalls may last 4 s, but all clients wait 8 s for a paused leader.  Its
        # successor then gets no call in time, and cannot show that it serves.
        longest_ms = math.floor(1000 * stall_max_s(self._system) / _CALLS_PER_STALL_LIMIT)

        # With less time than its own default, a slow system would seem to stall.
        return [max(default_ms, min(ms, longest_ms)) for ms in wanted_ms]

    def _is_too_slow_for_high_rates(self) -> bool:
        workloads = workloads_of(self._system).values()
        own_workloads = (workload for workload in workloads if not isinstance(workload, str))
        has_slow_calls = any(workload.call_timeout_s for workload in own_workloads)
        return has_slow_calls or self._is_exercise()

    def _burst_clients(self) -> int:
        clients = self._system.campaign.clients_max
        may_vary = self._may_vary(CONCURRENCY) and not self._is_too_slow_for_high_rates()
        return clients if may_vary and clients > self._options.concurrency else 0

    def _machine_choices(self) -> dict[str, tuple[str, ...]]:
        given = {name.replace("_", "-") for name in self._options.machine}
        timings = _MACHINE_TIMINGS if self._options.deterministic else {}
        return {
            MACHINE_PREFIX + name: texts for name, texts in timings.items() if name not in given
        }

    def _may_choose_key_count(self, workload: str) -> bool:
        raw_options = to_raw_options(self._fixed, {WORKLOAD: workload})
        options = RunOptions(seed=0, **parse_options(with_defaults(raw_options)))
        if KEYS in options.workload_options:  # The user or the system has a reason.
            return False
        keys = getattr(workload_of(options), KEYS.replace("-", "_"), 0)
        is_stock = not options.workload_place
        return is_stock and isinstance(keys, int) and keys > 2

    def _conflicts_of_settings(
        self, values: Mapping[str, tuple[str, ...]], workloads: Iterable[str]
    ) -> Iterator[tuple[OptionValue, OptionValue]]:
        """Yield the workloads that a variant rules out, by changing the system's guarantee."""
        baseline = self._system
        for name, text in _non_default_settings(values):
            system = self._system_with(name, text)
            if (system.promises, system.workloads) != (baseline.promises, baseline.workloads):
                for workload in workloads:
                    if self._unsupported_reason({name: text, WORKLOAD: workload}):
                        yield (name, text), (WORKLOAD, workload)

    def _tuning_settings(self, values: Mapping[str, tuple[str, ...]]) -> tuple[str, ...]:
        """Return the settings that have no variant with another guarantee."""
        variants = _non_default_settings(values)
        usual = self._system.promises
        others = {
            name for name, text in variants if self._system_with(name, text).promises != usual
        }
        return tuple(dict.fromkeys(name for name, _ in variants if name not in others))

    def _system_with(self, name: str, text: str) -> System:
        return with_settings(self._system, {name.removeprefix(SETTING_PREFIX): text})

    def _fault_choices(self, values: Mapping[str, tuple[str, ...]]) -> FaultChoices:
        variants = {value: self._system_with(*value) for value in _non_default_settings(values)}
        return fault_choices(
            self._system, self._options, self._fault_pool, sizes=values[NODES], variants=variants
        )

    def _fault_values(self, kinds: Collection[str]) -> tuple[str, ...]:
        if not self._fault_pool:
            return (NO_FAULTS, *kinds)
        # The runs of a pool name single variants, such as "kill:loop".  If the kind "kill" were
        # among the values too, the summary might report it as never injected.
        return tuple(kind for kind in kinds if not _has_variants(kind))


def _has_variants(kind: str) -> bool:
    return with_variants(kind) != [kind]


def _names_by_reason(left_out: Iterable[tuple[str, str]]) -> dict[str, tuple[str, ...]]:
    grouped = defaultdict[str, list[str]](list)
    for name, reason in left_out:
        grouped[reason].append(name)
    return {reason: tuple(names) for reason, names in grouped.items()}


def _non_default_settings(values: Mapping[str, tuple[str, ...]]) -> list[OptionValue]:
    names = (name for name in values if name.startswith(SETTING_PREFIX))
    return [(name, text) for name in names for text in values[name] if text != DEFAULT]
