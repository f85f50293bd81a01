"""Faults that hit a node's operating-system process: kill, terminate, pause and crash."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

from hearsay.base.errors import BadField
from hearsay.base.globs import require_glob
from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import SIMULATED_MOMENTS, SYSCALL_MOMENTS, CrashMoment
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.base import Hit, NodeFault
from hearsay.nemesis.faults.target import describe_target


class StopFault(NodeFault, frozen=True):
    """The base class of faults that end a node's process; ``undo`` starts the node again."""

    silences = True

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        await controls.nodes.start(*nodes)
        return _describe_restarts(nodes, controls)


class Kill(StopFault, frozen=True, tag="kill"):
    """A fault that kills the target's processes (SIGKILL); undone by starting them again."""

    needs = (Capability.KILL,)

    def describe(self) -> str:
        return f"kill {describe_target(self.target)}"

    async def inject(self, nodes: Sequence[NodeId], controls: Controls) -> Hit:
        await controls.nodes.kill(*nodes)
        return nodes, Evidence(effect=True)


class Terminate(StopFault, frozen=True, tag="kill:terminate"):
    """A fault that asks the target's processes to end (SIGTERM); undone by starting them again.

    In the built-in cluster, a leader first tries to hand over its leadership.
    """

    needs = (Capability.TERMINATE, Capability.KILL)

    def describe(self) -> str:
        return f"terminate {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        return Evidence(await controls.nodes.terminate(node) or "", effect=True)


class Pause(NodeFault, frozen=True, tag="pause"):
    """A fault that stops the target's processes from running (SIGSTOP); undone by resuming them."""

    needs = (Capability.PAUSE,)
    silences = True

    def describe(self) -> str:
        return f"pause {describe_target(self.target)}"

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        await controls.nodes.pause(node)
        controls.links.expect_silence(node)
        return Evidence(effect=True)

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        # The pause took effect if its nodes have sent nothing since ``expect_silence``.
        effect = merge_evidence(
            Evidence(effect=controls.links.was_silent(node)) for node in nodes
        ).effect
        for node in nodes:
            await controls.nodes.resume(node)
        suffix = ", but they kept sending while paused" if effect is False else ""
        return Evidence(f"resumed {', '.join(nodes)}{suffix}", effect)


class CrashAt(NodeFault, frozen=True, tag="crash"):
    """A fault that ends the target's process at a crash point; undone by starting it again.

    The crash comes when the node reaches ``moment`` for the ``count``-th time, counted from 1. Of
    its system calls, only those on files that match the glob ``files`` count; by default, those on
    the files that hold its data.
    """

    moment: CrashMoment = CrashMoment.ANY
    count: int = 1
    files: str = ""

    needs = (Capability.CRASH, Capability.KILL)
    silences = True

    def __post_init__(self) -> None:
        if self.count < 1:
            raise BadField("count", f"{self.count} is too small; it must be at least 1")
        if self.files:
            require_glob("files", self.files)

    def describe(self) -> str:
        return f"crash {describe_target(self.target)} {self._describe_point()}"

    def unsupported_reason(self, *, at_syscalls: bool) -> str | None:
        """Return why a system lacks this crash point: "has no ..."; ``None`` if it has it.

        ``at_syscalls`` says whether it is crashed at its system calls, and not simulated.
        """
        moments = SYSCALL_MOMENTS if at_syscalls else SIMULATED_MOMENTS
        if self.moment not in moments:
            known = ", ".join(moment.value for moment in moments)
            return f"has no moment '{self.moment.value}'; choose one of {known}"
        if self.files and not at_syscalls:
            return "counts the operations on all files; leave out the field files"
        return None

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        await controls.disks.crash_at(node, self.moment, self.count, self.files)
        return Evidence(self._describe_point())

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        evidence = {node: await controls.disks.cancel_crash(node) for node in nodes}
        await controls.nodes.start(*nodes)
        crashed = [node for node in nodes if evidence[node].effect]
        restarts = (
            _describe_restarts(crashed, controls)
            if crashed
            else Evidence("no node reached the crash point")
        )
        return Evidence(
            merge_evidence((*evidence.values(), restarts)).description, effect=bool(crashed)
        )

    def _describe_point(self) -> str:
        files = f" of {self.files}" if self.files else ""
        return f"at crash point '{self.moment.value}'{files} (occurrence {self.count})"


ProcessFault: TypeAlias = Kill | Terminate | Pause | CrashAt


def _describe_restarts(nodes: Sequence[NodeId], controls: Controls) -> Evidence:
    """Say what has become of ``nodes``, which were just started again."""
    outcomes: dict[str, list[NodeId]] = {}
    for node in nodes:
        if controls.nodes.is_up(node):
            outcome = "restarted {}"
        elif node in controls.nodes.start_blockers:
            outcome = "{} stays down because of another fault"
        else:
            outcome = "{} died while starting"
        outcomes.setdefault(outcome, []).append(node)
    return Evidence(
        "; ".join(outcome.format(", ".join(names)) for outcome, names in outcomes.items())
    )
