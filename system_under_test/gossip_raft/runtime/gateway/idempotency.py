"""Execute a request once, however often its client repeats it with the same idempotency key.

The key becomes the name of a client session with a single request, and sessions are replicated
state (PROTOCOL rule 10). So the guarantee survives time-outs, changes of leader, restarts of nodes
and gateways, and holds across gateways.
"""

from __future__ import annotations

import asyncio
import re
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from hashlib import sha256
from typing import Final

from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Ending, Execute
from hearsay.system_under_test.gossip_raft.core.messages import Results
from hearsay.system_under_test.gossip_raft.core.types import ClientId, LogCommand, Position
from hearsay.system_under_test.gossip_raft.runtime.errors import BadRequest, KeyReused

KEYS_MAX: Final = 10_000
_KEY: Final = re.compile(r"[!-~]{1,255}")


class IdempotentRequests:
    """Runs requests that have idempotency keys.

    1. Requests with the same key that are under way at the same time share one result.
    2. A key that is reused with different commands is refused if the gateway can detect that: it
       has seen the key recently, or the log still has the entry of the key's first use.
    """

    def __init__(
        self,
        run: Callable[[ClientId, Execute], Awaitable[Ending]],
        commands_at: Callable[[Position], Awaitable[tuple[LogCommand, ...] | None]],
    ) -> None:
        """Store the two callbacks through which requests reach the cluster.

        ``run`` executes a request as the first request of a new client session. ``commands_at``
        returns the commands of the log entry at a position, or ``None`` if the entry is gone.
        """
        self._run = run
        self._commands_at = commands_at
        self._under_way: dict[str, asyncio.Task[Ending]] = {}
        self._commands: OrderedDict[str, bytes] = OrderedDict()

    async def execute(self, key: str, request: Execute) -> Ending:
        """Execute ``request``, unless an earlier one with ``key`` was executed; return the result.

        Raises:
            BadRequest: The key is not 1 to 255 visible ASCII characters.
            KeyReused: The key was already used for different commands.
        """
        if not _KEY.fullmatch(key):
            raise BadRequest("Idempotency-Key must be 1 to 255 visible ASCII characters")
        fingerprint = _fingerprint(request.commands)
        seen = self._commands.get(key)
        if seen not in (None, fingerprint):
            raise KeyReused(key)
        self._commands[key] = fingerprint
        self._commands.move_to_end(key)
        while len(self._commands) > KEYS_MAX:
            self._commands.popitem(last=False)
        task = self._under_way.get(key)
        if task is None:
            client = ClientId(f"key-{sha256(key.encode()).hexdigest()}")
            task = asyncio.ensure_future(self._run(client, request))
            self._under_way[key] = task
            task.add_done_callback(lambda _: self._under_way.pop(key))
        # A client that hangs up must not cancel the request for others with the same key.
        ending = await asyncio.shield(task)
        if seen is None and isinstance(ending, CallAnswered) and isinstance(ending.reply, Results):
            executed = await self._commands_at(ending.reply.position)
            if executed not in (None, request.commands):
                self._commands.pop(key, None)
                raise KeyReused(key)
        return ending


def _fingerprint(commands: tuple[LogCommand, ...]) -> bytes:
    return sha256(repr(commands).encode()).digest()
