"""Start nodes whose files are damaged, and leave those down that refuse to run.

A node may rightly exit with damaged files, or never become ready.  Without a sign of a bug, that is
a *refusal*, and no crash.  The node then stays down; the end of a later fault, or the healing,
tries to start it again.

The damage is never undone.  A node may acknowledge a peer's write before it finds the damage, in a
way that we cannot see, and its old files would lack that write.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.wall_clock import loop_deadline, pause
from hearsay.histories.cluster.log_lines import fatal_line, message_of
from hearsay.nemesis.disks.damage import DataFiles
from hearsay.nemesis.disks.injected_errors import InjectedErrors
from hearsay.nemesis.disks.refusal import is_cpu_fault, is_refusal
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.nodes.nodes import POLL_INTERVAL_S, Nodes
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed

_LINE_MAX_CHARS: Final = 200


@dataclass(slots=True)
class _StartAttempt:
    """The start of a node whose files are damaged; ``exit`` is its end, if it has ended."""

    exit: ProcessFailed | None = None


class DamagedStarts:
    """Makes and judges the starts of nodes with damaged files.

    Attributes:
        absent: The nodes that stay down because of their damaged files.
    """

    def __init__(
        self,
        nodes: Nodes,
        files: Mapping[str, DataFiles],
        *,
        errors: InjectedErrors,
        removed: Container[str],
        channel: RunChannel,
        skip_explained_alarms: Callable[[NodeId], None],
    ) -> None:
        self.absent: Final[set[str]] = set()
        self._nodes = nodes
        self._files = files
        self._errors = errors
        self._removed = removed
        self._channel = channel
        self._skip_explained_alarms = skip_explained_alarms
        self._log_patterns = nodes.guarded.system.logs
        self._start_attempts: dict[str, _StartAttempt] = {}
        self._start_messages: dict[NodeId, str | None] = {}
        """For each node that ``start_and_describe`` is starting, the latest report on that."""

    def is_damaged(self, node: str) -> bool:
        return node in self._files and self._files[node].is_damaged

    async def start_and_describe(self, nodes: Sequence[NodeId]) -> Evidence:
        """End a fault: have ``Nodes`` start those that are down, which leads to ``start``."""
        down = [node for node in nodes if not self._nodes.is_running(node)]
        self._start_messages.update(dict.fromkeys(down))
        try:
            await self._nodes.start(*down)
        finally:
            messages = {node: self._start_messages.pop(node) for node in down}

        descriptions = []
        for node, message in messages.items():
            usual = f"restarted {node}" if self._nodes.is_up(node) else f"{node} stays down"
            descriptions.append(message or usual)
        return Evidence("; ".join(descriptions))

    async def start(self, node: NodeId) -> bool:
        """Start a node whose files are damaged; return ``False`` if it needs an ordinary start."""
        outlives = getattr(self._nodes.guarded.system, "outlives_removal", False)
        if node in self._removed and not outlives:
            # A removed node may exit whatever its files hold, so an exit would show no refusal.
            self.absent.discard(node)
            return False

        refusal = await self._try_start(node)
        if refusal is None:
            self.absent.discard(node)
            self.report(node, f"{node} started despite its damaged files")
        elif self._errors.fails_calls(node):
            # The failing disk may be the cause instead of the damage.
            self.report(node, f"{node} does not start before its disk is repaired: {refusal}")
        else:
            self._leave_down(node, f"{node} refused its damaged files, and stays down: {refusal}")
        return True

    def claims_exit(self, death: UnexpectedExit) -> bool:
        """Return whether the node has exited during ``_try_start``, which then judges that."""
        attempt = self._start_attempts.get(death.name)
        if attempt is None:
            return False
        attempt.exit = ProcessFailed(death.cause, death.last_log_lines, death.exit_status)
        return True

    async def _try_start(self, node: NodeId) -> str | None:
        """Start ``node``. Return ``None`` if it becomes ready; otherwise kill it and return why.

        Raises:
            ProcessFailed: It crashed or broke an invariant, which is no refusal.
        """
        self._start_attempts[node] = attempt = _StartAttempt()
        problem = None
        try:
            await self._nodes.launch(node)
            problem = await self._await_ready(node, attempt)
        except ProcessFailed as failure:
            attempt.exit = attempt.exit or failure
        finally:
            del self._start_attempts[node]

        if problem is not None or attempt.exit:
            await self._nodes.kill_process(node)
            self._skip_explained_alarms(node)  # It may log why it refuses.
        else:
            self._nodes.admit_clients(node)

        if attempt.exit is not None:
            return self._describe_refusal(node, attempt.exit)
        if problem is not None:
            return _summarize_failure(problem, self._nodes.last_log_lines(node))
        return None

    async def _await_ready(self, node: NodeId, attempt: _StartAttempt) -> str | None:
        """Return why ``node`` has not become ready; ``None`` if it has, or need not."""
        is_expired = loop_deadline(self._nodes.start_timeout_s())
        # A removed node cannot become ready before it is a member again.
        while node not in self._removed:
            reason = await self._nodes.not_ready_reason(node)
            if not reason:
                return None
            if is_expired() or attempt.exit:
                return reason
            await pause(POLL_INTERVAL_S)
        return None

    def _describe_refusal(self, node: NodeId, failure: ProcessFailed) -> str:
        """Say why ``node`` has refused to start; raise ``failure`` if it is no refusal."""
        if is_cpu_fault(failure):
            self._errors.forget_all(node)
            raise failure
        if not (is_refusal(self._log_patterns, failure) or self._errors.has_recent(node)):
            raise failure
        return _summarize_failure(failure.problem, failure.last_log_lines)

    def handle_late_refusal(self, node: NodeId, death: UnexpectedExit) -> None:
        """Leave a node down that noticed its damaged files only after it had started."""
        self._skip_explained_alarms(node)  # It may log why it refuses.
        reason = _summarize_failure(death.cause, death.last_log_lines)
        self._leave_down(node, f"{node} exited with damaged files, and stays down: {reason}")

    def report(self, node: NodeId, message: str) -> None:
        """Put ``message`` into the journal: at the end of the fault if that waits, or as a note."""
        if node in self._start_messages:
            self._start_messages[node] = message
        else:
            self._channel.listener.on_note(message)

    def _leave_down(self, node: NodeId, message: str) -> None:
        """Go on without ``node``.  Unlike in ``report``, ``message`` always gets its own note."""
        self.absent.add(node)
        self._channel.listener.on_note(message, "refusal")
        if node in self._start_messages:
            self._start_messages[node] = message


def _summarize_failure(cause: str, lines: Sequence[str]) -> str:
    """Summarize a node's failure in one line, such as "exit status 1: bad checksum".

    ``cause`` is the first part. The second is the line that says why, among ``lines``, an excerpt
    of its log.
    """
    message = message_of(fatal_line(lines)).strip()[:_LINE_MAX_CHARS]
    return f"{cause}: {message}" if message else cause
