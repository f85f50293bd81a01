"""Find the step of a simulated run that caused a violation, and stop a debugger before it.

A *step* is a call from the simulator into the cluster's own code: ``Node.step`` with a message,
``Node.tick``, a write of the storage, and so on. A step shows only afterwards that it was wrong. So
one simulation records all steps, and a second one, which is the same, stops before that one.
Both use Python's hook for debuggers, so that no other run pays for this.

An *audit* is the simulator's check of a step, which runs right after it.
"""

from __future__ import annotations

import pdb  # noqa: T100  The user has asked for it.
import sys
from bdb import BdbQuit
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from inspect import CO_COROUTINE
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple, TypeAlias

from msgspec.structs import replace

from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.checker.verdicts.concurrent_writes import wrong_answer_of
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.failure import blamed_nodes
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.event import NodeDied
from hearsay.histories.cluster.trace import UNSTAMPED, NodeEvent
from hearsay.system_under_test import gossip_raft
from hearsay.system_under_test.gossip_raft import simulation
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Ready
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.cluster import SimulatedCluster
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

TraceFunction: TypeAlias = Callable[[FrameType, str, Any], Any]

_FUNCTION_TO_BLAME: Final = {
    Audit.FILES_HOLD_WRITES: "FileStorage._write",
    Audit.CODEC: "Codec.encode",
}
"""For these audits, the culprit is the latest call of this function, not the latest step."""


class StepId(NamedTuple):
    """A step: the ``number``-th call in its instant of the function with this ``code``."""

    at_ns: int
    code: CodeType
    number: int


@dataclass(slots=True)
class RecordedStep:
    """A step and its results.

    Attributes:
        node: The node, if the step is a method of ``Node``.
        events: The events that the node has made for its trace.
        targets: The nodes and clients to which it has decided to send a message.
        error: The last exception that came up in this step, and in no step before.
        broken: The audit that it has failed.
        is_helper: True for a plain function outside ``Node``, such as an encoder.  A failed audit
            is blamed on such a step only if there is no other.
    """

    id: StepId
    node: str = ""
    events: list[NodeEvent] = field(default_factory=list)
    targets: list[str] = field(default_factory=list)
    error: Exception | None = None
    broken: Audit | None = None
    is_helper: bool = False


def find_step(
    plan: SimulatedPlan, anomaly: Anomaly, diagnosis: Diagnosis
) -> tuple[StepId, str] | None:
    """Return the step to blame for ``anomaly``, and words that say why; ``None`` if none is."""
    recorder = _Tracer(until_ns=anomaly.at or 0)
    simulated = recorder.simulate(plan)
    return next(_Suspects(recorder.steps[::-1], anomaly, diagnosis, simulated).by_certainty(), None)


def debug(plan: SimulatedPlan, step: StepId) -> None:
    """Simulate ``plan``, and enter pdb at the first line of ``step``."""
    with suppress(BdbQuit):
        _Tracer(step.at_ns, stop_at=step).simulate(plan)


@dataclass(frozen=True, slots=True)
class _Suspects:
    """Finds the steps that may have caused ``anomaly``, each with words that say why."""

    latest_first: Sequence[RecordedStep]
    anomaly: Anomaly
    diagnosis: Diagnosis
    simulated: SimulationResult

    def by_certainty(self) -> Iterator[tuple[StepId, str]]:
        """Yield all suspects, the most certain one first."""
        yield from self._failed_audits()
        yield from self._fatal_errors()
        yield from self._broken_invariant()
        yield from self._wrong_answer()
        yield from self._last_actions()

    def _failed_audits(self) -> Iterator[tuple[StepId, str]]:
        for step in self.latest_first:
            if step.broken is not None:
                yield step.id, f"the step that fails the audit '{step.broken.title}'"

    def _fatal_errors(self) -> Iterator[tuple[StepId, str]]:
        deaths = (event for event in self.simulated.events if isinstance(event, NodeDied))
        for death in deaths:
            for step in self._between(0, death.time):
                if step.error is not None and death.status.endswith(f": {step.error}"):
                    error = type(step.error).__name__
                    yield step.id, f"the step in which {death.node} raises {error}"

    def _broken_invariant(self) -> Iterator[tuple[StepId, str]]:
        """Yield the step that made the last event of the anomaly's proof."""
        if not self.anomaly.node_events:
            return

        # Of several events at the same instant, take the last one.
        node, event = max(reversed(self.anomaly.node_events), key=lambda cited: cited[1].at)
        unstamped = replace(event, at=UNSTAMPED)  # The event got its time only after the step.
        for step in self._between(0, event.at):
            if step.node == node and unstamped in step.events:
                kind = self.anomaly.kind
                yield step.id, f"the step in which {node} breaks the invariant '{kind}'"

    def _wrong_answer(self) -> Iterator[tuple[StepId, str]]:
        culprit = wrong_answer_of(self.anomaly, self.simulated.history())
        if culprit is None:
            return

        for step in self._between(culprit.invoked, min(culprit.completed, self._cause_ns)):
            if f"p{culprit.process}" in step.targets:
                yield step.id, f"the step in which {step.node} answers op {culprit.index}"

    def _last_actions(self) -> Iterator[tuple[StepId, str]]:
        nodes = blamed_nodes(self.anomaly, self.diagnosis)
        for step in self._between(0, self._cause_ns):
            if step.node in nodes and (step.events or step.targets):
                why = f"the last action of {step.node}, since no single step is proven wrong"
                yield step.id, why

    @property
    def _cause_ns(self) -> int:
        return self.diagnosis.at or self.anomaly.at or 0

    def _between(self, since_ns: int, until_ns: int) -> Iterator[RecordedStep]:
        return (step for step in self.latest_first if since_ns <= step.id.at_ns <= until_ns)


class _Tracer:
    """Records the ``steps`` of one simulation until ``until_ns``, or hands ``stop_at`` to pdb."""

    def __init__(self, until_ns: int, stop_at: StepId | None = None) -> None:
        self.steps: Final[list[RecordedStep]] = []
        self._until_ns = until_ns
        self._stop_at = stop_at
        self._scheduler = Scheduler()  # Nodes boot before the cluster's own scheduler is known.
        self._counts: Counter[tuple[int, CodeType]] = Counter()
        self._is_auditing = False
        self._seen: dict[int, object] = {}
        """The results of earlier steps by ``id``, which is not reused while they are here."""

    def simulate(self, plan: SimulatedPlan) -> SimulationResult:
        def observe(cluster: SimulatedCluster) -> None:
            self._scheduler = cluster.scheduler

        outer = sys.gettrace()
        sys.settrace(self._on_call)
        try:
            return simulate(plan, observe=observe)
        finally:
            sys.settrace(outer)

    def _on_call(self, frame: FrameType, _event: str, _value: object) -> TraceFunction | None:
        """Handle a function call, as the hook of ``sys.settrace``.

        Python sends the later events of ``frame`` to the function that this returns.  For an
        "exception" their ``value`` is (type, exception, traceback); for a "return" it is the
        result.
        """
        now, code = self._scheduler.now, frame.f_code
        if now > self._until_ns:
            sys.settrace(None)
            return None
        if code is Auditor.run.__code__:
            self._is_auditing = True
            return self._in_audit
        if self._is_auditing or not _is_step(frame):
            return None

        self._counts[now, code] += 1
        step = RecordedStep(StepId(now, code, self._counts[now, code]))
        if step.id == self._stop_at:
            pdb.Pdb().set_trace(frame)
            return frame.f_trace  # ``set_trace`` has put pdb's own hook there.
        self.steps.append(step)
        return partial(self._in_step, step)

    def _in_audit(self, frame: FrameType, event: str, value: Any) -> TraceFunction | None:
        if event == "return":
            self._is_auditing = False
        elif event == "exception" and isinstance(broken := value[1], Broken):
            self._audited_step(broken.audit).broken = broken.audit
        return frame.f_trace

    def _audited_step(self, audit: Audit) -> RecordedStep:
        """Return the step to blame for ``audit``, which has failed just now."""
        recent = [step for step in self.steps if step.id.at_ns == self._scheduler.now]
        named = [
            step for step in recent if step.id.code.co_qualname == _FUNCTION_TO_BLAME.get(audit)
        ]
        if named:
            return named[-1]
        without_helpers = [step for step in recent if not step.is_helper]
        return without_helpers[-1] if without_helpers else self.steps[-1]

    def _in_step(
        self, step: RecordedStep, frame: FrameType, event: str, value: Any
    ) -> TraceFunction | None:
        if event == "exception":
            error = value[1]
            # Every ``await`` ends with a ``StopIteration``.
            is_error = isinstance(error, Exception) and not isinstance(error, StopIteration)
            if is_error and self._mark_if_new(error):
                step.error = error
        elif event == "return" and step.error is None:
            if isinstance(node := frame.f_locals.get("self"), Node):
                self._note_output(step, node, value)
            else:
                is_coroutine = bool(frame.f_code.co_flags & CO_COROUTINE)
                step.is_helper = not is_coroutine
        return frame.f_trace

    def _note_output(self, step: RecordedStep, node: Node, result: object) -> None:
        """Record the events and messages that ``step`` has produced.

        The node's outbox may still hold the output of earlier steps, so only new objects count.
        """
        outbox = node.state.outbox
        events = [*outbox.state_events, *outbox.send_events]
        sends = [(target, body) for target, _, body in outbox.sends]
        if isinstance(result, Ready):
            events += filter(
                None, (*result.state_events, result.persisted_event, *result.send_events)
            )
            sends += [(message.target, message.body) for message in result.messages]
        step.node = node.config.id
        step.events = [event for event in events if self._mark_if_new(event)]
        step.targets = [target for target, body in sends if self._mark_if_new(body)]

    def _mark_if_new(self, result: object) -> bool:
        """Remember ``result``, and return whether this object is seen for the first time."""
        is_new = id(result) not in self._seen
        self._seen[id(result)] = result
        return is_new


def _is_step(frame: FrameType) -> bool:
    """Return whether ``frame`` is a call from the simulator into the cluster's own code."""

    def is_in(package: str, call: FrameType | None) -> bool:
        return call is not None and call.f_globals.get("__name__", "").startswith(f"{package}.")

    return (
        is_in(simulation.__name__, frame.f_back)
        and is_in(gossip_raft.__name__, frame)
        and not is_in(simulation.__name__, frame)
    )
