"""Tell whether a live run is starved of CPU, which makes any system and any client look slow."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.base.operating_system import run_queue_seconds, throttled_seconds
from hearsay.base.units import SECOND, Nanos
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.histories.cluster.event import Interference, InterferenceKind
from hearsay.system_under_test.programs.processes.tree import list_trees, queued_seconds

_STARVED_SHARE_MIN: Final = 1 / 3
_STARVED_MIN_S: Final = 3.0
"""The start of the nodes alone may use up all cores for a few seconds.  Both values are guesses."""

_SPAN_MIN_NS: Final = 5 * SECOND
"""A node is watched for at least this long, so that a restart alone does not count; a guess."""
_REMEDY: Final = "give it more CPU, or lower --jobs in a campaign"


class StarvationMeter:
    """Measures for how long the calling thread, or its cgroup, has to wait for a core."""

    def __init__(self) -> None:
        self._began_s = monotonic_seconds()
        self._throttled_s = throttled_seconds()
        self._queued_s = run_queue_seconds()

    def describe(self) -> str:
        """Say that the run has been starved since this object was made, with the remedy; or ""."""
        limit_s = max(_STARVED_MIN_S, _STARVED_SHARE_MIN * (monotonic_seconds() - self._began_s))
        if throttled_seconds() - self._throttled_s > limit_s:
            cause = "its container or cgroup kept using up its quota"
        elif run_queue_seconds() - self._queued_s > limit_s:
            cause = "all cores were busy"
        else:
            return ""
        return f"the run was starved of CPU, because {cause}; {_REMEDY}"


class StarvedNodes:
    """Finds the times at which a node has spent most of its time waiting for a core.

    Suppose that ten other programs share two cores with a correct cluster.  Its leader then misses
    its heartbeats, and the nodes may never settle.  A node that is blocked for good is different:
    it waits for no core, however busy the machine is.
    """

    def __init__(self) -> None:
        self._since = Nanos(0)
        self._queued_s: dict[int, float] = {}
        """For how long each thread had waited at the time ``_since``."""
        self._starved: list[str] = []
        """The nodes that were measured as starved at that time."""

    def check(self, root_pids: Mapping[str, int], now: Nanos) -> Interference | None:
        """Return the starvation of a node since the last check, if that was long enough ago."""
        if now - self._since < _SPAN_MIN_NS:
            return None

        trees = list_trees(root_pids.values())
        since, before_s = self._since, self._queued_s
        self._since, self._queued_s = now, {}
        span_s = (now - since) / SECOND
        # A node that was not ready in time is killed before that is reported, and its waits are
        # gone with it.  If it was starved at the last check, we assume that it stayed so.
        gone = [node for node in self._starved if node not in root_pids]
        self._starved = []
        for node, root in root_pids.items():
            queued_s = queued_seconds(trees[root])
            self._queued_s |= queued_s
            waits_s = [total_s - before_s.get(thread, 0) for thread, total_s in queued_s.items()]
            if _is_starved(waits_s, span_s):
                self._starved.append(node)

        starved = [*self._starved, *gone]
        if not starved:
            return None
        # It concerns all nodes, since the others may depend on this one.  And it may go on until
        # the next check.
        return Interference(
            time=now,
            kind=InterferenceKind.STARVATION,
            since=since,
            until=Nanos(now + _SPAN_MIN_NS),
            description=(
                f"{starved[0]} was starved of CPU, and waited for a core for most of the time;"
                f" unless a node spins, {_REMEDY}"
            ),
        )


def _is_starved(waits_s: Sequence[float], span_s: float) -> bool:
    """Return whether a node is starved whose threads have waited this long within ``span_s``."""
    if max(waits_s, default=0) > span_s / 2:
        return True
    # The threads of a busy server share the waiting, so their times are added up.  That limit
    # is higher, since a node's helper threads also wait side by side on a machine that is merely
    # busy, and a real stall must be found there.
    return sum(waits_s) > span_s
