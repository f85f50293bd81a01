"""Make *futures* of a deterministic or simulated run: the same past, then other randomness."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import takewhile, zip_longest
from pathlib import Path

import msgspec
from msgspec import structs

from hearsay.base import mounts
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import wrap_os_errors, write_atomically
from hearsay.histories.cluster.event import FaultBegan, JournalHeader, main_phase_start_ns
from hearsay.histories.journal.journal import encode_event, read_journal
from hearsay.histories.text.formatting import format_seconds
from hearsay.shrinking.bisection import Bisection, BranchPoint, FutureOutcome, outcome_of
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.deterministic.machine_record import read_machine
from hearsay.worlds.live.shrink import scratch_dir
from hearsay.worlds.make_run import make_run
from hearsay.worlds.pool import Pool
from hearsay.worlds.replay_diff import journal_lag_ns
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world_choice import can_simulate, world_of


class Futures:
    """The futures of the run ``original``.

    Attributes:
        start_ns, end_ns: The journal's times at which its calls began, and at which it ended.

    Raises:
        BadInput: The run cannot be read, or cannot be replayed exactly.
    """

    def __init__(self, original: RunDirectory) -> None:
        self.original = original
        record = original.read_record()
        if not record.is_exact:
            similar = f", or simulate it: {original.command('replay', '--simulated')}"
            raise BadInput(
                f"{original.path} is a live run, so it cannot be replayed up to a given time;"
                " repeat it with --deterministic"
                + (similar if can_simulate(record.options.system) else "")
            )
        self._options, self._world = record.options, world_of(record)
        self._lag_ns, interrupt_ns = 0, None
        if record.options.deterministic:
            self._lag_ns = journal_lag_ns(original)
            interrupt_ns = read_machine(original).interrupt_ns
        events = read_journal(original.journal).events
        self._events = [it for it in events if not isinstance(it, JournalHeader)]
        self.start_ns = main_phase_start_ns(events)
        self.end_ns = interrupt_ns or max((it.time for it in self._events), default=0)

    @contextmanager
    def run(
        self, scratch: Path, at_ns: int, seed: int, *, new_faults: bool = True
    ) -> Iterator[RunResult]:
        """Make and check the future that branches off at ``at_ns``.

        Its files are in ``scratch`` until the context ends.

        Raises:
            EnvironmentFailure: It differs from the original before that time, or cannot be made.
        """
        options = self._options.with_branch(at_ns, seed)
        if not new_faults:
            options = structs.replace(options, faults_until_ns=at_ns)
        until = exact_seconds(at_ns)
        command = self.original.command("replay", "--until", until, "--then", str(seed))
        store = RunStore(scratch / str(seed))
        plan = replace(self._world.plan_again(self.original, options), command=command)
        future = make_run(store, self._world, plan, keep_valid=False)
        self._require_same_past(future, at_ns)
        yield future
        mounts.remove_tree(store.root)

    def last_fault_ns(self, future: RunResult) -> int:
        """Return when the last of the faults that ``future`` has began in the original, or 0."""
        faults = {it.fault for it in future.events if isinstance(it, FaultBegan)}
        shared = (it for it in self._events if isinstance(it, FaultBegan) and it.fault in faults)
        return max((it.time for it in shared), default=0)

    def _require_same_past(self, future: RunResult, at_ns: int) -> None:
        events = [it for it in future.events if not isinstance(it, JournalHeader)]
        pasts = (
            map(encode_event, takewhile(lambda it: it.time < at_ns - self._lag_ns, journal))
            for journal in (self._events, events)
        )
        for line, (ours, theirs) in enumerate(zip_longest(*pasts), 2):
            if ours != theirs:
                raise EnvironmentFailure(
                    f"a future differs from the original in line {line:,} of the journal, before it"
                    f" branches off at {format_seconds(at_ns)}; to see what has changed:"
                    f" {self.original.command('replay')}"
                )


def bisect(
    store: RunStore,
    futures: Futures,
    anomaly: str,
    jobs: int,
    on_tick: Callable[[], None] = lambda: None,
) -> Iterator[BranchPoint]:
    """Search for the interval in which the signature ``anomaly`` became nearly certain.

    After each step, store the state with the run, and yield the point that has changed.
    ``on_tick`` is that of ``Pool``.  Errors are those of ``Futures.run``.
    """
    limits = (BranchPoint(futures.start_ns), BranchPoint(futures.end_ns))
    state = Bisection(anomaly=anomaly, points=limits)
    file = futures.original.bisection
    with (
        scratch_dir(store) as scratch,
        Pool(partial(_try_future, futures, scratch, anomaly), jobs, on_tick=on_tick) as pool,
    ):
        while (probe := state.next_probe()) is not None:
            seeds = range(state.futures, state.futures + min(jobs, probe.futures_max))
            for _, result in pool.imap_unordered([(probe.at_ns, seed) for seed in seeds]):
                state = state.with_outcome(probe.at_ns, *result)
            with wrap_os_errors(file):
                write_atomically(file, msgspec.json.format(msgspec.json.encode(state)) + b"\n")
            yield state.point_at(probe.at_ns)


def exact_seconds(time_ns: int) -> str:
    """Return a time as the value of an option, without rounding."""
    return f"{time_ns / 1e9:.9f}".rstrip("0").rstrip(".")


def _try_future(
    futures: Futures, scratch: Path, anomaly: str, branch: tuple[int, int]
) -> tuple[FutureOutcome, int]:
    # With its later faults, a schedule that provokes the bug reliably would fail from the start.
    with futures.run(scratch, *branch, new_faults=False) as future:
        outcome = outcome_of(anomaly, future.verdicts, is_complete=future.incomplete is None)
        return outcome, futures.last_fault_ns(future)
