"""The faults that destroy data that a node had synced, while the node is down."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar, TypeAlias

from hearsay.base.globs import require_glob
from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import Corruption
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.faults.target import describe_target


class DamageFault(NodeFault, frozen=True):
    """The base of faults that kill the target and damage its disk; ``undo`` starts it again.

    The node may then refuse to run, or recover its data from the other nodes.
    """

    needs = (Capability.DAMAGE, Capability.KILL)
    silences = True
    damages = True

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        return await controls.disks.start_damaged(*nodes)


class WipeDisk(DamageFault, frozen=True, tag="damage:wipe"):
    """A fault that kills the target and deletes all its data."""

    def describe(self) -> str:
        return f"delete all data of {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return await controls.disks.wipe_disk(node)


class FileFault(DamageFault, frozen=True, kw_only=True, omit_defaults=True):
    """The base of faults that damage single files.

    ``files`` is a glob, relative to the node's directory; without a "/" it matches at any depth.
    By default the system says which files hold its data.
    """

    how: ClassVar[Corruption]

    files: str = ""

    def __post_init__(self) -> None:
        if self.files:
            require_glob("files", self.files)

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return await controls.disks.corrupt(node, self.how, self.files)

    def _describe_files(self, default: str) -> str:
        return f"{self.files or default} of {describe_target(self.target)}"


class FlipBit(FileFault, frozen=True, tag="damage:flip-bit"):
    """A fault that kills the target and damages something that was durable on its disk."""

    how = "flip-bit"

    def describe(self) -> str:
        return f"flip a bit {'in' if self.files else 'on'} {self._describe_files('the disk')}"


class ZeroBlock(FileFault, frozen=True, tag="damage:zero-block"):
    """A fault that kills the target and overwrites a block of one of its files with zeros."""

    how = "zero-block"

    def describe(self) -> str:
        return f"zero a block in {self._describe_files('a file')}"


class TruncateFile(FileFault, frozen=True, tag="damage:truncate"):
    """A fault that kills the target and cuts off the end of the data in one of its files."""

    how = "truncate"

    def describe(self) -> str:
        return f"cut off the end of {self._describe_files('a file')}"


class RestoreFile(FileFault, frozen=True, tag="damage:restore"):
    """A fault that kills the target and puts older copies of its files back."""

    how = "restore"

    def describe(self) -> str:
        return f"put back older copies of {self._describe_files('the files')}"


AnyDamageFault: TypeAlias = FlipBit | ZeroBlock | TruncateFile | RestoreFile | WipeDisk


def is_damage(fault: object) -> bool:
    """Return whether ``fault`` destroys data that a node had synced."""
    return isinstance(fault, NodeFault) and fault.damages


def needs_files(fault: object) -> bool:
    """Return whether ``fault`` needs real files, which simulated nodes lack."""
    return isinstance(fault, FileFault) and (fault.how != "flip-bit" or bool(fault.files))
