"""The faults that a system defines itself, as methods with ``@fault``."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.target import describe_target
from hearsay.system_under_test.control import Customized, Evidence
from hearsay.system_under_test.names import NodeId


class Custom(NodeFault, frozen=True, tag="custom"):
    """A fault of the system's own.  A schedule holds only its name, and none of its code."""

    name: str

    needs = (Customized,)

    def describe(self) -> str:
        return f"{self.name} on {describe_target(self.target)}"

    async def do(self, node: NodeId, system: Customized) -> Evidence:
        return await system.begin_fault(self.name, node)

    async def undo(self, nodes: Sequence[NodeId], system: Customized) -> Evidence:
        return await system.end_fault(self.name, nodes)
