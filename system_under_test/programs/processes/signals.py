"""Let a child process end gracefully when it is asked to."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable


def on_termination(stop: Callable[[], None]) -> None:
    """Call ``stop`` in the event loop on SIGTERM and SIGINT."""
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signum, stop)
