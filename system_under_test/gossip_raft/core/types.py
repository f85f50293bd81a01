"""Plain data of the protocol, without I/O, clocks or randomness."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, NamedTuple, NewType, TypeAlias

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.histories.cluster.trace import ViolationCode

ClientId = NewType("ClientId", str)
Term = NewType("Term", int)
LogIndex = NewType("LogIndex", int)
Incarnation = NewType("Incarnation", int)
"""The number of a node's incarnation, which lasts from a start to the next crash or stop."""
RequestId = NewType("RequestId", int)

NEVER: Final = Nanos(2**63 - 1)
"""The due time of an event that is not scheduled."""

NOT_A_LIST: Final = "which is not a list"
"""How the reason of a refused append ends.  It is a code of the protocol: clients act on it."""


class InvariantViolation(AssertionError):
    """The node reached a state that the protocol rules out. The core never catches this error."""

    def __init__(self, message: str, code: ViolationCode | None = None) -> None:
        super().__init__(message)
        self.code = code


class Position(NamedTuple):
    """A position in a log, which MongoDB calls an optime. Positions compare by term, then index."""

    term: Term
    index: LogIndex  # type: ignore[assignment]  # Hides ``tuple.index``, which nobody needs here.


ORIGIN: Final = Position(Term(0), LogIndex(0))
"""The position before the first entry; also the last position of an empty log."""

Scalar: TypeAlias = int | str | None
Value: TypeAlias = Scalar | tuple[Scalar, ...]
"""A stored value. Lists, queues and sets are all tuples: a queue is consumed from the front, and
a set holds each element once, in the order of first addition."""


@dataclass(frozen=True, slots=True)
class Get:
    """A read of ``key`` within a ``Txn``. Other reads do not go through the log."""

    key: str


@dataclass(frozen=True, slots=True)
class Put:
    key: str
    value: Scalar


@dataclass(frozen=True, slots=True)
class Cas:
    """A compare-and-set: it returns the old value, and replaces it only if it is ``expected``."""

    key: str
    expected: Scalar
    replacement: Scalar


@dataclass(frozen=True, slots=True)
class Delete:
    key: str


@dataclass(frozen=True, slots=True)
class Append:
    """A command that adds to the list at ``key``; an absent key is an empty list."""

    key: str
    element: Scalar


@dataclass(frozen=True, slots=True)
class Enqueue:
    """A command that adds to the end of the queue at ``key``; an absent key is an empty queue."""

    key: str
    element: Scalar


@dataclass(frozen=True, slots=True)
class Dequeue:
    """A command that removes the first element of the queue at ``key`` and returns it.

    An empty queue returns no value.
    """

    key: str


@dataclass(frozen=True, slots=True)
class AddToSet:
    """A command that adds an element to the set at ``key``, unless the set already has it.

    An absent key is an empty set.
    """

    key: str
    element: Scalar


@dataclass(frozen=True, slots=True)
class Increment:
    """A command that adds to the counter at ``key`` and returns the sum; an absent key is 0."""

    key: str
    by: int


@dataclass(frozen=True, slots=True)
class Txn:
    """A transaction: its operations run in order, and none takes effect if one is refused."""

    micro: tuple[Get | Put | Append, ...]


@dataclass(frozen=True, slots=True)
class Raw:
    """An uninterpreted log entry (``put_all``): one JSON text, kept verbatim."""

    json: str


Command: TypeAlias = (
    Put | Cas | Delete | Append | Txn | Raw | Enqueue | Dequeue | AddToSet | Increment
)


@dataclass(frozen=True, slots=True)
class Membership:
    """The members of the cluster.

    Voters vote, campaign and count towards quorums. Learners only pull entries, until they have
    caught up. ``addresses`` has the addresses of nodes that were added to a running cluster.
    """

    voters: tuple[NodeId, ...] = ()
    learners: tuple[NodeId, ...] = ()
    addresses: tuple[tuple[NodeId, str], ...] = ()

    @property
    def members(self) -> tuple[NodeId, ...]:
        return self.voters + self.learners


@dataclass(frozen=True, slots=True)
class SetMembership:
    """A change of the membership, in force as soon as it is appended (Ongaro 2014, 4.1).

    Only leaders create it.
    """

    membership: Membership


LogCommand: TypeAlias = Command | SetMembership
"""The commands that log entries hold: clients' commands, and changes of the membership."""


@dataclass(frozen=True, slots=True)
class Executed:
    """The result of a command that was executed.

    ``values`` has one value for each cas, get, increment or dequeue, in order. It is empty for
    other commands, and for a dequeue from an empty queue.
    """

    values: tuple[Value, ...] = ()


@dataclass(frozen=True, slots=True)
class Refused:
    """The result of a command that cannot be executed, such as an append to a number."""

    reason: str


Result: TypeAlias = Executed | Refused
APPLIED: Final = Executed()
"""The result of every successful command that returns no value."""


@dataclass(frozen=True, slots=True)
class Session:
    """The ID of one request of one client, which stays the same in retries (Ongaro 2014, 6.3)."""

    client: ClientId
    sequence: int


@dataclass(frozen=True, slots=True)
class Entry:
    """One slot of the replicated log: the commands of one request, applied together.

    ``session`` is ``None`` if no client requested the entry. Such an entry is either a new leader's
    no-op (no commands) or a membership change (one command). ``digest_memo`` caches the hash of the
    session and commands; only ``core.log.digest`` may use it.
    """

    term: Term
    index: LogIndex
    session: Session | None
    commands: tuple[LogCommand, ...]
    digest_memo: list[int] = field(default_factory=list, init=False, repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Compacted:
    """The ``Raw`` commands dropped to save space: their number, and the newest one's log index."""

    index: LogIndex
    commands: int


NOTHING_COMPACTED: Final = Compacted(LogIndex(0), 0)


@dataclass(frozen=True, slots=True)
class HardState:
    """The state that a node keeps on disk besides its log and snapshot.

    ``commit`` is only a hint, written along with other changes: it may be older than the commit
    index that was reached, never newer.

    ``recovering`` says that this node lost its disk: it neither votes nor counts towards quorums
    until it has caught up (PROTOCOL rule 12). Having forgotten its votes, it then votes only in
    terms above ``abstains``, the term in which it recovered.
    """

    incarnation: Incarnation = Incarnation(0)
    term: Term = Term(0)
    vote: NodeId | None = None
    commit: LogIndex = LogIndex(0)
    recovering: bool = False
    abstains: Term = Term(0)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state that results from all entries up to ``position`` (PROTOCOL rule 11).

    ``log_digest`` is a hash of all those entries (see ``core.log.digest``). ``image`` is the
    serialized state machine, including each client's latest answer; snapshots at the same position
    have identical images. ``membership`` is the membership as of ``position``.
    """

    position: Position
    log_digest: int
    membership: Membership
    image: bytes


@dataclass(frozen=True, slots=True)
class DurableState:
    """The state of a node as it is on disk.

    1. ``log[i]`` has index ``base.index`` + i + 1: entries up to ``base`` are compacted.
    2. ``base.index`` <= ``snapshot.position.index``. Without a snapshot, ``base.index`` is 0.
    """

    hard: HardState = HardState()
    log: tuple[Entry, ...] = ()
    snapshot: Snapshot | None = None
    base: Position = ORIGIN
