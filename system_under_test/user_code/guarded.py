"""Guard the harness against the code of a user's ``System``.

Every call into that code has a time limit. A bug in that code, as opposed to one in the system
under test, is described in ``GuardedSystem.wrong`` and ends the live run.
"""

from __future__ import annotations

import asyncio
import inspect
import shlex
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from typing import Any, Final, cast

import msgspec

from hearsay.base.mistakes import Raised, UserCodeFailed, defined_at, mistake_in
from hearsay.base.names import NodeId
from hearsay.base.tasks import in_background
from hearsay.histories.call import Ok, Outcome
from hearsay.system_under_test.hosts.host import Host, on
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.system_under_test.system import Client, Command, Settling, System, overrides
from hearsay.system_under_test.user_code.broken_client import FirstCalls
from hearsay.system_under_test.user_code.oddities import SentOddities
from hearsay.system_under_test.user_code.threads import (
    Job,
    UserLoop,
    UserThread,
    run_here,
    start_here,
)
from hearsay.workloads.shapes import Answers

COMMAND_MAX_S: Final = 60.0
"""The time limit of ``System.command``, which may prepare a node's files."""

SETUP_MAX_S: Final = 60.0
"""The time limit of ``System.setup``, ``teardown`` and ``start``."""

ORDER_MAX_S: Final = 20.0
"""The time limit of ``Controlled.kill``, ``pause`` and ``resume``; less than a nemesis step's."""

QUESTION_MAX_S: Final = 5.0
"""The time limit of ``System.ready``, ``leader`` and ``unsettled``."""


class GuardedSystem:
    """Wraps a user's ``System``: coroutines run in a separate event loop, functions in threads.

    Attributes:
        system: The system itself.
        wrong: A description of the first bug found in the user's code; ``None`` until then.
        on_wrong: A callback that gets this description as soon as the bug is found.
        shapes: The shapes that the workload demands of answers.
        has_answered: True if any call of any client has ended with ``Ok``.
        oddities_sent: The unusual kinds of values in calls so far, which answers may hold too.
    """

    def __init__(
        self, system: System, own_host: Host | None = None, clients_host: Host | None = None
    ) -> None:
        """Guard ``system``; in a network of hosts, its methods and its clients have one each."""
        self.system: Final = system
        self._own_host = own_host
        self.clients_host: Final = clients_host
        self.wrong: str | None = None
        self.on_wrong: Callable[[str], None] | None = None
        self.has_answered = False
        self._is_fault_wrong = False
        self.shapes: Answers = {}
        self.oddities_sent = SentOddities()
        self._first = FirstCalls()
        self._loop: UserLoop | None = None
        self._watch: asyncio.Task[None] | None = None

    def open(self) -> None:
        """Start the event loop of the user's code, and watch for code that blocks it."""
        self._loop = UserLoop()
        self._watch = in_background(self._watch_blocking(self._loop))

    async def close(self) -> None:
        if self._loop is None or self._watch is None:
            return
        self._watch.cancel()
        if (problem := self._first.problem(at_least=1)) is not None:
            self.blame(problem)
        if (where := await self._loop.close()) is not None:
            self.blame(f"your code did not stop when the run ended; it is at {where}")

    def check(self) -> None:
        """Raise ``UserCodeFailed`` if a bug was found in the user's Python code.

        Do not raise once a client call has succeeded. There is then a history worth checking, and
        the bug is reported later.  But a bug in a fault leaves the system in a state for which
        nobody can blame it.
        """
        if self.wrong is not None and (self._is_fault_wrong or not self.has_answered):
            raise UserCodeFailed(self.wrong)

    # --- methods of the system -------------------------------------------------

    def method(self, name: str) -> Callable[..., Any]:
        """Return a method of one of the optional base classes; the system must inherit it."""
        return cast("Callable[..., Any]", getattr(self.system, name))

    async def command(self, node: Node, nodes: Sequence[Node]) -> Command:
        """Return the program that runs ``node``; its words and variables are all strings.

        Raises:
            UserCodeFailed: ``System.command`` raised, took too long, or did not return a list.
        """
        method = self.system.command
        given = await self._must(method, *about(method, node, nodes), seconds=COMMAND_MAX_S)
        words: Any
        env: Any
        words, env = (given.words, given.env) if isinstance(given, Command) else (given, {})
        if isinstance(words, str) or not isinstance(words, Sequence) or not words:
            raise UserCodeFailed(f"--system: command() returned {words!r}, not a list of strings")
        if any(isinstance(word, Command) for word in words):
            raise UserCodeFailed(
                "--system: command() returned several Commands; return one, with a list of programs"
            )
        if not isinstance(env, Mapping):
            raise UserCodeFailed(f"--system: command() returned env={env!r}, not a dict")
        if all(isinstance(word, list | tuple) and word for word in words):
            first, *others = (shlex.join(map(str, program)) for program in words)
            words = ["sh", "-c", " & ".join((*others, f"exec {first}"))]
        return Command([str(word) for word in words], {str(k): str(v) for k, v in env.items()})

    async def address(self, node: Node) -> tuple[str, int]:
        """Return the IPv4 address and port at which ``node`` is already running.

        Raises:
            UserCodeFailed: ``address`` raised, took too long, or gave no valid "host:port".
        """
        address = await self._must(self.method("address"), node, seconds=QUESTION_MAX_S)
        host, colon, port = str(address).rpartition(":")
        if not (colon and host and port.isdecimal()):
            raise UserCodeFailed(f"--system: address() returned {address!r}, not 'host:port'")
        try:
            return await asyncio.to_thread(socket.gethostbyname, host), int(port)
        except OSError as error:
            raise UserCodeFailed(
                f"--system: address(): cannot resolve {host!r}: {error}"
            ) from error

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Prepare the system; raise ``UserCodeFailed`` if ``System.setup`` fails."""
        await self._must(self.system.setup, nodes, seconds=SETUP_MAX_S)

    async def bootstrap(self, nodes: Sequence[Node]) -> None:
        """Prepare a restart of all nodes; raise ``UserCodeFailed`` if ``System.bootstrap`` does."""
        await self._must(self.system.bootstrap, nodes, seconds=SETUP_MAX_S)

    async def teardown(self, nodes: Sequence[Node]) -> None:
        """Call the user's ``System.teardown``; if it fails, record that with ``blame``."""
        try:
            await self._within(SETUP_MAX_S, self.system.teardown, nodes)
        except Raised as error:
            self.blame(f"teardown(): {error}")

    async def order(self, name: str, *nodes: Node) -> None:
        """Call the user's ``kill``, ``pause``, ``resume``, ``cut`` or ``heal``.

        Raises:
            UserCodeFailed: The method raised or took too long, so the node's state is unknown.
        """
        await self._must(self.method(name), *nodes, seconds=ORDER_MAX_S)

    async def start(self, node: Node) -> None:
        """Start ``node`` again with the user's ``Controlled.start``.

        Raises:
            ProcessFailed: The node did not come back.
            UserCodeFailed: The method has a bug.
        """
        try:
            await self._within(SETUP_MAX_S, self.method("start"), node)
        except Raised as error:
            if error.is_mistake:
                raise UserCodeFailed(f"--system: start(): {error}") from error
            raise ProcessFailed(f"{node.name}: start(): {error}") from error

    async def connect(self, node: Node, nodes: Sequence[Node], thread: UserThread) -> Client:
        """Connect a new client with the user's code, in ``thread`` unless that code is async.

        Raises:
            Raised: ``System.connect`` raised, or returned something that is not a client.
        """
        method: Callable[..., Any] = self.system.connect
        client = await self.run_client(method, *about(method, node, nodes), thread=thread)
        if not (
            callable(getattr(client, "call", None)) and callable(getattr(client, "close", None))
        ):
            problem = f"{client!r} is not a client: it needs the methods call() and close()"
            raise Raised(TypeError(problem), defined_at(method))
        return cast("Client", client)

    async def unready(self, node: Node) -> str | None:
        """Return why ``node`` does not serve yet; ``None`` if it does.

        Raises:
            UserCodeFailed: ``System.ready`` timed out or has a bug.
        """
        try:
            answer = await self._answer(self.system.ready, node)
        except _NotReached as error:
            return str(error)
        return None if answer is None or answer else f"ready() returned {answer!r}"

    async def leader(self, nodes: Sequence[Node]) -> str | None:
        """Return the name of the node that leads; ``None`` if there is none or nobody can tell."""
        try:
            answer = await self._answer(self.method("leader"), nodes)
        except (UserCodeFailed, _NotReached):
            return None
        if isinstance(answer, Node):
            return answer.name
        if answer is None or isinstance(answer, str):
            return answer
        self.blame(f"leader() returned {answer!r}, neither a string nor None")
        return None

    async def presumed_leader(self, nodes: Sequence[Node]) -> str:
        """Return the leader's name, or "".  This is only for display, so no error is a mistake."""
        try:
            async with asyncio.timeout(QUESTION_MAX_S):
                answer = await self.run(self.method("leader"), nodes)
        except (TimeoutError, Raised):
            return ""
        name = answer.name if isinstance(answer, Node) else answer
        return next((node.name for node in nodes if node.name == name), "")

    async def unsettled(self, nodes: Sequence[Node]) -> Settling:
        """Return what keeps the system from being at rest.

        Raises:
            UserCodeFailed: The method timed out, has a bug, or returned a wrong type.
        """
        answer = await self._checked(self.system.unsettled, str | Settling | None, nodes)
        if isinstance(answer, Settling):
            return answer
        return Settling(reason=answer, disconnected=answer)

    async def indispensable(self, node: Node, nodes: Sequence[Node]) -> str | None:
        """Return why ``node`` must keep its data now.  It raises as ``unsettled`` does."""
        if not overrides(self.system, "indispensable"):
            return None
        why: str | None = await self._checked(self.method("indispensable"), str | None, node, nodes)
        return why

    async def sources(self, nodes: Sequence[Node]) -> dict[NodeId, NodeId]:
        """Return from whom each node replicates, as far as the system can tell."""
        if overrides(self.system, "sources"):
            with suppress(UserCodeFailed):
                found = await self._checked(self.method("sources"), dict[str, str], nodes)
                return found if isinstance(found, dict) else {}
        return {}

    # --- running the user's code -----------------------------------------------

    async def run(
        self, function: Callable[..., Any], *arguments: object, thread: UserThread | None = None
    ) -> Any:
        """Run a function of the user's, async or plain, and return its result.

        A plain function runs in ``thread``, or in a new thread if none is given.

        Raises:
            Raised: The function raised any exception.
        """
        return await self._run(function, arguments, self._own_host, thread)

    async def run_client(
        self, function: Callable[..., Any], *arguments: object, thread: UserThread
    ) -> Any:
        """Do as ``run`` for the code of a client, whose traffic suffers the faults of links."""
        return await self._run(function, arguments, self.clients_host, thread)

    def starter(self, function: Callable[..., Any], thread: UserThread) -> Callable[[Job], None]:
        """Return what starts the calls of a client; a plain ``function`` runs in ``thread``."""
        if self.system.clients.never_blocks:
            return start_here
        assert self._loop is not None, "open comes first"
        if inspect.iscoroutinefunction(function):
            return self._loop.start
        thread.start()
        return partial(self._loop.start_in_turn, thread)

    async def _run(
        self,
        function: Callable[..., Any],
        arguments: Sequence[object],
        host: Host | None,
        thread: UserThread | None,
    ) -> Any:
        if self.system.clients.never_blocks:
            with on(host):
                return await run_here(function, *arguments)
        ended: asyncio.Queue[object] = asyncio.Queue()
        job = Job(function, arguments, host, lambda answer, _: ended.put_nowait(answer))
        own = thread or UserThread()
        assert self._loop is not None, "open comes first"
        if inspect.iscoroutinefunction(function):
            self._loop.start(job)
        else:
            self._loop.start_in(own, job)
        try:
            answer = await ended.get()
        finally:
            job.cancel()
            if thread is None:
                own.close()
        if isinstance(answer, Raised):
            raise answer
        return answer

    def record_end(self, outcome: Outcome, mistake: str | None = None) -> None:
        """Record how a call ended, to detect early that the user's client code is broken.

        ``mistake`` is the error message if a bug in that code made the call raise an exception.
        """
        self.has_answered |= isinstance(outcome, Ok)
        self._first.record_end(mistake)
        if mistake is not None and (problem := self._first.problem()) is not None:
            self.blame(problem)

    def blame(self, problem: str) -> None:
        """Record the first bug in the user's code, and pass it to the callback ``on_wrong``."""
        if self.wrong is None:
            self.wrong = f"--system: {problem}"
            if self.on_wrong is not None:
                self.on_wrong(self.wrong)

    def blame_fault(self, problem: str) -> None:
        """Do as ``blame`` for a method of a fault or of the polls; the run gets no verdict."""
        self._is_fault_wrong = True
        self.blame(problem)

    async def _within(self, seconds: float, function: Callable[..., Any], *given: object) -> Any:
        """Run a function of the user's; raise ``Raised`` if it does not return in time."""
        try:
            async with asyncio.timeout(seconds):
                return await self.run(function, *given)
        except TimeoutError as error:
            late = TimeoutError(f"the method did not return within {seconds:g} s")
            raise Raised(late, defined_at(function)) from error

    async def _must(self, method: Callable[..., Any], *given: object, seconds: float) -> Any:
        """Return ``method(*given)``; if this user's method fails, raise ``UserCodeFailed``."""
        try:
            return await self._within(seconds, method, *given)
        except Raised as error:
            raise UserCodeFailed(f"--system: {method.__name__}(): {error}") from error

    async def _answer(self, question: Callable[..., Any], *given: object) -> Any:
        """Return ``question(*given)``, a call of a user's method, within ``QUESTION_MAX_S``.

        Raises:
            _NotReached: The method raised an error of the network or of its client library.
            UserCodeFailed: The method timed out or has a bug. A bug is also kept in ``wrong``.
        """
        name = f"{question.__name__}()"
        try:
            async with asyncio.timeout(QUESTION_MAX_S):
                return await self.run(question, *given)
        except TimeoutError as error:
            late = f"{name} did not return within {QUESTION_MAX_S:g} s ({defined_at(question)})"
            raise UserCodeFailed(late) from error
        except Raised as error:
            if not error.is_mistake:
                raise _NotReached(error.said) from error
            self.blame(f"{name}: {error}")
            raise UserCodeFailed(f"{name}: {error}") from error

    async def _checked(self, question: Callable[..., Any], kind: Any, *given: object) -> Any:
        """Return an answer of this ``kind``, or the text of an error of the user's driver.

        Raises:
            UserCodeFailed: The method timed out, has a bug, or returned something else.
        """
        try:
            answer = await self._answer(question, *given)
        except _NotReached as error:
            return str(error)
        try:
            # As a dict, a dataclass has its fields checked, too.
            return msgspec.convert(asdict(answer) if isinstance(answer, Settling) else answer, kind)
        except msgspec.ValidationError as error:
            problem = f"{question.__name__}() returned {answer!r:.80}: {error}"
            self.blame(str(mistake_in(question, problem)))
            raise UserCodeFailed(problem) from error

    async def _watch_blocking(self, loop: UserLoop) -> None:
        where = await loop.wait_until_blocked()
        self.blame(f"your code blocks the event loop instead of awaiting: {where}")


class _NotReached(Exception):
    """The user's ``ready``, ``leader`` or ``unsettled`` failed because a node is unreachable."""


def about(method: Callable[..., Any], node: Node, nodes: Sequence[Node]) -> tuple[object, ...]:
    """Return the arguments for ``method``: the node, and also all nodes if it needs two."""
    with suppress(TypeError):
        inspect.signature(method).bind(node)
        return (node,)
    return node, nodes
