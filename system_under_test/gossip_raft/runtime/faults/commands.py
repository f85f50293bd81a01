"""Commands that inject faults into a running node; only its ancestors can send them.

A node started with ``--faults`` listens on an abstract Unix socket, and hangs up on every process
but its ancestors.  Without ``--faults`` there is no socket.  A connection carries one ``Command``
and, once that has taken effect, one ``Done``.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, TypeAlias

import msgspec
from msgspec import Struct

from hearsay.system_under_test.failpoints import CrashPoint, Failpoint, PowerLoss, SteadyClock
from hearsay.system_under_test.gossip_raft.runtime.clock import FaultyClock
from hearsay.system_under_test.gossip_raft.runtime.faults.failpoints import Failpoints
from hearsay.system_under_test.gossip_raft.runtime.faults.faulty_files import FaultyFiles
from hearsay.system_under_test.machine import DiskCondition, Drifting, MachineCondition
from hearsay.system_under_test.processes.tree import descends_from

log = logging.getLogger(__name__)

_BYTES_MAX: Final = 4096
_CREDENTIALS: Final = struct.Struct("3i")


class Impose(Struct, frozen=True, tag_field="do", tag="impose"):
    failpoint: Failpoint


class Lift(Struct, frozen=True, tag_field="do", tag="lift"):
    """Undo one ``Impose``; nothing happens if ``failpoint`` does not hold."""

    failpoint: Failpoint


Command: TypeAlias = Impose | Lift


class Done(Struct, frozen=True):
    """A node's answer to a command.

    Attributes:
        clock_off_ns: The offset of the node's clock from the true time; positive means ahead.
        hindered: If a condition of the disk was lifted, the number of file operations that were
            slowed or failed while it held; otherwise 0.
    """

    clock_off_ns: int
    hindered: int


async def tell(directory: Path, command: Command) -> Done:
    """Send ``command`` to the node whose data are in ``directory``, and wait for its answer.

    Nothing is awaited before it is sent, so a paused node finds commands in the order of the calls.

    Raises:
        ConnectionError: The node is not running, or ended before it answered.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection:
        connection.setblocking(False)
        connection.connect(_address(directory))
        connection.send(msgspec.json.encode(command))
        answer = await asyncio.get_running_loop().sock_recv(connection, _BYTES_MAX)
    if not answer:
        raise ConnectionError("the node ended before it answered")
    return msgspec.json.decode(answer, type=Done)


class NodeSideFaults:
    """A node's faulty clock, files and crash points, which obey the commands of ``tell``."""

    def __init__(self, directory: Path, conditions: Iterable[MachineCondition]) -> None:
        """Listen for commands in the running event loop; ``conditions`` hold from the start."""
        self.clock: Final = FaultyClock()
        self.files: Final = FaultyFiles()
        self.failpoints: Final = Failpoints()
        self._hindered_before: dict[DiskCondition, int] = {}
        for condition in conditions:
            self._impose(condition)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._listener.bind(_address(directory))
        self._listener.listen()
        asyncio.get_running_loop().add_reader(self._listener, self._obey)

    def _obey(self) -> None:
        # This blocks on purpose: a command that was sent during a pause then takes effect in the
        # first turn of the event loop, and the parent sends it as soon as it has connected.
        connection, _ = self._listener.accept()
        with connection, suppress(ConnectionError):
            peer = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
            if not descends_from(_CREDENTIALS.unpack(peer)[0]):
                return
            command: Command = msgspec.json.Decoder(Command).decode(connection.recv(_BYTES_MAX))
            log.warning("received a fault command", extra={"fields": msgspec.to_builtins(command)})
            hindered = 0
            if isinstance(command, Impose):
                self._impose(command.failpoint)
            else:
                hindered = self._lift(command.failpoint)
            connection.send(msgspec.json.encode(Done(self.clock.off_ns, hindered)))

    def _impose(self, failpoint: Failpoint) -> None:
        match failpoint:
            case SteadyClock():
                self.clock.heal()
            case PowerLoss(torn=torn):
                self.files.lose_power(torn=torn)
            case CrashPoint(moment=moment, count=count):
                self.failpoints.arm(moment, count)
            case Drifting():
                self.clock.impose(failpoint)
            case _:
                self._hindered_before[failpoint] = self.files.hindered
                self.files.impose(failpoint)

    def _lift(self, failpoint: Failpoint) -> int:
        """Undo ``failpoint``; return how many file operations were hindered while it held."""
        match failpoint:
            case SteadyClock() | PowerLoss():
                pass
            case CrashPoint():
                self.failpoints.disarm()
            case Drifting():
                self.clock.lift(failpoint)
            case _:
                self.files.lift(failpoint)
                now = self.files.hindered
                return now - self._hindered_before.get(failpoint, now)
        return 0


def _address(directory: Path) -> str:
    # Not a file in the directory: the path of a socket can have only 107 bytes.
    return f"\0hearsay-{hashlib.sha256(bytes(directory.resolve())).hexdigest()}"


def conditions_of(text: str) -> tuple[MachineCondition, ...]:
    """Parse the argument of ``--faults``.

    Raises:
        ValueError: It is not a list of conditions.
    """
    return msgspec.json.decode(text, type=tuple[MachineCondition, ...])


def text_of(conditions: Iterable[MachineCondition]) -> str:
    """Return the argument of ``--faults`` for these conditions."""
    return msgspec.json.encode(tuple(conditions)).decode()
