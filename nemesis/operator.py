"""Inject the faults that are methods of a ``System``: its own, and changes of its membership."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Generator, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeAlias

from hearsay.base.mistakes import Raised, defined_at
from hearsay.base.names import NodeId
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.nemesis.errors import Missed
from hearsay.nemesis.evidence import Evidence, together
from hearsay.system_under_test.custom_faults import fault_methods
from hearsay.system_under_test.nodes.hooks import Attachment
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.system_under_test.user_code.guarded import ORDER_MAX_S, about
from hearsay.system_under_test.user_code.threads import UserThread

READMISSION_MAX_S: Final = 15.0
TRANSFER_MAX_S: Final = 5.0
_RETRY_INTERVAL_S: Final = 0.25
_LEADER_INTERVAL_S: Final = 0.05

_Steps: TypeAlias = Generator[object, None, object] | AsyncGenerator[object, None]


@dataclass(frozen=True, slots=True)
class _Held:
    """A fault that waits at its ``yield``.

    Both its halves run in one thread, since a driver's connection may be tied to that.
    """

    method: Callable[..., Any]
    steps: _Steps
    thread: UserThread


class Operator(Attachment):
    """The ``OwnFaults`` and the ``MemberControl`` of a live run.

    Attributes:
        removed: The nodes that may be out of the cluster, and whether they certainly are.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.removed: Final[dict[str, bool]] = {}
        self._nodes = nodes
        self._guarded = nodes.guarded
        self._held: dict[tuple[str, NodeId], _Held] = {}
        self._departed: set[str] = set()

    # --- the system's own faults -----------------------------------------------

    async def begin_fault(self, name: str, node: NodeId) -> Evidence:
        if (name, node) in self._held:  # The inner one would restore the outer one's damage.
            raise Missed(f"{name} is already active on {node}")
        own = fault_methods(self._guarded.system)[name]
        answer = await self._call(own.method, own.method, *self._about(own.method, node))
        if isinstance(answer, Generator | AsyncGenerator):
            # It is held from now on, so that it is undone even if the run ends before it yields.
            self._held[name, node] = held = _Held(own.method, answer, UserThread())
            try:
                answer = await self._advance(held, must_yield=True)
            except Missed:
                self._held.pop((name, node)).thread.close()
                raise
        return Evidence(self._text(own.method, answer) or own.summary, effect=True)

    async def end_fault(self, name: str, nodes: Sequence[NodeId]) -> Evidence:
        said, misses = [], []
        for node in (node for node in nodes if (name, node) in self._held):
            if not self._nodes.is_awake(node):  # A generator has only one try.
                misses.append(f"{node} is out of action, so {name} is undone at the end")
                continue
            try:
                said.append(Evidence(await self._end(name, node)))
            except Missed as miss:
                misses.append(str(miss))
        if misses:
            raise Missed("; ".join(misses))
        return together(said)

    async def end_faults(self) -> str:
        said = []
        for name, node in reversed(tuple(self._held)):
            try:
                said.append(await self._end(name, node))
            except Missed as miss:
                said.append(f"undoing failed: {miss}")
        return "; ".join(filter(None, said))

    async def _end(self, name: str, node: NodeId) -> str:
        held = self._held.pop((name, node))
        try:
            return self._text(held.method, await self._advance(held, must_yield=False))
        finally:
            held.thread.close()

    async def _advance(self, held: _Held, *, must_yield: bool) -> object:
        """Run the next half of a fault, and return what it yields or returns."""
        step = _next if isinstance(held.steps, Generator) else _anext
        has_yielded, answer = await self._call(held.method, step, held.steps, thread=held.thread)
        if has_yielded != must_yield:
            raise self._mistake(held.method, "a fault that holds must yield exactly once")
        return answer

    # --- membership ------------------------------------------------------------

    async def remove(self, node: NodeId) -> Evidence:
        out = [other for other, is_certain in self.removed.items() if is_certain]
        if node in out or len(out) == len(self._nodes.all) - 1:
            raise Missed(f"{node} is {'removed already' if node in out else 'the last member'}")
        self.removed[node] = False  # A request whose answer is lost may still be carried out.
        did = await self._order("remove_node", node, f"{node} was removed")
        self.removed[node] = bool(did.effect)
        return did

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        said = []
        over = loop_deadline(READMISSION_MAX_S)
        for node in (node for node in nodes if node in self.removed):
            while True:
                did = await self._order("add_node", node, f"{node} was added")
                if did.effect or not self.removed[node] or over() or self._guarded.wrong:
                    break
                await pause(_RETRY_INTERVAL_S)
            said.append(did.words)
            if did.effect:
                del self.removed[node]
                if node in self._departed:
                    self._departed.remove(node)
                    self._nodes.holds.lift(self, node)
                    await self._nodes.start(node)
        return "; ".join(said)

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        try:
            await start()
        except ProcessFailed:
            if not self._departs(node):
                raise

    def explains(self, death: Death) -> bool:
        return self._departs(death.name)

    def _departs(self, node: str) -> bool:
        """Return whether ``node`` may exit because it was removed; it then stays down."""
        if node not in self.removed or getattr(self._guarded.system, "outlives_removal", False):
            return False
        self._departed.add(node)
        self._nodes.holds.add(self, node)
        return True

    async def transfer(self, target: NodeId) -> Evidence:
        """Request a transfer.  Where leaders can be seen, it counts only if the leader changes."""
        before = await self._nodes.leader()
        did = await self._order("transfer_leadership", target, "leadership was handed over")
        if did.effect is False or not self._nodes.shows_leader():
            return did
        if before == target:
            return Evidence(f"{target} was the leader already", effect=False)
        over = loop_deadline(TRANSFER_MAX_S)
        while (leader := await self._nodes.leader()) in (None, before) and not over():
            await pause(_LEADER_INTERVAL_S)
        if leader == target:
            return Evidence(did.words, effect=True)
        has_changed = None not in (before, leader) and leader != before
        message = f"a transfer was requested, but {leader or 'no node'} leads"
        return Evidence(message, effect=has_changed)

    async def close(self) -> None:
        """Undo what is still active because the run has ended before it could heal."""
        await self.end_faults()
        for node in tuple(self.removed):
            await self._order("add_node", NodeId(node), "")

    async def _order(self, name: str, node: NodeId, success: str) -> Evidence:
        method = self._guarded.method(name)
        try:
            answer = await self._call(method, method, *self._about(method, node))
        except Missed as miss:
            return Evidence(str(miss), effect=False)
        if isinstance(answer, Evidence):
            return answer
        return Evidence(answer if answer and isinstance(answer, str) else success, effect=True)

    # --- running the methods ---------------------------------------------------

    def _about(self, method: Callable[..., Any], node: NodeId) -> tuple[object, ...]:
        return about(method, self._nodes[node], self._nodes.all)

    async def _call(
        self,
        method: Callable[..., Any],
        function: Callable[..., Any],
        *arguments: object,
        thread: UserThread | None = None,
    ) -> Any:
        """Return the result of ``function``, which runs ``method`` or a half of it.

        Raises:
            Missed: It failed. If that is the user's mistake, the run is also told to heal and end.
        """
        try:
            async with asyncio.timeout(ORDER_MAX_S):
                return await self._guarded.run(function, *arguments, thread=thread)
        except TimeoutError as error:
            late = f"it did not return within {ORDER_MAX_S:g} s; give its requests a time limit"
            raise self._mistake(method, late) from error
        except Raised as error:
            if error.is_mistake:
                self._guarded.blame_fault(f"{method.__name__}(): {error}")
            raise Missed(f"{method.__name__}(): {error}") from error

    def _text(self, method: Callable[..., Any], answer: object) -> str:
        if answer is None or isinstance(answer, str):
            return answer or ""
        raise self._mistake(method, f"it gave {answer!r:.80}, neither a string nor None")

    def _mistake(self, method: Callable[..., Any], problem: str) -> Missed:
        said = f"{method.__name__}(): {problem} ({defined_at(method)})"
        self._guarded.blame_fault(said)
        return Missed(said)


def _next(steps: Generator[object, None, object]) -> tuple[bool, object]:
    try:
        return True, next(steps)
    except StopIteration as end:
        return False, end.value


async def _anext(steps: AsyncGenerator[object, None]) -> tuple[bool, object]:
    try:
        return True, await anext(steps)
    except StopAsyncIteration:
        return False, None
