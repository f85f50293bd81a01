"""Run a workload in virtual time on a cluster in memory, which is correct by construction.

The cluster has one log.  A request takes effect at a random moment between its invocation and its
answer, all at once.  Some requests are refused and have no effect.  Some answers are lost; their
requests take effect before the client gives up, after that, or never.  Replicas apply the log with
a delay, so local reads may be stale.  A ``Defect`` makes the cluster wrong in one simple way.
"""

from __future__ import annotations

import random
from bisect import bisect_right
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from typing import assert_never

from msgspec import structs

from hearsay.analysis.checker_choice.check_spec import CONDITIONS
from hearsay.analysis.checker_choice.requested_checkers import checkers_of
from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.errors import BadInput
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.adapter.requests import outcome_of, request_of
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.calls.call import (
    Call,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Transfer,
    Txn,
    is_valid_answer_count,
)
from hearsay.histories.cluster.event import Event
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.planning.journal_header import journal_header
from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Execute
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    LogEntries,
    ReadKeys,
    ReadLog,
    Results,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Command,
    Entry,
    Executed,
    Increment,
    LogIndex,
    Term,
)
from hearsay.workloads.catalogue import options
from hearsay.workloads.options import Option, Setting
from hearsay.worlds.live.plan import resolve
from tests.hearsay.virtual_run import Run, instant

FUNDS = 100
"""The initial balance of each bank account, if the workload has the option ``funds=given``."""


DECIDED_FAST = tuple(condition for condition in CONDITIONS if condition != "sequential")
"""The conditions for checking short runs: all but sequential consistency, which is too slow."""


class Defect(Enum):
    """The error that a wrong cluster makes in some of its requests."""

    LOSES = auto()
    """A write request is answered in full, but the last of its commands is not executed."""
    REPEATS = auto()
    """A write is executed twice."""
    EXECUTES_REFUSED = auto()
    """A write is refused but executed."""
    READS_OLD = auto()
    """A read sees an old state."""
    READS_SKEWED = auto()
    """A read-only transaction sees some of its keys in an old state."""
    MIXES_ANSWERS = auto()
    """A request gets the answer to another one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Behaviour:
    """The behavior of the cluster toward its clients.

    Attributes:
        refused, unanswered: The share of requests that are refused, and that get no answer.
        latency: The longest time that a message takes, in nanoseconds.
        lag: The longest time by which a replica is behind, in nanoseconds.
        defect, wrong: The bug of the cluster, and the share of requests that it affects.
        interrupted_at: The time at which the user interrupts the run, in nanoseconds since its
            start.
    """

    refused: float = 0.05
    unanswered: float = 0.03
    latency: int = 10 * MS
    lag: int = 100 * MS
    defect: Defect | None = None
    wrong: float = 0.3
    interrupted_at: int | None = None


def run_in_memory(options: RunOptions, behaviour: Behaviour) -> list[Event]:
    """Run ``options``, which has no faults, and return the journal."""
    schedule = resolve(options).schedule
    driver = make_driver(options, workload_of(options), schedule)
    run = Run(driver, instant, settle_after=behaviour.lag + behaviour.latency)
    cluster = _Cluster(run, options, behaviour)
    run.client, run.connected = cluster.called, cluster.has_caught_up
    if behaviour.interrupted_at is not None:
        run.at(behaviour.interrupted_at, lambda: driver.interrupt("interrupted", run.now))
    return [journal_header(options, schedule), *run.run().events]


def checked_in_memory(options: RunOptions, behaviour: Behaviour) -> dict[str, Verdict]:
    """Run ``options``, and return the verdicts by the names of the checkers."""
    events = run_in_memory(options, behaviour)
    checkers = checkers_of(options, workload_of(options))
    return run_checks(
        Evidence(history=pair_events(events), events=events, checkers=checkers), Budget()
    )


def draw_run(workload: str, seed: int) -> tuple[RunOptions, Behaviour]:
    """Draw the options of a short run, and the latency and failure rates of a correct cluster."""
    rng = derive_rng(seed, "run in memory")
    calls, rate_hz = rng.randint(5, 60), rng.choice((20.0, 100.0, 1000.0))
    settings = {
        option.name: _setting(rng, option) for option in options(workload) if rng.random() < 0.5
    }
    for demands_answers in ("unanswered", "quiet-ms"):  # This cluster may leave any call open.
        settings.pop(demands_answers, None)
    condition = rng.choice((None, None, None, *DECIDED_FAST))
    may_be_stale = settings.get("consistency") == "eventual"
    run_options = RunOptions(
        seed=seed,
        workload=workload,
        workload_options=settings,
        consistency_model=condition,
        faults=(),
        time_s=calls / rate_hz,
        rate_hz=rate_hz,
        concurrency=rng.randint(1, 8),
        operation_timeout_ms=200,
        reads="local" if may_be_stale and rng.random() < 0.7 else "linearizable",
    )
    try:
        checkers_of(run_options, workload_of(run_options))
    except BadInput:  # Not every condition fits every workload.
        run_options = structs.replace(run_options, consistency_model=None)
    behaviour = Behaviour(
        latency=rng.choice((1, 10, 100)) * MS,
        unanswered=rng.choice((0.0, 0.03, 0.2)),
        interrupted_at=rng.randrange(int(1.5e9 * run_options.time_s))
        if rng.random() < 0.1
        else None,
    )
    return run_options, behaviour


def _setting(rng: random.Random, option: Option) -> Setting:
    """Draw a setting; a number is at most twice its default, so that it suits a short run."""
    if option.choices:
        return rng.choice(option.choices)
    assert option.bounds is not None
    least, most = option.bounds
    return rng.randint(least, min(most, max(least + 5, 2 * int(option.default))))


class _Replica:
    """A state machine that has applied the first ``applied`` entries of a log."""

    def __init__(self) -> None:
        self.machine = StateMachine(Rules())
        self.applied = 0

    def advanced(self, log: list[Entry], until: int) -> StateMachine:
        """Apply the entries of ``log[:until]`` that are not applied yet; return the state."""
        while self.applied < until:
            self.machine.apply(log[self.applied])
            self.applied += 1
        return self.machine


class _Cluster:
    def __init__(self, run: Run, options: RunOptions, behaviour: Behaviour) -> None:
        self._run = run
        self._workload = workload_of(options)
        self._has_stale_reads = options.reads == Consistency.LOCAL.value
        self._behaviour = behaviour
        self._workers = options.concurrency
        self._rng = rng = options.rng("memory cluster")
        self._log: list[Entry] = []
        self._written: list[Nanos] = []
        self._newest, self._old, self._age = _Replica(), _Replica(), rng.randint(1, 5)
        self._replicas = [(_Replica(), rng.randint(0, behaviour.lag)) for _ in range(options.nodes)]
        self._latest = Ok()
        self._lends = options.workload_options.get("funds") != "given"
        if not self._lends:
            accounts = int(options.workload_options.get("accounts", 8))
            self._write(tuple(Increment(f"a{at}", FUNDS) for at in range(accounts)))

    def has_caught_up(self, now: Nanos) -> bool:
        """Return whether every replica has applied the whole log."""
        return not self._written or now >= self._written[-1] + self._behaviour.lag

    # --- clients ---------------------------------------------------------------------

    def called(self, process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        """Send a request, and schedule its arrival at the cluster unless it is lost or refused.

        If the client is to see a refusal or a broken connection, return [(nanoseconds until it
        does, outcome)]. Otherwise return []: the answer comes later, or never.
        """
        rng, behaviour = self._rng, self._behaviour
        arrival = now + rng.randint(0, behaviour.latency)
        unheard = partial(self._arrived, process, call, is_heard=False)
        if rng.random() < behaviour.refused:
            if self._errs(Defect.EXECUTES_REFUSED):
                self._run.at(arrival, unheard)
            return [(rng.randint(0, behaviour.latency), Failed("no leader"))]
        if rng.random() >= behaviour.unanswered:
            self._run.at(arrival, partial(self._arrived, process, call, is_heard=True))
            return []
        if rng.random() < 0.7:
            delay = rng.choice((0, 0, rng.randrange(5 * SECOND)))
            self._run.at(arrival + delay, unheard)
        broken = Indeterminate("the connection broke")
        return [(rng.randint(0, behaviour.latency), broken)] if rng.random() < 0.5 else []

    def _arrived(self, process: ProcessId, call: Call, *, is_heard: bool) -> None:
        outcome, run = self._executed(process, call), self._run
        if self._errs(Defect.MIXES_ANSWERS) and is_valid_answer_count(
            call, len(self._latest.values)
        ):
            outcome = self._latest
        self._latest = outcome if isinstance(outcome, Ok) else self._latest
        if is_heard:
            latency = self._rng.randint(0, self._behaviour.latency)
            run.at(
                run.now + latency, lambda: run.driver.record_completion(process, outcome, run.now)
            )

    def _errs(self, defect: Defect) -> bool:
        return self._behaviour.defect is defect and self._rng.random() < self._behaviour.wrong

    # --- the store -------------------------------------------------------------------

    def _executed(self, process: ProcessId, call: Call) -> Outcome:
        request = request_of(call, self._workload.name)
        match request:
            case ReadKeys(keys=keys, consistency=consistency):
                is_local = self._has_stale_reads or consistency is Consistency.LOCAL
                machine = self._local(process) if is_local else self._state()
                if self._errs(Defect.READS_OLD):
                    machine = self._state(self._age)
                reply = Values(LogIndex(len(self._log)), consistency, machine.read(keys))
                return outcome_of(call, CallAnswered(reply))
            case ReadLog(first=first, entries_max=most):
                entries = self._local(process).raw_entries(first, most)
                return outcome_of(call, CallAnswered(LogEntries(entries, LogIndex(len(self._log)))))
            case Execute(commands=commands):
                if not self._lends and isinstance(call, Transfer) and self._is_poor(call):
                    return Failed("not enough funds")
                return outcome_of(call, CallAnswered(self._answer(call, commands)))
            case _:
                assert_never(request)

    def _answer(self, call: Call, commands: tuple[Command, ...]) -> Results:
        if isinstance(call, Txn) and all(isinstance(step, Read) for step in call.micro):
            ages = [self._age * self._errs(Defect.READS_SKEWED) for _ in call.micro]
            seen = [
                self._state(age).read((step.key,))[0]
                for age, step in zip(ages, call.micro, strict=True)
            ]
            return Results(ORIGIN, (Executed(tuple(seen)),))
        if self._errs(Defect.REPEATS):
            self._write(commands)
        if self._errs(Defect.LOSES):
            other = StateMachine(Rules())
            other.restore(self._state().image())
            answer = other.apply(self._entry(commands))
            self._write(commands[:-1])
            return Results(answer.position, answer.results)
        return self._write(commands)

    def _entry(self, commands: tuple[Command, ...]) -> Entry:
        return Entry(Term(1), LogIndex(len(self._log) + 1), None, commands)

    def _write(self, commands: tuple[Command, ...]) -> Results:
        entry = self._entry(commands)
        answer = self._state().apply(entry)
        self._log.append(entry)
        self._written.append(self._run.now)
        self._newest.applied += 1
        return Results(answer.position, answer.results)

    def _is_poor(self, transfer: Transfer) -> bool:
        held = self._state().read((transfer.source,))[0]
        return isinstance(held, int) and held < transfer.amount

    def _state(self, age: int = 0) -> StateMachine:
        """Return the state without the newest writes; ``age`` is how many to leave out."""
        replica = self._old if age else self._newest
        return replica.advanced(self._log, len(self._log) - age)

    def _local(self, process: ProcessId) -> StateMachine:
        """Return the state of the replica that ``process`` talks to."""
        replica, lag = self._replicas[process % self._workers % len(self._replicas)]
        return replica.advanced(self._log, bisect_right(self._written, self._run.now - lag))
