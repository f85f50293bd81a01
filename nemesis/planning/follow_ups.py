"""Sample a fault that begins at an event, while the system recovers from the fault before it.

A system that is left alone elects no leader, restarts no node and hardly logs.  So a fault at a
fixed time provokes the events, and its *follow-up* waits for one of them from the moment that the
first fault is undone.  For example: kill and restart the leader, and then pause whichever node
becomes the next leader, 10 ms after its election.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.controls import Capability
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import Fault, HealAll
from hearsay.nemesis.faults.membership import RemoveNode, TransferLeadership
from hearsay.nemesis.faults.network import Shun
from hearsay.nemesis.faults.target import All, AnyNode, Follower, Leader, TriggerNode
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import FaultTemplate, steps_of
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LogsLine,
    Restarts,
    Trigger,
)

_DEFAULT_LOG_PATTERN: Final = (
    "(?i)elect|leader|primary|snapshot|checkpoint|compact|recover|truncat|sync"
)
"""The log lines at which faults begin, unless the system names its own."""

# All numbers in this file, also the weights of triggers, are guesses.
_QUIET_NS: Final = Nanos(SECOND)
"""A write to a file is an event only if the file had been unchanged for this long."""

# One entry of each tuple is chosen at random, so a repeated entry is likelier.
_TRIGGER_COUNTS: Final = (1, 1, 1, 2, 2, 3, 4, 5)
"""The fault waits for this many log lines, or changes of files."""
_AFTER_RESTART_MS: Final = (100, 200, 300, 500, 800)
"""The time from the restart of a node to the fault."""
_AFTER_ELECTION_MS: Final = (0, 0, 10, 100)
"""The time from the election of a leader to the fault."""


def add_follow_up(
    rng: random.Random,
    first: Sequence[TimedFault],
    second: FaultTemplate,
    window_ns: int,
    catalogue: Catalogue,
) -> tuple[Sequence[TimedFault], Sequence[TimedFault]]:
    """Return the steps of ``first`` and those of its follow-up ``second``; the two never overlap.

    The last step of ``first`` may be shortened.  The follow-up ends at most ``window_ns`` after
    ``first``, unless it is a series that needs longer; one event then sets off all its steps.
    """
    *earlier, last = first
    trigger = _choose_trigger(
        rng,
        catalogue,
        after_election=_causes_election(last.fault),
        after_restart=_restarts_node(last.fault),
    )
    if isinstance(trigger, BecomesLeader) and _restarts_node(last.fault):
        # Restart at once, or the election would be over before the trigger begins to wait.
        last = replace(last, duration_ns=Nanos(0), holds=False)

    # The follow-up lasts for a quarter of the window, and may wait for its event during the rest.
    duration_ns = Nanos(window_ns // 4 // MS * MS)
    delay_ns = min(trigger.after_ns, duration_ns)
    relative_steps = steps_of(second, delay_ns, duration_ns)  # Their times count from the event.
    wait_max_ns = max(window_ns - relative_steps[-1].end_ns, duration_ns)

    first_ends_ns = Nanos(max(step.end_ns for step in (*earlier, last)))
    return (*earlier, last), [
        replace(
            step,
            at_ns=first_ends_ns,
            fault=_target_trigger_node(step.fault),
            when=replace(trigger, after_ns=step.at_ns, within_ns=wait_max_ns),
        )
        for step in relative_steps
    ]


def _choose_trigger(
    rng: random.Random, catalogue: Catalogue, *, after_election: bool, after_restart: bool
) -> Trigger:
    """Sample a trigger; events that the previous fault provokes are likelier than others."""
    pattern = rng.choice(catalogue.log_events or (_DEFAULT_LOG_PATTERN,))
    election = BecomesLeader(after_ns=Nanos(rng.choice(_AFTER_ELECTION_MS) * MS))
    # Wait for a later event only where several are likely: the default pattern matches many lines,
    # and a node that restarts changes several files.
    line_count = 1 if catalogue.log_events else rng.choice(_TRIGGER_COUNTS)
    file_count = rng.choice(_TRIGGER_COUNTS) if after_restart else 1

    weights: dict[Trigger, int] = {
        election: 8 if after_election else 1,
        LogsLine(pattern, count=line_count): 4,
        ChangesFile("*", _QUIET_NS, count=file_count): 4,
    }
    if after_restart:
        restart = Restarts(after_ns=Nanos(rng.choice(_AFTER_RESTART_MS) * MS))
        weights[restart] = 3

    supported = {
        trigger: weight
        for trigger, weight in weights.items()
        if type(trigger) not in catalogue.unsupported_triggers
    }
    if not supported:
        supported = {Restarts(): 1}
    return rng.choices(list(supported), list(supported.values()))[0]


def _causes_election(fault: Fault) -> bool:
    if isinstance(fault, TransferLeadership):
        return True
    hits_leader = isinstance(getattr(fault, "target", None), Leader | All)
    return hits_leader and (_restarts_node(fault) or isinstance(fault, RemoveNode))


def recovery_triggers(rng: random.Random, catalogue: Catalogue) -> Iterator[Trigger]:
    """Yield events at a node that is catching up: mostly one of the first files that it changes.

    A run has time for only a few of them, so none is repeated before all others were tried.
    """
    counts = range(1, max(_TRIGGER_COUNTS) + 1)
    while True:
        triggers = [_choose_trigger(rng, catalogue, after_election=False, after_restart=False)]
        if ChangesFile not in catalogue.unsupported_triggers:
            triggers += (ChangesFile("*", _QUIET_NS, count=count) for count in counts)
        yield from rng.sample(triggers, len(triggers))


def _restarts_node(fault: Fault) -> bool:
    return not isinstance(fault, HealAll) and Capability.KILL in fault.needs


def _target_trigger_node(fault: Fault) -> Fault:
    """Aim a stock fault that hits a single node at the node where the event happens."""
    is_single = isinstance(getattr(fault, "target", None), Leader | Follower | AnyNode)
    # A system's own fault may work only on its declared target.  The other two need a node other
    # than the leader.
    if not is_single or isinstance(fault, Custom | Shun | TransferLeadership):
        return fault
    aimed: Fault = replace(fault, target=TriggerNode())
    return aimed
