"""Tell whether a node or Hearsay is starved of CPU, which makes any system look slow.  No I/O."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Mapping
from statistics import fmean
from typing import Final, NamedTuple

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.event import Interference, InterferenceKind
from hearsay.system_under_test.programs.processes.tree import CpuUse

HEARSAY: Final = "Hearsay"
"""The name under which ``Starvation.record`` gets the ``own_cpu_use``."""

SPAN_NS: Final = 4 * SECOND
LACK_MAX_CORES: Final = 1 / 3
"""A node is starved if it gets this much less than it wants, over that span.  Both are guesses."""


class _Sample(NamedTuple):
    """A node wanted ``wanted_cores`` at ``until``, and has computed ``got_s`` from ``since`` on."""

    since: Nanos
    until: Nanos
    wanted_cores: float
    got_s: float


class Starvation:
    """Compares the CPU that each node's processes want with what they get.

    Suppose that ten other programs share two cores with a correct cluster.  Its leader then misses
    its heartbeats, and the nodes may never settle.  A node that is blocked for good is different:
    it wants no core, however busy the machine is.

    The kernel's own count of the waits would not do, since it ends with each thread, and a server
    may start one for each call.

    Hearsay's own event loop counts like a node, because all messages between nodes wait for it.
    So does each client program.

    Args:
        cores: No node can get more than these, so it is not starved for wanting more.
    """

    def __init__(self, cores: int) -> None:
        self._cores = cores
        self._last_time = Nanos(0)
        self._last_uses: Mapping[str, CpuUse] = {}
        self._samples: defaultdict[str, deque[_Sample]] = defaultdict(deque)

    def record(self, uses: Mapping[str, CpuUse], now: Nanos) -> None:
        """Note the present use of each running node; call this several times a second."""
        for node in uses.keys() & self._last_uses.keys():
            # The count falls if the node was restarted meanwhile.
            got_s = max(0, uses[node].used_s - self._last_uses[node].used_s)
            waited_s = uses[node].waited_s - self._last_uses[node].waited_s
            wanted: float = min(uses[node].runnable_threads, self._cores)
            if node == HEARSAY:  # It runs whenever it looks at itself, so the kernel must count.
                wanted = (got_s + waited_s) * SECOND / max(1, now - self._last_time)
            samples = self._samples[node]
            samples.append(_Sample(self._last_time, now, wanted, got_s))
            while samples[0].until < now - SPAN_NS:
                samples.popleft()
        self._last_time, self._last_uses = now, uses

    def check(self, now: Nanos) -> Interference | None:
        """Return the starvation of a node, if one has been starved lately."""
        for node, samples in self._samples.items():
            # A node that was not ready in time is killed before that is reported, so its last
            # samples still count for a while.
            since, until = samples[0].since, samples[-1].until
            if until < now - SPAN_NS or until == since:
                continue

            span_ns = until - since
            spans_ns = [sample.until - sample.since for sample in samples]
            wanted = fmean([sample.wanted_cores for sample in samples], spans_ns)
            got = sum(sample.got_s for sample in samples) * SECOND / span_ns
            # A node that has only just started has lacked nothing in the rest of the span.
            if (wanted - got) * min(1, span_ns / SPAN_NS) > LACK_MAX_CORES:
                # It concerns all nodes, since the others may depend on this one.  And their
                # time-outs and elections may follow it.
                return Interference(
                    time=now,
                    kind=InterferenceKind.STARVATION,
                    since=since,
                    until=Nanos(now + SPAN_NS),
                    description=f"{node} was starved of CPU: it wanted {wanted:.1f} cores, and got"
                    f" {got:.1f}; unless a node spins, give it more CPU, or lower --jobs in a"
                    " campaign",
                )
        return None
