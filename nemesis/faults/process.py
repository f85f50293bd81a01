"""Faults that hit a node's operating-system process: kill, terminate, pause and crash."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

from hearsay.base.errors import WrongField
from hearsay.base.globs import require_glob
from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import CALLS, STEPS, Moment
from hearsay.nemesis.evidence import Evidence, together
from hearsay.nemesis.faults.base import Hit, NodeFault
from hearsay.nemesis.parts import Capability, Parts
from hearsay.nemesis.target import describe_target


class EndingFault(NodeFault, frozen=True):
    """The base class of faults that end a node's process; ``undo`` starts the node again."""

    silences = True

    async def undo(self, nodes: Sequence[NodeId], parts: Parts) -> Evidence:
        await parts.nodes.start(*nodes)
        return _restarts(nodes, parts)


class Kill(EndingFault, frozen=True, tag="kill"):
    """A fault that kills the target's processes (SIGKILL); undone by starting them again."""

    needs = (Capability.KILL,)

    def describe(self) -> str:
        return f"kill {describe_target(self.target)}"

    async def do(self, nodes: Sequence[NodeId], parts: Parts) -> Hit:
        await parts.nodes.kill(*nodes)
        return nodes, Evidence(effect=True)


class Terminate(EndingFault, frozen=True, tag="kill:terminate"):
    """A fault that asks the target's processes to end (SIGTERM); undone by starting them again.

    In the built-in cluster, a leader first tries to hand over its leadership.
    """

    needs = (Capability.TERMINATE, Capability.KILL)

    def describe(self) -> str:
        return f"terminate {describe_target(self.target)}"

    async def hit(self, node: NodeId, parts: Parts) -> Evidence:
        await parts.nodes.terminate(node)
        return Evidence(effect=True)


class Pause(NodeFault, frozen=True, tag="pause"):
    """A fault that stops the target's processes from running (SIGSTOP); undone by resuming them."""

    needs = (Capability.PAUSE,)
    silences = True

    def describe(self) -> str:
        return f"pause {describe_target(self.target)}"

    async def hit(self, node: NodeId, parts: Parts) -> Evidence:
        await parts.nodes.pause(node)
        parts.links.expect_silence(node)
        return Evidence(effect=True)

    async def undo(self, nodes: Sequence[NodeId], parts: Parts) -> Evidence:
        effect = together(Evidence(effect=parts.links.was_silent(node)) for node in nodes).effect
        for node in nodes:
            await parts.nodes.resume(node)
        spoke = ", but they kept sending while paused" if effect is False else ""
        return Evidence(f"resumed {', '.join(nodes)}{spoke}", effect)


class CrashAt(NodeFault, frozen=True, tag="crash"):
    """A fault that ends the target's process at a crash point; undone by starting it again.

    The crash comes when the node reaches ``moment`` for the ``count``-th time, counted from 1. Of
    its system calls, only those on files that match the glob ``files`` count; by default, those on
    the files that hold its data.
    """

    moment: Moment = Moment.ANY
    count: int = 1
    files: str = ""

    needs = (Capability.CRASH, Capability.KILL)
    silences = True

    def __post_init__(self) -> None:
        if self.count < 1:
            raise WrongField("count", f"{self.count} is too small; it must be at least 1")
        if self.files:
            require_glob("files", self.files)

    def describe(self) -> str:
        return f"crash {describe_target(self.target)} {self._when()}"

    def why_unknown(self, *, at_calls: bool) -> str | None:
        """Return why a system lacks this crash point: "has no ..."; ``None`` if it has it.

        ``at_calls`` says whether it is crashed at its system calls, and not simulated.
        """
        moments = CALLS if at_calls else STEPS
        if self.moment not in moments:
            known = ", ".join(moment.value for moment in moments)
            return f"has no moment '{self.moment.value}'; choose one of {known}"
        if self.files and not at_calls:
            return "knows no files; leave out the field files"
        return None

    async def hit(self, node: NodeId, parts: Parts) -> Evidence:
        await parts.disks.crash_at(node, self.moment, self.count, self.files)
        return Evidence(self._when())

    async def undo(self, nodes: Sequence[NodeId], parts: Parts) -> Evidence:
        did = {node: await parts.disks.let_live(node) for node in nodes}
        await parts.nodes.start(*nodes)
        ended = [node for node in nodes if did[node].effect]
        said = _restarts(ended, parts) if ended else Evidence("no node reached the crash point")
        return Evidence(together((*did.values(), said)).words, effect=bool(ended))

    def _when(self) -> str:
        files = f" of {self.files}" if self.files else ""
        return f"at crash point '{self.moment.value}'{files} (occurrence {self.count})"


ProcessFault: TypeAlias = Kill | Terminate | Pause | CrashAt


def _restarts(nodes: Sequence[NodeId], parts: Parts) -> Evidence:
    """Say what has become of ``nodes``, which were just started again."""
    fates: dict[str, list[NodeId]] = {}
    for node in nodes:
        if parts.nodes.is_up(node):
            fate = "restarted {}"
        elif node in parts.nodes.holds:
            fate = "{} stays down because of another fault"
        else:
            fate = "{} died while starting"
        fates.setdefault(fate, []).append(node)
    return Evidence("; ".join(fate.format(", ".join(who)) for fate, who in fates.items()))
