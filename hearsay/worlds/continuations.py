"""Make *continuations* of a run that can be replayed: the same past, then other randomness."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import takewhile, zip_longest
from pathlib import Path

from msgspec import structs

from hearsay.base import mounts
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import wrap_os_errors
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    require_known_version,
    write_document,
)
from hearsay.histories.cluster.event import FaultBegan, JournalHeader, main_phase_start_ns
from hearsay.histories.journal.journal import encode_event, read_journal
from hearsay.histories.text.formatting import format_seconds
from hearsay.shrinking.bisection import Bisection, BranchPoint, ContinuationOutcome, outcome_of
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.deterministic.machine_record import read_machine
from hearsay.worlds.live.shrink import scratch_dir
from hearsay.worlds.make_run import make_run
from hearsay.worlds.pool import Pool
from hearsay.worlds.replay_diff import journal_lag_ns
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world_choice import can_simulate, world_of


class Continuations:
    """The continuations of the run ``original``.

    Attributes:
        start_ns, end_ns: The journal's times at which its calls began, and at which it ended.

    Raises:
        BadInput: The run cannot be read, or cannot be replayed exactly.
    """

    def __init__(self, original: RunDirectory) -> None:
        self.original = original
        record = original.read_record()
        if not record.is_exact:
            advice = "repeat it with --deterministic"
            if can_simulate(record.options.system):
                advice += f", or simulate it: {original.command('replay', '--simulated')}"
            raise BadInput(
                f"{original.path} is a live run, so it cannot be replayed up to a given time;"
                f" {advice}"
            )

        self._options, self._world = record.options, world_of(record)
        self._journal_lag_ns = 0
        interrupt_ns = None
        if record.options.deterministic:
            self._journal_lag_ns = journal_lag_ns(original)
            interrupt_ns = read_machine(original).interrupt_ns

        events = read_journal(original.journal).events
        self._events = [event for event in events if not isinstance(event, JournalHeader)]
        self.start_ns = main_phase_start_ns(events)
        # A run that Ctrl-C ended counts only up to that moment.
        self.end_ns = interrupt_ns or max((event.time for event in self._events), default=0)

    @contextmanager
    def run(
        self, scratch: Path, at_ns: int, seed: int, *, new_faults: bool = True
    ) -> Iterator[RunResult]:
        """Make and check the continuation that branches off at ``at_ns``.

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

        continuation = make_run(store, self._world, plan, keep_valid=False)
        self._require_same_past(continuation, at_ns)
        yield continuation
        mounts.remove_tree(store.root)

    def last_fault_ns(self, continuation: RunResult) -> int:
        """Return when the last fault of ``continuation`` began in the original; 0 without any."""
        faults = {event.fault for event in continuation.events if isinstance(event, FaultBegan)}
        original_faults = (event for event in self._events if isinstance(event, FaultBegan))
        return max((began.time for began in original_faults if began.fault in faults), default=0)

    def _require_same_past(self, continuation: RunResult, at_ns: int) -> None:
        events = [event for event in continuation.events if not isinstance(event, JournalHeader)]
        # In a deterministic run, an event reaches the journal a little after its time.
        certain_until_ns = at_ns - self._journal_lag_ns
        original_past = takewhile(lambda event: event.time < certain_until_ns, self._events)
        continued_past = takewhile(lambda event: event.time < certain_until_ns, events)
        pairs = zip_longest(map(encode_event, original_past), map(encode_event, continued_past))

        # The first line of a journal is its header.
        for line, (original, continued) in enumerate(pairs, start=2):
            if original != continued:
                raise EnvironmentFailure(
                    f"a continuation differs from the original in line {line:,} of the journal,"
                    f" before it branches off at {format_seconds(at_ns)}; to see what has changed:"
                    f" {self.original.command('replay')}"
                )


def bisect(
    store: RunStore,
    continuations: Continuations,
    anomaly: str,
    jobs: int,
    on_tick: Callable[[], None] = lambda: None,
) -> Iterator[BranchPoint]:
    """Search for the interval in which the signature ``anomaly`` became nearly certain.

    After each step, store the state with the run, and yield the point that has changed.
    ``on_tick`` is that of ``Pool``.  Errors are those of ``Continuations.run``.
    """
    limits = (BranchPoint(continuations.start_ns), BranchPoint(continuations.end_ns))
    state = Bisection(anomaly=anomaly, points=limits)
    file = continuations.original.bisection
    require_known_version(file, formats.BISECTION)
    with (
        scratch_dir(store) as scratch,
        Pool(
            partial(_try_continuation, continuations, scratch, anomaly), jobs, on_tick=on_tick
        ) as pool,
    ):
        while (branch := state.next_branch()) is not None:
            first_seed = state.continuations  # No seed is used twice.
            seeds = range(first_seed, first_seed + min(jobs, branch.continuations_max))
            attempts = [(branch.at_ns, seed) for seed in seeds]
            for _, (outcome, last_fault_ns) in pool.imap_unordered(attempts):
                state = state.with_outcome(branch.at_ns, outcome, last_fault_ns)
            with wrap_os_errors(file):
                write_document(file, formats.BISECTION, state)
            yield state.point_at(branch.at_ns)


def exact_seconds(time_ns: int) -> str:
    """Return a time as the value of an option, without rounding."""
    return f"{time_ns / 1e9:.9f}".rstrip("0").rstrip(".")


def _try_continuation(
    continuations: Continuations, scratch: Path, anomaly: str, attempt: tuple[int, int]
) -> tuple[ContinuationOutcome, int]:
    at_ns, seed = attempt
    # With its later faults, a schedule that provokes the bug reliably would fail from the start.
    with continuations.run(scratch, at_ns, seed, new_faults=False) as continuation:
        outcome = outcome_of(
            anomaly, continuation.verdicts, is_complete=continuation.incomplete is None
        )
        return outcome, continuations.last_fault_ns(continuation)
