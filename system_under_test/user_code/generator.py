"""Call the generator of a user's workload in such a way that its errors are blamed on it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from hearsay.base.mistakes import WatchedThread, blaming, mistake_in
from hearsay.histories.errors import NotAValue
from hearsay.histories.values import freeze_call
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import is_stock
from hearsay.workloads.generators.base import (
    Calls,
    Completion,
    Context,
    Exhausted,
    Generator,
    Invoke,
    Pending,
    Step,
)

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
