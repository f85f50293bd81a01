"""The faults that a system defines itself, as methods with ``@fault``."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.names import NodeId
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.faults.target import describe_target


class Custom(NodeFault, frozen=True, tag="custom"):
    """A fault of the system's own.  A schedule holds only its name, and none of its code."""

    name: str

    def describe(self) -> str:
        return f"{self.name} on {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        assert controls.custom is not None, "the catalogue refuses it otherwise"
        return await controls.custom.begin_fault(self.name, node)

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        assert controls.custom is not None
        return await controls.custom.end_fault(self.name, nodes)
