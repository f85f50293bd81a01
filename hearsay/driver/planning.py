"""Turn the options of a run into its faults and its driver, for live and simulated runs alike."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain, pairwise
from pathlib import Path
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.mistakes import WatchedThread, blaming, mistake_in
from hearsay.base.names import MS, SECOND, Nanos, NodeId
from hearsay.base.seeds import derive
from hearsay.checker.metrics import AVAILABILITY
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.driver.driver import Driver
from hearsay.driver.fault_times import FaultTime
from hearsay.driver.options import RECOVERY_MAX, DriverOptions
from hearsay.driver.pacing import pace_scale
from hearsay.driver.system_file import load_catalogue
from hearsay.histories.call import Call
from hearsay.histories.errors import NotAValue
from hearsay.histories.values import freeze_call
from hearsay.judging.asked import checkers_of
from hearsay.nemesis import schedule, toml_schedule
from hearsay.nemesis.catalogue import Catalogue
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule, NemesisError
from hearsay.nemesis.fault import kind_of
from hearsay.nemesis.kinds import ALL
from hearsay.nemesis.plan import Pace, plan
from hearsay.nemesis.schedule import Schedule, check_fits, heal_at
from hearsay.runs.limits import read_duration
from hearsay.runs.options import GivenOptions, RunOptions
from hearsay.runs.record import Script
from hearsay.runs.resolve import check_options, clients_of
from hearsay.runs.store import RunDirectory
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import is_stock
from hearsay.workloads.client_options import TXN_BURST
from hearsay.workloads.generators.base import (
    Calls,
    Completion,
    Context,
    Exhausted,
    Generator,
    Invoke,
    Pending,
    Phases,
    Repeat,
    Stagger,
    Step,
    TimeLimit,
    draws_from,
    once,
)
from hearsay.workloads.generators.combinators import Scripted, UntilOk

ALL_AT_ONCE: Final = 3
"""The default limit on simultaneous faults with ``--faults all``."""

FAULT_MARGIN_S: Final = (Pace().first_ns + Pace().recovery_ns + Pace().tail_ns) / 1e9
"""The seconds that a run usually has before and after its faults."""

FAULTS_OF_ONE_NODE: Final = ("kill", "pause")
"""The default faults for a single node, which has no links to partition."""


def plan_faults(
    options: RunOptions,
    catalogue: Catalogue | None = None,
    *,
    pace: Pace | None = None,
    leader_first: bool = True,
) -> Schedule:
    """Return the schedule of faults for a run, drawn from its seed or read from its file.

    ``catalogue`` has the faults of its system; if it is not given, that system is loaded.
    Unless ``pace`` or the options fix the times, drawn faults are paced by the system's progress.

    Raises:
        BadInput: A kind of fault is unknown, or impossible in this system or time; or the
            schedule file is wrong.
    """
    catalogue, nodes = catalogue or load_catalogue(options), node_names(options)
    if options.failover_time_s and (options.schedule or options.fault_time):
        raise BadOption("--failover-time", "it cannot be combined with --schedule or --fault-time")
    if options.schedule is not None:
        if options.fault_time is not None:
            raise BadOption("--fault-time", "it cannot be combined with --schedule")
        if options.at_events:
            raise BadOption(
                "--at-events",
                "it cannot be combined with --schedule; give the faults in that file"
                " the field 'when'",
            )
        return load_schedule(options.schedule, nodes, catalogue)
    at_once = options.at_once
    if at_once is None:
        at_once = ALL_AT_ONCE if ALL in options.faults else 1
    until, fixed = Nanos(int(options.time_s * 1e9)), fixed_pace(options)
    try:
        return plan(
            derive(options.seed, "nemesis"),
            fault_kinds(options, catalogue),
            nodes,
            until,
            pace=pace or fixed,
            is_paced=pace is None and fixed is None,
            scale=pace_scale(round(1e9 * (options.failover_time_s or 0))),
            leader_first=leader_first,
            at_once=at_once,
            at_events=options.at_events,
            catalogue=catalogue,
        )
    except (ImpossiblePlan, MalformedSchedule) as error:
        raise BadOption("--faults", str(error)) from error


def fault_kinds(options: RunOptions, catalogue: Catalogue) -> tuple[str, ...]:
    """Return the kinds and variants that ``--faults`` asks for, with "all" spelled out."""
    nodes = node_names(options)
    kinds = (kind for kind in options.faults if not catalogue.is_void(kind, nodes))
    named = (catalogue.routine(nodes) if kind == ALL else (kind,) for kind in kinds)
    return tuple(chain.from_iterable(named))


def fixed_pace(options: RunOptions) -> Pace | None:
    """Return the pace of a run whose faults have fixed lengths; raise ``BadInput`` for wrong ones.

    If the run requires availability, its faults must outlast the time-out: else a node that just
    waits for their end is available.
    """
    usual = Pace()
    if options.fault_time is not None:
        return _requested_pace(options, options.fault_time)
    if AVAILABILITY not in options.workload_options:
        return None
    if (least_ns := options.operation_timeout_ms * MS + SECOND) <= usual.duration_min_ns:
        return usual
    return Pace(
        duration_min_ns=least_ns,
        duration_max_ns=least_ns + usual.duration_max_ns - usual.duration_min_ns,
        interval_ns=least_ns + usual.recovery_ns,
    )


def read_fault_time(text: str) -> tuple[float, float]:
    """Return the least and the most seconds of ``--fault-time``; raise ``BadInput`` if wrong."""
    least, _, most = text.partition("..")
    least_s, most_s = (read_duration("fault-time", it) for it in (least, most or least))
    if not 0.001 <= least_s <= most_s < math.inf:
        why = "must be a time, or a range such as 2s..5s, of at least 1 ms"
        raise BadOption("--fault-time", f"{text!r} {why}")
    return least_s, most_s


def _requested_pace(options: RunOptions, fault_time: str) -> Pace:
    least_s, most_s = read_fault_time(fault_time)
    if options.at_events:
        why = "it cannot be combined with --at-events, whose faults are cut to fit their events"
        raise BadOption("--fault-time", why)
    if options.faults and options.time_s < most_s + 1:
        raise BadOption(
            "--fault-time",
            f"a fault of {most_s:g} s does not fit into a run of {options.time_s:g} s;"
            f" give --time {math.ceil(most_s + FAULT_MARGIN_S)} or more",
        )
    usual, least_ns = Pace(), round(least_s * 1e9)
    # In a short run, the calm times around the fault give way.
    share = min(1, max(0, options.time_s - least_s - 0.001) / FAULT_MARGIN_S)
    return Pace(
        first_ns=int(usual.first_ns * share),
        duration_min_ns=least_ns,
        duration_max_ns=round(most_s * 1e9),
        recovery_ns=int(usual.recovery_ns * share),
        interval_ns=usual.interval_ns - usual.duration_min_ns + least_ns,
        tail_ns=int(usual.tail_ns * share),
    )


def left_out(options: RunOptions) -> list[str]:
    """Return lines that say which faults the kinds in ``--faults`` leave out, and why."""
    if options.schedule is not None:
        return []
    catalogue, nodes, lines = load_catalogue(options), node_names(options), []
    for kind in filter(catalogue.kinds.__contains__, options.faults):
        if catalogue.is_void(kind, nodes):
            lines.append(f"--faults {kind} does nothing: a single node has no links to other nodes")
        with suppress(ImpossiblePlan):  # A run that is repeated brings its schedule along.
            lines += [f"--faults {kind} leaves out {it}" for it in catalogue.missing(kind, nodes)]
    for why, kinds in catalogue.left_out(nodes).items() if ALL in options.faults else ():
        if unnamed := [kind for kind in kinds if kind not in options.faults]:
            lines.append(f"--faults all leaves out {', '.join(unnamed)}: {why}")
    return lines


def live_options(seed: int, given: GivenOptions) -> RunOptions:
    """Return the options of a live run; those that are not ``given`` have their defaults.

    Raises:
        BadInput: An option is wrong; the message names the option.
    """
    if given.get("nodes") == 1 and "faults" not in given:
        given = {**given, "faults": FAULTS_OF_ONE_NODE}
    options = RunOptions(seed=seed, **given)
    catalogue = load_catalogue(options)
    options = apply_schedule(options, catalogue)
    check_options(options)
    checkers_of(options)
    plan_faults(options, catalogue)
    return options


def node_names(options: RunOptions) -> tuple[NodeId, ...]:
    """Return the names of all nodes: n0, n1 and so on."""
    return tuple(NodeId(f"n{number}") for number in range(options.nodes))


def apply_schedule(options: RunOptions, catalogue: Catalogue) -> RunOptions:
    """Return ``options`` with the kinds of faults taken from the file ``options.schedule``, if any.

    The run is also lengthened if it would end before that schedule does.

    Raises:
        BadInput: The file is wrong.
    """
    if options.schedule is None:
        return options
    steps = load_schedule(options.schedule, node_names(options), catalogue).steps
    kinds = dict.fromkeys(kind_of(step.fault) for step in steps[:-1])
    time_s = max(options.time_s, steps[-1].at_ns / 1e9)
    return replace(options, faults=tuple(kinds), time_s=time_s)


def fitting_schedule(run: RunDirectory, options: RunOptions) -> Schedule:
    """Read the fault schedule of ``run``, and check that it fits the cluster of ``options``.

    Raises:
        BadInput: ``schedule.json`` is broken, or does not fit the cluster.
    """
    schedule = run.read_schedule()
    try:
        check_fits(schedule, node_names(options))
    except NemesisError as error:
        raise BadInput(f"{run.schedule}: {error}") from error
    return schedule


def driver_of(
    options: RunOptions,
    workload: Workload,
    schedule: Schedule,
    *,
    recovery_max: Nanos = RECOVERY_MAX,
    script: Script | None = None,
    first_read: Call | None = None,
    grace_ms: int = 0,
    interleaves_transactions: bool = True,
) -> Driver:
    """Return the driver of a new run; a ``script`` replaces the workload's generator.

    ``grace_ms`` and ``interleaves_transactions`` are those of ``System.clients``.
    """
    reads_at_end = script is None or script.final_reads
    time_limit = Nanos(int(options.time_s * 1e9))
    return Driver(
        DriverOptions(
            concurrency=options.concurrency,
            nodes_count=options.nodes,
            time_limit=time_limit,
            operation_timeout=Nanos((options.operation_timeout_ms + grace_ms) * MS),
            quiet=Nanos(round(workload.quiet_s * 1e9) if reads_at_end else 0),
            recovery_max=recovery_max,
            reconnect_ops=clients_of(options).reconnect_ops,
            reaction_max=round(1.5e9 * (options.stall_max_s or 0)),  # Or no fault would show one.
            failover_max=round(1e9 * (options.failover_time_s or 0)),
            awaits_failover=options.automatic_failover,
            keeps_durations=options.fault_time is not None,
        ),
        TimeLimit(time_limit, Scripted(script.calls))
        if script
        else _drawn(options, workload, interleaves_transactions, first_read),
        partial(generator_of, workload, is_final=True) if reads_at_end else lambda _: Calls(()),
        fault_times(schedule),
    )


def fault_times(schedule: Schedule) -> list[FaultTime]:
    """Return what the driver must know of the faults in ``schedule``."""
    return [
        FaultTime(it.at_ns, it.duration_ns, it.when, it.repeats(before), it.waits, it.holds)
        for before, it in pairwise((heal_at(0), *schedule.steps[:-1]))
    ]


def as_used(planned: Schedule, driver: Driver) -> Schedule:
    """Return a paced plan with the times that ``driver`` has given its faults, as far as it got."""
    steps = [
        replace(
            step,
            at_ns=Nanos(used.at // MS * MS),
            duration_ns=Nanos(used.duration // MS * MS),
            waits=False,
            holds=False,
        )
        for step, used in zip(planned.steps, driver.times_used(), strict=False)
    ]
    ends = (step.end_ns for step in (*steps, planned.steps[-1]))
    return Schedule(steps=(*steps, heal_at(max(ends))))


def _drawn(
    options: RunOptions, workload: Workload, interleaves: bool, first_read: Call | None
) -> Generator:
    can_conflict = interleaves and any(
        isinstance(checker, TransactionChecker) for checker in workload.checkers
    )
    calls = generator_of(workload, options.stream("workload"))
    if first_read is not None:
        calls = Phases((UntilOk(Repeat(once(first_read))), calls))
    return Stagger(
        Nanos(max(1, int(1e9 / options.rate_hz))),
        draws_from(options.stream("pace")),
        calls,
        burst=clients_of(options).burst or (TXN_BURST if can_conflict else 1),
    )


# --------------------------------------------------------------------------------------
# Ask the generator of a user's workload in such a way that its mistakes are blamed on it.

Answer = TypeVar("Answer")

STEP_MAX_S: Final = 10.0
"""The time that a workload may take for one call; the whole run waits for it."""


def generator_of(workload: Workload, argument: object, *, is_final: bool = False) -> Generator:
    """Return ``workload.generator(argument)``, or its final generator.

    For a user's workload, this function and the generator's methods raise ``UserCodeFailed`` if the
    workload raises, hangs or returns nonsense.
    """
    make: Any = workload.final_generator if is_final else workload.generator
    made: Generator
    if is_stock(workload):
        made = make(argument)
        return made
    is_plain = getattr(make, "__func__", None) in (Workload.generator, Workload.final_generator)
    method = (workload.final_calls if is_final else workload.calls) if is_plain else make
    guard = _Guarded(f"the workload {workload.name}", method, WatchedThread(), Calls(()))
    return guard.around(guard.ask(make, argument))


@dataclass(frozen=True, slots=True)
class _Guarded:
    """Guards ``inner``, which the user's ``method`` has made; ``what`` names it in messages."""

    what: str
    method: Callable[..., object]
    thread: WatchedThread
    inner: Generator

    def next(self, context: Context) -> tuple[Step, Generator]:
        answer: object = self.ask(self.inner.next, context)
        match answer:
            case Invoke(process, call), after if process in context.free:
                try:
                    return Invoke(process, freeze_call(call)), self.around(after)
                except NotAValue as error:
                    raise mistake_in(self.method, f"{self.what}: {error}") from error
            case Pending() | Exhausted() as step, after:
                return step, self.around(after)
            case _:
                raise mistake_in(
                    self.method,
                    f"{self.what}: next() returned {answer!r:.80}, not a pair of a step"
                    " (Invoke for a free process, Pending or Exhausted) and a generator",
                )

    def update(self, completion: Completion) -> Generator:
        if isinstance(self.inner, Calls):  # It runs no code of the user; that spares two switches.
            return self
        return self.around(self.ask(self.inner.update, completion))

    def around(self, inner: Any) -> _Guarded:
        if not (hasattr(inner, "next") and hasattr(inner, "update")):
            raise mistake_in(
                self.method,
                f"{self.what}: {inner!r:.80} is not a generator; make one with hearsay.generators,"
                " or yield the calls from calls(rng)",
            )
        return _Guarded(self.what, self.method, self.thread, inner)

    def ask(self, function: Callable[[Any], Answer], argument: object) -> Answer:
        def work() -> Answer:
            with blaming(self.what, self.method):
                return function(argument)

        return self.thread.do(work, self.what, STEP_MAX_S)


# --------------------------------------------------------------------------------------
# Read a schedule of faults from a file: TOML written by hand, or JSON of a stored run.


def load_schedule(name: str, nodes: Sequence[NodeId], catalogue: Catalogue) -> Schedule:
    """Read the schedule in the file ``name`` for a system with these nodes and faults.

    Raises:
        BadInput: The file is missing, malformed or does not fit the cluster; the message names
            file, line and field.
    """
    file = Path(name)
    try:
        text = file.read_bytes()
        if file.suffix == ".json":
            stored = schedule.decode(text)
            check_fits(stored, nodes)
            catalogue.check(stored)
            return stored
        return toml_schedule.read(text.decode(), nodes, catalogue)
    except OSError as error:
        raise BadOption("--schedule", f"{name}: {error.strerror}") from error
    except UnicodeDecodeError as error:
        raise BadOption("--schedule", f"{name}: not UTF-8 at byte {error.start}") from error
    except MalformedSchedule as error:
        separator = ": " if file.suffix == ".json" else ":"
        raise BadOption("--schedule", f"{name}{separator}{error}") from error
