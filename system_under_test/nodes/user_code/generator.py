"""Call the generator of a user's workload in such a way that its errors are blamed on it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from msgspec import Struct

from hearsay.base.user_errors import WatchdogThread, user_error_in, wrap_user_errors
from hearsay.histories.calls.call import Call, fields_of
from hearsay.histories.calls.values import freeze_call
from hearsay.histories.errors import UnsupportedValue
from hearsay.workloads.base import FINAL_CALLS_MAX, Workload
from hearsay.workloads.catalogue import is_stock
from hearsay.workloads.generators.base import (
    Calls,
    Completion,
    Context,
    Decision,
    Exhausted,
    Generator,
    Invoke,
    Pending,
)
from hearsay.workloads.generators.combinators import Cautious

STEP_MAX_S: Final = 10.0
"""The time that a workload may take for one call; the whole run waits for it; a guess."""


def generator_of(workload: Workload, argument: object, *, is_final: bool = False) -> Generator:
    """Return ``workload.generator(argument)``, or its final generator.

    For a user's workload, this function and the generator's methods raise ``UserCodeFailed`` if the
    workload raises, hangs or returns nonsense.
    """
    make: Any = workload.final_generator if is_final else workload.generator
    if is_stock(workload):
        generator: Generator = make(argument)
        return generator

    # Errors must name the method that the user wrote. The inherited ``generator`` only wraps
    # ``calls``, and ``final_generator`` wraps ``final_calls``.
    method = make
    if getattr(make, "__func__", None) in (Workload.generator, Workload.final_generator):
        method = workload.final_calls if is_final else workload.calls
    guard = _Guard(f"the workload {workload.name}", method, WatchdogThread())
    return guard.wrap(guard.call(make, argument))


def final_calls_of(workload: Workload) -> Sequence[Call]:
    """Return ``workload.final_calls()``; raise ``UserCodeFailed`` as ``generator_of`` does."""
    method = workload.final_calls
    if getattr(method, "__func__", None) is Workload.final_calls:
        return ()
    guard = _Guard(f"the workload {workload.name}", method, WatchdogThread())
    return guard.call(lambda: [_checked(call) for call in islice(method(), FINAL_CALLS_MAX)])


def _checked(call: Call) -> Call:
    """Return ``call`` frozen.  Raises UnsupportedValue, also if it lacks ``read_only``."""
    call = freeze_call(call)
    if isinstance(call, Struct):  # Only stock calls are structs.
        return call

    kind = type(call)
    is_declared = hasattr(kind, "read_only") or "read_only" in fields_of(call)
    if not is_declared or type(call.read_only) is not bool:
        raise UnsupportedValue(
            f"the class {kind.__name__} must say whether such a call only reads: add the line"
            " 'read_only = True' to it if the call never changes anything, and else"
            " 'read_only = False'"
        )
    return call


@dataclass(frozen=True, slots=True)
class _Guard:
    """Runs a workload's code, and blames errors on ``method``; ``label`` names it in messages."""

    label: str
    method: Callable[..., object]
    thread: WatchdogThread

    def call[T](self, function: Callable[..., T], *arguments: object) -> T:
        def work() -> T:
            with wrap_user_errors(self.label, self.method):
                return function(*arguments)

        return self.thread.run(work, self.label, STEP_MAX_S)

    def wrap(self, inner: Any) -> _GuardedGenerator:
        if not (hasattr(inner, "next") and hasattr(inner, "update")):
            raise self.error(
                f"{inner!r:.80} is not a generator; make one with hearsay.generators,"
                " or yield the calls from calls(rng)"
            )
        return _GuardedGenerator(self, inner)

    def error(self, problem: str) -> Exception:
        return user_error_in(self.method, f"{self.label}: {problem}")


@dataclass(frozen=True, slots=True)
class _GuardedGenerator:
    guard: _Guard
    inner: Generator

    def next(self, context: Context) -> tuple[Decision, Generator]:
        guard = self.guard
        answer: object = guard.call(self.inner.next, context)
        match answer:
            case Invoke(process, call), next_generator if process in context.free:
                try:
                    return Invoke(process, _checked(call)), guard.wrap(next_generator)
                except UnsupportedValue as error:
                    raise guard.error(str(error)) from error
            case Pending() | Exhausted() as decision, next_generator:
                return decision, guard.wrap(next_generator)
            case _:
                raise guard.error(
                    f"next() returned {answer!r:.80}, not a pair of a step"
                    " (Invoke for a free process, Pending or Exhausted) and a generator"
                )

    def update(self, completion: Completion) -> Generator:
        # ``Workload.generator`` makes a ``Cautious(Calls(...))`` by default.  Its ``update`` runs
        # no code of the user, so skip the watchdog and its two switches of threads.
        if isinstance(self.inner, Cautious) and isinstance(self.inner.inner, Calls):
            return self.guard.wrap(self.inner.update(completion))
        return self.guard.wrap(self.guard.call(self.inner.update, completion))
