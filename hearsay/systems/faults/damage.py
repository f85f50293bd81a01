"""Damage the files of a user's nodes; the nodes may then refuse to start."""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from hearsay.nemesis.target import minority_size
from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death, describe
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.systems.faults.named_files import NamedFiles
from hearsay.wall_clock import deadline_after, pause

REFUSAL_MAX_S: Final = 10.0
"""A node with damaged files counts as refusing to start if it is not ready after this long."""
STEADY_S: Final = 1.0
"""A node with damaged files must stay up for this many seconds to count as started.

It may open its port first, and notice the damage and exit only afterwards.
"""
_POLL_INTERVAL_S: Final = 0.1
_LINE_MAX: Final = 200


class Damaged:
    """A base class that implements ``Damageable``.

    It damages the files that the user lists in ``System.files``.
    """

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
        """Maps a node to a text that says how its restart with damaged files went."""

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

    async def tear_log(self, node: NodeId) -> Evidence:
        await self.kill(node)
        return await asyncio.to_thread(self._files[node].tear, self._damage_rng)

    async def flip_bit(self, node: NodeId) -> Evidence:
        """Damage a file of ``node``, unless that would leave no majority with undamaged files.

        In a cluster of one or two nodes, one node may be damaged all the same: it must notice the
        damage, even if it cannot repair it.
        """
        others = [one for one, files in self._files.items() if files.damaged and one != node]
        if len(others) >= max(1, minority_size(len(self._files))):
            why = (
                f"files of {', '.join(others)} are already damaged, and a majority of nodes must"
                " keep undamaged files"
            )
            return Evidence(f"skipped, because {why}", effect=False)
        await self.kill(node)
        return await asyncio.to_thread(self._files[node].flip_bit, self._damage_rng)

    async def start_damaged(self, *nodes: NodeId) -> Evidence:
        down = [node for node in nodes if not self._runs(node)]
        await self.start(*down)
        return Evidence("; ".join(self._took.pop(node, f"restarted {node}") for node in down))

    async def _start_or_mend(self, node: NodeId) -> bool:
        """Start a node whose files are damaged, and return whether it becomes ready.

        A node may rightly refuse to start, so that is not reported as a crash. The damage is then
        undone, so that the node can take part in the rest of the run with all its data.
        """
        if (refusal := await self._refusal(node)) is None:
            self._took[node] = f"{node} started despite its damaged files"
            return True
        if self._files[node].mend():
            self._took[node] = f"{node} refused to start, so the damage was undone: {refusal}"
        else:
            self._took[node] = (
                f"{node} failed to start, and the damage could not be undone because the node had"
                f" changed those files: {refusal}"
            )
        return False

    async def _refusal(self, node: NodeId) -> str | None:
        """Start ``node``. Return ``None`` if it becomes ready; otherwise kill it and return why."""
        self._refusals[node] = ""
        try:
            await self._launch(node)
            over = deadline_after(REFUSAL_MAX_S)
            while (problem := await self._unready(node)) is not None:
                if over() or not self._runs(node):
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
        return ended or problem

    def _has_refused(self, death: Death) -> bool:
        """Return whether a node's exit is an acceptable refusal to run on a bad disk, not a crash.

        A node may exit on damaged files. If it has an entry in ``self._refusals``,
        store its exit status and last log line there.
        """
        if death.name not in self._refusals:
            return False
        self._refusals[death.name] = _short(describe(death.status), *death.last_log_lines)
        return True


def _short(what: str, *lines: str) -> str:
    """Summarize a node's failure in one line, such as "exit status 1: bad checksum".

    ``what`` is the first part. The second is the last line that the node itself wrote among
    ``lines``, an excerpt of its log.
    """
    node_lines = [line.strip() for line in lines if not line.strip().startswith("hearsay:")]
    return ": ".join((what, *(line[:_LINE_MAX] for line in node_lines[-1:])))
