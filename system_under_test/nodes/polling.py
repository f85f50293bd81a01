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
from typing import Final, Protocol, TypeAlias, TypeVar

from hearsay.base.mistakes import Raised, defined_at, mistake_in
from hearsay.base.names import SECOND, Nanos, NodeId
from hearsay.base.tasks import in_background
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.checker.raft.polls import RESTING_MAX_NS, Doubts
from hearsay.histories.cluster.poll import (
    LEADER,
    LogEntry,
    LogPoll,
    NodePoll,
    Status,
    StatusPoll,
    difference,
)
from hearsay.histories.op import FOREVER
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.nodes.lag import Lag
from hearsay.system_under_test.nodes.poll_answers import WrongAnswer, log_of, status_of
from hearsay.system_under_test.system import overrides
from hearsay.system_under_test.user_code.guarded import QUESTION_MAX_S, GuardedSystem

Answer = TypeVar("Answer")
_Statuses: TypeAlias = Generator[object, None, None] | AsyncGenerator[object, None]

INTERVAL_NS: Final = SECOND // 10
HASTY_INTERVAL_NS: Final = SECOND // 50
"""The time between two polls of a node, usually and when a fault is about to strike."""

LOG_INTERVAL_NS: Final = SECOND // 2
LOG_REST: Final = 10
"""A log is read again only after this many times as long as its last reading took."""

HANGING_MAX: Final = 3
"""A node is not asked while this many calls of the method for it have not returned."""

CATCHING_UP_MAX_S: Final = 2.0
DYING_MAX_S: Final = 0.3
"""The seconds until we know that a node has ended, and so may have broken off its answer."""

_OVER: Final = object()


class Polled(Protocol):
    """A node, and how it is now."""

    node: Node

    @property
    def running(self) -> bool: ...

    @property
    def is_awake(self) -> bool: ...


@dataclass(slots=True)
class _Life:
    """The polling of one node from a start to its end.

    Attributes:
        status: Its answer to the latest question, if it gave one.
        leads_since: When it began to say that it leads.
        log_due: When its log is to be read next.
        waiting: Those who want a round now; each is told when it is over.
    """

    member: Polled
    number: int
    status: Status | None = None
    leads_since: int | None = None
    log_due: int = 0
    waiting: asyncio.Queue[asyncio.Event] = field(default_factory=asyncio.Queue)


class Polling:
    """Polls each node in a task of its own, if the system has ``status`` or ``log``.

    Attributes:
        on_poll: Gets every answer.
        lag: Knows which nodes are behind.
        next_fault: Returns the time at which the next fault is due, if that is known.  The nodes
            are asked right before it, so that no fault has to wait for them.
    """

    def __init__(self, guarded: GuardedSystem, now: Callable[[], Nanos]) -> None:
        self.on_poll: Callable[[NodePoll], None] = lambda _: None
        self.next_fault: Callable[[], int] = lambda: FOREVER
        self.lag: Final = Lag()
        self._guarded = guarded
        self._now = now
        self._methods = [name for name in ("status", "log") if overrides(guarded.system, name)]
        self._lives: dict[str, _Life] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._logs: dict[str, list[LogEntry]] = {}
        self._calls: dict[tuple[str, str], set[asyncio.Task[object]]] = defaultdict(set)
        """The calls that have not returned, by method and node."""
        self._suspended: dict[str, _Statuses] = {}
        """The generators of ``status`` that wait at their ``yield``, by node."""
        self._closing: set[asyncio.Task[None]] = set()
        self._doubts = Doubts()
        self._silence = dict.fromkeys(self._methods, "it did not return")
        """Why each method that has never answered did not."""

    def begin(self, member: Polled) -> None:
        """Poll a node that has started, unless it is polled already."""
        name = member.node.name
        if self._methods and name not in self._tasks:
            number = self._lives[name].number + 1 if name in self._lives else 1
            self._lives[name] = life = _Life(member, number)
            self._tasks[name] = in_background(self._follow(life))

    def end(self, node: str) -> None:
        """Take no more answers from this life of ``node``: its next life might give them."""
        if node in self._tasks:
            self._tasks.pop(node).cancel()
        if node in self._suspended:
            self._discard(self._suspended.pop(node))

    async def close(self) -> None:
        for node in tuple(self._tasks):
            self.end(node)
        for calls in self._calls.values():
            for call in calls:
                call.cancel()
        if self._closing:
            await asyncio.wait(self._closing, timeout=QUESTION_MAX_S)

    def leader(self) -> NodeId | None:
        """Return the node that last said that it leads the highest term, and ask again soon.

        Of several, the newest leads: one that is cut off may not know that it was replaced.
        """
        terms = {}
        for life in self._awake():
            if life.waiting.empty():
                life.waiting.put_nowait(asyncio.Event())
            if life.status is not None and life.status.role == LEADER:
                terms[NodeId(life.member.node.name)] = life.status.term or 0, life.leads_since or 0
        return max(terms, key=terms.__getitem__, default=None)

    def knows_roles(self) -> bool:
        """Return whether the latest status of some node tells its role."""
        return any(life.status is not None and life.status.role for life in self._awake())

    async def catch_up(self) -> None:
        """Ask every node thoroughly now, but wait no longer than ``CATCHING_UP_MAX_S``.

        It takes three answers to tell that a state stood still while its digest was made.
        """
        rounds = []
        for life in self._awake():
            life.log_due = 0
            for _ in range(3):
                rounds.append(over := asyncio.Event())
                life.waiting.put_nowait(over)
        with suppress(TimeoutError):
            async with asyncio.timeout(CATCHING_UP_MAX_S):
                for over in rounds:
                    await over.wait()

    async def finish(self, *, may_wait: bool) -> None:
        """Ask every node after a run, and go on while answers look wrong: a stall would end."""
        await self.catch_up()
        over = loop_deadline(RESTING_MAX_NS / SECOND)
        while may_wait and self._doubts and not over():
            await pause(INTERVAL_NS / SECOND)

    def complaints(self) -> Iterator[str]:
        """Say which methods never answered, or are no longer called because they hang."""
        for name in self._methods:
            place = defined_at(self._guarded.method(name))
            stuck = [
                node
                for (method, node), calls in self._calls.items()
                if method == name and len(calls) >= HANGING_MAX
            ]
            if name in self._silence:
                yield f"polls are missing: {name}() never answered ({place}): {self._silence[name]}"
            elif stuck:
                yield (
                    f"polls are missing: {name}() hangs for {', '.join(stuck)} ({place}); give its"
                    " requests a time limit"
                )

    def _awake(self) -> list[_Life]:
        return [life for node in self._tasks if (life := self._lives[node]).member.is_awake]

    async def _follow(self, life: _Life) -> None:
        over = asyncio.Event()
        while True:
            if life.member.is_awake:
                await self._round(life)
            over.set()
            is_near = abs(self.next_fault() - self._now()) < INTERVAL_NS + HASTY_INTERVAL_NS
            with suppress(TimeoutError):
                async with asyncio.timeout((HASTY_INTERVAL_NS if is_near else INTERVAL_NS) / 1e9):
                    over = await life.waiting.get()

    async def _round(self, life: _Life) -> None:
        await self._poll_status(life)
        if "log" in self._methods and self._now() >= life.log_due:
            await self._poll_log(life)
            await self._poll_status(life)

    async def _poll_status(self, life: _Life) -> None:
        if "status" not in self._methods:
            return
        node = life.member.node.name
        asked = self._now()
        life.status = status = await self._ask("status", life.member, status_of)
        if status is not None:
            now = self._now()
            life.leads_since = (life.leads_since or now) if status.role == LEADER else None
            self._doubts.note(node, status)
            poll = StatusPoll(node=node, life=life.number, asked=asked, answered=now, status=status)
            self.lag.record(poll)
            self.on_poll(poll)

    async def _poll_log(self, life: _Life) -> None:
        node = life.member.node.name
        asked = self._now()
        log = await self._ask("log", life.member, log_of)
        now = self._now()
        rest = LOG_REST * (now - asked)
        life.log_due = now + max(LOG_INTERVAL_NS, rest)
        if now + rest < (last_chance := self.next_fault() - INTERVAL_NS):
            life.log_due = min(life.log_due, last_chance)
        if log is not None:
            kept, added = difference(self._logs.get(node, ()), log)
            self._logs[node] = log
            self._doubts.note_log(node, log)
            self.on_poll(
                LogPoll(
                    node=node, life=life.number, asked=asked, answered=now, kept=kept, added=added
                )
            )

    async def _ask(
        self, name: str, member: Polled, read: Callable[[object], Answer]
    ) -> Answer | None:
        """Return the answer of the method ``name``, or ``None``; a mistake in it ends the run."""
        method = self._guarded.method(name)
        try:
            if (given := await self._call(name, member)) is None:
                return None
            # A long log would hold up the proxies.
            answer = await asyncio.to_thread(read, given) if name == "log" else read(given)
        except WrongAnswer as wrong:
            problem = str(mistake_in(method, f"{name}() returned {wrong}"))
        except Raised as error:
            if not error.is_mistake:
                self._explain_silence(name, error.said)
                return None
            problem = f"{name}(): {error}"
        else:
            self._silence.pop(name, None)
            return answer
        await pause(DYING_MAX_S)
        if member.running:
            self._guarded.blame_fault(problem)
        return None

    async def _call(self, name: str, member: Polled) -> object:
        """Return what the method returns in time, or else ``None``.  Raises ``Raised``."""
        calls = self._calls[name, member.node.name]
        if len(calls) >= HANGING_MAX:
            return None
        method = self._guarded.method(name)
        call = asyncio.create_task(self._answer(name, member))
        calls.add(call)
        call.add_done_callback(calls.discard)
        try:
            await asyncio.wait([call], timeout=QUESTION_MAX_S)
        finally:
            # A thread cannot be ended, so it is counted.
            if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method):
                call.cancel()
        if not call.done():
            return None
        if isinstance(answer := call.result(), Raised):
            raise answer
        if answer is None:
            self._explain_silence(name, "it returned None")
        return answer

    async def _answer(self, name: str, member: Polled) -> object:
        """Return what the method returns, yields or raises; nobody may wait for it any more."""
        node = member.node.name
        life = self._tasks.get(node)
        try:
            answer = self._suspended.pop(node, None) if name == "status" else None
            if answer is None:
                answer = await self._guarded.run(self._guarded.method(name), member.node)
            if name == "status" and isinstance(answer, Generator | AsyncGenerator):
                return await self._resume(answer, node, life)
            if isinstance(answer, Iterator):
                return await self._guarded.run(list, answer)
            if isinstance(answer, AsyncIterator):
                return await self._guarded.run(_listed, answer)
        except Raised as error:
            return error
        return answer

    async def _resume(self, statuses: _Statuses, node: str, life: object) -> object:
        """Return the next of ``statuses``, and keep them for the next poll in this ``life``."""
        is_plain = isinstance(statuses, Generator)
        status = await self._guarded.run(next if is_plain else anext, statuses, _OVER)
        if status is _OVER:
            return None
        # If the answer is late, a new generator may have taken the place of this one.
        if life is not None and self._tasks.get(node) is life and node not in self._suspended:
            self._suspended[node] = statuses
        else:
            self._discard(statuses)
        return status

    def _discard(self, statuses: _Statuses) -> None:
        async def close() -> None:
            with suppress(Raised):  # The node may be gone, and its connection with it.
                is_plain = isinstance(statuses, Generator)
                await self._guarded.run(getattr(statuses, "close" if is_plain else "aclose"))

        self._closing.add(task := in_background(close()))
        task.add_done_callback(self._closing.discard)

    def _explain_silence(self, name: str, why: str) -> None:
        if name in self._silence:
            self._silence[name] = why


async def _listed(entries: AsyncIterator[object]) -> list[object]:
    return [entry async for entry in entries]
