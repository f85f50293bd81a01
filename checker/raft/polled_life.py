"""The polls of one life of a node, and the streaks in which its answers stayed the same.

One poll proves little.  Its fields are read at different moments, some lag behind the others, and a
node may be caught halfway through a change.  So only what *held* is believed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from typing import Final

from hearsay.histories.cluster.poll import NodePoll, Status, StatusPoll
from hearsay.histories.op import SECOND

BRIEFLY_NS: Final = 2 * SECOND // 10
HOLD_NS: Final = 4 * SECOND // 10
LONG_NS: Final = 3 * SECOND
"""The times for which an answer must hold; the more it is in doubt, the longer."""

POLLS_MIN: Final = 3


@dataclass(frozen=True, slots=True)
class Seen:
    """The witness of a fact: what ``node`` answered, up to the time ``at``."""

    node: str
    at: int
    words: str

    def __str__(self) -> str:
        return f"{self.node} at {self.at / SECOND:.3f} s: {self.words}"


@dataclass(frozen=True, slots=True)
class PolledLife:
    """The ``polls`` of one life of a node, in order.

    ``watched_ns[k]`` is the time for which the node had been watched when it got ``polls[k]``.  The
    time between two polls counts only up to ``BRIEFLY_NS``, because the node may have been paused.
    """

    polls: Sequence[NodePoll]
    watched_ns: Sequence[int]

    def streaks(self, key: Callable[[Status], object]) -> Iterator[Streak]:
        """Split the statuses wherever their ``key`` changes."""
        statuses = (
            (poll, watched_ns)
            for poll, watched_ns in zip(self.polls, self.watched_ns, strict=True)
            if isinstance(poll, StatusPoll)
        )
        for _, group in groupby(statuses, lambda pair: key(pair[0].status)):
            polls, times = zip(*group, strict=True)
            yield Streak(polls, times[-1] - times[0])


@dataclass(frozen=True, slots=True)
class Streak:
    """Successive ``polls`` of one life of a node that agree in some respect."""

    polls: Sequence[StatusPoll]
    watched_ns: int

    @property
    def status(self) -> Status:
        """Return the last status."""
        return self.polls[-1].status

    def held(self, duration_ns: int) -> bool:
        """Return whether the polls were repeated, and went on for ``duration_ns``."""
        return len(self.polls) >= POLLS_MIN and self.watched_ns >= duration_ns

    def seen(self, what: str) -> Seen:
        """Return the polls as a witness; ``what`` is what they said: "leader of term 3"."""
        first, last = self.polls[0], self.polls[-1]
        since = f"since {first.asked / SECOND:.3f} s, after its start {first.life}"
        return Seen(first.node, last.answered, f"{what}, in {len(self.polls):,} polls {since}")


def lives_of(polls: Iterable[NodePoll]) -> dict[str, list[PolledLife]]:
    """Return the lives of each node, oldest first; each node's ``polls`` must be in order."""
    lives_by_node: dict[str, list[PolledLife]] = {}
    by_node = sorted(polls, key=lambda poll: poll.node)
    for (node, _), group in groupby(by_node, lambda poll: (poll.node, poll.life)):
        own = list(group)
        watched_ns = [0]
        for earlier, later in pairwise(own):
            watched_ns.append(watched_ns[-1] + min(later.asked - earlier.answered, BRIEFLY_NS))
        lives_by_node.setdefault(node, []).append(PolledLife(own, watched_ns))
    return lives_by_node
