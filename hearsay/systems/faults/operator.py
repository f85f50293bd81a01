"""Inject the faults that are methods of a ``System``: its own, and changes of its membership."""

from __future__ import annotations

import asyncio
import inspect
from abc import abstractmethod
from collections.abc import AsyncGenerator, Callable, Collection, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final, TypeAlias

from hearsay.mistakes import Raised, defined_at
from hearsay.nemesis.errors import Missed
from hearsay.system_under_test.control import Evidence, together
from hearsay.system_under_test.names import NodeId
from hearsay.systems.guarded import ORDER_MAX_S, GuardedSystem
from hearsay.systems.interface.fault import fault_methods
from hearsay.systems.interface.node import Node
from hearsay.systems.member import Member
from hearsay.systems.user_code import UserThread
from hearsay.wall_clock import loop_deadline, pause

READMISSION_MAX_S: Final = 15.0
_RETRY_INTERVAL_S: Final = 0.25

_Steps: TypeAlias = Generator[object, None, object] | AsyncGenerator[object, None]


@dataclass(frozen=True, slots=True)
class _Held:
    """A fault that waits at its ``yield``.

    Both its halves run in one thread, since a driver's connection may be tied to that.
    """

    method: Callable[..., Any]
    steps: _Steps
    thread: UserThread


class Operator:
    """A base class that implements ``Customized``, ``Reconfigurable`` and ``Transferable``."""

    guarded: GuardedSystem
    _members: dict[NodeId, Member]

    def __init__(self) -> None:
        self._held: dict[tuple[str, NodeId], _Held] = {}
        self._removed: dict[str, bool] = {}
        """The nodes that may be out of the cluster, and whether they certainly are."""
        self._departed: set[str] = set()
        """Those of them whose processes have exited."""

    @abstractmethod
    async def start(self, *nodes: NodeId) -> None: ...

    @property
    @abstractmethod
    def _direct(self) -> tuple[Node, ...]: ...

    # --- the system's own faults -----------------------------------------------

    async def begin_fault(self, name: str, node: NodeId) -> Evidence:
        if (name, node) in self._held:  # The inner one would restore the outer one's damage.
            raise Missed(f"{node} suffers {name} already")
        own = fault_methods(self.guarded.system)[name]
        answer = await self._call(own.method, own.method, *self._arguments(own.method, node))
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
            if not self._members[node].is_awake:  # A generator has only one try.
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
        out = [other for other, is_certain in self._removed.items() if is_certain]
        if node in out or len(out) == len(self._members) - 1:
            raise Missed(f"{node} is {'removed already' if node in out else 'the last member'}")
        self._removed[node] = False  # A request whose answer is lost may still be carried out.
        did = await self._order(self.guarded.system.remove_node, node, f"{node} was removed")
        self._removed[node] = bool(did.effect)
        return did

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        said = []
        over = loop_deadline(READMISSION_MAX_S)
        for node in (node for node in nodes if node in self._removed):
            while True:
                did = await self._order(self.guarded.system.add_node, node, f"{node} was added")
                if did.effect or not self._removed[node] or over() or self.guarded.wrong:
                    break
                await pause(_RETRY_INTERVAL_S)
            said.append(did.words)
            if did.effect:
                del self._removed[node]
                if node in self._departed:
                    self._departed.remove(node)
                    await self.start(node)
        return "; ".join(said)

    def _has_departed(self, node: str) -> bool:
        """Return whether the exit of ``node`` is due to its removal, and so is no crash."""
        if node not in self._removed or self.guarded.system.outlives_removal:
            return False
        self._departed.add(node)
        return True

    async def transfer(self, target: NodeId) -> Evidence:
        method = self.guarded.system.transfer_leadership
        return await self._order(method, target, "leadership was handed over")

    async def _undo_methods(self) -> None:
        """Undo what is still active because the run has ended before it could heal."""
        await self.end_faults()
        for node in tuple(self._removed):
            await self._order(self.guarded.system.add_node, NodeId(node), "")

    async def _order(self, method: Callable[..., Any], node: NodeId, success: str) -> Evidence:
        try:
            answer = await self._call(method, method, *self._arguments(method, node))
        except Missed as miss:
            return Evidence(str(miss), effect=False)
        if isinstance(answer, Evidence):
            return answer
        return Evidence(answer if answer and isinstance(answer, str) else success, effect=True)

    # --- running the methods ---------------------------------------------------

    def _arguments(self, method: Callable[..., Any], node: NodeId) -> tuple[object, ...]:
        """Return the node, and also all nodes if ``method`` needs a second argument."""
        alone = (self._members[node].node,)
        with suppress(TypeError):
            inspect.signature(method).bind(*alone)
            return alone
        return *alone, self._direct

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
                return await self.guarded.run(function, *arguments, thread=thread)
        except TimeoutError as error:
            late = f"it did not return within {ORDER_MAX_S:g} s; give its requests a time limit"
            raise self._mistake(method, late) from error
        except Raised as error:
            if error.is_mistake:
                self.guarded.blame_fault(f"{method.__name__}(): {error}")
            raise Missed(f"{method.__name__}(): {error}") from error

    def _text(self, method: Callable[..., Any], answer: object) -> str:
        if answer is None or isinstance(answer, str):
            return answer or ""
        raise self._mistake(method, f"it gave {answer!r:.80}, neither a string nor None")

    def _mistake(self, method: Callable[..., Any], problem: str) -> Missed:
        said = f"{method.__name__}(): {problem} ({defined_at(method)})"
        self.guarded.blame_fault(said)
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
