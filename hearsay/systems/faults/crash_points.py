"""Crash any program just before or after one of its writes, syncs or renames."""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.nemesis.globs import anywhere, matches
from hearsay.system_under_test.control import Evidence, Moment
from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.background import in_background
from hearsay.systems.faults.globs import name_in
from hearsay.systems.supervisor.call import RENAMES, SYNCS, WRITES, SystemCall
from hearsay.systems.supervisor.filter import traps_of
from hearsay.systems.supervisor.handler import Decision, Hold
from hearsay.wall_clock import deadline_after, pause

LINGER_S: Final = 0.05
"""How long a call is held before the kill, so that other threads can acknowledge too early."""
RETURN_MAX_S: Final = 10.0
"""How long to wait for the call after which a node is to crash; its disk may be slow."""

_CALLS: Final[Mapping[Moment, Collection[str]]] = {
    Moment.ANY: (*WRITES, *SYNCS, *RENAMES),
    **dict.fromkeys((Moment.BEFORE_WRITE, Moment.AFTER_WRITE), WRITES),
    **dict.fromkeys((Moment.BEFORE_SYNC, Moment.AFTER_SYNC), SYNCS),
    **dict.fromkeys((Moment.BEFORE_RENAME, Moment.AFTER_RENAME), RENAMES),
}
_AFTER: Final = frozenset({Moment.AFTER_WRITE, Moment.AFTER_SYNC, Moment.AFTER_RENAME})


@dataclass(slots=True)
class _Point:
    """A crash at call no. ``count``, of which the node has made ``seen``.

    ``reached`` gets the calling thread and a description of the call, or ``None`` if it never came.
    """

    moment: Moment
    count: int
    globs: Sequence[str]
    reached: asyncio.Future[tuple[int, str] | None]
    seen: int = 0


class CrashPoints:
    """The crash points of one node, of which one is armed at a time: a ``Handler``."""

    def __init__(
        self,
        directory: Path,
        files: Sequence[str],
        planned: Collection[Moment],
        kill: Callable[[], Awaitable[None]],
    ) -> None:
        """Trap the calls that the ``planned`` moments need.

        Args:
            directory: The node's directory.
            files: Globs for the files that count if a crash point names none.
            planned: The moments that may be armed.
            kill: Ends the node.
        """
        self.traps: Final = traps_of(name for moment in planned for name in _CALLS[moment])
        self._directory = directory
        self._files = files
        self._kill = kill
        self._point: _Point | None = None
        self._lock = threading.Lock()
        self._crash: asyncio.Task[None] | None = None
        self._did = Evidence()

    async def arm(self, moment: Moment, count: int, glob: str) -> None:
        """Crash at the ``count``-th such call from now on.

        A ``glob`` without a slash matches in any directory.
        """
        await self.disarm()
        globs = (anywhere(glob),) if glob else self._files
        self._point = _Point(moment, count, globs, asyncio.get_running_loop().create_future())
        self._crash = in_background(self._crash_at(self._point))

    async def disarm(self) -> None:
        """Cancel the crash point; if it has been reached, wait until the node is dead."""
        with self._lock:
            if (point := self._point) is not None and point.seen < point.count:
                self._point = None
                point.reached.set_result(None)
        if self._crash is not None:
            await asyncio.wait([self._crash])

    async def report(self) -> Evidence:
        """Disarm, and say once where the node has crashed, or how far it was from that."""
        await self.disarm()
        did, self._did = self._did, Evidence()
        return did

    def handle(self, call: SystemCall) -> Decision:
        if (point := self._point) is None:
            return None
        names = [name for path in call.paths if (name := name_in(self._directory, path))]
        with self._lock:
            if point is not self._point or not names:
                return None
            if point.seen < point.count and self._counts(point, call, names):
                point.seen += 1
                if point.seen == point.count:
                    call.stops = point.moment in _AFTER
                    found = call.thread, f"{call.name} of {' to '.join(names)}"
                    point.reached.get_loop().call_soon_threadsafe(point.reached.set_result, found)
            # Other threads wait, too: what they wrote meanwhile could make up for the lost call.
            is_due = point.seen == point.count and point.moment not in _AFTER
            return Hold(math.inf) if is_due else None

    @staticmethod
    def _counts(point: _Point, call: SystemCall, names: Sequence[str]) -> bool:
        return (
            call.name in _CALLS[point.moment]
            and any(matches(name, glob) for name in names for glob in point.globs)
            and not call.is_about_special_file
        )

    async def _crash_at(self, point: _Point) -> None:
        if (reached := await point.reached) is None:
            calls = f"such calls of {self._directory.name} on {', '.join(point.globs)}"
            self._did = Evidence(f"{calls}: {point.seen:,}", effect=False)
            return
        thread, call = reached
        if point.moment in _AFTER:
            over = deadline_after(RETURN_MAX_S)
            while not tree.is_stopped(thread) and not over():
                await pause(tree.LOOK_AGAIN_S)
        else:
            await pause(LINGER_S)
        await self._kill()
        self._point = None
        when = "after" if point.moment in _AFTER else "before"
        self._did = Evidence(f"{self._directory.name} crashed {when} {call}", effect=True)
