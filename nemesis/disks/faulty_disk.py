"""Make the disk of any program full, slow, read-only or broken, by answering its system calls."""

from __future__ import annotations

import ctypes
import errno
import os
import re
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, assert_never

from hearsay.base.wall_clock import monotonic_ns
from hearsay.nemesis.conditions import DiskCondition, FailingSync, Full, ReadOnly, SlowToSync
from hearsay.nemesis.disks.damage import reachable_name
from hearsay.nemesis.disks.short_write import write_half
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.bpf import Trap, traps_of
from hearsay.nemesis.supervisor.handler import Decision, Hold, SyscallResult
from hearsay.nemesis.supervisor.system_call import RENAMES, SYNCS, WRITES, SystemCall
from hearsay.system_under_test.nodes.logs import LoggedLine

_GROWING_SYSCALLS: Final = (*WRITES, "fallocate", "ftruncate", "truncate")
_DELETIONS: Final = ("unlink", "unlinkat")
_DIRECTORY_SYSCALLS: Final = ("creat", "mkdir", "mkdirat", "rmdir", "link", "linkat", *_DELETIONS)
_WRITE_FLAGS: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_TRAPS: Final[Mapping[type, Collection[Trap]]] = {
    Full: traps_of((*_GROWING_SYSCALLS, *_DELETIONS)),
    SlowToSync: traps_of(SYNCS),
    FailingSync: traps_of(name for name in SYNCS if name != "sync"),  # That one cannot fail.
    ReadOnly: (
        *traps_of((*_GROWING_SYSCALLS, *RENAMES, *_DIRECTORY_SYSCALLS)),
        Trap("open").if_argument_has(1, _WRITE_FLAGS),
        Trap("openat").if_argument_has(2, _WRITE_FLAGS),
        Trap("openat2"),  # Its flags are in memory, which a filter cannot read.
    ),
}
"""The calls that each condition disturbs."""
_TRAPPED_NAMES: Final = {kind: {trap.name for trap in traps} for kind, traps in _TRAPS.items()}

_FALLOC_FREE_MODES: Final = 0x02 | 0x08
"""The modes of fallocate that give room back: FALLOC_FL_PUNCH_HOLE and FALLOC_FL_COLLAPSE_RANGE."""
_SAMPLE_BYTES: Final = 1 << 16
"""This much of what a write replaces is read, to tell data from zeros; a guess."""


@dataclass(slots=True)
class _ActiveCondition:
    """A condition that holds, the number of calls that it has disturbed, and the first of them."""

    condition: DiskCondition
    calls: int = 0
    first_call: str = ""
    free_bytes: int = 0
    """The room that the node has made on a full disk, and has not used yet."""
    had_short_write: set[str] = field(default_factory=set)
    """The files that have had their one short write; later writes to them fail whole."""


class FaultyDisk:
    """The disk as one node sees it, with the shared directory: a ``Handler``.

    Its conditions outlast restarts.

    Attributes:
        last_error_ns: When the node last got an error or logged one, by ``monotonic_ns``, or
            when its disk was repaired after that.  It may rightly die of the error until it has
            recovered; then this is ``None``.
    """

    def __init__(
        self,
        directory: Path,
        planned: Collection[DiskCondition],
        on_failed_sync: Callable[[SystemCall], None] | None = None,
    ) -> None:
        """Trap the calls that conditions of the same kinds as the ``planned`` ones need."""
        self.traps: Final = [trap for condition in planned for trap in _TRAPS[type(condition)]]
        self.last_error_ns: int | None = None
        self._injected_errnos: set[int] = set()
        self._on_failed_sync = on_failed_sync
        self._directory = directory
        self._active: list[_ActiveCondition] = []
        self._lock = threading.Lock()

    @property
    def conditions(self) -> list[DiskCondition]:
        return [active.condition for active in self._active]

    def impose(self, condition: DiskCondition) -> None:
        with self._lock:
            self._active.append(_ActiveCondition(condition))

    def lift(self, condition: DiskCondition) -> Evidence:
        """Undo one ``impose``, if there was one; say which calls the condition disturbed."""
        if condition not in self.conditions:
            return Evidence()
        with self._lock:
            lifted = self._active.pop(self.conditions.index(condition))
            # Only a write that is sent after this repair can show that the node has recovered.
            if self.last_error_ns is not None:
                self.last_error_ns = monotonic_ns()
        what = "syncs that were held" if isinstance(condition, SlowToSync) else "calls that failed"
        first = f", first {lifted.first_call}" if lifted.calls else ""
        return Evidence(f"{what}: {lifted.calls:,}{first}", effect=lifted.calls > 0)

    def on_log_line(self, line: LoggedLine) -> None:
        """Note a line of a log: the node may log an error long after it has happened."""
        if line.node == self._directory.name:
            for error in tuple(self._injected_errnos):
                if re.search(
                    rf"(?i)\b({errno.errorcode[error]}|{os.strerror(error)})\b", line.text
                ):
                    self.last_error_ns = monotonic_ns()

    def on_process_end(self) -> None:
        """Note that the process that got the errors so far has ended."""
        self.last_error_ns = None
        self._injected_errnos.clear()

    def has_recovered_by(self, time_ns: int) -> bool:
        """Return whether accepting a write that began at ``time_ns`` shows a recovery."""
        return self.last_error_ns is not None and self.last_error_ns < time_ns and not self._active

    def handle(self, call: SystemCall) -> Decision:
        if not self._active:
            return None
        with self._lock:
            matching = [
                active
                for active in self._active
                if call.name in _TRAPPED_NAMES[type(active.condition)]
            ]
            if not matching or (name := self._file_name(call)) is None:
                return None

            # The first condition that fails the call decides. Otherwise, all delays add up.
            for active in matching:
                if error := _apply_condition(active, call):
                    return self._fail(active, call, name, error)
            latency_ns = 0
            for active in matching:
                if isinstance(active.condition, SlowToSync):
                    latency_ns += active.condition.latency_ns
                    _record_hit(active, f"{call.name} of {name}")
            return Hold(latency_ns / 1e9) if latency_ns else None

    def _fail(
        self, active: _ActiveCondition, call: SystemCall, name: str, error: int
    ) -> SyscallResult:
        """Let ``call`` on the file ``name`` fail with ``error``, or write only part of its data."""
        self.last_error_ns = monotonic_ns()
        self._injected_errnos.add(error)
        if isinstance(active.condition, FailingSync) and self._on_failed_sync:
            self._on_failed_sync(call)
        _record_hit(active, f"{call.name} of {name} ({errno.errorcode[error]})")

        written = self._write_part(active, call, name) if error == errno.ENOSPC else 0
        return SyscallResult(value=written) if written else SyscallResult(error)

    def _file_name(self, call: SystemCall) -> str | None:
        """Return the name of the file or directory on this disk that ``call`` is about, if any."""
        if call.name == "sync":
            return "all files"
        name = next(
            filter(None, (reachable_name(self._directory, path) for path in call.paths)), None
        )
        return None if name is None or call.is_on_special_file else name

    def _write_part(self, active: _ActiveCondition, call: SystemCall, name: str) -> int:
        """Write half of the first write to a file that does not fit; return the number of bytes."""
        if call.name not in WRITES or call.is_aio or name in active.had_short_write:
            return 0
        active.had_short_write.add(name)
        # ``Disks`` passes ``on_failed_sync`` only if the run also plans a power loss.
        return write_half(call, may_lose_power=self._on_failed_sync is not None)


def _record_hit(active: _ActiveCondition, call: str) -> None:
    active.calls += 1
    active.first_call = active.first_call or call


def _apply_condition(active: _ActiveCondition, call: SystemCall) -> int:
    """Charge ``call`` to the free space; return the errno with which it fails, or 0 for none."""
    match active.condition:
        case Full(reclaims=reclaims) if call.name in _DELETIONS:
            if reclaims:
                active.free_bytes += _freed_bytes(call)
            return 0
        case Full():
            if (needed := _needed_bytes(call)) > active.free_bytes:
                return errno.ENOSPC
            active.free_bytes -= needed
            return 0
        case ReadOnly() if call.name == "openat2" and not call.open_flags() & _WRITE_FLAGS:
            return 0
        case ReadOnly():
            return errno.EROFS
        case FailingSync():
            return 0 if active.calls else errno.EIO  # Only the first sync fails.
        case SlowToSync():
            return 0
        case _:
            assert_never(active.condition)


def _freed_bytes(call: SystemCall) -> int:
    """Return the size of the file that ``call`` deletes; 0 if another name keeps it."""
    try:
        status = Path(call.paths[0]).lstat()
    except OSError:
        return 0
    return status.st_size if status.st_nlink == 1 else 0


def _needed_bytes(call: SystemCall) -> int:
    """Return how much free space ``call`` needs.

    Overwriting data needs none, but writing over zeros does, as on Btrfs and ZFS.  Otherwise a node
    with a preallocated log would hardly ever notice a full disk.
    """
    try:
        file = call.open()
    except FileNotFoundError:
        return 0
    try:
        size = os.fstat(file).st_size
        if call.name in ("truncate", "ftruncate"):
            return max(0, ctypes.c_long(call.arguments[1]).value - size)
        if call.name == "fallocate":
            _, mode, start, length, *_ = (
                ctypes.c_long(argument).value for argument in call.arguments
            )
            if mode & _FALLOC_FREE_MODES:
                return 0
        else:
            start, length, *_ = call.write_span(size)
        if start < 0 or length <= 0:
            return 0
        old_bytes = os.pread(file, min(length, _SAMPLE_BYTES), start)
        overwrites_data = any(old_bytes)  # Some byte is not zero.
        return max(0, start + length - size) if overwrites_data else length
    finally:
        os.close(file)
