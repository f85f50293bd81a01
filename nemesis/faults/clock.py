"""The faults of clocks."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeAlias

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing
from hearsay.nemesis.controls import Capability, Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults.base import NodeFault
from hearsay.nemesis.faults.target import describe_target

LEASE_DRIFT_PPM: Final = 4_000
"""A drift that the leases of leaders tolerate, in parts per million; a guess."""


class ClockFault(NodeFault, frozen=True):
    """The base class of clock faults: ``inject`` imposes a condition, and ``undo`` lifts it."""

    needs = (Capability.CLOCK,)

    def __post_init__(self) -> None:
        # The condition's constructor validates the values.
        self.condition()

    def describe(self) -> str:
        return f"clock of {describe_target(self.target)}: {self._describe_effect()}"

    def condition(self) -> ClockCondition:
        """Return what is wrong with the clocks while the fault is active.

        Raises:
            ValueError: The fault has impossible values.
        """
        raise NotImplementedError

    def _describe_effect(self) -> str:
        raise NotImplementedError

    async def inject_node(self, node: NodeId, controls: Controls) -> Evidence:
        evidence = await controls.clocks.impose_on_clock(node, self.condition())
        return _prefixed(self._describe_effect(), evidence)

    async def undo(self, nodes: Sequence[NodeId], controls: Controls) -> Evidence:
        evidence = merge_evidence(
            [await controls.clocks.lift_from_clock(node, self.condition()) for node in nodes]
        )
        description = f"let the clocks of {', '.join(nodes)} run normally again"
        return _prefixed(description, evidence)


def _prefixed(text: str, evidence: Evidence) -> Evidence:
    """Return ``evidence`` with ``text`` before its description, and with the same effect."""
    return merge_evidence((Evidence(text, evidence.effect), evidence))


class ClockBump(ClockFault, frozen=True, tag="clock:bump"):
    """A fault that sets the target's wall clock forward or back.

    A negative ``offset_ns`` sets it back. Undoing the fault does not correct the clock: it runs on
    from the time that it shows.
    """

    offset_ns: int

    def condition(self) -> Bumped:
        return Bumped(self.offset_ns)

    def _describe_effect(self) -> str:
        return (
            f"set {'back' if self.offset_ns < 0 else 'forward'} by {abs(self.offset_ns) / 1e6:g} ms"
        )


class ClockSkew(ClockFault, frozen=True, tag="clock:skew"):
    """A fault that makes the target's wall clock wrong; it is undone by setting it right."""

    offset_ns: int

    def condition(self) -> Skewed:
        return Skewed(self.offset_ns)

    def _describe_effect(self) -> str:
        return f"off by {self.offset_ns / 1e6:+.10g} ms"


class ClockRate(ClockFault, frozen=True, tag="clock:rate"):
    """A fault that makes the target's clocks run too fast or too slow.

    ``ppm`` is the drift in parts per million: positive is fast, negative is slow.
    """

    ppm: int

    def condition(self) -> Drifting:
        return Drifting(self.ppm)

    def _describe_effect(self) -> str:
        return f"runs {abs(self.ppm):,} ppm too {'slow' if self.ppm < 0 else 'fast'}"


class ClockDrift(ClockRate, frozen=True, tag="clock:drift"):
    """A drift that is meant to stay within what the leases of leaders allow for."""


class ClockStrobe(ClockFault, frozen=True, tag="clock:strobe"):
    """A fault that makes the target's wall clock jump forward and back again, all the time."""

    offset_ns: Nanos
    period_ns: Nanos

    def condition(self) -> Strobing:
        return Strobing(self.offset_ns, self.period_ns)

    def _describe_effect(self) -> str:
        return f"jumps by {self.offset_ns / 1e6:g} ms and back, every {self.period_ns / 1e6:g} ms"


AnyClockFault: TypeAlias = ClockBump | ClockSkew | ClockRate | ClockDrift | ClockStrobe


def breaks_leases(fault: object) -> bool:
    """Return whether ``fault`` may make a clock more wrong than the leases of leaders allow for."""
    if isinstance(fault, ClockRate):
        return abs(fault.ppm) > LEASE_DRIFT_PPM
    return isinstance(fault, ClockFault)
