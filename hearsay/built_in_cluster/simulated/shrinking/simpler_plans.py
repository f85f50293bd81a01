"""Pure functions that derive simpler plans; ``shrink`` tests whether those still fail.

These plans have a *script*: a fixed list of calls that replaces the workload.  Each call belongs to
a *worker*, a client that keeps its number even when it continues as a new process.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import count
from typing import Any, Final

from msgspec.structs import asdict, replace

from hearsay.base import names
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.histories.calls.call import Txn
from hearsay.histories.calls.packed_calls import PackedCall
from hearsay.nemesis.faults.fault import (
    kind_of,
)
from hearsay.nemesis.faults.target import Named, Target
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.shrinking.simplification import retarget
from hearsay.store.record import Script
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    SIMULATED_LIMITS,
    ClockOptions,
    ClusterOptions,
)
from hearsay.system_under_test.gossip_raft.simulation.disk import DiskOptions
from hearsay.system_under_test.gossip_raft.simulation.network import NetworkOptions
from hearsay.workloads.generators.scripted import ScriptedCall
from hearsay.workloads.options import Setting

SHORT_SETTLE_NS: Final = 10 * SECOND
"""A short time limit for settling, which suffices for small runs; tried before the plan's own.

The value is a guess.
"""

VALUE_FIELDS: Final = ("value", "expected", "replacement", "element")
"""The fields of calls that hold stored values."""


def faults_of(plan: SimulatedPlan) -> tuple[TimedFault, ...]:
    """Return the faults, without the healing at the end."""
    return plan.schedule.fault_steps


def script_of(plan: SimulatedPlan) -> Script:
    assert plan.script is not None, "a plan needs a script of calls before it can be shrunk"
    return plan.script


def calls_of(plan: SimulatedPlan) -> tuple[ScriptedCall, ...]:
    return script_of(plan).calls


def end_time_ns(plan: SimulatedPlan) -> int:
    """Return when the run's main phase ends and healing begins, in nanoseconds."""
    return round(plan.options.time_s * 1e9)


# --- scripts -------------------------------------------------------------------------------


def scripted_variants(
    plan: SimulatedPlan, calls: tuple[ScriptedCall, ...]
) -> Iterator[SimulatedPlan]:
    """Yield variants of ``plan`` in which clients make a fixed list of calls, the simplest first.

    The argument ``calls`` lists what the clients did when ``plan`` ran. The variants differ in how
    long they wait for the cluster to settle, and in whether the final reads are left out, taken
    from the list, or recreated.
    """
    end_ns = end_time_ns(plan)
    main = tuple(call for call in calls if call.at_ns < end_ns)
    last_call_ns = max((call.at_ns for call in calls), default=0)

    def variant(script: Script, until_ns: int) -> SimulatedPlan:
        return dataclasses.replace(_with_run_options(plan, time_s=until_ns / 1e9), script=script)

    for settle_ns in (SHORT_SETTLE_NS, plan.simulation.settle_max_ns):
        yield variant(Script(calls=main, final_reads=False, settle_max_ns=settle_ns), end_ns)
        # ``calls`` includes the final reads, so the main phase must last until they are made.
        recorded = Script(calls=calls, final_reads=False, settle_max_ns=settle_ns)
        yield variant(recorded, max(end_ns, last_call_ns + MS))
        yield variant(Script(calls=main, final_reads=True, settle_max_ns=settle_ns), end_ns)


def with_calls(plan: SimulatedPlan, calls: Iterable[ScriptedCall]) -> SimulatedPlan:
    script = replace(script_of(plan), calls=tuple(calls))
    return dataclasses.replace(plan, script=script)


def with_faults(plan: SimulatedPlan, faults: Iterable[TimedFault]) -> SimulatedPlan:
    """Replace the plan's faults; healing follows once the run time and all faults are over."""
    chosen = tuple(faults)
    last = max((step.end_ns for step in chosen), default=0)
    kinds = tuple(dict.fromkeys(kind_of(step.fault) for step in chosen))
    return dataclasses.replace(
        plan,
        options=replace(plan.options, faults=kinds),
        schedule=Schedule(steps=(*chosen, heal_at(max(last, end_time_ns(plan))))),
    )


def with_seed(plan: SimulatedPlan, seed: int) -> SimulatedPlan:
    """Return the plan with every random choice sampled from ``seed``, and so without branches."""
    return _with_run_options(plan, seed=seed, branches={})


def without_bug(plan: SimulatedPlan) -> SimulatedPlan:
    return _with_run_options(plan, bug=None)


def _with_run_options(plan: SimulatedPlan, **changes: Any) -> SimulatedPlan:
    return dataclasses.replace(plan, options=replace(plan.options, **changes))


def _with_simulation(plan: SimulatedPlan, **changes: Any) -> SimulatedPlan:
    return dataclasses.replace(plan, simulation=dataclasses.replace(plan.simulation, **changes))


def has_valid_settings(plan: SimulatedPlan) -> bool:
    """Return whether the plan's node settings form a valid ``NodeConfig``."""
    try:
        plan.simulation.node_config(plan.simulation.node_names[0])
    except ValueError:
        return False
    return True


def with_settings(
    plan: SimulatedPlan, settings: Iterable[tuple[str, int | str | None]]
) -> SimulatedPlan:
    """Return the plan with only these node settings; every other setting has its default."""
    return _with_simulation(plan, node=dict(settings))


def with_workload_options(
    plan: SimulatedPlan, options: Iterable[tuple[str, Setting]]
) -> SimulatedPlan:
    """Return the plan with these options of the workload; all others have their defaults."""
    return _with_run_options(plan, workload_options=dict(options))


# --- time ----------------------------------------------------------------------------------


def end_at(plan: SimulatedPlan, end_ns: int) -> SimulatedPlan:
    """End the plan at ``end_ns`` ns: drop later calls and faults, and cut active faults short."""
    faults = [
        replace(step, duration_ns=Nanos(min(step.duration_ns, end_ns - step.at_ns)))
        for step in faults_of(plan)
        if step.at_ns < end_ns
    ]
    options = replace(plan.options, time_s=end_ns / 1e9)
    calls = (call for call in calls_of(plan) if call.at_ns < end_ns)
    return with_faults(with_calls(dataclasses.replace(plan, options=options), calls), faults)


def event_times_ns(plan: SimulatedPlan) -> tuple[int, ...]:
    """Return the sorted, distinct times at which a call starts, or a fault starts or ends.

    The end of the plan's run time is added as the last item; later times are left out.
    """
    times: set[int] = {call.at_ns for call in calls_of(plan)}
    for step in faults_of(plan):
        times |= {step.at_ns, step.at_ns + step.duration_ns}
    end_ns = end_time_ns(plan)
    return tuple(sorted({time for time in times if time < end_ns} | {end_ns}))


def retime(plan: SimulatedPlan, move: Callable[[int], int]) -> SimulatedPlan:
    """Return the plan with each time t replaced by ``move(t)``, which must preserve order."""
    calls = [dataclasses.replace(call, at_ns=Nanos(move(call.at_ns))) for call in calls_of(plan)]
    faults = []
    for step in faults_of(plan):
        began, ended = move(step.at_ns), move(step.at_ns + step.duration_ns)
        faults.append(replace(step, at_ns=Nanos(began), duration_ns=Nanos(ended - began)))
    options = replace(plan.options, time_s=max(MS, move(end_time_ns(plan))) / 1e9)
    return with_faults(with_calls(dataclasses.replace(plan, options=options), calls), faults)


def round_times(plan: SimulatedPlan, unit_ns: int) -> SimulatedPlan:
    """Round all times in the plan to a multiple of ``unit_ns`` nanoseconds."""
    return retime(plan, lambda time: (time + unit_ns // 2) // unit_ns * unit_ns)


def shift_faults(plan: SimulatedPlan, shift_ns: int) -> SimulatedPlan:
    """Move all faults ``shift_ns`` nanoseconds later (earlier if negative); calls stay in place."""
    faults = faults_of(plan)
    if faults:
        shift_ns = max(shift_ns, -faults[0].at_ns)  # No fault may begin before time 0.
    return with_faults(plan, (replace(step, at_ns=Nanos(step.at_ns + shift_ns)) for step in faults))


def postpone(plan: SimulatedPlan, index: int, unit_ns: int) -> SimulatedPlan:
    """Return the plan with one of its times rounded up to a multiple of ``unit_ns``.

    That time is ``event_times_ns(plan)[index]``. Everything after it is delayed by the same amount.
    """
    old_ns = event_times_ns(plan)[index]
    delay_ns = -old_ns % unit_ns  # The distance to the next multiple.
    return retime(plan, lambda time: time + delay_ns if time >= old_ns else time)


def shorten_gap(plan: SimulatedPlan, index: int, gap_ns: int) -> SimulatedPlan:
    """Return the plan with the idle time before one of its events shortened to ``gap_ns``.

    That event is at ``event_times_ns(plan)[index]``. It and all later events move earlier
    accordingly.
    """
    times = event_times_ns(plan)
    before = times[index - 1] if index else 0
    saved_ns = times[index] - before - gap_ns
    return retime(plan, lambda time: time - saved_ns if time >= times[index] else time)


# --- nodes and clients ---------------------------------------------------------------------


def with_nodes(plan: SimulatedPlan, node_count: int) -> SimulatedPlan:
    """Return the plan with fewer nodes.  Faults aimed at a node that is gone hit another one."""
    options = replace(plan.options, nodes=node_count)
    fewer = dataclasses.replace(_with_simulation(plan, nodes=node_count), options=options)
    return _renumber_targets(fewer, lambda node: node % node_count)


def rotate_nodes(plan: SimulatedPlan, offset: int) -> SimulatedPlan:
    """Give the faults and the calls of each node to the node whose number is ``offset`` higher."""
    node_count = plan.options.nodes

    def rotated(number: int) -> int:
        # This also suits a worker, which contacts the node of its number modulo ``node_count``.
        # With 3 nodes and an offset of 1, the numbers 0, 1, 2 become 1, 2, 0, and 3, 4, 5 become
        # 4, 5, 3.
        return number - number % node_count + (number + offset) % node_count

    calls = [dataclasses.replace(call, worker=rotated(call.worker)) for call in calls_of(plan)]
    concurrency = max([plan.options.concurrency, *(call.worker + 1 for call in calls)])
    wider = _with_run_options(plan, concurrency=concurrency)
    return _renumber_targets(with_calls(wider, calls), rotated)


def _renumber_targets(plan: SimulatedPlan, new_number: Callable[[int], int]) -> SimulatedPlan:
    def renamed(nodes: Iterable[str]) -> tuple[names.NodeId, ...]:
        return tuple(dict.fromkeys(names.NodeId(f"n{new_number(int(node[1:]))}") for node in nodes))

    def aimed(target: Target) -> Target:
        return Named(renamed(target.nodes)) if isinstance(target, Named) else target

    def moved(step: TimedFault) -> TimedFault:
        when = None if step.when is None else replace(step.when, nodes=renamed(step.when.nodes))
        return replace(step, fault=retarget(step.fault, aimed), when=when)

    return with_faults(plan, map(moved, faults_of(plan)))


def fewer_workers(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
    """Yield up to three plans with fewer workers, the fewest first.

    1. One worker makes all calls.
    2. Workers without calls are dropped; the rest are numbered in the order of their first calls.
    3. As in 2, but each worker keeps its number modulo the number of nodes, since that decides
       which node it contacts first.
    """
    used = tuple(dict.fromkeys(call.worker for call in calls_of(plan)))
    nodes = plan.options.nodes
    all_in_one = dict.fromkeys(used, 0)
    in_order = {worker: number for number, worker in enumerate(used)}
    same_contact: dict[int, int] = {}
    for worker in used:
        suitable = count(worker % nodes, nodes)
        same_contact[worker] = next(free for free in suitable if free not in same_contact.values())

    for numbers in (all_in_one, in_order, same_contact):
        calls = (dataclasses.replace(call, worker=numbers[call.worker]) for call in calls_of(plan))
        options = replace(plan.options, concurrency=max(numbers.values(), default=0) + 1)
        fewer = dataclasses.replace(with_calls(plan, calls), options=options)
        if fewer != plan:
            yield fewer


def normalize_names(plan: SimulatedPlan) -> SimulatedPlan:
    """Rename keys to k0, k1 ... and integer values to 1, 2 ... in the order of their first use."""
    if script_of(plan).final_reads:
        return plan  # Generated final reads would still use the old keys.
    if any(isinstance(step.call, PackedCall) for step in calls_of(plan)):
        return plan  # Any field of a user's call may name a key, or a value of another call.
    keys: dict[str, str] = {}
    values: dict[int, int] = {}

    def normalize(call: Any) -> Any:
        changes: dict[str, Any] = {"key": keys.setdefault(call.key, f"k{len(keys)}")}
        for field, value in asdict(call).items():
            if field in VALUE_FIELDS and isinstance(value, int) and not isinstance(value, bool):
                changes[field] = values.setdefault(value, len(values) + 1)
        if isinstance(call, Txn):
            changes["micro"] = tuple(normalize(step) for step in call.micro)
        return replace(call, **changes)

    calls = [dataclasses.replace(step, call=normalize(step.call)) for step in calls_of(plan)]
    return with_calls(plan, calls)


# --- randomness ----------------------------------------------------------------------------

CONSTANT_NETWORK: Final = NetworkOptions(latency_min_ns=MS, latency_max_ns=MS, jitter=0.0)
"""A network without randomness, in which every message takes one millisecond."""


def less_random_variants(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
    """Yield plans with less randomness in links, disks or clocks, or with default client options.

    The first plan combines several such changes; each later plan has just one.
    """
    simulation, options = plan.simulation, plan.options
    constant = ClusterOptions(
        nodes=simulation.nodes,
        node=simulation.node,
        network=CONSTANT_NETWORK,
        disk=_constant_disk(simulation),
    )
    defaults = RunOptions(seed=0)
    combined = dataclasses.replace(
        plan,
        simulation=constant,
        options=replace(
            options, rate_hz=defaults.rate_hz, operation_timeout_ms=defaults.operation_timeout_ms
        ),
    )

    changes: tuple[Mapping[str, Any], ...] = (
        {"network": CONSTANT_NETWORK},
        {"network": replace(simulation.network, link_noise=CONSTANT_NETWORK.link_noise)},
        {"network": replace(simulation.network, jitter=0.0)},
        {"disk": _constant_disk(simulation)},
        {"clock": ClockOptions()},
        {"network": replace(simulation.network, echo_max_ns=0)},
        {"rare": 0.0},
        {"churn": None},
        {"forwarding": False},
        {"encodes": False},
        {"padding_bytes": 0},
        {"limits": SIMULATED_LIMITS},
    )
    settings: tuple[Mapping[str, Any], ...] = (
        {"reads": Consistency.LINEARIZABLE.value},
        {"operation_timeout_ms": defaults.operation_timeout_ms},
        {"rate_hz": defaults.rate_hz},
    )

    candidates = [combined]
    candidates += [_with_simulation(plan, **change) for change in changes]
    candidates += [_with_run_options(plan, **change) for change in settings]
    yield from (candidate for candidate in candidates if candidate != plan)


def _constant_disk(simulation: ClusterOptions) -> DiskOptions:
    """Return a disk on which every sync takes two milliseconds. Crashes affect it as before."""
    return dataclasses.replace(simulation.disk, sync_min_ns=2 * MS, sync_max_ns=2 * MS, hiccup=0.0)
