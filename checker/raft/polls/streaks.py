"""The polls of one incarnation of a node, and the streaks in which its answers stayed the same.

A status is a hint. Any of its fields may lag behind the others, and a stalled node shows half of
a change for as long as the stall lasts. So it proves nothing that an answer *held*, unless the
node was not stalled: it *worked* meanwhile, or it came to *rest* with that answer at the end of
the run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from typing import Final

from hearsay.base.units import SECOND
from hearsay.histories.cluster.poll import LogPoll, NodePoll, Status, StatusPoll
from hearsay.histories.op import FOREVER

SHORT_HOLD_NS: Final = 2 * SECOND // 10
HOLD_NS: Final = 4 * SECOND // 10
LONG_HOLD_NS: Final = 3 * SECOND
"""How long an answer must hold; no field lags for ``LONG_HOLD_NS`` unless its node stalls."""

STALL_MAX_NS: Final = 5 * SECOND
"""Without a fault, no node that goes on answering is stalled for this long."""

PROGRESS_GAP_MAX_NS: Final = SECOND
"""A longer time between two steps of a node's progress may have been a stall."""

POLLS_MIN: Final = 3


@dataclass(frozen=True, slots=True)
class PollWitness:
    """The witness of a fact: what ``node`` answered, up to the time ``at``."""

    node: str
    at: int
    description: str

    def __str__(self) -> str:
        return f"{self.node} at {self.at / SECOND:.3f} s: {self.description}"


@dataclass(frozen=True, slots=True)
class Incarnation:
    """The ``polls`` of one incarnation of a node, in order.

    ``observed_ns[k]`` is the time for which the node had been watched when it got ``polls[k]``.
    The time between two polls counts only up to ``SHORT_HOLD_NS``, because the node may have been
    paused; that of an answer counts only as far as it is usual.
    ``healed_ns`` is when the run's last fault ended, or ``FOREVER`` if this incarnation is not the
    last. ``faults`` has the times during which each fault of the run was active.
    """

    polls: Sequence[StatusPoll | LogPoll]
    observed_ns: Sequence[int]
    healed_ns: int
    faults: Sequence[range]

    @property
    def statuses(self) -> list[StatusPoll]:
        return [poll for poll in self.polls if isinstance(poll, StatusPoll)]

    def without_faults_ns(self, streak: Streak) -> int:
        """Return the longest time for which ``streak`` was watched while no fault was active."""
        longest = current = 0
        watched = zip(streak.polls, streak.observed_ns, strict=True)
        for (earlier, since), (later, until) in pairwise(watched):
            is_hit = any(
                it.start <= later.requested and earlier.requested < it.stop for it in self.faults
            )
            current = 0 if is_hit else current + until - since
            longest = max(longest, current)
        return longest

    def is_settled_from(self, k: int) -> bool:
        """Return whether the node was watched for long, and without a fault, after ``polls[k]``."""
        return (
            self.polls[k].requested >= self.healed_ns
            and self.observed_ns[-1] - self.observed_ns[k] >= LONG_HOLD_NS
        )

    def streaks(self, key: Callable[[Status], object]) -> Iterator[Streak]:
        """Split the statuses wherever their ``key`` changes."""
        statuses = [(k, poll) for k, poll in enumerate(self.polls) if isinstance(poll, StatusPoll)]
        for _, group in groupby(statuses, lambda pair: key(pair[1].status)):
            indexes, polls = zip(*group, strict=True)
            is_settled = indexes[-1] == statuses[-1][0] and any(map(self.is_settled_from, indexes))
            yield Streak(polls, [self.observed_ns[k] for k in indexes], is_settled)


@dataclass(frozen=True, slots=True)
class Streak:
    """Successive ``polls`` of one incarnation of a node that agree in some respect.

    ``is_settled`` is true if they went on until the end of the run, and for long after its last
    fault.
    """

    polls: Sequence[StatusPoll]
    observed_ns: Sequence[int]
    is_settled: bool

    @property
    def status(self) -> Status:
        """Return the last status."""
        return self.polls[-1].status

    def held_for(self, duration_ns: int) -> bool:
        """Return whether the polls were repeated, and went on for ``duration_ns``."""
        observed_ns = self.observed_ns[-1] - self.observed_ns[0]
        return len(self.polls) >= POLLS_MIN and observed_ns >= duration_ns

    def progressed_for(self, duration_ns: int) -> bool:
        """Return whether the node kept making progress for ``duration_ns``, without a backlog.

        The first and the last poll do not count, since their fields may be from outside the streak.
        """
        statuses = [poll.status for poll in self.polls[1:-1]]
        steps = [
            observed_ns
            for (before, after), observed_ns in zip(
                pairwise(statuses), self.observed_ns[2:], strict=False
            )
            if (old := progress_index(before)) is not None
            and (progress_index(after) or 0) >= max(old + 1, before.commit_index or 0)
        ]
        return sum(min(b - a, PROGRESS_GAP_MAX_NS) for a, b in pairwise(steps)) >= duration_ns

    def is_certain(self) -> bool:
        """Return whether the polls agree for longer than a lag or a stall can explain."""
        return self.is_settled or self.progressed_for(LONG_HOLD_NS)

    def witness(self, what: str) -> PollWitness:
        """Return the polls as a witness; ``what`` is what they said: "leader of term 3"."""
        first, last = self.polls[0], self.polls[-1]
        since = f"since {first.requested / SECOND:.3f} s, after its start {first.incarnation}"
        return PollWitness(
            first.node, last.answered, f"{what}, in {len(self.polls):,} polls {since}"
        )


def progress_index(status: Status) -> int | None:
    """Return the index up to which the node has committed and applied, as far as it tells."""
    indexes = (status.commit_index, status.applied_index)
    return min((index for index in indexes if index is not None), default=None)


def has_committed_state(status: Status) -> bool:
    """Return whether ``status`` has a digest that every node must have at its applied index.

    An oplog applies entries before they are committed, and may take them back, so a state beyond
    the commit index does not count.  Nor does one at index 0, where a node may load a snapshot.
    """
    index = status.applied_index
    return bool(index) and status.digest is not None and index == progress_index(status)


def is_hit_between(first: NodePoll, last: NodePoll, faults: Iterable[range]) -> bool:
    """Return whether one of ``faults`` was active at some time from ``first`` to ``last``."""
    return any(it.start <= last.answered and first.requested <= it.stop for it in faults)


def incarnations_of(
    polls: Iterable[StatusPoll | LogPoll], faults: Sequence[range]
) -> dict[str, list[Incarnation]]:
    """Return the incarnations of each node, oldest first; each node's ``polls`` must be in order.

    ``faults`` has the times during which each fault was active.
    """
    healed_ns = max((fault.stop for fault in faults), default=0)
    result: dict[str, list[Incarnation]] = {}
    by_node = sorted(polls, key=lambda poll: poll.node)
    for (node, _), group in groupby(by_node, lambda poll: (poll.node, poll.incarnation)):
        node_polls = list(group)
        median_ns = sorted(poll.answered - poll.requested for poll in node_polls)[
            len(node_polls) // 2
        ]
        observed_ns = [0]
        for earlier, later in pairwise(node_polls):
            answer_ns = min(earlier.answered - earlier.requested, median_ns)
            gap_ns = min(later.requested - earlier.answered, SHORT_HOLD_NS)
            observed_ns.append(observed_ns[-1] + answer_ns + gap_ns)
        result.setdefault(node, []).append(Incarnation(node_polls, observed_ns, FOREVER, faults))
    for incarnations in result.values():
        incarnations[-1] = replace(incarnations[-1], healed_ns=healed_ns)
    return result
