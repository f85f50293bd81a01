"""Ctrl-C shuts a live run down cleanly, even if it is pressed twice."""

from __future__ import annotations

import asyncio
import signal
from typing import cast

from hearsay.worlds.live.executor import LiveRun
from hearsay.worlds.live.run import _run_interruptibly


class _Run:
    """A fake run that sends itself SIGINT, and then waits for its handler to be called."""

    def __init__(self) -> None:
        self._reason = asyncio.get_running_loop().create_future()

    def interrupt_by_signal(self) -> None:
        self._reason.set_result("interrupted")

    async def run(self) -> str:
        signal.raise_signal(signal.SIGINT)
        return str(await self._reason)


def test_a_second_signal_does_not_disturb_the_nodes_that_are_ending() -> None:
    async def run() -> str | None:
        problem = await _run_interruptibly(cast("LiveRun", _Run()))
        signal.raise_signal(signal.SIGINT)
        return problem

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job has none.
    try:
        assert asyncio.run(run()) == "interrupted"
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)
