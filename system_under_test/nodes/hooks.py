"""The hooks through which fault injectors take part in each start and exit of a node."""

from __future__ import annotations

from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from hearsay.base.names import NodeId
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.programs.processes.child import ChildProcess, UnexpectedExit


@dataclass(frozen=True, slots=True)
class LaunchOptions:
    """More options for ``launcher``, the descriptors that they name, and the node's variables."""

    arguments: Sequence[str] = ()
    descriptors: Sequence[int] = ()
    environment: Mapping[str, str] = field(default_factory=dict)


class NodeHooks:
    """Callbacks around each start and exit of every node.  By default they do nothing."""

    def prepare(self, node: Node) -> None:
        """Get ready for a node that Hearsay runs, just before its first start."""

    async def on_stop(self, node: NodeId) -> None:
        """Note that ``node`` is down, and that others may now touch its files."""

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        """Start ``node`` by calling ``start``, or in another way.  Raises ``ProcessFailed``."""
        del node
        await start()

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[LaunchOptions]:
        """Surround the launch of a new process for ``node``, and add to it."""
        del node, process
        yield LaunchOptions()

    def handle_exit(self, death: UnexpectedExit) -> bool:
        """Return whether an exit that nobody has asked for is no crash, and deal with it then."""
        del death
        return False
