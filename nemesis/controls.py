"""The interfaces through which faults act on a running system, live or simulated.

A method returns when its change has really taken effect.  Those of a simulated system never
suspend.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, Protocol

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import (
    ClockCondition,
    Corruption,
    CrashMoment,
    DiskCondition,
    Link,
    Tearing,
)
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import Condition
from hearsay.system_under_test.nodes.start_blockers import StartBlockers


class Capability(Enum):
    """What a fault needs of a system."""

    KILL = auto()
    TERMINATE = auto()
    PAUSE = auto()
    CRASH = auto()
    POWER = auto()
    DISK = auto()
    DAMAGE = auto()
    CLOCK = auto()
    MEMBERSHIP = auto()
    TRANSFER = auto()
    UPGRADE = auto()
    DOWNGRADE = auto()


class NodeControl(Protocol):
    """The processes of the nodes."""

    @property
    def start_blockers(self) -> StartBlockers: ...

    def is_up(self, node: NodeId) -> bool:
        """Return whether the node runs, is paused, or is being started."""

    def starting(self) -> Collection[NodeId]:
        """Return the nodes that are still starting although ``start`` has returned."""

    async def leader(self) -> NodeId | None:
        """Return the node that most recently claimed leadership in the highest term, if any."""

    async def sources(self) -> Mapping[NodeId, NodeId]:
        """Return which node each node pulls its log from, for the nodes that report it."""

    def indexes(self) -> Mapping[NodeId, int]:
        """Return how far in the log each node was when it last reported that."""

    async def kill(self, *nodes: NodeId) -> None:
        """Kill the nodes at once: one that outlived another could save what that has lost."""

    async def terminate(self, node: NodeId) -> str | None:
        """Ask the node to end (SIGTERM), and kill it if it does not; describe an unclean end."""

    async def start(self, *nodes: NodeId) -> None:
        """Start those of ``nodes`` that are down and have no blocker, on their existing data.

        A blocker (``start_blockers``) is a reason to stay down, such as a fault that is still
        active.
        """

    async def pause(self, node: NodeId) -> None: ...

    async def resume(self, node: NodeId) -> None:
        """Let a paused node run again.  Do nothing if it is running or dead."""


class LinkControl(Protocol):
    """The links between nodes, and to clients.  A condition lasts until it is lifted or healed."""

    async def impose(self, links: Collection[Link], condition: Condition) -> None: ...

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose`` with the same arguments; say what it did to the traffic."""

    async def reset(self, links: Collection[Link]) -> Evidence:
        """Break the current connections of ``links``, as a TCP reset does; new ones may be made."""

    async def heal(self) -> str:
        """Lift all conditions; say what happened to the traffic since the last ``heal``."""

    def expect_silence(self, node: NodeId) -> None:
        """Note that ``node`` was just paused."""

    def was_silent(self, node: NodeId) -> bool | None:
        """Return whether it has sent nothing since; ``None`` if that is unknown."""


class DiskControl(Protocol):
    """The disks of the nodes.  A condition outlasts a restart, and a node may die of it."""

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None: ...

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence:
        """Undo one ``impose_on_disk``, if there was one; say which calls it has disturbed."""

    async def repair_disk(self, node: NodeId) -> None:
        """Lift all conditions from the node's disk; lost or damaged data is not restored."""

    async def lose_power(self, *nodes: NodeId, torn: Tearing) -> Evidence:
        """Kill the nodes at once and lose all data that they had not synced; say what was lost.

        Part of the write in progress may survive. If ``torn`` is true, a part always survives.
        """

    async def crash_at(
        self, node: NodeId, moment: CrashMoment, count: int, files: str = ""
    ) -> None:
        """Make the node crash the ``count``-th time that it reaches ``moment`` (1: next time).

        Of system calls, only those count whose file matches the glob ``files``, if there is one.
        """

    async def cancel_crash(self, node: NodeId) -> Evidence:
        """Cancel the crash set up by ``crash_at``. Say whether it had happened, and where."""

    async def tear_log(self, node: NodeId) -> Evidence:
        """Kill the node in the middle of a write: its log ends with an incomplete record."""

    async def corrupt(self, node: NodeId, how: Corruption, files: str) -> Evidence:
        """Kill the node, and damage files that match the glob ``files``; "" is for its data."""

    async def wipe_disk(self, node: NodeId) -> Evidence:
        """Kill the node and delete all its data."""

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        """Start nodes whose data were damaged or deleted; say how they reacted."""

    def damaged_nodes(self) -> Collection[NodeId] | None:
        """Return the nodes that have ever been damaged, so that damage can stay on a minority.

        Return ``None`` if the system itself knows when it can spare the data of a node.
        """


class ClockControl(Protocol):
    """The clocks of the nodes.  Several conditions may hold at once."""

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence: ...

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        """Undo one ``impose_on_clock``, if there was one; say what the node read meanwhile."""

    async def heal_clock(self, node: NodeId) -> None:
        """Lift all conditions: the clock continues from the time it shows, at its original rate."""


class MemberControl(Protocol):
    """The membership of the cluster.  Each method says what it did, or why it did nothing."""

    async def remove(self, node: NodeId) -> Evidence:
        """Remove ``node`` from the cluster; its process may go on running."""

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        """Add back those of ``nodes`` that were removed; return "" if there are none."""

    async def transfer(self, target: NodeId) -> Evidence:
        """Begin to hand leadership to ``target``; the effect is ``None`` until that is over."""

    async def await_transfer(self) -> Evidence:
        """Wait until the latest transfer is over; return what ``transfer`` could not yet say."""


class VersionControl(Protocol):
    """The versions of the system that the nodes run."""

    def known_versions(self) -> Sequence[str]:
        """Return all versions, oldest first."""

    def node_versions(self) -> Mapping[NodeId, str]: ...

    def set_version(self, node: NodeId, version: str) -> None:
        """Let the node run ``version`` from its next start on."""


class CustomFaultControl(Protocol):
    """The faults that a system defines itself, and knows by name."""

    async def begin_fault(self, name: str, node: NodeId) -> Evidence:
        """Inject the fault into ``node``; raise ``FaultFailed`` if that fails."""

    async def end_fault(self, name: str, nodes: Sequence[NodeId]) -> Evidence:
        """Undo the fault on those of ``nodes`` where it holds.

        Raise ``FaultFailed`` if that fails.
        """

    async def end_faults(self) -> str:
        """Undo all that still hold, and describe what was done."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Controls:
    """A running system, as faults see it.

    ``roles`` has the names of the nodes of each role.  Unless it ``reports_leader``, any node will
    do for a fault that aims at the leader or at a follower.  ``is_client_quorum`` tells whether the
    clients coordinate nodes that have never talked to each other, as in Redlock.
    """

    names: tuple[NodeId, ...]
    nodes: NodeControl
    links: LinkControl
    disks: DiskControl
    clocks: ClockControl
    members: MemberControl
    versions: VersionControl | None = None
    custom: CustomFaultControl | None = None
    roles: Mapping[str, Sequence[NodeId]] = field(default_factory=dict)
    reports_leader: bool = True
    is_client_quorum: Callable[[], bool] = lambda: False

    @classmethod
    def of(cls, system: Any) -> Controls:
        """Return the controls of a simulated system, which implements all of them itself."""
        return cls(
            names=system.nodes,
            nodes=system,
            links=system,
            disks=system,
            clocks=system,
            members=system,
        )
