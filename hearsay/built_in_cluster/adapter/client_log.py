"""Record what clients of a live run sent and received, one line each, in ``clients.jsonl``.

The file is for people, and a run may lack it.  Only ``check_indexes`` checks what it holds.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from hearsay.base.stored_data import formats
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Observations, Verdict, conclude
from hearsay.histories.history import History
from hearsay.histories.journal.lines import decode_line, stored_lines
from hearsay.system_under_test.gossip_raft.core.describe import body
from hearsay.system_under_test.gossip_raft.core.messages import (
    LogEntries,
    Message,
    NotLeader,
    Results,
    Unavailable,
    Values,
)

ANSWERED: Final = "answered"
"""The stored ``Attempt.answer`` of a request to which a node returned a result."""
_ENCODER: Final = msgspec.json.Encoder()


class Attempt(msgspec.Struct, kw_only=True, omit_defaults=True):
    """One request that ``client`` sent to ``node`` for an operation.  Times are in nanoseconds.

    ``returned`` is ``None`` if no answer came; then ``answer`` may say why.  ``index`` is the
    write's position in the Raft log.  It is set only for a write that went through a gateway, the
    HTTP front end of the cluster.
    """

    client: str
    node: str
    departed: int
    returned: int | None = None
    answer: str = ""
    index: int | None = None


class ClientLog:
    """A writer that appends each finished ``Attempt`` to ``clients.jsonl``.

    A write error never affects the run: the log just stops, for example when the disk is full.
    Writes are buffered, so the last lines are lost if the process dies.
    """

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._file = path.open("ab")
        if self._file.tell() == 0:
            self._file.write(formats.CLIENT_LOG.version_line)

    def record_attempt(
        self, message: Message, sent_ns: int, now_ns: int, reply: Message | str
    ) -> None:
        """Record a request and its result: ``reply`` holds the reply, or why none arrived."""
        attempt = Attempt(client=message.source, node=message.target, departed=sent_ns)
        if isinstance(reply, Message):
            attempt.returned, attempt.answer = now_ns, describe_reply(reply)
        else:
            attempt.answer = reply
        self.record(attempt)

    def record(self, attempt: Attempt) -> None:
        if self._file.closed:
            return
        try:
            self._file.write(_ENCODER.encode(attempt) + b"\n")
        except OSError:
            self.close()

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._file.close()


def read_attempts(path: Path, clock_origin_ns: int) -> list[Attempt]:
    """Read the logged client requests, with times on the journal's clock; [] if there is no file.

    A last line that is incomplete is ignored.

    Raises:
        HistoryError: The file is unreadable, malformed or of an unknown version.
    """
    if not path.exists():
        return []
    decode = msgspec.json.Decoder(Attempt).decode
    attempts = [
        decode_line(decode, line, str(path), number)
        for number, line in stored_lines(path, formats.CLIENT_LOG)
        if line.endswith(b"\n")
    ]
    for attempt in attempts:
        attempt.departed -= clock_origin_ns
        if attempt.returned is not None:
            attempt.returned -= clock_origin_ns
    return attempts


def describe_reply(message: Message) -> str:
    """Describe a node's reply as a verb phrase, such as "refused: ..." or "answered"."""
    match message.body:
        case NotLeader(leader=None):
            return "does not lead, and knows no leader"
        case NotLeader(leader=leader):
            return f"does not lead, but names {leader} as leader"
        case Unavailable(reason=reason):
            return f"refused: {reason}"
        case Results() | Values() | LogEntries():
            return ANSWERED
        case _:
            return body(message.body)


def by_operation(history: History, attempts: Iterable[Attempt]) -> dict[int, list[Attempt]]:
    """Group ``attempts`` by the index of their operation; each list is sorted by send time."""
    by_client: dict[str, list[Attempt]] = {}
    for attempt in sorted(attempts, key=lambda attempt: attempt.departed):
        by_client.setdefault(attempt.client, []).append(attempt)
    found: dict[int, list[Attempt]] = {}
    for op in reversed(history.ops):
        # Attempts do not name their operation: the latest operation of a process takes the attempts
        # made since it began, and leaves the others to the operations before it.
        remaining = by_client.get(f"p{op.process}", [])
        taken: list[Attempt] = []
        while remaining and remaining[-1].departed >= op.invoked:
            taken.append(remaining.pop())
        if taken:
            found[op.index] = taken[::-1]
    return found


def check_indexes(attempts: Mapping[int, Sequence[Attempt]]) -> Verdict | None:
    """Return ``Invalid`` if two writes were told the same index; ``None`` if none was told one.

    ``attempts`` are grouped ``by_operation``.  The history cannot show this: a write that gets
    another's answer is mostly committed all the same, a moment later.
    """
    ops_by_index: dict[int, list[int]] = {}
    for op, op_attempts in sorted(attempts.items()):
        for index in (attempt.index for attempt in op_attempts if attempt.index is not None):
            ops_by_index.setdefault(index, []).append(op)
    if not ops_by_index:
        return None

    found = [
        Anomaly(
            "shared-index",
            f"ops {ops[0]} and {ops[1]} were both acknowledged as entry {index} of the log",
            severity=Severity.INVARIANT,
            evidence=tuple(ops[:2]),
        )
        for index, ops in ops_by_index.items()
        if len(ops) > 1
    ]
    return conclude(found, Observations(used=len(ops_by_index), what="indexes", noun="index"))
