"""Find out which program a system would run, without starting it."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from hearsay.mistakes import UserCodeFailed
from hearsay.systems.faults.clock_means import CLOCK_MEANS, means_for
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System, overrides
from hearsay.systems.means import Means
from hearsay.systems.roles import nodes_by_role


def clock_means_of(system: System, nodes: Sequence[str], workload: str) -> Means:
    """Return the means for the clocks of the first of ``nodes``, judged by its command.

    ``System.command`` is asked as for a restart, so that it prepares no data, and in a temporary
    directory.  If it cannot answer that, the means is left open.
    """
    if not overrides(system, "command") or "clock" in system.failpoints:
        return CLOCK_MEANS
    ports, roles = dict(zip(system.ports, count(7000))), nodes_by_role(system)
    addresses = {name: f"127.0.0.1:{port}" for name, port in ports.items()}
    with TemporaryDirectory(prefix="hearsay-", ignore_cleanup_errors=True) as directory:
        node = Node(
            name=nodes[0],
            ports=ports,
            directory=Path(directory),
            members=dict.fromkeys(nodes, addresses),
            peers=dict.fromkeys(nodes[1:], next(iter(addresses.values()))),
            workload=workload,
            role=next(iter(roles), ""),
            roles=roles,
            starts=1,
        )
        try:
            return means_for(asyncio.run(_command(GuardedSystem(system), node)))
        except UserCodeFailed:
            return CLOCK_MEANS


async def _command(guarded: GuardedSystem, node: Node) -> list[str]:
    guarded.open()
    try:
        return await guarded.command(node)
    finally:
        await guarded.close()
