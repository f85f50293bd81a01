"""Measure how fast operations are scheduled and recorded: ``python -m benchmarks.scheduling``.

The clients answer immediately and do nothing, so only our own overhead on one core is measured. The
stages build on each other: first the workload's generator alone; then with the driver around it,
which paces it as in every run; then with the journal, which writes two lines for each operation.
The journal costs a system call per operation, as it writes each invocation out before the call.
"""

from __future__ import annotations

import random
import tempfile
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.table import Table

from hearsay.base.units import Nanos
from hearsay.base.wall_clock import cpu_seconds
from hearsay.driver.effects import Dispatch, Effect, WriteEvent
from hearsay.histories.calls.call import Call, Ok, Outcome, is_valid_answer_count
from hearsay.histories.cluster.event import Event
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import workload_of
from hearsay.planning.driver_setup import make_driver
from hearsay.workloads.generators.base import Completion, Context, Invoke

OPS: Final = 100_000
ROUNDS: Final = 5
AS_FAST_AS_CAN_BE: Final = 1e9
"""Requested operations per second: high enough that the driver never waits."""

FOR_A_DAY: Final = 86_400.0
TARGET: Final = 30_000
"""Operations per second that we want to reach; Jepsen's interpreter does about 20,000."""


def answer(call: Call) -> Outcome:
    """Return a canned ok outcome for ``call``, in place of asking a real system."""
    return Ok() if is_valid_answer_count(call, 0) else Ok(None)


def generate(options: RunOptions, ops: int) -> None:
    """Ask the workload's generator for ``ops`` calls, each answered before the next."""
    generator = workload_of(options).generator(random.Random(options.seed))
    free = deque(map(ProcessId, range(options.concurrency)))
    for now in range(ops):
        context = Context(Nanos(now), tuple(free), options.concurrency)
        step, generator = generator.next(context)
        assert isinstance(step, Invoke), (
            "the generator must yield a call while all clients are idle"
        )
        free.remove(step.process)
        free.append(step.process)
        done = Completion(Nanos(now), step.process, step.call, answer(step.call))
        generator = generator.update(done)


def drive(options: RunOptions, ops: int, write: Callable[[Event], None]) -> None:
    """Run a driver until ``ops`` operations are done; pass each journal event to ``write``."""
    driver = make_driver(options, workload_of(options), Schedule(steps=(heal_at(0),)))
    now, done = Nanos(0), 0
    _obey(driver.start(now), write)
    while done < ops:
        now = Nanos(now + 1)
        for process, call in _obey(driver.poll(now), write):
            _obey(driver.record_completion(process, answer(call), now), write)
            done += 1


def record(options: RunOptions, ops: int) -> None:
    """Run ``drive`` with the events written to a temporary journal file."""
    with (
        tempfile.TemporaryDirectory() as directory,
        JournalWriter(Path(directory) / "journal.jsonl") as journal,
    ):
        drive(options, ops, journal.write)


def _obey(
    effects: tuple[Effect, ...], write: Callable[[Event], None]
) -> list[tuple[ProcessId, Call]]:
    """Write the events among ``effects`` to the journal, in order; return the calls to dispatch."""
    calls = []
    for effect in effects:
        if isinstance(effect, WriteEvent):
            write(effect.event)
        elif isinstance(effect, Dispatch):
            calls.append((effect.process, effect.call))
    return calls


def forget(event: Event) -> None:
    """Discard the event."""
    del event


def fastest(work: Callable[[], None], rounds: int) -> float:
    """Call ``work`` repeatedly; return the CPU seconds of the fastest, least disturbed call."""
    taken = []
    for _ in range(rounds):
        began = cpu_seconds()
        work()
        taken.append(cpu_seconds() - began)
    return min(taken)


def main(
    ops: Annotated[int, typer.Option(help="Number of operations in one round.")] = OPS,
    rounds: Annotated[
        int, typer.Option(help="Number of rounds per stage; the fastest is reported.")
    ] = ROUNDS,
    workload: Annotated[
        str, typer.Option(help="The workload whose generator is measured.")
    ] = "register",
    concurrency: Annotated[int, typer.Option(help="Number of concurrent clients.")] = 10,
) -> None:
    options = RunOptions(
        seed=1,
        workload=workload,
        concurrency=concurrency,
        rate_hz=AS_FAST_AS_CAN_BE,
        time_s=FOR_A_DAY,
        faults=(),
    )
    stages: dict[str, Callable[[], None]] = {
        "generator": lambda: generate(options, ops),
        "and driver": lambda: drive(options, ops, forget),
        "and journal": lambda: record(options, ops),
    }
    table = Table("stage", "us per operation", "operations/s")
    for name, work in stages.items():
        seconds = fastest(work, rounds)
        table.add_row(name, f"{1e6 * seconds / ops:.1f}", f"{ops / seconds:,.0f}")
    Console().print(table)
    Console().print(f"The last row should reach {TARGET:,} operations a second.")


if __name__ == "__main__":
    typer.run(main)
