"""The interface through which the harness controls a system under test and injects faults.

Its methods are coroutines that return when the change has really taken effect. A simulated system
completes them without suspending. A system shows which faults it supports by the protocols it
implements (``Killable``, ``Partitionable`` ...), tested with ``isinstance``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, Literal, Protocol, TypeAlias, runtime_checkable

from hearsay.system_under_test.conditions import Condition
from hearsay.system_under_test.machine import ClockCondition, DiskCondition, Full
from hearsay.system_under_test.names import NodeId


@dataclass(frozen=True, slots=True, order=True)
class Link:
    """Everything that travels from ``source`` to ``target``: both requests and replies.

    ``CLIENTS`` stands for all clients together.
    """

    source: str
    target: str


CLIENTS = "clients"


@dataclass(frozen=True, slots=True)
class Evidence:
    """The observed effect of a fault on the system.

    For example, ``Evidence("failed 12 writes", effect=True)``.  A fault whose ``effect`` is false
    does not count as tested.

    Attributes:
        words: A description, such as "dropped 812 bytes on 4 links"; "" if there is nothing to say.
        effect: True if the fault took effect on the system; ``None`` if that is unknown.
    """

    words: str = ""
    effect: bool | None = None


UNMET: Final = Evidence("there was no traffic for the fault to disturb", effect=False)
"""The ``Evidence`` for a link condition that never affected any traffic."""


def together(parts: Iterable[Evidence]) -> Evidence:
    """Merge the evidence from the parts of one fault; the fault took effect if any part did."""
    found = tuple(parts)
    effects = [part.effect for part in found]
    known = True in effects or (effects and None not in effects)
    # Parts that say the same are mentioned once.
    words = "; ".join(dict.fromkeys(part.words for part in found if part.words))
    return Evidence(words, True in effects if known else None)


class SystemUnderTest(Protocol):
    @property
    def nodes(self) -> tuple[NodeId, ...]: ...

    async def leader(self) -> NodeId | None:
        """Return the node that most recently claimed leadership in the highest term, if any."""


@runtime_checkable
class Chained(Protocol):
    """A system whose nodes pull log entries from one another, in chains that end at the leader."""

    async def sources(self) -> Mapping[NodeId, NodeId]:
        """Return which node each node pulls from now, for the nodes that report it."""


@runtime_checkable
class Staffed(Protocol):
    """A system whose nodes have roles, such as routers and shards."""

    def nodes_by_role(self) -> Mapping[str, Sequence[NodeId]]: ...


@runtime_checkable
class SlowToStart(Protocol):
    """A system whose nodes may still be starting when ``Killable.start`` returns, or have died."""

    def starting(self) -> Collection[NodeId]: ...

    def running_nodes(self) -> Collection[str]: ...


@runtime_checkable
class SlowToKill(Protocol):
    """A system whose other nodes would live on for a while if each ``kill`` had to be awaited."""

    async def kill_at_once(self, nodes: Collection[NodeId]) -> None: ...


@runtime_checkable
class Killable(Protocol):
    async def kill(self, node: NodeId) -> None:
        """Kill the node's process (SIGKILL); return when it is dead."""

    async def start(self, *nodes: NodeId) -> None:
        """Start the nodes that are down, on their existing data; wait until they serve requests."""


@runtime_checkable
class Terminable(Protocol):
    async def terminate(self, node: NodeId) -> None:
        """Ask the node's process to end (SIGTERM), kill it if needed; return when it is dead."""


@runtime_checkable
class Pausable(Protocol):
    async def pause(self, node: NodeId) -> None:
        """Stop the node's process from running (SIGSTOP); return when it has stopped."""

    async def resume(self, node: NodeId) -> bool | None:
        """Let a paused process run again. Do nothing if it is running or dead.

        Return whether the node really sent nothing while paused; ``None`` if that is unknown.
        """


@runtime_checkable
class Partitionable(Protocol):
    """A system whose links can be broken. Each condition lasts until it is lifted or healed."""

    def cannot_suffer(self, condition: Condition) -> str | None:
        """Explain why this system does not support ``condition``; return ``None`` if it does."""

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        """Impose ``condition`` on ``links`` from now on."""

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        """Undo one ``impose`` with the same arguments. A cut drops data; it does not keep them.

        Return what happened on the links meanwhile ("dropped 812 bytes on 4 links"), and whether
        ``condition`` affected any traffic. For example, cutting an unused link has no effect.
        """

    async def reset(self, links: Collection[Link]) -> Evidence:
        """Break the current connections of ``links``, as a TCP reset does; new ones may be made.

        Return what happened, for example "broke 3 connections".
        """

    async def heal(self) -> str:
        """Lift all conditions from all links, and describe what they did to the traffic.

        The text covers the time since the last ``heal``: "dropped 812 bytes on 4 links".
        """


@runtime_checkable
class Reconfigurable(Protocol):
    """A system whose membership can change while it runs.

    Its methods report what they did, such as "n2 was removed", or why they did nothing.
    """

    async def remove(self, node: NodeId) -> Evidence:
        """Remove ``node`` from the cluster; its process goes on running."""

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        """Add back any of ``nodes`` that were removed, and return a description of what was done.

        Wait until every responding node lists all of ``nodes`` as members, or until a timeout.
        Return "" if there was nothing to do.
        """


@runtime_checkable
class Transferable(Protocol):
    async def transfer(self, target: NodeId) -> Evidence:
        """Hand leadership to ``target``; report that, or why nothing was done."""


@runtime_checkable
class Customized(Protocol):
    """A system that has faults of its own, which it knows by name."""

    async def begin_fault(self, name: str, node: NodeId) -> Evidence:
        """Inject the fault into ``node``; raise ``Missed`` if that fails."""

    async def end_fault(self, name: str, nodes: Sequence[NodeId]) -> Evidence:
        """Undo the fault on those of ``nodes`` where it holds; raise ``Missed`` if that fails."""

    async def end_faults(self) -> str:
        """Undo all that still hold, and describe what was done."""


@runtime_checkable
class Skewable(Protocol):
    """A system whose nodes' clocks can be made wrong, independently of each other."""

    async def impose_on_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        """Impose ``condition`` on the node's clock, in addition to any active conditions.

        Unless it is lifted, it lasts at least until the node's process ends. Return what the clock
        shows now, if the clock can be read back.
        """

    async def lift_from_clock(self, node: NodeId, condition: ClockCondition) -> Evidence:
        """Undo one ``impose_on_clock`` with the same condition. Do nothing if it is not active.

        Return what the node read from the clock meanwhile, if that can be observed.
        """

    async def heal_clock(self, node: NodeId) -> None:
        """Lift all conditions: the clock continues from the time it shows, at its original rate."""


@runtime_checkable
class Fillable(Protocol):
    """A system whose nodes' disks can be made full.

    A node may die of a full disk; ``Killable.start`` starts it again.
    """

    async def impose_on_disk(self, node: NodeId, condition: Full) -> None:
        """Impose ``condition`` on the node's disk, in addition to any active conditions.

        The condition survives a restart of the node.
        """

    async def lift_from_disk(self, node: NodeId, condition: Full) -> Evidence:
        """Undo one ``impose_on_disk`` with the same condition. Do nothing if it is not active.

        Return an ``Evidence`` of what the condition did while it was active, such as "slowed or
        failed 12 file operations".
        """

    async def repair_disk(self, node: NodeId) -> None:
        """Lift all conditions from the node's disk; lost or damaged data is not restored."""


@runtime_checkable
class DiskFaulty(Fillable, Protocol):
    """A system whose nodes' disks can be filled, slowed down, or made to fail."""

    async def impose_on_disk(self, node: NodeId, condition: DiskCondition) -> None: ...

    async def lift_from_disk(self, node: NodeId, condition: DiskCondition) -> Evidence: ...


Tearing: TypeAlias = bool | Literal["prefix", "sectors"]
"""How much of a file's unsynced data survive a power loss.

With ``False``, none; with "prefix", the first part; with "sectors", any of them; and with ``True``,
a part of a kind that the system chooses at random.
"""


@runtime_checkable
class Powered(Protocol):
    """A system whose nodes can lose power independently of each other."""

    async def lose_power(self, *nodes: NodeId, torn: Tearing) -> Evidence:
        """Kill the nodes at once and lose all data that they had not synced; return what was lost.

        Part of the write in progress may survive. If ``torn`` is true, a part always survives.
        """


@runtime_checkable
class Damageable(Protocol):
    """A system whose nodes' files can be damaged while the node is down.

    Each method returns an ``Evidence`` that describes what happened.
    """

    async def tear_log(self, node: NodeId) -> Evidence:
        """Kill the node in the middle of a write: its log ends with an incomplete record."""

    async def flip_bit(self, node: NodeId) -> Evidence:
        """Kill the node, corrupt data that it had synced, and return what was damaged.

        The node notices the damage when it restarts.
        """

    async def lose_disk(self, node: NodeId) -> Evidence:
        """Kill the node and delete all its data; the node notices the loss when it restarts."""

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        """Start nodes whose data were damaged or deleted; return how they reacted."""


Corruption: TypeAlias = Literal["flip-bit", "zero-block", "truncate-file", "restore-file"]


@runtime_checkable
class Corruptible(Damageable, Protocol):
    """A system whose nodes keep their data in real files, which can be damaged one by one."""

    async def corrupt(self, node: NodeId, how: Corruption, files: str) -> Evidence:
        """Kill the node, and damage files that match the glob ``files``; "" is for its data."""

    def damaged_nodes(self) -> Collection[NodeId] | None:
        """Return the nodes that have ever been damaged, so that damage can stay on a minority.

        Return ``None`` if the system itself knows when it can spare the data of a node.
        """


class Moment(Enum):
    """A kind of crash point: a step of a node, such as a write, at which it can be killed.

    The first four are for a system with failpoints for crashes. For any other, Hearsay finds
    ``ANY`` and the rest among its system calls.
    """

    ANY = "any"
    PERSIST = "persist"
    PERSISTED = "persisted"
    """Crash after a write has reached the disk, but before the node learns that it has."""
    SEND = "send"
    BEFORE_WRITE = "before-write"
    AFTER_WRITE = "after-write"
    BEFORE_SYNC = "before-sync"
    AFTER_SYNC = "after-sync"
    BEFORE_RENAME = "before-rename"
    AFTER_RENAME = "after-rename"


STEPS: Final = (Moment.ANY, Moment.PERSIST, Moment.PERSISTED, Moment.SEND)
CALLS: Final = (Moment.ANY, *(moment for moment in Moment if moment not in STEPS))


@runtime_checkable
class Crashable(Protocol):
    async def crash_at(self, node: NodeId, moment: Moment, count: int, files: str = "") -> None:
        """Make the node crash the ``count``-th time that it reaches ``moment`` (1: next time).

        Of the ``CALLS``, only those count whose file matches the glob ``files``, if there is one.
        """

    async def let_live(self, node: NodeId) -> Evidence:
        """Cancel the crash set up by ``crash_at``. Say whether it had happened, and where."""
