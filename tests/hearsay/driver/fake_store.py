"""Run a stock workload in virtual time against a correct store whose nodes serve as a test says."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from msgspec.structs import replace

from hearsay.analysis.checker_choice.requested_checkers import checkers_of
from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive, Verdict, combine
from hearsay.histories.calls.call import (
    Call,
    Failed,
    Indeterminate,
    Outcome,
)
from hearsay.histories.cluster.event import Completed, Event, JournalHeader
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.workloads.base import Workload
from tests.hearsay.driver.objects import execute
from tests.hearsay.virtual_run import Run, instant

FAULT_AT, HEALED_AT, RECOVERY_MAX = 2 * SECOND, 4 * SECOND, Nanos(12 * SECOND)


@dataclass(frozen=True, slots=True)
class Request:
    call: Call
    node: int
    process: ProcessId
    now: Nanos


@dataclass(frozen=True, slots=True)
class Reply:
    """A call ends after ``delay``, or never; it is executed unless there is an ``outcome``."""

    delay: int | None = MS
    outcome: Outcome | None = None


SERVES, HANGS = Reply(), Reply(None)
REFUSES, HANGS_UP = Reply(MS, Failed("busy")), Reply(MS, Indeterminate("connection reset"))
Behaviour: TypeAlias = Callable[[Request], Reply]
Route: TypeAlias = Callable[[Request], int]
"""Returns the node to which a client takes a request for the node that it contacts."""


@dataclass
class FakeStore:
    """Three nodes that share their ``data``.  A fault lasts for a second from ``FAULT_AT``."""

    behaviour: Behaviour
    workload: str | Workload = "register"
    seed: int = 1
    concurrency: int = 3
    has_fault: bool = True
    options: dict[str, Any] = field(default_factory=dict)
    driver_options: dict[str, Any] = field(default_factory=dict)
    data: dict[str, Any] = field(default_factory=dict)
    route: Route | None = None

    def __post_init__(self) -> None:
        name = self.workload if isinstance(self.workload, str) else self.workload.name
        self._options = RunOptions(
            seed=self.seed,
            workload=name,
            nodes=3,
            concurrency=self.concurrency,
            time_s=HEALED_AT / SECOND,
            **{"rate_hz": 40, "operation_timeout_ms": 500, **self.options},
        )

        self._workload = (
            workload_of(self._options) if isinstance(self.workload, str) else self.workload
        )
        kill = TimedFault(at_ns=Nanos(FAULT_AT), duration_ns=SECOND, fault=Kill(All()))
        schedule = Schedule(steps=(*([kill] if self.has_fault else []), heal_at(HEALED_AT)))
        driver = make_driver(
            self._options,
            self._workload,
            schedule,
            recovery_max=RECOVERY_MAX,
            **self.driver_options,
        )
        self.run = Run(driver, instant)
        self.run.client = self._call
        self._nodes: list[int] = []
        """The node of each operation."""

    def journal(self) -> list[Event]:
        """Make the run, unless it is over, and return its events as a live run writes them."""
        if not self.run.driver.finished:
            self.run.run()
        named = (
            replace(event, node=f"n{self._nodes[event.op]}") if type(event) is Completed else event
            for event in self.run.events
        )
        header = JournalHeader(
            workload=self._options.workload,
            locks_end_with_holder=self._options.locks_end_with_holder,
        )
        return [header, *named]

    def verdicts(self, only: str | None = None, more: Sequence[Event] = ()) -> dict[str, Verdict]:
        events = [*self.journal(), *more]
        checkers = checkers_of(self._options, self._workload)
        evidence = Evidence(history=pair_events(events), events=events, checkers=checkers)
        # Making a proof minimal would take longer than the run.
        return run_checks(evidence, Budget(on_violation=lambda: lambda: True), only)

    def result(self, only: str | None = "liveness", more: Sequence[Event] = ()) -> str:
        """Return "valid", the cause of an inconclusive verdict, or the signatures."""
        verdicts = self.verdicts(only, more)
        if isinstance(verdict := combine(verdicts.values()), Inconclusive):
            return verdict.cause.value
        return ", ".join(signatures(verdicts)) or "valid"

    def _call(self, process: ProcessId, call: Call, now: Nanos) -> Iterator[tuple[int, Outcome]]:
        node = self.run.open[process]
        if self.route is not None:
            node = self.route(Request(call, node, process, now))
            self.run.driver.record_route(process, node)
        self._nodes.append(node)
        reply = self.behaviour(Request(call, node, process, now))
        if reply.delay is not None:
            yield reply.delay, reply.outcome or execute(self.data, call)
