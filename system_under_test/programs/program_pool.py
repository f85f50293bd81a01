"""Keep the client programs of a run, so that each serves one client after the other, or many."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.base.wall_clock import monotonic_ns
from hearsay.histories.calls.call import Call, Outcome
from hearsay.histories.cluster.assertions import is_sdk_banner
from hearsay.histories.journal.lines import LINE_BYTES_MAX
from hearsay.system_under_test.programs.client_lines import (
    READY_LINE,
    decode_answer,
    encode_call,
    is_ready,
)
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.processes.child import describe_exit
from hearsay.system_under_test.programs.processes.piped import PipedProcess
from hearsay.system_under_test.programs.program_health import ProgramHealth, ProgramTimeouts

ANSWER_BYTES_MAX: Final = LINE_BYTES_MAX // 2
"""The journal must be able to hold the outcome, with more fields."""
_QUOTED_CHARS_MAX: Final = 200


class ProgramError(ConnectionError):
    """A client program cannot be started, or breaks the protocol; the run gets no verdict."""


def wrong_line(line: bytes, problem: str) -> ProgramError:
    """Return the error for a ``problem`` with a line that a program has printed."""
    text = line.decode(errors="replace").rstrip()[:_QUOTED_CHARS_MAX]
    return ProgramError(
        f"the client program printed {text!r}: {problem}; see 'hearsay docs clients'"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgramSpec:
    """What a client needs of a program.  It can take over any program with an equal spec."""

    node: str
    command: Command
    is_shared: bool
    log: Path


@dataclass(frozen=True, slots=True)
class Answer:
    """The outcome of a call, and the line in which the program printed it."""

    outcome: Outcome
    line: bytes


class RunningProgram:
    """One client program.  A task reads all its lines, and hands each to the call with that ID.

    Attributes:
        clients: The number of clients that use it now.
        has_ended: True once it takes no more calls.
        was_stopped: True if Hearsay has ended it.
        error: How it broke the protocol, if it did.  It has then ended.
        silence: What it has done so far instead of answering, for an error message.
        has_answered: True once it has answered a call, in whatever way.
    """

    def __init__(self, spec: ProgramSpec, process: PipedProcess, timeouts: ProgramTimeouts) -> None:
        self.spec: Final = spec
        self.clients = 0
        self.is_ready = self.has_ended = self.was_stopped = self.has_answered = False
        self.error: ProgramError | None = None
        self.silence = f"did not print and flush {READY_LINE} in time"
        self._process = process
        self._health = ProgramHealth(monotonic_ns(), timeouts, is_shared=spec.is_shared)
        self._last_id = 0
        self._unanswered: dict[int, asyncio.Future[Answer | None]] = {}
        """A call that has timed out stays here, cancelled, so that its late answer is no error."""
        self._is_available_or_ended = asyncio.Event()
        """Set while the program can take a call, and once it has ended."""
        self.reader: Final = asyncio.create_task(self._read_until_end())

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_available(self) -> bool:
        """Return whether the program would read a call now."""
        return self.is_ready and (self.spec.is_shared or not self._unanswered)

    async def wait_until_available(self) -> None:
        """Wait until the program can take a call or has ended; stop it if that takes too long."""
        try:
            async with asyncio.timeout((self._health.replace_at_ns() - monotonic_ns()) / 1e9):
                await self._is_available_or_ended.wait()
        except TimeoutError:
            self.stop()

    async def call(self, call: Call, client: int | None) -> Answer | None:
        """Send ``call``, and return its answer; ``None`` if the program ends instead."""
        self._last_id += 1
        self._unanswered[self._last_id] = answer = asyncio.Future[Answer | None]()
        if not self.spec.is_shared:
            self._is_available_or_ended.clear()
        self._process.write(encode_call(self._last_id, call, client))
        try:
            return await answer
        finally:
            if answer.cancelled():
                self._health.record_timeout(monotonic_ns())

    def stop_if_hopeless(self) -> None:
        if monotonic_ns() >= self._health.replace_at_ns():
            self.stop()

    def stop(self) -> None:
        """Begin to kill the program, unless it has ended by itself."""
        if not self.has_ended:
            self.has_ended = self.was_stopped = True
            self._process.begin_kill()

    async def describe_end(self) -> str:
        """Wait until the ended program is gone, and say how it ended.

        Raises:
            ProgramError: It was ended because it broke the protocol.
        """
        end = await asyncio.shield(self.reader)
        if self.error is not None:
            raise self.error
        return f"the client program {end} (see nodes/{self.spec.log.name} in the run's directory)"

    async def _read_until_end(self) -> str:
        try:
            while line := await self._read_line():
                self._accept(line)
        except ProgramError as error:
            self.error = error
        self.has_ended = True
        end = describe_exit(await self._process.kill())
        if self.was_stopped:
            end = "was replaced, because its calls had stopped succeeding"
        else:
            self.silence = end
        self._is_available_or_ended.set()
        for answer in self._unanswered.values():
            if not answer.cancelled():
                answer.set_result(None)
        return end

    async def _read_line(self) -> bytes:
        """Return the next whole line; b"" if the program has ended."""
        stdout = self._process.stdout
        try:
            line = await stdout.readline()
            # The Antithesis SDK for Python prints its banner on stdout, and then an empty line.
            if is_sdk_banner(line.decode(errors="replace").rstrip()):
                line = await stdout.readline()
                if line == b"\n":
                    line = await stdout.readline()
        except ValueError as error:
            problem = f"the client program printed a line of over {ANSWER_BYTES_MAX:,} bytes"
            raise ProgramError(problem) from error
        return line if line.endswith(b"\n") else b""

    def _accept(self, line: bytes) -> None:
        if self.is_ready:
            self._accept_answer(line)
        elif is_ready(line):
            self.is_ready = True
            self.silence = "did not print and flush an outcome within --timeout"
            self._health.record_ready()
        else:
            raise wrong_line(line, f"its first line must be {READY_LINE}")
        self._is_available_or_ended.set()

    def _accept_answer(self, line: bytes) -> None:
        try:
            call_id, outcome = decode_answer(line)
        except ValueError as error:
            raise wrong_line(line, str(error)) from error
        if (answer := self._unanswered.pop(call_id, None)) is None:
            raise wrong_line(line, f"no call with the id {call_id} is waiting for an answer")
        self.has_answered = True
        self._health.record_answer(outcome, monotonic_ns())
        if not answer.cancelled():
            answer.set_result(Answer(outcome, line))


class ProgramPool:
    """The client programs of one run, which all live in one event loop.

    Guarantees:

    1.  A program that is not shared has one client at a time, and gets no call while it owes an
        answer.  So clients never queue behind each other.
    2.  A node never has more programs than it has had clients at one time.
    3.  A program is replaced only when a new client asks for one.

    Attributes:
        first: The first program of the run; ``None`` if there has been none.
    """

    def __init__(self, timeouts: ProgramTimeouts) -> None:
        self.first: RunningProgram | None = None
        self._timeouts = timeouts
        self._programs: list[RunningProgram] = []
        self._had_answer = False

    @property
    def has_answer(self) -> bool:
        """Return whether any program has answered a call, in whatever way."""
        return self._had_answer or any(program.has_answered for program in self._programs)

    def root_pids(self) -> dict[str, int]:
        """Return the top process of each running program, by a name for messages."""
        pids = (program.pid for program in tuple(self._programs) if not program.has_ended)
        return {f"the client program {pid}": pid for pid in pids}

    def take(
        self, spec: ProgramSpec, spawn: Callable[[], PipedProcess]
    ) -> tuple[RunningProgram, bool]:
        """Return a program for one more client, and whether it had to be started with ``spawn``.

        The program may not be available yet.  The client must ``release`` it.

        Raises:
            ProgramError: A program has broken the protocol, perhaps while no client was using it.
        """
        self._raise_protocol_error()
        self._forget_ended()
        usable = [
            program
            for program in self._programs
            if program.spec == spec and (spec.is_shared or not program.clients)
        ]
        for program in usable:
            program.stop_if_hopeless()

        # Prefer a program that can take calls now, then any that still runs; else start one.
        alive = [program for program in usable if not program.has_ended]
        available = [program for program in alive if program.is_available]
        is_new = not alive
        program = self._start(spec, spawn) if is_new else (available or alive)[0]
        program.clients += 1
        return program, is_new

    def release(self, program: RunningProgram) -> None:
        """Keep ``program`` for the next client."""
        program.clients -= 1

    async def close(self) -> None:
        """Kill all programs, and wait until they are gone."""
        for program in self._programs:
            program.stop()
        if self._programs:
            await asyncio.wait([program.reader for program in self._programs])

    def _raise_protocol_error(self) -> None:
        for program in self._programs:
            if program.error is not None:
                raise program.error

    def _forget_ended(self) -> None:
        # Remember the answers of the programs that are dropped below.
        self._had_answer = self.has_answer
        self._programs = [program for program in self._programs if not program.reader.done()]

    def _start(self, spec: ProgramSpec, spawn: Callable[[], PipedProcess]) -> RunningProgram:
        # Commands may differ from client to client, and programs that none can use would pile up.
        for unused in self._programs:
            if unused.spec.node == spec.node and not (unused.clients or unused.has_ended):
                unused.stop()
                break
        program = RunningProgram(spec, spawn(), self._timeouts)
        self._programs.append(program)
        self.first = self.first or program
        return program
