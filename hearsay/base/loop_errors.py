"""End a live run when one of Hearsay's callbacks or background tasks raises.

An event loop only logs such an error and goes on. A proxy that passes nothing any more would then
look like a system that does not answer.
"""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final, Self

_LIBRARIES: Final = frozenset({"asyncio", "grpc"})
"""Errors that never left these packages are only logged: gRPC's poller raises harmless ones."""


class LoopErrors:
    """A context that catches what the running loop would only log, and raises the first such error.

    It is raised when the context ends, in place of any error that may have followed from it.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._previous = self._loop.get_exception_handler()
        self._first_error: BaseException | None = None
        self._cancel_scope: asyncio.Timeout | None = None

    def __enter__(self) -> Self:
        self._loop.set_exception_handler(self._handle)
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.set_exception_handler(self._previous)
        if self._first_error is not None:
            raise self._first_error

    @asynccontextmanager
    async def cancel_on_error(self) -> AsyncIterator[None]:
        """Cancel the body at the first error.  Clean up outside it, where nothing is cancelled."""
        try:
            async with asyncio.timeout(None) as self._cancel_scope:
                yield
        finally:
            self._cancel_scope = None

    def _handle(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        if (error := fatal_error_in(context)) is None:
            loop.default_exception_handler(context)
        elif self._first_error is None:
            self._first_error = error
            if self._cancel_scope is not None:
                self._cancel_scope.reschedule(0)  # A deadline in the past cancels the body at once.


def fatal_error_in(context: dict[str, Any]) -> BaseException | None:
    """Return the error that a loop's exception handler receives, if it must end the run."""
    error: BaseException | None = context.get("exception")
    return None if error is None or _packages_in(error) <= _LIBRARIES else error


def _packages_in(error: BaseException) -> set[str]:
    """Return the top-level packages whose code the traceback of ``error`` passes through."""
    frames = traceback.walk_tb(error.__traceback__)
    return {frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in frames}
