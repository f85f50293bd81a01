"""The proofs of anomalies: operations, transactions, an outage, nodes' events, or two logs.

Operations are given by their indices in the history, and times in nanoseconds of the run.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec import Struct

from hearsay.checker.verdicts.log_diff import LogDiff
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.op import Op


@dataclass(frozen=True, slots=True, kw_only=True)
class Dependency:
    """An edge of a cycle: operation ``earlier`` must come before ``later``; ``why`` explains it.

    ``kind`` is the edge's name in a dependency graph (ww, wr, rw, process, realtime), and ``key``
    is the printed name of the object involved, if any.
    """

    earlier: int
    later: int
    kind: str
    key: str
    why: str


@dataclass(frozen=True, slots=True)
class Span:
    """The moment to show (``at_ns``), and the interval around it."""

    at_ns: int
    began_ns: int
    ended_ns: int


@dataclass(frozen=True, slots=True)
class ClientError:
    """``count`` calls at ``nodes`` ended with ``text``; ``outcome`` is "failed" or "unknown"."""

    count: int
    outcome: str
    text: str
    nodes: tuple[str, ...]


class Operations(Struct, frozen=True, omit_defaults=True, tag="operations"):
    """Operations whose answers cannot all be right.

    Attributes:
        indices: The operations, ascending.
        culprit: The first of them whose answer cannot be explained, if the checker knows it.
        given: What else the proof needs, such as "the answers before them".
        is_complete: False if they may only point to the anomaly, as with a user's checker.
        elements: The elements of a list or set that are missing or differ, printed.  Long answers
            are shown around them; by default, around those that the operations add or remove.
        order: A valid order of the last operations that were answered before the culprit.
        concurrent: Other writes of its keys that were under way during the wrong answer.
        replaces_ns: If this is a simpler proof of a violation that showed earlier, the time at
            which that one showed.  This one is then told first.
    """

    indices: tuple[int, ...]
    culprit: int | None = None
    given: str = ""
    is_complete: bool = True
    elements: tuple[str, ...] = ()
    order: tuple[int, ...] = ()
    concurrent: tuple[int, ...] = ()
    replaces_ns: int | None = None


class Transactions(Struct, frozen=True, omit_defaults=True, tag="transactions"):
    """Transactions that the anomaly's ``details`` name ("T1 = op 17, ..."), and then argue about.

    Attributes:
        cycle: The dependencies, if they form a cycle; each begins where the one before it ends.
        indices, given, elements: As in ``Operations``.
    """

    indices: tuple[int, ...]
    cycle: tuple[Dependency, ...] = ()
    given: str = ""
    elements: tuple[str, ...] = ()


class Outage(Struct, frozen=True, omit_defaults=True, tag="outage"):
    """A time in which the system made no progress.

    Attributes:
        onset: The moment at which progress stopped, and the part of the run that shows it.
        errors: How the calls of that time ended, the commonest way first.
        indices: The final reads that got no answer, if the anomaly is about those.
    """

    onset: Span
    errors: tuple[ClientError, ...] = ()
    indices: tuple[int, ...] = ()


class NodeEvents(Struct, frozen=True, omit_defaults=True, tag="events"):
    """Events of the nodes' traces, each with its node."""

    events: tuple[tuple[str, NodeEvent], ...] = ()


class TwoLogs(NodeEvents, frozen=True, kw_only=True, tag="logs"):
    """Excerpts of two logs that should agree, and the events that made them."""

    logs: LogDiff


Proof = Operations | Transactions | Outage | NodeEvents | TwoLogs


def indices_of(ops: Iterable[Op]) -> tuple[int, ...]:
    """Return the indices of ``ops`` as a proof lists them: ascending, and each once."""
    return tuple(sorted({op.index for op in ops}))
