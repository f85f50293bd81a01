"""Run the clients of a run in several processes, so that more than one core can make calls.

The processes are forked before the system starts: threads, and libraries such as gRPC once they are
in use, do not survive a fork.  Each guards the user's code as the run's own process would, and
reports outcomes and mistakes to it.  That process alone journals calls and chooses their nodes.
"""

from __future__ import annotations

import asyncio
import io
import os
import pickle
import signal
import socket
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final, NoReturn, cast

from msgspec import Struct

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.mistakes import UserCodeFailed
from hearsay.base.tasks import all_of, in_background, trouble_in
from hearsay.base.wall_clock import pause
from hearsay.histories.call import Call, Ok, Outcome
from hearsay.system_under_test.hosts.host import run_in_host_loop
from hearsay.system_under_test.hosts.isolation import drop_connections, flush_output, portable
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.processes.child import describe
from hearsay.system_under_test.processes.own import die_with_parent
from hearsay.system_under_test.user_code.client import (
    Connections,
    Done,
    OperationClient,
    RoutedClient,
)
from hearsay.system_under_test.user_code.guarded import GuardedSystem

BEAT_INTERVAL_S: Final = 0.25
SILENCE_MAX_S: Final = 10.0
"""A process that is silent for so long hangs; one whose user's loop is blocked says so earlier."""


class ClientProcesses:
    """The processes in which the clients of ``system`` run; ``concurrency`` workers share them."""

    def __init__(self, system: GuardedSystem, count: int, concurrency: int) -> None:
        self._system = system
        self._count = min(count, concurrency)
        self._concurrency = concurrency
        self._children: list[_Child] = []

    async def start(self) -> None:
        """Fork the processes.  Call this before the user's code starts any thread."""
        for _ in range(self._count):
            self._children.append(_Child(self._system))
        await all_of(child.connect() for child in self._children)

    def share_setup(self) -> None:
        """Give the processes copies of the system's attributes, as far as they can be pickled."""
        for name, value in list(vars(self._system.system).items()):
            with suppress(Exception):  # Anything can go wrong in an unknown class.
                pickled = pickle.dumps(value)
                for child in self._children:
                    child.channel.tell(_Server.learn, name, pickled)

    def client(
        self,
        process: int,
        contact: int,
        nodes: Mapping[str, Node],
        serves: Callable[[str], bool],
        choose: Callable[[], str],
    ) -> OperationClient:
        """Return the client of ``process``; the arguments are as for ``RoutedClient``."""
        # The successor of a process must find the connections that it leaves unfinished.
        child = self._children[process % self._concurrency % self._count]
        child.channel.tell(_Server.open, process, contact, nodes)
        child.clients[process] = client = _RemoteClient(child, process, serves, choose)
        return client

    async def close(self) -> None:
        """Let the processes close their clients, and then end them."""
        await all_of(child.close() for child in self._children)


class _RemoteClient(OperationClient):
    """Stands for a ``RoutedClient`` in another process."""

    def __init__(
        self, child: _Child, process: int, serves: Callable[[str], bool], choose: Callable[[], str]
    ) -> None:
        self._child = child
        self._process = process
        self._serves = serves
        self._choose = choose
        self._asked = ""
        self._sent = 0
        self._done: Done | None = None

    @property
    def asked(self) -> str:
        return self._asked

    def send(self, call: Call, done: Done) -> None:
        self._asked = node = self._choose()
        self._sent += 1
        self._done = done
        self._child.channel.tell(
            _Server.send, self._process, self._sent, call, node, self._serves(node)
        )

    def end(self, number: int, asked: str, outcome: Outcome, at_ns: int) -> None:
        if number == self._sent and (done := self._done) is not None:
            self._asked, self._done = asked, None
            done(outcome, at_ns)

    def abandon(self) -> None:
        if self._done is not None:
            self._done = None
            self._child.channel.tell(_Server.abandon, self._process)

    async def close(self) -> None:
        self._child.clients.pop(self._process, None)
        self._child.channel.tell(_Server.close, self._process)


class _Child:
    """One of the processes, as the run's own process sees it."""

    def __init__(self, system: GuardedSystem) -> None:
        self.channel: Final = Channel(self)
        self.clients: Final[dict[int, _RemoteClient]] = {}
        self._system = system
        self._watching: asyncio.Task[None] | None = None
        self._socket, theirs = socket.socketpair()
        parent = os.getpid()
        flush_output()
        with theirs, warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            self._pid = os.fork()
            if not self._pid:
                _be_child(system, theirs, parent)

    async def connect(self) -> None:
        loop = asyncio.get_running_loop()
        await loop.connect_accepted_socket(lambda: self.channel, self._socket)
        self._watching = in_background(self._watch())

    async def close(self) -> None:
        try:
            if self._watching is not None:
                self.channel.tell(_Server.finish)
                await asyncio.wait([self._watching])
        finally:
            self._kill()
            self.channel.close()
            if self._watching is None:
                self._socket.close()
            else:
                self._watching.cancel()

    async def _watch(self) -> None:
        silent_s = 0.0
        while silent_s < SILENCE_MAX_S:
            await pause(BEAT_INTERVAL_S)
            # Counting beats, and not reading a clock, excuses a stall of the whole machine.
            silent_s = 0 if self.channel.has_heard else silent_s + BEAT_INTERVAL_S
            self.channel.has_heard = False
            if self._has_ended():
                if (status := self._kill()) in (-signal.SIGKILL, -signal.SIGTERM):
                    raise EnvironmentFailure(
                        f"a process of the clients {describe(status)}, so there is no verdict;"
                        " perhaps the memory ran out"
                    )
                self._system.blame(f"a process of your clients {describe(status)} during the run")
                return
        self._kill()
        self._system.blame(
            f"a process of your clients stood still for {SILENCE_MAX_S:g} s; perhaps a C extension"
            " keeps the GIL, or a method blocks in spite of Clients.never_blocks"
        )

    def _has_ended(self) -> bool:
        """Look without collecting the process, so that ``_kill`` can still name its group."""
        return os.waitid(os.P_PID, self._pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def _kill(self) -> int:
        """End the process, and the programs that its clients have started; return its status."""
        if not (pid := self._pid):
            return 0
        self._pid = 0
        for kill in (os.killpg, os.kill):  # At first, it has no group of its own.
            with suppress(ProcessLookupError, PermissionError):
                kill(pid, signal.SIGKILL)
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

    # --- messages from the process ---------------------------------------------

    def beat(self) -> None: ...

    def end(self, process: int, number: int, asked: str, outcome: Outcome, at_ns: int) -> None:
        if (client := self.clients.get(process)) is not None:
            client.end(number, asked, outcome, at_ns)

    def record_end(self, outcome: Outcome, mistake: str | None) -> None:
        self._system.record_end(outcome, mistake)

    def blame(self, problem: str) -> None:
        self._system.blame(problem)

    def fail(self, error: BaseException) -> None:
        self.finished()
        raise error

    def finished(self) -> None:
        assert self._watching is not None
        self._watching.cancel()


def _be_child(system: GuardedSystem, connection: socket.socket, parent: int) -> NoReturn:
    try:
        os.setsid()  # Ctrl-C is for the parent, which then closes the clients.
        die_with_parent(parent)
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        drop_connections(but=connection.fileno())
        run_in_host_loop(_serve(system, connection))
    finally:
        os._exit(1)


async def _serve(system: GuardedSystem, connection: socket.socket) -> NoReturn:
    loop, server = asyncio.get_running_loop(), _Server(system)
    await loop.connect_accepted_socket(lambda: server.channel, connection)
    while True:
        server.channel.tell(_Child.beat)
        await pause(BEAT_INTERVAL_S)


class _Reporter(GuardedSystem):
    """A copy of ``original`` that leaves it to that to judge the user's code."""

    def __init__(self, original: GuardedSystem, channel: Channel) -> None:
        super().__init__(original.system, clients_host=original.clients_host)
        self.shapes, self.oddities_sent = original.shapes, original.oddities_sent
        self._channel = channel

    def record_end(self, outcome: Outcome, mistake: str | None = None) -> None:
        if not self.has_answered:  # After the first answer, the original has no more doubts.
            self.has_answered = isinstance(outcome, Ok)
            self._channel.tell(_Child.record_end, outcome, mistake)

    def blame(self, problem: str) -> None:
        self._channel.tell(_Child.blame, problem)


class _Server:
    """The clients of one process; its public methods are the messages from the run's process."""

    def __init__(self, original: GuardedSystem) -> None:
        self.channel: Final = Channel(self)
        self._system = _Reporter(original, self.channel)
        self._clients: dict[int, RoutedClient] = {}
        self._unfinished: dict[int, list[Connections]] = {}
        self._closing: set[asyncio.Task[None]] = set()
        self._chosen = ""
        self._serving: set[str] = set()
        asyncio.get_running_loop().set_exception_handler(self._handle)
        self._system.open()

    def learn(self, name: str, pickled: bytes) -> None:
        with suppress(Exception):  # As in ``share_setup``.
            vars(self._system.system)[name] = pickle.loads(pickled)  # noqa: S301  It is ours.

    def open(self, process: int, contact: int, nodes: Mapping[str, Node]) -> None:
        unfinished = self._unfinished.setdefault(contact, [])
        self._clients[process] = RoutedClient(
            self._system, nodes, self._serving.__contains__, lambda: self._chosen, unfinished
        )

    def send(self, process: int, number: int, call: Call, node: str, serves: bool) -> None:
        self._chosen = node
        (self._serving.add if serves else self._serving.discard)(node)
        self._clients[process].send(call, partial(self._end, process, number))

    def abandon(self, process: int) -> None:
        self._clients[process].abandon()

    def close(self, process: int) -> None:
        self._closing.add(closing := in_background(self._clients.pop(process).close()))
        closing.add_done_callback(self._closing.discard)

    def finish(self) -> None:
        self._closing.add(in_background(self._finish(tuple(self._closing))))

    async def _finish(self, closing: Iterable[asyncio.Task[None]]) -> None:
        await asyncio.gather(*closing)
        left = (connections for some in self._unfinished.values() for connections in some)
        await all_of(client.close() for connections in left for client in connections.values())
        await self._system.close()
        flush_output()
        self.channel.tell(_Child.finished)

    def _end(self, process: int, number: int, outcome: Outcome, at_ns: int) -> None:
        self.channel.tell(_Child.end, process, number, self._clients[process].asked, outcome, at_ns)

    def _handle(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        if (error := trouble_in(context)) is None:
            loop.default_exception_handler(context)
        else:
            self.channel.tell(_Child.fail, portable(error))


# --------------------------------------------------------------------------------------
# Carry messages in batches between a process and its forked child.

_LENGTH_BYTES: Final = 8


class Channel(asyncio.Protocol):
    """One end of a socket; each message is a call of a method of the other end's ``receiver``.

    Attributes:
        has_heard: Set whenever something arrives.
    """

    def __init__(self, receiver: object) -> None:
        self.has_heard = False
        self._receiver = receiver
        self._transport: asyncio.WriteTransport | None = None
        self._outgoing: list[tuple[str, tuple[object, ...]]] = []
        self._incoming = bytearray()
        self._loop = asyncio.get_running_loop()

    def tell(self, method: Callable[..., None], *arguments: object) -> None:
        """Have the other end call ``method``.  All messages of one round of the loop go at once."""
        if not self._outgoing:
            self._loop.call_soon(self._flush)
        self._outgoing.append((method.__name__, arguments))

    def close(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.WriteTransport", transport)

    def data_received(self, data: bytes) -> None:
        self.has_heard = True
        self._incoming += data
        while len(self._incoming) >= (
            end := _LENGTH_BYTES + int.from_bytes(self._incoming[:_LENGTH_BYTES])
        ):
            # An error in a callback is told to the loop's handler as it is.
            self._loop.call_soon(self._receive, self._incoming[_LENGTH_BYTES:end])
            del self._incoming[:end]

    def _receive(self, batch: bytearray) -> None:
        for name, arguments in pickle.loads(batch):  # noqa: S301  It comes from a copy of us.
            getattr(self._receiver, name)(*arguments)

    def _flush(self) -> None:
        batch, self._outgoing = self._outgoing, []
        if self._transport is not None and not self._transport.is_closing():
            _Pickler(file := io.BytesIO()).dump(batch)
            self._transport.write(file.tell().to_bytes(_LENGTH_BYTES) + file.getvalue())


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        """Name a user's class of calls by its address, for it may be local to a function."""
        if isinstance(value, type) and issubclass(value, Call) and not issubclass(value, Struct):
            return _class_at, (id(value), value.__qualname__)
        return NotImplemented


def _class_at(address: int, name: str) -> type:
    for kind in _subclasses(Call):
        if id(kind) == address and kind.__qualname__ == name:
            return kind
    raise UserCodeFailed(
        f"--client-processes: the class {name} was made after the run began, so the clients'"
        " processes lack it; define it at the top of your file"
    )


def _subclasses(kind: type[Call]) -> Iterator[type[Call]]:
    for child in kind.__subclasses__():
        yield child
        yield from _subclasses(child)
