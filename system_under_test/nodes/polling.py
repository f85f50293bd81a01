"""Ask the nodes of a system for their status and their logs, without holding up the run."""

from __future__ import annotations

import asyncio
import inspect
from collections import defaultdict
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Callable,
    Generator,
    Iterator,
)
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol, TypeAlias

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.units import SECOND, Nanos
from hearsay.base.user_errors import UserException, defined_at, user_error_in
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.checker.raft.polls.polls import FINAL_POLLING_MAX_NS, SuspectedViolations
from hearsay.histories.cluster.poll import (
    LEADER,
    SPARE,
    DisorderedLogPoll,
    LogEntry,
    LogPoll,
    NodePoll,
    Status,
    StatusPoll,
    diff_logs,
)
from hearsay.histories.op import FOREVER
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import overrides
from hearsay.system_under_test.nodes.lag import LagTracker
from hearsay.system_under_test.nodes.log_order import DisorderTracker
from hearsay.system_under_test.nodes.poll_answers import InvalidPollAnswer, parse_log, parse_status
from hearsay.system_under_test.nodes.user_code.guarded import QUERY_TIMEOUT_S, GuardedSystem

_Statuses: TypeAlias = Generator[object] | AsyncGenerator[object]

# The times and limits of this module are guesses.
INTERVAL_NS: Final = SECOND // 10
FAST_INTERVAL_NS: Final = SECOND // 50
"""The time between two polls of a node, usually and around the time that a fault is due."""

LOG_INTERVAL_NS: Final = SECOND // 2
LOG_BACKOFF_FACTOR: Final = 10
"""A log is read again only after this many times as long as its last reading took."""

PENDING_CALLS_MAX: Final = 3
"""A node is not asked while this many calls of the method for it have not returned."""

CATCH_UP_TIMEOUT_S: Final = 2.0
_CATCH_UP_ROUNDS: Final = 3
"""A digest of a node's state counts only if the answers before and after it have the same applied
index, so that takes three rounds of polls."""
EXIT_GRACE_S: Final = 0.3
"""The seconds until we know that a node has ended, and so may have broken off its answer."""

_EXHAUSTED: Final = object()


class PolledNode(Protocol):
    """A node, and its current state."""

    node: Node

    @property
    def running(self) -> bool: ...

    @property
    def is_active(self) -> bool: ...


@dataclass(slots=True)
class _Incarnation:
    """The polling of one node from a start to its end.

    Attributes:
        status: Its answer to the latest poll, if it gave one.
        leader_since_ns: When it began to say that it leads.
        log_due_ns: When its log is to be read next.
        requested_rounds: An event for each round that was asked for, to be set when it is over.
    """

    member: PolledNode
    number: int
    status: Status | None = None
    leader_since_ns: int | None = None
    log_due_ns: int = 0
    requested_rounds: asyncio.Queue[asyncio.Event] = field(default_factory=asyncio.Queue)

    def request_round(self) -> asyncio.Event:
        """Make the poll loop ask now; return an event that is set when that round is over."""
        done = asyncio.Event()
        self.requested_rounds.put_nowait(done)
        return done


class _Claim(NamedTuple):
    """A node's claim to lead; the greater of two is the newer."""

    term: int
    since_ns: int


class Poller:
    """Polls each node in a task of its own, if the system has ``status`` or ``log``.

    Attributes:
        lag: Knows which nodes are behind.
        roles_seen: Every role that a status has had.
    """

    def __init__(
        self,
        guarded: GuardedSystem,
        now: Callable[[], Nanos],
        *,
        node_count: int,
        on_poll: Callable[[NodePoll], None],
        next_fault_ns: Callable[[], int] = lambda: FOREVER,
    ) -> None:
        """Prepare to poll the nodes of ``guarded``.

        Args:
            node_count: The number of nodes in the run, including those that have not started yet.
            on_poll: Gets every answer.
            next_fault_ns: Returns the time at which the next fault is due, if that is known.  The
                nodes are asked right before it, so that no fault has to wait for them.
        """
        self._node_count = node_count
        self._on_poll = on_poll
        self._next_fault_ns = next_fault_ns
        self.lag: Final = LagTracker()
        self.roles_seen: Final[set[str]] = set()
        self._guarded = guarded
        self._now = now
        self._methods = [name for name in ("status", "log") if overrides(guarded.system, name)]
        self._incarnations: dict[str, _Incarnation] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._logs: dict[str, list[LogEntry]] = {}
        self._calls: dict[tuple[str, str], set[asyncio.Task[object]]] = defaultdict(set)
        """The calls that have not returned, by method and node."""
        self._generators: dict[str, _Statuses] = {}
        """The generators of ``status`` that wait at their ``yield``, by node."""
        self._closing: set[asyncio.Task[None]] = set()
        self._suspects = SuspectedViolations()
        self._disorders = DisorderTracker()
        self._never_answered = dict.fromkeys(self._methods, "it did not return")
        """Why each method that has never answered did not."""

    def begin(self, member: PolledNode) -> None:
        """Poll a node that has started, unless it is polled already."""
        name = member.node.name
        if self._methods and name not in self._tasks:
            number = self._incarnations[name].number + 1 if name in self._incarnations else 1
            self._incarnations[name] = incarnation = _Incarnation(member, number)
            self._tasks[name] = spawn(self._poll_loop(incarnation))

    def end(self, node: str) -> None:
        """Take no more answers from this incarnation of ``node``: the next might give them."""
        if node in self._tasks:
            self._tasks.pop(node).cancel()
        if node in self._generators:
            self._discard(self._generators.pop(node))

    async def close(self) -> None:
        for node in tuple(self._tasks):
            self.end(node)
        for calls in self._calls.values():
            for call in calls:
                call.cancel()
        if self._closing:
            await asyncio.wait(self._closing, timeout=QUERY_TIMEOUT_S)

    def leader(self) -> NodeId | None:
        """Return the node that last said that it leads the highest term, and ask again soon.

        Of several, the newest leads: one that is cut off may not know that it was replaced.
        """
        claims = {}
        for incarnation in self._active():
            if incarnation.requested_rounds.empty():
                incarnation.request_round()
            status = incarnation.status
            if status is not None and status.role == LEADER:
                name = NodeId(incarnation.member.node.name)
                claims[name] = _Claim(status.term or 0, incarnation.leader_since_ns or 0)
        return max(claims, key=claims.__getitem__, default=None)

    def knows_roles(self) -> bool:
        """Return whether the latest status of some node tells its role."""
        return any(
            incarnation.status is not None and incarnation.status.role
            for incarnation in self._active()
        )

    def no_leader_evidence(self) -> str:
        """Say which roles the nodes have had, if none has ever led; else return ""."""
        if self.roles_seen <= {SPARE} or LEADER in self.roles_seen:
            return ""
        return f"status() named no role but {', '.join(sorted(self.roles_seen))}"

    async def catch_up(self) -> None:
        """Ask every node thoroughly now, but wait no longer than ``CATCH_UP_TIMEOUT_S``."""
        rounds: list[asyncio.Event] = []
        for incarnation in self._active():
            incarnation.log_due_ns = 0
            rounds += (incarnation.request_round() for _ in range(_CATCH_UP_ROUNDS))
        with suppress(TimeoutError):
            async with asyncio.timeout(CATCH_UP_TIMEOUT_S):
                for done in rounds:
                    await done.wait()

    async def finish(self, *, may_wait: bool) -> None:
        """Ask every node after a run, and go on for a while if the answers suggest a violation.

        For example, two nodes show different digests, but one may merely be stalled.  ``may_wait``
        is false if the run was aborted.
        """
        await self.catch_up()
        expired = loop_deadline(FINAL_POLLING_MAX_NS / SECOND)
        while may_wait and self._suspects.exist() and not expired():
            await pause(INTERVAL_NS / SECOND)
        self._blame_method_for_common_disorder()

    def warnings(self) -> Iterator[str]:
        """Say which methods never answered, or are no longer called because they hang."""
        for name in self._methods:
            location = defined_at(self._guarded.method(name))
            stuck = [
                node
                for (method, node), calls in self._calls.items()
                if method == name and len(calls) >= PENDING_CALLS_MAX
            ]
            if name in self._never_answered:
                yield (
                    f"polls are missing: {name}() never answered ({location}):"
                    f" {self._never_answered[name]}"
                )
            elif stuck:
                yield (
                    f"polls are missing: {name}() hangs for {', '.join(stuck)} ({location});"
                    " give its"
                    " requests a time limit"
                )

    def _active(self) -> list[_Incarnation]:
        polled = (self._incarnations[node] for node in self._tasks)
        return [incarnation for incarnation in polled if incarnation.member.is_active]

    async def _poll_loop(self, incarnation: _Incarnation) -> None:
        done: asyncio.Event | None = None
        while True:
            if incarnation.member.is_active:
                await self._poll_once(incarnation)
            if done is not None:
                done.set()
            done = await self._wait_for_round(incarnation)

    async def _wait_for_round(self, incarnation: _Incarnation) -> asyncio.Event | None:
        """Wait until a round is due or requested; return the event that the requester waits for."""
        # A fault may be late, so the polls stay fast for a moment after its time, too.
        fault_distance_ns = abs(self._next_fault_ns() - self._now())
        is_fault_near = fault_distance_ns < INTERVAL_NS + FAST_INTERVAL_NS
        interval_ns = FAST_INTERVAL_NS if is_fault_near else INTERVAL_NS
        with suppress(TimeoutError):
            async with asyncio.timeout(interval_ns / 1e9):
                return await incarnation.requested_rounds.get()
        return None

    async def _poll_once(self, incarnation: _Incarnation) -> None:
        await self._poll_status(incarnation)
        # Each reading of the log has a status right before it and one right after it.
        if "log" in self._methods and self._now() >= incarnation.log_due_ns:
            await self._poll_log(incarnation)
            await self._poll_status(incarnation)

    async def _poll_status(self, incarnation: _Incarnation) -> None:
        if "status" not in self._methods:
            return
        node = incarnation.member.node.name
        sent_ns = self._now()
        incarnation.status = status = await self._ask_and_parse(
            "status", incarnation.member, parse_status
        )
        if status is None:
            return

        now = self._now()
        if status.role != LEADER:
            incarnation.leader_since_ns = None
        elif not incarnation.leader_since_ns:
            incarnation.leader_since_ns = now
        if status.role:
            self.roles_seen.add(status.role)

        self._suspects.record_status(node, status)
        poll = StatusPoll(
            node=node,
            incarnation=incarnation.number,
            requested=sent_ns,
            answered=now,
            status=status,
        )
        self.lag.record(poll)
        self._on_poll(poll)

    async def _poll_log(self, incarnation: _Incarnation) -> None:
        node = incarnation.member.node.name
        sent_ns = self._now()
        log = await self._ask_and_parse("log", incarnation.member, parse_log)
        now = self._now()

        # Read the log once more just before the next fault, if the backoff is over by then.
        backoff_ns = LOG_BACKOFF_FACTOR * (now - sent_ns)
        incarnation.log_due_ns = now + max(LOG_INTERVAL_NS, backoff_ns)
        before_fault_ns = self._next_fault_ns() - INTERVAL_NS
        if now + backoff_ns < before_fault_ns:
            incarnation.log_due_ns = min(incarnation.log_due_ns, before_fault_ns)
        if log is None:
            return

        if disorder := self._disorders.record(node, log):
            self._on_poll(
                DisorderedLogPoll(
                    node=node,
                    incarnation=incarnation.number,
                    requested=sent_ns,
                    answered=now,
                    entries=disorder.entries,
                    problem=disorder.problem,
                )
            )
            # A node that has not shown a log yet may still show a good one, until the run ends.
            # That includes one that is still starting: the first node up may be the corrupt one.
            if len(self._disorders.nodes) == self._node_count:
                self._blame_method_for_common_disorder()
            return

        kept, added = diff_logs(self._logs.get(node, ()), log)
        self._logs[node] = log
        self._suspects.record_log(node, log)
        self._on_poll(
            LogPoll(
                node=node,
                incarnation=incarnation.number,
                requested=sent_ns,
                answered=now,
                kept=kept,
                added=added,
            )
        )

    def _blame_method_for_common_disorder(self) -> None:
        if disorder := self._disorders.common():
            problem = (
                f"log() returned {disorder.problem}, and the log of every node is wrong alike; it"
                " must return each entry once, oldest first. If the nodes really store that, their"
                " logs are corrupt"
            )
            error = user_error_in(self._guarded.method("log"), problem)
            self._guarded.report_fatal_user_error(str(error))

    async def _ask_and_parse[T](
        self, name: str, member: PolledNode, parse: Callable[[object], T]
    ) -> T | None:
        """Return the answer of the method ``name``, or ``None``; a bug in it ends the run."""
        method = self._guarded.method(name)
        try:
            if (raw := await self._ask_with_timeout(name, member)) is None:
                return None
            # A long log would hold up the proxies.
            answer = await asyncio.to_thread(parse, raw) if name == "log" else parse(raw)
        except InvalidPollAnswer as invalid:
            problem = str(user_error_in(method, f"{name}() returned {invalid}"))
        except UserException as error:
            if not error.is_user_error:
                self._record_no_answer(name, error.message)
                return None
            problem = f"{name}(): {error}"
        else:
            self._never_answered.pop(name, None)
            return answer

        # The method seems to have a bug. But a node that is dying may have broken off its answer.
        await pause(EXIT_GRACE_S)
        if member.running:
            self._guarded.report_fatal_user_error(problem)
        return None

    async def _ask_with_timeout(self, name: str, member: PolledNode) -> object:
        """Return what the method returns in time, or else ``None``.  Raises ``UserException``."""
        calls = self._calls[name, member.node.name]
        if len(calls) >= PENDING_CALLS_MAX:
            return None
        method = self._guarded.method(name)
        call = asyncio.create_task(self._ask(name, member))
        calls.add(call)
        call.add_done_callback(calls.discard)
        try:
            await asyncio.wait([call], timeout=QUERY_TIMEOUT_S)
        finally:
            # A thread cannot be ended, so its call stays pending until it returns.  Once
            # ``PENDING_CALLS_MAX`` of them hang, the method is no longer called for this node.
            if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method):
                call.cancel()
        if not call.done():
            return None
        answer = call.result()
        if isinstance(answer, UserException):
            raise answer
        if answer is None:
            self._record_no_answer(name, "it returned None")
        return answer

    async def _ask(self, name: str, member: PolledNode) -> object:
        """Return the method's answer, or its ``UserException``.

        That is not raised, because nobody awaits this task after a time-out.
        """
        node = member.node.name
        poll_task = self._tasks.get(node)
        try:
            if name == "status" and node in self._generators:  # An earlier call has returned it.
                return await self._resume(self._generators.pop(node), node, poll_task)

            answer = await self._guarded.run(self._guarded.method(name), member.node)
            if name == "status" and isinstance(answer, Generator | AsyncGenerator):
                return await self._resume(answer, node, poll_task)
            if isinstance(answer, Iterator):
                return await self._guarded.run(list, answer)
            if isinstance(answer, AsyncIterator):
                return await self._guarded.run(_to_list, answer)
        except UserException as error:
            return error
        return answer

    async def _resume(self, statuses: _Statuses, node: str, poll_task: object) -> object:
        """Return the next of ``statuses``, and keep them for the next poll in ``poll_task``.

        ``poll_task`` identifies the incarnation that asked.  If the node was restarted while the
        generator blocked, that generator has a dead connection, and is closed.
        """
        is_sync = isinstance(statuses, Generator)
        status = await self._guarded.run(next if is_sync else anext, statuses, _EXHAUSTED)
        if status is _EXHAUSTED:
            return None

        is_same_incarnation = poll_task is not None and self._tasks.get(node) is poll_task
        is_replaced = node in self._generators  # That happens if the answer is late.
        if is_same_incarnation and not is_replaced:
            self._generators[node] = statuses
        else:
            self._discard(statuses)
        return status

    def _discard(self, statuses: _Statuses) -> None:
        async def close() -> None:
            with suppress(UserException):  # The node may be gone, and its connection with it.
                is_sync = isinstance(statuses, Generator)
                await self._guarded.run(getattr(statuses, "close" if is_sync else "aclose"))

        task = spawn(close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    def _record_no_answer(self, name: str, reason: str) -> None:
        if name in self._never_answered:  # A method's first answer removes it for good.
            self._never_answered[name] = reason


async def _to_list(entries: AsyncIterator[object]) -> list[object]:
    return [entry async for entry in entries]
