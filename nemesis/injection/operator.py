"""Inject the faults that are methods of a ``System``: its own, and changes of its membership.

A system's own fault may be a generator with two *halves*: the code before its ``yield`` injects the
fault, and the code after it undoes it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Generator, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeAlias

from hearsay.base.names import NodeId
from hearsay.base.user_errors import UserException, defined_at
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.nemesis.errors import FaultFailed
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.system_under_test.interface.custom_faults import fault_methods
from hearsay.system_under_test.nodes.hooks import NodeHooks
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.nodes.user_code.guarded import CONTROL_TIMEOUT_S, node_arguments
from hearsay.system_under_test.nodes.user_code.threads import UserThread
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed

# These times are guesses.
READMIT_TIMEOUT_S: Final = 15.0
"""How long failed attempts to add removed nodes back are repeated."""
TRANSFER_TIMEOUT_S: Final = 5.0
"""How long a transfer of leadership waits for another leader, by default."""
TRANSFER_QUEUE_S: Final = 1.0
"""A transfer waits for the previous one until that has taken this long; then it fails."""
_RETRY_INTERVAL_S: Final = 0.25
"""The pause between two attempts to add a node back."""
_LEADER_INTERVAL_S: Final = 0.05
"""How often a transfer looks whether its wait is over."""

_FaultGenerator: TypeAlias = Generator[object, None, object] | AsyncGenerator[object]


@dataclass(frozen=True, slots=True)
class _ActiveFault:
    """A fault that waits at its ``yield``.

    Both its halves run in one thread, since a driver's connection may be tied to that.
    """

    method: Callable[..., Any]
    generator: _FaultGenerator
    thread: UserThread


class Operator(NodeHooks):
    """The ``CustomFaultControl`` and the ``MemberControl`` of a live run.

    Attributes:
        removed: The nodes that may be out of the cluster: true if that is certain, and false if the
            request to remove the node has not succeeded, but may still be carried out.
    """

    def __init__(self, nodes: Nodes, *, time_scale: float) -> None:
        """``time_scale`` shortens the wait of a transfer, for a system that fails over fast."""
        self.removed: Final[dict[str, bool]] = {}
        self._transfer_timeout_s = TRANSFER_TIMEOUT_S * time_scale
        self._nodes = nodes
        self._guarded = nodes.guarded
        self._active: dict[tuple[str, NodeId], _ActiveFault] = {}
        self._exited: set[str] = set()
        """The removed nodes whose processes have exited; they are started when they are back."""
        self._transfer: asyncio.Task[Evidence] | None = None
        self._queue_expired: Callable[[], bool] = lambda: False
        """Returns whether the present transfer began more than ``TRANSFER_QUEUE_S`` ago."""

    # --- the system's own faults -----------------------------------------------

    async def begin_fault(self, name: str, node: NodeId) -> Evidence:
        if (name, node) in self._active:
            # A second one would save the damaged state as the original, and restore that.
            raise FaultFailed(f"{name} is already active on {node}")
        custom = fault_methods(self._guarded.system)[name]
        answer = await self._call_on_node(custom.method, node)
        if isinstance(answer, Generator | AsyncGenerator):
            # It is held from now on, so that it is undone even if the run ends before it yields.
            self._active[name, node] = active = _ActiveFault(custom.method, answer, UserThread())
            try:
                answer = await self._advance(active, must_yield=True)
            except FaultFailed:
                self._active.pop((name, node)).thread.close()
                raise
        return Evidence(self._require_text(custom.method, answer) or custom.summary, effect=True)

    async def end_fault(self, name: str, nodes: Sequence[NodeId]) -> Evidence:
        evidence, errors = [], []
        for node in (node for node in nodes if (name, node) in self._active):
            # A generator can be resumed only once, so that try is not spent on a node that is
            # unavailable. The fault stays active, and ``end_faults`` undoes it later.
            if not self._nodes.is_active(node):
                errors.append(f"{node} is unavailable, so {name} is undone at the end of the run")
                continue
            try:
                evidence.append(Evidence(await self._end(name, node)))
            except FaultFailed as error:
                errors.append(str(error))
        if errors:
            raise FaultFailed("; ".join(errors))
        return merge_evidence(evidence)

    async def end_faults(self) -> str:
        messages = []
        for name, node in reversed(tuple(self._active)):
            try:
                messages.append(await self._end(name, node))
            except FaultFailed as error:
                messages.append(f"undoing failed: {error}")
        return "; ".join(filter(None, messages))

    async def _end(self, name: str, node: NodeId) -> str:
        active = self._active.pop((name, node))
        try:
            return self._require_text(active.method, await self._advance(active, must_yield=False))
        finally:
            active.thread.close()

    async def _advance(self, active: _ActiveFault, *, must_yield: bool) -> object:
        """Run the next half of a fault, and return what it yields or returns."""
        step = _next if isinstance(active.generator, Generator) else _anext
        has_yielded, answer = await self._call(
            step, active.generator, method=active.method, thread=active.thread
        )
        if has_yielded != must_yield:
            raise self._report_user_error(
                active.method, "a fault that is a generator must yield exactly once"
            )
        return answer

    # --- membership ------------------------------------------------------------

    async def remove(self, node: NodeId) -> Evidence:
        certainly_removed = [other for other, is_certain in self.removed.items() if is_certain]
        if node in certainly_removed:
            raise FaultFailed(f"{node} is removed already")
        if len(certainly_removed) == len(self._nodes.all) - 1:
            raise FaultFailed(f"{node} is the last member")

        self.removed[node] = False  # A request whose answer is lost may still be carried out.
        evidence = await self._change_membership("remove_node", node, f"{node} was removed")
        self.removed[node] = bool(evidence.effect)
        return evidence

    async def readmit(self, nodes: Collection[NodeId]) -> str:
        messages = []
        expired = loop_deadline(READMIT_TIMEOUT_S)
        for node in nodes:
            if node not in self.removed:
                continue
            evidence = await self._add_with_retries(node, expired)
            messages.append(evidence.description)
            if not evidence.effect:
                continue

            del self.removed[node]
            if node in self._exited:
                self._exited.remove(node)
                self._nodes.start_blockers.lift(self, node)
                await self._nodes.start(node)
        return "; ".join(messages)

    async def _add_with_retries(self, node: NodeId, expired: Callable[[], bool]) -> Evidence:
        while True:
            evidence = await self._change_membership("add_node", node, f"{node} was added")
            if evidence.effect:
                return evidence
            if not self.removed[node]:
                return evidence  # Its removal may never have happened, so it may be a member.
            if expired() or self._guarded.user_error:
                return evidence
            await pause(_RETRY_INTERVAL_S)

    # --- hooks of ``Nodes``: a removed node may exit, or refuse to start -------

    async def start(self, node: NodeId, start: Callable[[], Awaitable[None]]) -> None:
        try:
            await start()
        except ProcessFailed:
            if not self._accept_exit(node):
                raise

    def handle_exit(self, death: UnexpectedExit) -> bool:
        return self._accept_exit(death.name)

    def _accept_exit(self, node: str) -> bool:
        """Keep ``node`` down and return true, if its removal explains that it has exited."""
        if node not in self.removed or getattr(self._guarded.system, "outlives_removal", False):
            return False
        self._exited.add(node)
        self._nodes.start_blockers.add(self, node)  # ``readmit`` lifts this blocker.
        return True

    # --- transfers of leadership -----------------------------------------------

    async def transfer(self, target: NodeId) -> Evidence:
        """Begin a transfer in the background.

        Only one is under way at a time, or nobody could tell which has changed the leader.

        Raises:
            FaultFailed: The previous transfer takes too long.
        """
        while self._transfer is not None and not self._transfer.done():
            if self._queue_expired():
                raise FaultFailed("the previous transfer is still under way")
            await asyncio.wait([self._transfer], timeout=_LEADER_INTERVAL_S)
        self._queue_expired = loop_deadline(TRANSFER_QUEUE_S)
        self._transfer = asyncio.create_task(self._hand_over(target))
        return Evidence()

    async def await_transfer(self) -> Evidence:
        assert self._transfer is not None, "a transfer has begun"
        return await self._transfer

    async def _hand_over(self, target: NodeId) -> Evidence:
        """Request a transfer.  Where leaders can be seen, it counts only if the leader changes."""
        before = await self._nodes.leader()
        evidence = await self._change_membership(
            "transfer_leadership", target, "leadership was handed over"
        )
        if evidence.effect is False or not self._nodes.reports_leader():
            return evidence
        if before == target:
            return Evidence(f"{target} was the leader already", effect=False)

        expired = loop_deadline(self._transfer_timeout_s)
        while (leader := await self._nodes.leader()) in (None, before) and not expired():
            await pause(_LEADER_INTERVAL_S)
        if leader == target:
            return Evidence(evidence.description, effect=True)
        has_changed = None not in (before, leader) and leader != before
        message = f"a transfer was requested, but {leader or 'no node'} leads"
        return Evidence(message, effect=has_changed)

    async def close(self) -> None:
        """Undo what is still active because the run has ended before it could heal."""
        if self._transfer is not None:
            self._transfer.cancel()
        await self.end_faults()
        for node in tuple(self.removed):
            await self._change_membership("add_node", NodeId(node), "")

    async def _change_membership(self, name: str, node: NodeId, success: str) -> Evidence:
        method = self._guarded.method(name)
        try:
            answer = await self._call_on_node(method, node)
        except FaultFailed as error:
            return Evidence(str(error), effect=False)
        if isinstance(answer, Evidence):
            return answer
        return Evidence(answer if answer and isinstance(answer, str) else success, effect=True)

    # --- running the methods ---------------------------------------------------

    async def _call_on_node(self, method: Callable[..., Any], node: NodeId) -> Any:
        arguments = node_arguments(method, self._nodes[node], self._nodes.all)
        return await self._call(method, *arguments, method=method)

    async def _call(
        self,
        function: Callable[..., Any],
        *arguments: object,
        method: Callable[..., Any],
        thread: UserThread | None = None,
    ) -> Any:
        """Return the result of ``function``, which runs ``method`` or a half of it.

        Raises:
            FaultFailed: It failed. If that is the user's error, the run is also told to heal and
                end.
        """
        try:
            async with asyncio.timeout(CONTROL_TIMEOUT_S):
                return await self._guarded.run(function, *arguments, thread=thread)
        except TimeoutError as error:
            message = (
                f"it did not return within {CONTROL_TIMEOUT_S:g} s; give its requests a time limit"
            )
            raise self._report_user_error(method, message) from error
        except UserException as error:
            if error.is_user_error:
                self._guarded.report_fatal_user_error(f"{method.__name__}(): {error}")
            raise FaultFailed(f"{method.__name__}(): {error}") from error

    def _require_text(self, method: Callable[..., Any], answer: object) -> str:
        if answer is None or isinstance(answer, str):
            return answer or ""
        raise self._report_user_error(method, f"it gave {answer!r:.80}, neither a string nor None")

    def _report_user_error(self, method: Callable[..., Any], problem: str) -> FaultFailed:
        message = f"{method.__name__}(): {problem} ({defined_at(method)})"
        self._guarded.report_fatal_user_error(message)
        return FaultFailed(message)


def _next(generator: Generator[object, None, object]) -> tuple[bool, object]:
    """Run ``generator`` on; return whether it yielded, and what it yielded or returned."""
    try:
        return True, next(generator)
    except StopIteration as end:
        return False, end.value


async def _anext(generator: AsyncGenerator[object]) -> tuple[bool, object]:
    try:
        return True, await anext(generator)
    except StopAsyncIteration:
        return False, None
