"""Make new schedules from old ones, for a search that tries variations of a promising schedule.

Each mutation is determined by its arguments alone and preserves the invariants of ``Schedule``. The
final ``HealAll`` step keeps its time.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Final, TypeAlias

from msgspec.structs import replace

from hearsay.nemesis.fault import Fault
from hearsay.nemesis.schedule import Schedule, Timed, arrange
from hearsay.nemesis.target import AnyNode, Follower, Leader, Minority, Named, Target
from hearsay.system_under_test.names import MS, Nanos, NodeId

Steps: TypeAlias = list[Timed]

_DURATION_MIN_NS: Final = 20 * MS


def mutate(
    rng: random.Random, schedule: Schedule, other: Schedule, nodes: Sequence[NodeId]
) -> Schedule:
    """Return ``schedule`` with one random change.

    A fault is moved, dropped, repeated, made longer or shorter, aimed at another target, or copied
    from ``other``.  Or the beginning of one schedule is joined with the rest of the other.

    Args:
        rng: The only source of randomness.
        schedule: The schedule to vary; it is not modified.
        other: The schedule that other faults are taken from.
        nodes: All nodes of the cluster.
    """
    steps, healed_ns = list(schedule.steps[:-1]), schedule.steps[-1].at_ns
    # The last step of a schedule, which heals everything, is never copied.
    others = [step for step in other.steps[:-1] if step.at_ns < healed_ns]
    if not healed_ns:
        return schedule
    if not steps:
        return arrange(others, healed_ns)
    change = rng.choice(_CHANGES)
    return arrange(change(rng, steps, others, nodes, healed_ns), healed_ns)


def _moved(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    """Move one fault in time; small shifts are likelier than large ones."""
    del others, nodes
    at = rng.randrange(len(steps))
    span = max(1, int(until_ns * 0.5 ** rng.randint(1, 8)))
    moved_ns = steps[at].at_ns + rng.randint(-span, span)
    steps[at] = replace(steps[at], at_ns=Nanos(min(max(0, moved_ns), until_ns - 1)))
    return steps


def _dropped(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    del others, nodes, until_ns
    del steps[rng.randrange(len(steps))]
    return steps


def _repeated(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    del others, nodes
    again = rng.choice(steps)
    return [*steps, replace(again, at_ns=Nanos(rng.randrange(until_ns)))]


def _resized(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    del others, nodes, until_ns
    at = rng.randrange(len(steps))
    factor = rng.choice((0.1, 0.25, 0.5, 0.8, 1.25, 2.0))
    duration_ns = max(_DURATION_MIN_NS, int(steps[at].duration_ns * factor))
    steps[at] = replace(steps[at], duration_ns=Nanos(duration_ns))
    return steps


def _retargeted(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    del others, until_ns
    at = rng.randrange(len(steps))
    steps[at] = replace(steps[at], fault=retarget(rng, steps[at].fault, nodes))
    return steps


def _taken_over(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    """Return the schedule ``steps`` plus a random fault from a second schedule, ``others``.

    The new fault keeps its start time, or begins when a random fault of ``steps`` ends.
    """
    if not others:
        return _repeated(rng, steps, others, nodes, until_ns)
    taken = rng.choice(others)
    if rng.random() < 0.5:
        before = rng.choice(steps)
        taken = replace(taken, at_ns=Nanos(before.at_ns + before.duration_ns))
    return [*steps, taken]


def _crossed(
    rng: random.Random, steps: Steps, others: Steps, nodes: Sequence[NodeId], until_ns: int
) -> Steps:
    """Cut both schedules at one random time; join the start of one to the rest of the other."""
    del nodes
    cut_ns = rng.randrange(until_ns)
    first, then = (steps, others) if rng.random() < 0.5 else (others, steps)
    return [
        *(step for step in first if step.at_ns < cut_ns),
        *(step for step in then if step.at_ns >= cut_ns),
    ]


_Change: TypeAlias = Callable[[random.Random, Steps, Steps, Sequence[NodeId], int], Steps]
_CHANGES: Final[tuple[_Change, ...]] = (
    _moved,
    _dropped,
    _repeated,
    _resized,
    _retargeted,
    _taken_over,
    _crossed,
)


def retarget(rng: random.Random, fault: Fault, nodes: Sequence[NodeId]) -> Fault:
    """Return ``fault`` with a new random target, or unchanged if it has no target field.

    The new target is a role or a named node, and covers at most a minority of the cluster.
    """
    aims = [name for name in ("source", "dest", "target") if hasattr(fault, name)]
    return replace(fault, **{rng.choice(aims): _target(rng, nodes)}) if aims else fault


def _target(rng: random.Random, nodes: Sequence[NodeId]) -> Target:
    roles: tuple[Target, ...] = (Leader(), Follower(), AnyNode(), Minority())
    return rng.choice((*roles, Named((rng.choice(nodes),))))
