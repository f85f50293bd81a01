"""Make calls through a user's clients, and turn every result or error into an outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from inspect import getattr_static
from typing import Any, Final, Protocol, TypeAlias

from msgspec.structs import replace

from hearsay.base.tasks import spawn
from hearsay.base.user_errors import UserException, defined_at, error_line
from hearsay.base.wall_clock import monotonic_ns
from hearsay.checker.inconclusive.answers import MalformedAnswer
from hearsay.histories.calls.call import (
    Call,
    Code,
    CompareAndSet,
    Failed,
    GenerateId,
    Indeterminate,
    Ok,
    Outcome,
    StockCall,
    function_of,
    is_valid_answer_count,
)
from hearsay.histories.calls.keys import with_prefix, without_prefix
from hearsay.histories.calls.values import freeze_outcome, unpacking_hint
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.program_client import ProgramClient, ProgramEnded
from hearsay.system_under_test.interface.system import Client
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.nodes.user_code.threads import Job, UserThread
from hearsay.system_under_test.nodes.user_code.unusual_values import (
    PLAIN_TYPES,
    SentKinds,
    UnusualKind,
    find_unusual,
)
from hearsay.system_under_test.programs.program_pool import ProgramError
from hearsay.workloads.shapes import Answers, describe_shape, has_shape, intended_answer

CLOSE_TIMEOUT_S: Final = 2.0
"""How long a client may take to close before it is left behind; a guess."""

DoneCallback = Callable[[Outcome, int], None]
"""A callback for the end of a call: its outcome, and the ``monotonic_ns`` taken beside the call."""


_ConnectProblem: TypeAlias = Failed | UserException
"""``Failed`` if the system is unreachable; otherwise the user's code or program is at fault."""


class OperationClient(Protocol):
    """A client of the system under test: it makes the calls of one process, one at a time."""

    @property
    def last_node(self) -> str:
        """Return the last node contacted for the latest call; "" if none is known."""

    @property
    def connecting(self) -> bool:
        """Return whether the latest call is known to be unsent, and waiting for its connection."""
        return False

    def send(self, call: Call, done: DoneCallback) -> None:
        """Send ``call`` to the system; ``done`` is called later, unless it is abandoned.

        Whatever goes wrong in the system or in a user's code is an outcome.  An exception is
        Hearsay's own trouble: it goes to the event loop's handler, and ends the run.
        """

    def abandon(self) -> None:
        """Give up the call in flight, if there is one."""

    async def call(self, call: Call) -> Outcome:
        """Send ``call`` and wait for its outcome; if this is cancelled, abandon it."""
        outcomes: asyncio.Queue[Outcome] = asyncio.Queue()
        self.send(call, lambda outcome, _: outcomes.put_nowait(outcome))
        try:
            return await outcomes.get()
        finally:
            self.abandon()

    async def close(self) -> None: ...


class GuardedClient(OperationClient):
    """Wraps a user's client for one node, and connects it at the first call at the latest.

    If connecting fails, the call's outcome is ``Failed``, since it was certainly not executed.  If
    the call is abandoned meanwhile, connecting goes on, and the next call waits for it.
    """

    def __init__(self, system: GuardedSystem, node: Node, nodes: Sequence[Node]) -> None:
        self._system = system
        self._nodes = nodes
        self._node = node
        self._thread = UserThread()
        self._client: Client | None = None
        self._connect_attempt: asyncio.Task[_ConnectProblem | None] | None = None
        """It stays here, running or finished, until a call has taken its result."""
        self._start_job: Callable[[Job], None] | None = None
        self._in_flight: Job | asyncio.Task[None] | None = None
        self._attributes: Mapping[str, object] = {}
        """The latest client's attributes; in ``asked`` it may name the node that got a call."""
        self._asked_of_class: object = None
        """The attribute ``asked`` of the client's class, if the instance does not set its own."""
        self._is_call_sent = False
        self._function = ""
        """The function of the latest call, such as "read"."""

    @property
    def connected(self) -> bool:
        return self._client is not None

    @property
    def connecting(self) -> bool:
        return self._connect_attempt is not None and not self._is_call_sent

    @property
    def last_node(self) -> str:
        """Return the node that got the last call: the client's ``asked``, or else its own node.

        A smart client may have tried any node, so its own node never stands in.
        """
        is_smart = self._system.system.clients.smart
        if is_smart and not self._is_call_sent:
            return ""
        # This runs no code of the user, which could block.
        name = self._attributes.get("asked", self._asked_of_class)
        if isinstance(name, str) and name in self._node.members:
            return name
        return "" if is_smart else self._node.name

    def connect(self) -> asyncio.Task[_ConnectProblem | None]:
        """Begin to connect, unless that is under way; the next call learns how it ended."""
        self._connect_attempt = self._connect_attempt or asyncio.create_task(self._connect())
        return self._connect_attempt

    def send(self, call: Call, done: DoneCallback) -> None:
        """Make ``call``, which has an outcome whatever the user's client does.

        The caller must abandon a call that takes too long.
        """
        self._function = function_of(call)
        if self._client is None or self._start_job is None or self._connect_attempt is not None:
            # Connect first, or learn how that has ended; this method is then called again.
            self._is_call_sent = False
            self._in_flight = spawn(self._connect_and_send(call, done))
            return

        self._is_call_sent = True
        prefixed = with_prefix(call, self._node.prefix) if self._node.prefix else call
        self._system.sent_kinds.record(call)
        on_result = partial(self._on_result, call, done)
        self._in_flight = job = Job(
            self._client.call, (prefixed,), self._system.clients_host, on_result
        )
        self._start_job(job)

    def abandon(self) -> None:
        if self._in_flight is not None:
            self._in_flight.cancel()
            self._in_flight = None

    async def close(self) -> None:
        """Close the user's client; give up after ``CLOSE_TIMEOUT_S``."""
        self.abandon()
        if self._connect_attempt is not None:
            self._connect_attempt.cancel()
        await self._disconnect()
        self._thread.close()

    async def _disconnect(self) -> None:
        client, self._client = self._client, None
        if client is None:
            return

        # Let go of the client's other attributes.  A file from ``socket.makefile`` among them would
        # keep the connection open, and some dozens of those can occupy all workers of a node.
        self._attributes = {"asked": self._attributes.get("asked", self._asked_of_class)}

        try:
            async with asyncio.timeout(CLOSE_TIMEOUT_S):
                await self._system.run_client(client.close, thread=self._thread)
        except TimeoutError:
            pass  # A cut link may keep the client from closing.
        except UserException as error:
            if error.is_user_error:
                self._system.report_user_error(f"close(): {error}")

    async def _connect_and_send(self, call: Call, done: DoneCallback) -> None:
        problem = await asyncio.shield(self.connect())
        self._connect_attempt = None
        if problem is None:
            self.send(call, done)
        elif isinstance(problem, UserException):
            self._on_error(done, problem, monotonic_ns())
        else:
            self._complete(done, problem, monotonic_ns())

    def _on_result(self, call: Call, done: DoneCallback, answer: object, at_ns: int) -> None:
        result = answer if isinstance(answer, UserException) else self._validate(call, answer)
        if isinstance(result, UserException):
            self._on_error(done, result, at_ns)
        else:
            self._complete(done, result, at_ns)

    def _on_error(self, done: DoneCallback, error: UserException, at_ns: int) -> None:
        cause = error.__cause__
        if isinstance(cause, ProgramError):
            self._complete(done, Indeterminate(str(cause)), at_ns)
            self._system.report_fatal_user_error(str(cause))
        elif cause and self._system.system.clients.is_refusal(cause):
            self._in_flight = spawn(self._on_refusal(done, Failed(error.message)))
        elif isinstance(cause, MalformedAnswer):
            self._complete(done, Indeterminate(str(cause), code=Code.MALFORMED), at_ns)
        elif error.is_user_error:
            crashed = Indeterminate(str(error), code=Code.CLIENT_CRASHED)
            self._complete(done, crashed, at_ns, user_error=str(error))
        else:
            # Omit the line of code for errors of the system, so that calls that failed for the
            # same reason are counted together.
            self._complete(done, Indeterminate(error.message), at_ns)

    async def _on_refusal(self, done: DoneCallback, outcome: Failed) -> None:
        await self._disconnect()  # Disconnect to discard any half-done transaction.
        self._complete(done, outcome, monotonic_ns())

    def _complete(
        self, done: DoneCallback, outcome: Outcome, at_ns: int, user_error: str | None = None
    ) -> None:
        # A call that timed out was abandoned and does not get here: it says nothing about the
        # client.
        self._in_flight = None
        self._system.record_end(self._function, outcome, user_error)
        done(outcome, at_ns)

    def _validate(self, call: Call, answer: object) -> Outcome | UserException:
        """Return the outcome for ``answer``; if it is malformed, report and return the error."""
        try:
            outcome = _to_outcome(answer, call, self._system.shapes, self._system.sent_kinds)
            _require_shape(self._system.shapes, call, outcome)
        except TypeError as error:
            assert self._client is not None
            shape = describe_shape(self._system.shapes, call)
            explained = TypeError(f"{error}. A successful answer is {shape}") if shape else error
            if isinstance(self._client, ProgramClient):
                return UserException(self._client.reject_line(str(explained)), None)
            user_error = UserException(explained, defined_at(self._client.call))
            self._system.report_user_error(f"call(): {user_error}")
            return user_error
        return without_prefix(call, outcome, self._node.prefix)

    async def _connect(self) -> _ConnectProblem | None:
        """Connect the user's client, or return what went wrong: this may never be awaited."""
        if self._client is not None:
            return None
        timeout_s = self._system.system.clients.connect_timeout_s
        try:
            async with asyncio.timeout(timeout_s):
                self._client = await self._system.connect(self._node, self._nodes, self._thread)
                if isinstance(self._client, ProgramClient):
                    await self._system.run_client(self._client.start, thread=self._thread)
        except TimeoutError:
            await self._disconnect()
            self._thread.close()  # A plain function still blocks it.
            self._thread = UserThread()
            code = Code.CLIENT_STARTING if self._system.has_client_programs else None
            return Failed(f"no connection within {timeout_s:g} s", code=code)
        except UserException as error:
            await self._disconnect()
            if isinstance(error.__cause__, ProgramError):
                return error
            if isinstance(error.__cause__, Exception) and not error.is_user_error:
                code = Code.CLIENT_CRASHED if isinstance(error.__cause__, ProgramEnded) else None
                return Failed(error_line(f"no connection: {error.__cause__}"), code=code)
            return error
        self._start_job = self._system.job_starter(self._client.call, self._thread)
        self._attributes = getattr(self._client, "__dict__", {})
        self._asked_of_class = getattr_static(type(self._client), "asked", None)
        return None


Connections: TypeAlias = dict[str, GuardedClient]
"""The clients of one process, by the names of their nodes."""


class RoutedClient(OperationClient):
    """The client of one Jepsen process: it routes calls to nodes, with a connection to each."""

    def __init__(
        self,
        system: GuardedSystem,
        nodes: Mapping[str, Node],
        is_serving: Callable[[str], bool],
        choose_node: Callable[[], str],
        pending_connections: list[Connections],
    ) -> None:
        """Prepare to create a ``GuardedClient`` for each node on first use.

        Args:
            system: The system whose clients these are.
            nodes: All nodes by their names, with the ports where clients reach them.
            is_serving: Returns whether clients may connect to a node now.
            choose_node: A callback that returns the name of the node for the next call.
            pending_connections: A list that this process shares with its successors.  If a call
                times out while connecting, its process is retired, but has sent nothing.  So it
                leaves its connections here, and the next process goes on with them.
        """
        self._pending_connections = pending_connections
        self._current_node: str | None = None
        """The node of the latest call."""
        self._preconnected_node: str | None = None
        """The node that ``connect`` has chosen, until the first call goes there."""
        self._system = system
        self._nodes = nodes
        self._is_serving = is_serving
        self._choose_node = choose_node
        self._clients: Connections = {}

    @property
    def last_node(self) -> str:
        """Return the node that the latest call went to; "" if none is known."""
        return self._clients[self._current_node].last_node if self._current_node else ""

    @property
    def connecting(self) -> bool:
        return self._current_node is not None and self._clients[self._current_node].connecting

    def connect(self) -> asyncio.Task[object]:
        """Begin to connect to the node that gets the first call."""
        self._preconnected_node = self._choose_node()
        return self._client_of(self._preconnected_node).connect()

    def send(self, call: Call, done: DoneCallback) -> None:
        """Make ``call`` to one node.

        If the node is known to be down, and there is no connection to it, it is ``Failed`` without
        trying. (The proxy would accept the connection, and the outcome would then be
        indeterminate.)
        """
        self._current_node = name = self._preconnected_node or self._choose_node()
        self._preconnected_node = None
        client = self._client_of(name)
        if not self._is_serving(name) and not client.connected:
            done(Failed(f"no connection: {name} is down"), monotonic_ns())
        else:
            client.send(call, done)

    def abandon(self) -> None:
        if self._current_node is None:
            return
        self._clients[self._current_node].abandon()
        if self.connecting:  # Leave the connections to the next process.
            self._pending_connections.append(self._clients)
            self._clients = {}
            self._current_node = None

    async def close(self) -> None:
        """Close all clients at the same time, unless the last call was still connecting."""
        self.abandon()
        await asyncio.gather(*(client.close() for client in self._clients.values()))

    def _client_of(self, name: str) -> GuardedClient:
        if not self._clients and self._pending_connections:  # An earlier process has left some.
            self._clients = self._pending_connections.pop(0)
        if name not in self._clients:
            nodes = tuple(self._nodes.values())
            self._clients[name] = GuardedClient(self._system, self._nodes[name], nodes)
        return self._clients[name]


def _to_outcome(answer: object, call: Call, shapes: Answers, sent: SentKinds) -> Outcome:
    """Return what the user's client returned, frozen; raise ``TypeError`` if it is no outcome.

    ``sent`` has the unusual kinds of values in all calls so far.
    """
    if not isinstance(answer, Ok):
        if isinstance(answer, Failed | Indeterminate) and isinstance(answer.reason, str):
            return replace(answer, reason=error_line(answer.reason))
        raise TypeError(f"{answer!r} is not Ok(...), Failed(...) or Indeterminate(...)")

    outcome = freeze_outcome(answer)
    is_plain = PLAIN_TYPES.issuperset(map(type, outcome.values))
    if not is_plain and (intended := intended_answer(shapes, call, outcome, sent)):
        raise TypeError(
            f"{answer!r:.200} is not a valid answer to {call}; {unpacking_hint(intended)}"
        )
    if not is_valid_answer_count(call, len(outcome.values)):
        raise TypeError(f"{answer!r} is not a valid answer to {call}")
    if is_plain:
        return outcome
    if isinstance(call, GenerateId) or not isinstance(call, StockCall):
        return outcome  # Any value may be an identifier, or the answer to a user's own call.
    return _with_usual_values(outcome, answer, call, sent)


def _with_usual_values(outcome: Ok, answer: Ok, call: Call, sent: SentKinds) -> Ok:
    """Return ``outcome`` with tuples for its sets; ``answer`` is the original, for messages.

    Raises:
        TypeError: It has a kind of value that no call has sent.
    """
    if (
        isinstance(call, CompareAndSet)
        and isinstance(outcome.values[0], bool)
        and UnusualKind.BOOL not in sent
    ):
        raise TypeError(
            f"{answer!r} is not a valid answer to a compare-and-set. If your system answers only"
            " yes or no, return Ok(call.expected) for yes, and Failed(...) for no"
        )

    answers: tuple[Any, ...] = outcome.values
    # Unless sets are the values, a set lists the elements of a stock object, as a tuple does.
    values = tuple(
        tuple(sorted(value, key=repr))
        if type(value) is frozenset and UnusualKind.SET not in sent
        else value
        for value in answers
    )
    for kind, part in find_unusual(values):
        # A driver's b"5", "5" or 5.0 for a 5 would look like a value that nobody wrote.
        if kind not in sent and kind is not UnusualKind.BOOL:
            advice = "" if isinstance(part, frozenset | dict) else "; convert it to an integer"
            raise TypeError(
                f"the client returned {answer!r}, which contains {kind.value}, but Hearsay has"
                f" written no such value{advice}"
            )
    return replace(outcome, values=values)


def _require_shape(shapes: Answers, call: Call, outcome: Outcome) -> None:
    if isinstance(outcome, Ok) and not has_shape(shapes, call, outcome.values):
        raise TypeError(f"{outcome!r:.200} is not a valid answer to {call}")
