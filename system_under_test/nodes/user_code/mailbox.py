"""Hand work to the event loop of another thread, in batches."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context


class Mailbox[*Item]:
    """Has ``loop`` call ``receive`` with each item that any thread leaves, in order.

    Waking a loop costs more than a whole call, so it is woken once for all items that are waiting.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, receive: Callable[[*Item], None]) -> None:
        self._loop = loop
        self._receive = receive
        self._context = copy_context()
        self._items: deque[tuple[*Item]] = deque()
        self._is_wake_scheduled = self._is_batching = False

    def put(self, *item: *Item) -> None:
        """Add ``item``; the caller must see to a ``wake`` or a ``deliver``."""
        self._items.append(item)

    def post_soon(self, *item: *Item) -> None:
        """Add ``item``, and wake the loop once the caller's own loop has ended its round."""
        self._items.append(item)
        if not self._is_batching:
            self._is_batching = True
            asyncio.get_running_loop().call_soon(self._end_batch)

    def _end_batch(self) -> None:
        self._is_batching = False
        self.wake()

    def wake(self) -> None:
        if not self._is_wake_scheduled:
            self._is_wake_scheduled = True
            with suppress(RuntimeError):  # The run is over, and so is its event loop.
                self._loop.call_soon_threadsafe(self.deliver, context=self._context)

    def deliver(self) -> None:
        """Receive all items now; only the loop itself may call this."""
        self._is_wake_scheduled = False
        while self._items:
            self._receive(*self._items.popleft())
