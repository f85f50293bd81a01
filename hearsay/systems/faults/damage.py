"""Damage the files of a user's nodes; the nodes may then refuse to start."""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, assert_never

from hearsay.system_under_test.control import Corruption, Evidence
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.systems.faults.named_files import NamedFiles
from hearsay.wall_clock import loop_deadline, pause

REFUSAL_MAX_S: Final = 10.0
"""A node with damaged files counts as refusing to start if it is not ready after this long."""
STEADY_S: Final = 1.0
"""A node with damaged files must stay up for this many seconds to count as started.

It may open its port first, and notice the damage and exit only afterwards.
"""
OLDER_S: Final = 1.0
"""The age, in seconds, of the copies that ``damage:restore`` puts back."""
_POLL_INTERVAL_S: Final = 0.1
_LINE_MAX: Final = 200


class Damaged:
    """A base class that implements ``Damageable``.

    It damages the files that the user lists in ``System.files``.
    """

    _serving: set[str]

    def __init__(
        self,
        nodes: Sequence[NodeId],
        directory: Path,
        patterns: Sequence[str],
        rng: random.Random,
    ) -> None:
        """Prepare to damage the nodes' data files.

        Args:
            nodes: All nodes.
            directory: Contains a directory for each node.
            patterns: Globs that name the files of a node.
            rng: Makes the random choices of file damage.
        """
        self._files: Final = {node: NamedFiles(directory / node, patterns) for node in nodes}
        self._damage_rng: Final = rng
        self._refusals: dict[str, str] = {}
        """The nodes that we are watching because a disk fault may make them refuse to run.

        Their exit is not reported as a crash. Each value is "" at first, then describes the exit.
        """
        self._took: dict[NodeId, str] = {}
        """Says for each node that ``start_damaged`` is starting how that went."""
        self._absent: set[str] = set()
        """The nodes that are down because of their damaged files; the run goes on without them."""
        self._nodes_directory: Final = directory
        self.on_note: Callable[[str], None] | None = None

    @abstractmethod
    async def kill(self, node: NodeId) -> None: ...

    @abstractmethod
    async def start(self, *nodes: NodeId) -> None: ...

    @abstractmethod
    async def _launch(self, node: NodeId) -> None:
        """Start ``node`` and point its proxies at it; raise ``ProcessFailed`` on failure."""

    @abstractmethod
    async def _unready(self, node: NodeId) -> str | None:
        """Return why ``node`` does not serve; ``None`` if it does."""

    @abstractmethod
    def _runs(self, node: NodeId) -> bool: ...

    async def _corrupt(self, node: NodeId, how: Corruption, glob: str) -> Evidence:
        """Kill ``node``, and damage its files."""
        files = self._files[node]
        match how:
            case "flip-bit":
                damage = files.flip_bit
            case "zero-block":
                damage = files.zero_block
            case "truncate-file":
                damage = files.truncate
            case "restore-file":
                with TemporaryDirectory(prefix=f"{node}.", dir=self._nodes_directory) as folder:
                    copies = await asyncio.to_thread(files.copy, Path(folder), glob)
                    await pause(OLDER_S)
                    await self.kill(node)
                    return await asyncio.to_thread(files.restore, copies, glob)
            case _:
                assert_never(how)
        await self.kill(node)
        return await asyncio.to_thread(damage, self._damage_rng, glob)

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        down = [node for node in nodes if not self._runs(node)]
        self._took.update({node: f"restarted {node}" for node in down})
        try:
            await self.start(*down)
        finally:
            said = [self._took.pop(node) for node in down]
        return Evidence("; ".join(said))

    def _is_damaged(self, node: str) -> bool:
        return self._files[NodeId(node)].originals.is_damaged

    async def _start_or_mend(self, node: NodeId) -> bool:
        """Start a node whose files are damaged; return false if it is whole, and yet to be started.

        A node may rightly refuse to start, so that is not reported as a crash. The damage is then
        undone, so that the node can take part in the rest of the run with all its data. If that
        does not help, the node stays down.
        """
        originals = self._files[node].originals
        story = f"{node} started despite its damaged files"
        refusal = await self._refusal(node)
        if refusal is not None and await asyncio.to_thread(originals.mend):
            story = f"{node} refused to start, so the damage was undone: {refusal}"
            if not originals.is_damaged:
                self._absent.discard(node)
                self._tell(node, story)
                return False
            refusal = await self._refusal(node)
        if refusal is None:
            originals.accept()
            self._absent.discard(node)
        else:
            story = f"{node} does not start since its files were damaged, and stays down: {refusal}"
            self._absent.add(node)
        self._tell(node, story)
        return True

    def _recovers_from(self, death: Death) -> bool:
        """Note that a node has exited that ran with damaged files; return whether it was mended."""
        node = NodeId(death.name)
        is_mended = self._files[node].originals.mend()
        if not is_mended:
            self._absent.add(node)
        outcome = "the damage was undone" if is_mended else "it stays down"
        why = _short(death.cause, *death.last_log_lines)
        self._tell(node, f"{node} exited with damaged files, so {outcome}: {why}")
        return is_mended

    def _tell(self, node: NodeId, story: str) -> None:
        """Put ``story`` into the journal: at the end of the fault if that waits, or as a note."""
        if node in self._took:
            self._took[node] = story
        elif self.on_note is not None:
            self.on_note(story)

    async def _refusal(self, node: NodeId) -> str | None:
        """Start ``node``. Return ``None`` if it becomes ready; otherwise kill it and return why."""
        self._refusals[node] = ""
        try:
            await self._launch(node)
            self._serving.discard(node)  # Mending must not take back what a client was told.
            over = loop_deadline(REFUSAL_MAX_S)
            while (problem := await self._unready(node)) is not None:
                if over() or self._refusals[node]:
                    break
                await pause(_POLL_INTERVAL_S)
            if problem is None:
                await pause(STEADY_S)
        except ProcessFailed as failure:
            problem = _short(*str(failure).splitlines())
        finally:
            ended = self._refusals.pop(node)
        if problem is not None or ended:
            await self.kill(node)
        else:
            self._serving.add(node)
        return ended or problem

    def _has_refused(self, death: Death) -> bool:
        """Return whether a node's exit is an acceptable refusal to run on a bad disk, not a crash.

        If the node has an entry in ``self._refusals``, store its exit status and last line there.
        """
        if death.name not in self._refusals:
            return False
        self._refusals[death.name] = _short(death.cause, *death.last_log_lines)
        return True


def _short(what: str, *lines: str) -> str:
    """Summarize a node's failure in one line, such as "exit status 1: bad checksum".

    ``what`` is the first part. The second is the last line that the node itself wrote among
    ``lines``, an excerpt of its log.
    """
    node_lines = [line.strip() for line in lines if not line.strip().startswith("hearsay:")]
    return ": ".join((what, *(line[:_LINE_MAX] for line in node_lines[-1:])))
