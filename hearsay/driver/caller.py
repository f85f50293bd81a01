"""Take calls from a generator, and give them to the processes that it chooses."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Sequence
from typing import assert_never

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.driver.process_pool import ProcessPool
from hearsay.driver.read_back import ReadBack
from hearsay.driver.run_state import Phase, RunState
from hearsay.histories.calls.call import Call, Outcome
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import (
    EXHAUSTED,
    Calls,
    Completion,
    Context,
    Decision,
    Exhausted,
    Generator,
    Invoke,
    Pending,
    Stagger,
)
from hearsay.workloads.generators.rng import reseed


class Caller:
    """The generator that is in use: first the workload's, and later those of the end of the run.

    A generator may be a user's code.  If it raises, the run is aborted and not crashed, because
    the faults must be healed all the same.

    Args:
        on_invocation: Gets the operation's number, the call and the time, for each of its calls.

    Attributes:
        is_exhausted: Whether ``generator`` has run out of calls.
        repeats_reads: True in a thorough round of the final reads; generators find it in their
            ``Context``.
    """

    def __init__(
        self,
        generator: Generator,
        final_generator: Callable[[Sequence[Call]], Generator],
        *,
        state: RunState,
        processes: ProcessPool,
        read_back: ReadBack,
        make_context: Callable[[Sequence[ProcessId]], Context],
        on_invocation: Callable[[int, Call, Nanos], None],
    ) -> None:
        self.generator = generator
        self.is_exhausted = False
        self.repeats_reads = False
        self._final_generator = final_generator
        self._state = state
        self._processes = processes
        self._read_back = read_back
        self._make_context = make_context
        self._on_invocation = on_invocation

    def switch_to(self, generator: Generator, *, repeats_reads: bool = False) -> None:
        self.generator = generator
        self.is_exhausted = False
        self.repeats_reads = repeats_reads

    def reseed(self, rng: random.Random) -> None:
        """Make the generator use ``rng`` from now on."""
        self.generator = reseed(self.generator, rng)

    def new_final_generator(self) -> Generator:
        """Return a generator of the final reads for all calls so far."""
        try:
            return self._final_generator(tuple(self._processes.calls))
        except Exception as error:  # noqa: BLE001  # See the docstring of the class.
            self._state.abort_for_error("the final generator", error)
            return Calls(())

    def peek(self, generator: Generator, free: Sequence[ProcessId]) -> tuple[Decision, Generator]:
        """Return what ``generator`` would do with the ``free`` processes, and its successor.

        Generators are pure, so a decision that is not taken comes again.
        """
        try:
            decision, successor = generator.next(self._make_context(free))
            if isinstance(decision, Invoke) and decision.process not in self._processes.free:
                raise ValueError(f"process {decision.process} is busy or retired")  # noqa: TRY301
        except Exception as error:  # noqa: BLE001  # See the docstring of the class.
            self._state.abort_for_error("the generator", error)
            return EXHAUSTED, generator
        return decision, successor

    def advance(self, decision: Decision, successor: Generator) -> None:
        """Go past a ``decision`` that ``peek`` has returned with this ``successor``."""
        self.generator = successor
        if isinstance(decision, Exhausted):
            self.is_exhausted = True

    def invoke_due(self, *, timeout_min_ns: int = 0) -> None:
        """Make all calls that are due, and give each at least ``timeout_min_ns``."""
        state, processes = self._state, self._processes
        state.retry_at = FOREVER
        if state.is_aborted:
            return

        reads_back = state.phase is Phase.MAIN and self._read_back.has_work
        if reads_back:
            self._invoke_read_back()

        while processes.free:
            decision, successor = self.peek(self.generator, processes.free)
            if reads_back and isinstance(decision, Invoke):
                # The call could overwrite a key that must be read back first.
                until = self._read_back.hold_back(
                    decision.call, processes.free_by_node(), state.now
                )
                if until is not None:
                    state.retry_at = until
                    self._invoke_read_back()
                    return  # The successor is dropped, so the generator offers this call again.

            self.generator = successor
            match decision:
                case Invoke():
                    self._dispatch(decision, timeout_min_ns=timeout_min_ns)
                case Pending(until=until):
                    state.retry_at = until
                    return
                case Exhausted():
                    self.is_exhausted = True
                    return
                case _:
                    assert_never(decision)

    def invoke_burst(self, nodes: Collection[str]) -> None:
        """Let every idle process at ``nodes`` make a call, whatever the rate."""
        rate_limited, processes = self.generator, self._processes
        if not isinstance(rate_limited, Stagger):
            return  # A script has no rate, and it has the calls of its bursts already.

        idle = [
            process for process in processes.free if f"n{processes.node_index(process)}" in nodes
        ]
        workload = rate_limited.inner
        while idle and not self._state.is_aborted:
            decision, workload = self.peek(workload, idle)
            if not isinstance(decision, Invoke):
                break
            self._dispatch(decision)
            idle = [process for process in idle if process != decision.process]
        self.generator = structs.replace(rate_limited, inner=workload)

    def record_call(self, process: ProcessId, call: Call, outcome: Outcome) -> None:
        """Tell the generator that one of its calls has ended."""
        completion = Completion(self._state.now, process, call, outcome)
        try:
            self.generator = self.generator.update(completion)
        except Exception as error:  # noqa: BLE001  # See the docstring of the class.
            self._state.abort_for_error("the generator", error)

    def _dispatch(self, decision: Invoke, *, timeout_min_ns: int = 0) -> None:
        self._on_invocation(self._processes.next_op, decision.call, self._state.now)
        self._processes.dispatch(decision, self._state.now, timeout_min_ns=timeout_min_ns)

    def _invoke_read_back(self) -> None:
        for read in self._read_back.take_reads(self._processes.free_by_node()):
            self._processes.dispatch(read, self._state.now)
