"""The interface between a live run and the system that it tests."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Protocol, Self

from hearsay.histories.call import Call, Outcome
from hearsay.histories.cluster.event import Wait
from hearsay.histories.op import ProcessId
from hearsay.system_under_test.control import SystemUnderTest
from hearsay.system_under_test.names import NodeId

DeathWatch = Callable[[str, str, tuple[str, ...]], None]
"""A callback for a node's death: ``(node name, exit description, last log lines)``.

The exit description is a text such as "was killed by SIGSEGV".
"""

Done = Callable[[Outcome, int], None]
"""A callback for the end of a call: its outcome, and the ``monotonic_ns`` taken beside the call."""


class OperationClient(Protocol):
    """A client of the system under test: it makes the calls of one process, one at a time."""

    @property
    def asked(self) -> str:
        """Return the last node contacted for the latest call; "" before the first call."""

    def send(self, call: Call, done: Done) -> None:
        """Send ``call`` to the system; ``done`` is called later, unless it is abandoned.

        Whatever goes wrong in the system or in a user's code is an outcome.  An exception is
        Hearsay's own trouble: it goes to the event loop's handler, and ends the run.
        """

    def abandon(self) -> None:
        """Give up the call in flight, if there is one."""

    async def call(self, call: Call) -> Outcome:
        """Send ``call`` and wait for its outcome; if this is cancelled, abandon it."""
        ended: asyncio.Queue[Outcome] = asyncio.Queue()
        self.send(call, lambda outcome, _: ended.put_nowait(outcome))
        try:
            return await ended.get()
        finally:
            self.abandon()

    async def close(self) -> None: ...


class RunningSystem(SystemUnderTest, Protocol):
    """A system under test, as an async context manager: its nodes run inside ``async with``.

    ``on_death`` is called when the process of a node ends although the harness did not end it.
    While ``hurry`` is set, ``start`` returns at once, and the nodes go on starting by themselves.
    The faults that can be injected depend on the further capabilities that the system implements
    (``hearsay.system_under_test.control``).
    """

    on_death: DeathWatch | None
    hurry: asyncio.Event

    async def __aenter__(self) -> Self: ...

    async def __aexit__(self, *_: object) -> None: ...

    def client(self, process: ProcessId, contact: int) -> OperationClient:
        """Return a new client for ``process``; it asks node number ``contact`` first."""

    def acknowledged(self, node: NodeId, sent_ns: int) -> None:
        """Note that ``node`` has acknowledged a change that was sent at this ``monotonic_ns``."""

    def excuse(self, *nodes: NodeId) -> str:
        """Say why Hearsay itself may have caused the present trouble of ``nodes``; mostly ""."""

    async def unreachable(self) -> str | None:
        """Describe a network link that does not work, or return ``None`` if all links work."""

    async def settle(self, seconds: float) -> tuple[bool, str, tuple[Wait, ...]]:
        """Wait until the system is at rest; call it after all faults are healed.

        Returns:
            Whether it came to rest within ``seconds``; a description of its state, or of the
            obstacle; and, if it is not at rest, what each node is waiting for.
        """


async def all_of(works: Iterable[Coroutine[Any, Any, None]]) -> None:
    """Run the coroutines concurrently until all have ended; then raise the first error, if any."""
    results = await asyncio.gather(*works, return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result
