"""Crash any program just before or after one of its writes, syncs or renames, or in a write.

A crash takes three steps. ``arm`` names the call, say the second sync. ``handle``, which runs in
the supervisor's thread, counts the calls and holds that one, or has the process stopped as it
returns. Then ``_crash_at``, in the event loop, kills the node.

To *tear* a write is to put only its beginning into the file before the kill. A *step* is a kind of
call on a kind of file, and it is *rare* if the node has not made it lately (``rare_steps.py``).
"""

from __future__ import annotations

import asyncio
import math
import os
import random
import threading
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.globs import matches, recursive_glob
from hearsay.base.tasks import spawn
from hearsay.base.wall_clock import loop_deadline, monotonic_seconds, pause
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.disks.damage import reachable_name, relative_name
from hearsay.nemesis.disks.power.torn_writes import SECTOR_BYTES
from hearsay.nemesis.disks.rare_steps import RARE_WAIT_S, ROUTINE_WAIT_S, FileStep, RareSteps
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.bpf import traps_of
from hearsay.nemesis.supervisor.handler import Decision, Hold
from hearsay.nemesis.supervisor.system_call import RENAMES, SYNCS, WRITES, SystemCall
from hearsay.system_under_test.programs.processes import tree

# These times are guesses.
LINGER_S: Final = 0.05
"""How long a call is held before the kill, so that other threads can acknowledge too early."""
TEAR_TIMEOUT_S: Final = 1.5
"""How long to wait for a write to tear."""
RARE_TIMEOUT_S: Final = RARE_WAIT_S + ROUTINE_WAIT_S + 0.3
"""A crash at a rare step stays armed until it accepts any step, and 0.3 s more to meet one."""
RETURN_TIMEOUT_S: Final = 10.0
"""How long to wait for the call after which a node is to crash; its disk may be slow."""

_SYSCALLS: Final[Mapping[CrashMoment, Collection[str]]] = {
    CrashMoment.ANY: (*WRITES, *SYNCS, *RENAMES),
    CrashMoment.RARE: (*WRITES, *SYNCS, *RENAMES, "truncate", "ftruncate", "unlink", "unlinkat"),
    **dict.fromkeys((CrashMoment.BEFORE_WRITE, CrashMoment.AFTER_WRITE), WRITES),
    **dict.fromkeys((CrashMoment.BEFORE_SYNC, CrashMoment.AFTER_SYNC), SYNCS),
    **dict.fromkeys((CrashMoment.BEFORE_RENAME, CrashMoment.AFTER_RENAME), RENAMES),
}
_AFTER: Final = frozenset(
    {CrashMoment.AFTER_WRITE, CrashMoment.AFTER_SYNC, CrashMoment.AFTER_RENAME}
)


@dataclass(slots=True)
class _CrashPoint:
    """A crash at call no. ``count``, of which the node has made ``seen``.

    ``hit`` gets the call and a description of it, or ``None`` if it never came. With
    ``tear_rng``, only writes that can be torn count, and ``tear_rng`` chooses the offset.
    ``is_after`` says whether the call is made before the node crashes. A crash at a rare step
    begins to wait when it is armed, and again at the first call that it sees.
    """

    moment: CrashMoment
    count: int
    globs: Sequence[str]
    hit: asyncio.Future[tuple[SystemCall, str] | None]
    tear_rng: random.Random | None
    waits_since_s: float
    is_after: bool
    has_seen_call: bool = False
    seen: int = 0

    @property
    def is_reached(self) -> bool:
        return self.seen >= self.count


class CrashPoints:
    """The crash points of one node, of which one is armed at a time: a ``Handler``."""

    def __init__(
        self,
        directory: Path,
        files: Sequence[str],
        planned: Collection[CrashMoment],
        kill: Callable[[], Awaitable[None]],
        steps: RareSteps,
    ) -> None:
        """Trap the calls that the ``planned`` moments need.

        Args:
            directory: The node's directory.
            files: Globs for the files that count if a crash point names none.
            planned: The moments that may be armed.
            kill: Ends the node.
            steps: Chooses the call for the moment ``RARE``; all nodes share it.
        """
        self.traps: Final = traps_of(name for moment in planned for name in _SYSCALLS[moment])
        self._directory = directory
        self._files = files
        self._kill = kill
        self._steps = steps
        self._records_steps = CrashMoment.RARE in planned
        self._point: _CrashPoint | None = None
        self._lock = threading.Lock()
        self._crash_task: asyncio.Task[None] | None = None
        self._evidence = Evidence()

    async def arm(
        self, moment: CrashMoment, count: int, glob: str, tear_rng: random.Random | None = None
    ) -> None:
        """Crash at the ``count``-th such call from now on.

        A ``glob`` without a slash matches in any directory.
        """
        await self.disarm()
        globs = (recursive_glob(glob),) if glob else self._files
        self._point = _CrashPoint(
            moment=moment,
            count=count,
            globs=globs,
            hit=asyncio.get_running_loop().create_future(),
            tear_rng=tear_rng,
            waits_since_s=monotonic_seconds(),
            is_after=moment in _AFTER,
        )
        self._crash_task = spawn(self._crash_at(self._point))

    async def tear(self, rng: random.Random) -> Evidence:
        """Crash in the next write that a crash can cut short, if that comes soon."""
        await self.arm(CrashMoment.BEFORE_WRITE, count=1, glob="", tear_rng=rng)
        assert self._crash_task is not None
        await asyncio.wait([self._crash_task], timeout=TEAR_TIMEOUT_S)
        return await self.report()

    async def disarm(self) -> None:
        """Cancel the crash point; if it has been reached, wait until the node is dead."""
        with self._lock:
            if (point := self._point) is not None and not point.is_reached:
                self._point = None
                point.hit.set_result(None)
        if self._crash_task is not None:
            await asyncio.wait([self._crash_task])

    async def report(self) -> Evidence:
        """Disarm, and say once where the node has crashed, or how far it was from that."""
        while (point := self._point) and point.moment is CrashMoment.RARE:
            left_s = point.waits_since_s + RARE_TIMEOUT_S - monotonic_seconds()
            if point.hit.done() or left_s <= 0:
                break
            await asyncio.wait([point.hit], timeout=left_s)
        await self.disarm()
        evidence = self._evidence
        self._evidence = Evidence()
        return evidence

    def handle(self, call: SystemCall) -> Decision:
        step = self._record_step(call) if self._records_steps else None
        if (point := self._point) is None:
            return None

        # A crash may come at a file in the shared directory, but a torn write only at one of the
        # node's own: the other nodes would append to a shared file behind the partial record.
        name_of = reachable_name if point.tear_rng is None else relative_name
        names = [name for path in call.paths if (name := name_of(self._directory, path))]
        with self._lock:
            if point is not self._point or not names:
                return None
            is_match = not point.is_reached and self._matches(point, call, names)
            if is_match and self._offer_step(point, step):
                point.seen += 1
                if point.is_reached:
                    self._reach(point, call, step, names)

            # Other threads wait, too: what they wrote meanwhile could make up for the lost call.
            crashes_before_call = point.is_reached and not point.is_after
            return Hold(math.inf) if crashes_before_call else None

    def _reach(
        self, point: _CrashPoint, call: SystemCall, step: FileStep | None, names: Sequence[str]
    ) -> None:
        """Tell the task that waits for ``point`` that ``call`` is the one to crash at."""
        hits = self._steps.record_hit(step) if step else 0
        if point.moment is CrashMoment.RARE:
            # The first crash at a step comes before the call, the second after it, and so on.
            point.is_after = hits % 2 == 0
        call.stop_on_return = point.is_after

        remark = " (a rare step)" if step and step.is_rare else ""
        found = call, f"{call.name} of {' to '.join(names)}{remark}"
        point.hit.get_loop().call_soon_threadsafe(point.hit.set_result, found)

    def _record_step(self, call: SystemCall) -> FileStep | None:
        """Note and return the step that ``call`` is; ``None`` if it is not on the node's files."""
        names = [name for path in call.paths if (name := reachable_name(self._directory, path))]
        if not names:
            return None
        return self._steps.record_call(self._directory.name, call.name, names, monotonic_seconds())

    def _offer_step(self, point: _CrashPoint, step: FileStep | None) -> bool:
        """Return whether ``point`` accepts ``step``.  ``RARE`` waits anew from the first offer."""
        if point.moment is not CrashMoment.RARE or step is None:
            return True
        # A stall must not use up the wait, or the first call after it would be hit every time.
        if not point.has_seen_call:
            point.has_seen_call, point.waits_since_s = True, monotonic_seconds()
        return monotonic_seconds() - point.waits_since_s >= self._steps.wait_s(step)

    @staticmethod
    def _matches(point: _CrashPoint, call: SystemCall, names: Sequence[str]) -> bool:
        return (
            call.name in _SYSCALLS[point.moment]
            and any(matches(name, glob) for name in names for glob in point.globs)
            and not call.is_on_special_file
            # A write can be torn only if there is an offset at which it may end early.
            and (point.tear_rng is None or bool(_tear_offsets(call).ends))
        )

    async def _crash_at(self, point: _CrashPoint) -> None:
        if (reached := await point.hit) is None:
            counted = (
                "such calls" if point.tear_rng is None else "writes that a crash can cut short"
            )
            calls = f"{counted} of {self._directory.name} on {', '.join(point.globs)}"
            self._evidence = Evidence(f"{calls}: {point.seen:,}", effect=False)
            return

        call, call_text = reached
        tear_failure = ""
        if point.is_after:
            when = "after"
            expired = loop_deadline(RETURN_TIMEOUT_S)
            # The supervisor stops the process as the call returns (``stop_on_return``).
            while not tree.is_stopped(call.tid) and not expired():
                await pause(tree.POLL_INTERVAL_S)
        else:
            await pause(LINGER_S)
            try:
                written = 0 if point.tear_rng is None else _write_prefix(call, point.tear_rng)
            except OSError as error:
                written, tear_failure = 0, f", which Hearsay could not tear: {error.strerror}"
            when = f"after {format_count(written, 'byte')} of a" if written else "before"

        await self._kill()
        self._point = None
        description = f"{self._directory.name} crashed {when} {call_text}{tear_failure}"
        self._evidence = Evidence(description, effect=not tear_failure)


class _TearOffsets(NamedTuple):
    """Where a write begins, and where a crash can end it early; no ``ends`` if it cannot."""

    start: int
    ends: range


def _tear_offsets(call: SystemCall) -> _TearOffsets:
    """Return where a write can be torn.

    A disk overwrites whole sectors, but a file that grows can end anywhere.
    """
    if (status := call.fstat()) is None:
        return _TearOffsets(0, ends=range(0))
    start, length, whence, _ = call.write_span(status.st_size)
    if whence == "unknown":
        # The data come from another file, as in ``sendfile``, so we cannot write a part of them.
        return _TearOffsets(start, ends=range(0))
    unit = 1 if start >= status.st_size else SECTOR_BYTES
    return _TearOffsets(start, ends=range(start - start % unit + unit, start + length, unit))


def _write_prefix(call: SystemCall, rng: random.Random) -> int:
    """Do the beginning of a write that is being held; return the number of bytes written."""
    start, offsets = _tear_offsets(call)  # Only now: writes that were under way may have moved it.
    if not offsets:
        return 0
    with open(call.open(os.O_WRONLY), "wb") as file:  # noqa: PTH123  It is a descriptor.
        return os.pwrite(file.fileno(), call.data()[: rng.choice(offsets) - start], start)
