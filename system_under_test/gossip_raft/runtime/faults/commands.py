"""Commands that inject faults into a running node; only its parent process can send them.

A node started with ``--faults`` reads the commands from its standard input, so there is no port or
file that anybody else could use. Without ``--faults`` it reads nothing. Each line is a
``NumberedCommand``; once the command has taken effect, the node prints a ``Done`` on standard
output.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from collections.abc import Iterable
from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec import Struct

from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.gossip_raft.runtime.clock import FaultyClock
from hearsay.system_under_test.gossip_raft.runtime.faults.failpoints import Failpoints
from hearsay.system_under_test.gossip_raft.runtime.faults.faulty_files import FaultyFiles
from hearsay.system_under_test.machine import (
    CLOCK_CONDITIONS,
    MachineCondition,
)

log = logging.getLogger(__name__)


class Impose(Struct, frozen=True, tag_field="do", tag="impose"):
    condition: MachineCondition


class Lift(Struct, frozen=True, tag_field="do", tag="lift"):
    condition: MachineCondition


class HealClock(Struct, frozen=True, tag_field="do", tag="heal-clock"):
    """Lift all conditions of the clock: it continues from the time it shows, at the right rate."""


class LosePower(Struct, frozen=True, tag_field="do", tag="lose-power"):
    torn: bool


class CrashAt(Struct, frozen=True, tag_field="do", tag="crash-at"):
    moment: Moment
    count: int


class LetLive(Struct, frozen=True, tag_field="do", tag="let-live"):
    """A command that cancels ``CrashAt``."""


class Look(Struct, frozen=True, tag_field="do", tag="look"):
    """A command that changes nothing: it only makes the node send its usual answer, ``Done``."""


Command: TypeAlias = Impose | Lift | HealClock | LosePower | CrashAt | LetLive | Look


class NumberedCommand(Struct, frozen=True):
    number: int
    command: Command


class Done(Struct, frozen=True):
    """A node's answer to a command; ``done`` is that command's sequence number.

    Attributes:
        clock_off_ns: The offset of the node's clock from the true time; positive means ahead.
        hindered: The number of file operations slowed or failed by our faults since the start.
    """

    done: int
    clock_off_ns: int
    hindered: int


class NodeSideFaults:
    """A node's faulty clock, files and crash points, controlled by commands on standard input."""

    def __init__(self, conditions: Iterable[MachineCondition]) -> None:
        """Create the clock, files and failpoints; ``conditions`` are active from the start."""
        self.clock: Final = FaultyClock()
        self.files: Final = FaultyFiles()
        self.failpoints: Final = Failpoints()
        for condition in conditions:
            self._obey(Impose(condition))

    async def listen(self) -> None:
        """Obey commands until standard input ends."""
        lines = asyncio.StreamReader()
        loop = asyncio.get_running_loop()
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
        decoder = msgspec.json.Decoder(NumberedCommand)
        while line := await lines.readline():
            order = decoder.decode(line)
            log.warning(
                "received a fault command", extra={"fields": msgspec.to_builtins(order.command)}
            )
            self._obey(order.command)
            done = Done(order.number, self.clock.off_ns, self.files.hindered)
            sys.stdout.write(msgspec.json.encode(done).decode() + "\n")
            sys.stdout.flush()

    def _obey(self, command: Command) -> None:
        match command:
            case Impose(condition=condition):
                if isinstance(condition, CLOCK_CONDITIONS):
                    self.clock.impose(condition)
                else:
                    self.files.impose(condition)
            case Lift(condition=condition):
                if isinstance(condition, CLOCK_CONDITIONS):
                    self.clock.lift(condition)
                else:
                    self.files.lift(condition)
            case HealClock():
                self.clock.heal()
            case LosePower(torn=torn):
                self.files.lose_power(torn=torn)
            case CrashAt(moment=moment, count=count):
                self.failpoints.arm(moment, count)
            case LetLive():
                self.failpoints.disarm()
            case Look():
                pass
            case _:
                assert_never(command)


def conditions_of(text: str) -> tuple[MachineCondition, ...]:
    """Parse the argument of ``--faults``.

    Raises:
        ValueError: It is not a list of conditions.
    """
    return msgspec.json.decode(text, type=tuple[MachineCondition, ...])


def text_of(conditions: Iterable[MachineCondition]) -> str:
    """Return the argument of ``--faults`` for these conditions."""
    return msgspec.json.encode(tuple(conditions)).decode()
