"""Make one simulated run in memory, from its plan to its journal and traces."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from msgspec import structs

from hearsay.analysis.checker_choice.requested_checkers import checkers_of
from hearsay.analysis.checks import Evidence, run_checks
from hearsay.analysis.workload_state import state_of, state_to_record
from hearsay.base.files import wrap_os_errors
from hearsay.base.seeds import RandomStreams, derive_rng
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.adapter.client_policy import (
    GRACE_MS,
    policy_of,
    session_timeouts,
)
from hearsay.built_in_cluster.adapter.requests import consistencies_of
from hearsay.built_in_cluster.simulated.audits import AUDITS, check_audits, write_audits
from hearsay.built_in_cluster.simulated.checks import trace_checks
from hearsay.built_in_cluster.simulated.executor import SimulatedExecutor
from hearsay.built_in_cluster.simulated.guarantees import guarantees_of_run, stall_max_s
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Verdict, combine
from hearsay.histories.cluster.event import Event, JournalHeader, WorkloadState
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter, write_trace
from hearsay.histories.journal.pairing import pair_events
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.options.workload_file import client_options_of, workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.planning.journal_header import journal_header
from hearsay.store.store import RunDirectory
from hearsay.store.trace_digests import write_trace_digests
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import (
    BUGS,
    CORRECT,
    PlantedBug,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import AuditReport
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    SimulatedCluster,
)
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork
from hearsay.workloads.base import Workload
from hearsay.workloads.limits import limits_of


@dataclass(frozen=True, slots=True, kw_only=True)
class SimulationResult:
    """The records of a simulated run that is over.

    Attributes:
        workload: The object that chose the calls.
        events: The journal.
        traces: The events that each node recorded, by its name.
        audits: What the audits of the nodes' steps have found.
        steps: The number of events that the scheduler executed.
        time: The virtual time that passed, in nanoseconds.
    """

    plan: SimulatedPlan
    workload: Workload
    events: Sequence[Event]
    traces: Mapping[str, Sequence[NodeEvent]]
    audits: AuditReport
    steps: int
    time: Nanos

    def history(self) -> History:
        return pair_events(self.events)

    def evidence(self, budget: Budget) -> Evidence:
        """Return what the checks need; those of the traces keep to ``budget``."""
        options = self.plan.options
        checks = trace_checks(self.events, self.traces, guarantees_of_run(self.plan), budget)
        checks[AUDITS] = partial(check_audits, self.audits)
        return Evidence(
            history=self.history(),
            events=self.events,
            checkers=checkers_of(options, self.workload),
            workload=self.workload,
            limits=limits_of(self.workload, options.workload_options),
            traces=self.traces,
            file_checks={name: partial(_named, name, check) for name, check in checks.items()},
        )

    def verdicts(self, budget: Budget, only: str | None = None) -> dict[str, Verdict]:
        """Return the verdict of every check, or of ``only`` one, by its name."""
        return run_checks(self.evidence(budget), budget, only)

    def verdict_of(self, checker: str, budget: Budget) -> Verdict:
        """Return the verdict of one check.  Raises ``KeyError`` if there is none of that name."""
        if checker == AUDITS:  # The run may have been cut off, and then has no history.
            return check_audits(self.audits)
        return self.verdicts(budget, checker)[checker]

    def verdict(self, budget: Budget) -> Verdict:
        return combine(self.verdicts(budget).values())

    def write(self, run: RunDirectory) -> RunDirectory:
        """Fill the new directory ``run`` with the same files as a live run has, and return it.

        Raises:
            EnvironmentFailure: A file cannot be written.
            UnwritableHistory: The journal cannot be written.
        """
        header, *rest = self.events
        assert isinstance(header, JournalHeader)
        with JournalWriter(run.journal, header) as journal:
            for event in rest:
                journal.write(event)
        with wrap_os_errors(run.path):
            run.schedule.write_bytes(schedules.encode(self.plan.schedule))
            for node, events in self.traces.items():
                (run.nodes / node).mkdir()
                write_trace(run.nodes / node / "trace.jsonl", events)
        write_trace_digests(run)
        write_audits(run, self.audits)
        return run


def _named(name: str, check: Callable[[], Verdict]) -> dict[str, Verdict]:
    return {name: check()}


def simulate(
    plan: SimulatedPlan,
    mutant: PlantedBug | None = None,
    make_network: Callable[..., SimulatedNetwork] = SimulatedNetwork,
    observe: Callable[[SimulatedCluster], None] = lambda _: None,
    *,
    audit_until_ns: int | None = None,
) -> SimulationResult:
    """Simulate ``plan`` to its end.

    The nodes have the bug ``plan.options.bug``, if any; ``mutant`` overrides that.
    ``make_network`` can replace the simulated network, to record its messages for example.
    ``observe`` gets the cluster before the run begins; it may set timers that inspect the nodes.
    With ``audit_until_ns`` the run is cut off then, or when an audit fails, and
    only its audits can be checked.

    Raises:
        UserCodeFailed: The user's workload has a bug.
    """
    options = plan.options
    mutant = mutant or (BUGS[options.bug] if options.bug else CORRECT)
    workload = workload_of(options, plan.objects)
    state_before = state_of(workload)
    streams = RandomStreams(options.seed)
    with mutant.planted():  # The nodes already start here.
        cluster = SimulatedCluster(
            plan.simulation,
            lambda name: streams.get("world", name),
            parts=mutant.parts,
            make_network=make_network,
        )

    driver = make_driver(
        options,
        workload,
        plan.schedule,
        recovery_max=plan.settle_max,
        script=plan.script,
        workload_rng=streams.get("workload"),
        grace_ms=GRACE_MS,
        interleaves_transactions=False,
    )
    declared = structs.replace(
        options, stall_max_s=stall_max_s(plan), tolerates_partial_partitions=True
    )
    executor = SimulatedExecutor(
        driver=driver,
        cluster=cluster,
        workload=workload,
        header=journal_header(
            declared, plan.schedule, has_smart_clients=True, file_checks=("raft", AUDITS)
        ),
        schedule=plan.schedule,
        rng=streams.get("injection"),
        timeouts=session_timeouts(options.operation_timeout_ms),
        policy=policy_of(client_options_of(options)),
        reads=consistencies_of(options.reads),
    )

    # A *branch* is a time at which the run goes on with another seed, to vary an earlier run.
    def reseed(at_ns: int) -> None:
        """Sample all further random choices from the seed of the branch at ``at_ns``."""
        seed = options.branches[at_ns]
        streams.reseed(seed)
        cluster.reseed()
        # ``hearsay bisect`` sets ``faults_until_ns``, so that no fault begins after that branch.
        driver.reseed(derive_rng(seed, "workload"), new_faults=at_ns != options.faults_until_ns)

    for at_ns in options.branches:
        cluster.scheduler.call_at(at_ns, reseed, at_ns)
    if audit_until_ns is not None:
        cluster.auditor.on_violation = executor.stop
        cluster.scheduler.call_at(audit_until_ns, lambda _: executor.stop())
    observe(cluster)

    with mutant.planted():
        executor.run()
    if driver.user_error is not None:
        raise driver.user_error
    if state := state_to_record(workload, state_before):
        executor.events.append(WorkloadState(time=Nanos(cluster.scheduler.now), values=state))
    return SimulationResult(
        plan=plan,
        workload=workload,
        events=executor.events,
        traces={str(node): trace for node, trace in cluster.traces.items()},
        audits=cluster.auditor.report,
        steps=cluster.scheduler.events_run,
        time=Nanos(cluster.scheduler.now),
    )
