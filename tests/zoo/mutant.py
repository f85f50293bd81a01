"""The description of a bug of the zoo: what it needs, and what it breaks."""

from __future__ import annotations

from contextlib import AbstractContextManager
from dataclasses import dataclass
from enum import Enum

from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug
from tests.zoo.patch import Patch, applied


class Need(Enum):
    """A condition without which a bug cannot be seen, such as a fault or a kind of request."""

    ELECTION = "a change of leaders"
    CRASH = "crash and restart"
    STOP = "graceful shutdowns"
    POWER_LOSS = "power loss"
    WIPED_DISK = "a lost disk"
    DISK_ERROR = "a failing disk"
    FULL_DISK = "a full disk"
    BIT_FLIP = "a damaged record"
    PARTITION = "partition"
    ONE_WAY_PARTITION = "a link that is cut in one direction"
    LOSS = "lost messages"
    DELAY = "delayed messages"
    DUPLICATION = "repeated messages"
    CLOCK_DRIFT = "clocks that drift apart"
    PAUSE = "a paused process"
    COMPACTION = "a small snapshot threshold"
    SMALL_BATCHES = "small batches of entries"
    MEMBERSHIP = "membership changes"
    TRANSFER = "a transfer of leadership"
    RETRIES = "clients that repeat requests"
    TRANSACTIONS = "transactions"
    REFUSALS = "refused transactions"
    READS = "reads right after writes"
    BATCHES = "requests with several commands"
    EMPTY_ENTRIES = "entries without content"
    LEASE_READS = "reads by lease"
    GATEWAY = "requests that followers forward"
    OVERLOAD = "overload"
    PARTIAL_PARTITION = "nodes that hear others but not the leader"
    HUB = "only one node that reaches a majority"
    FLAPPING = "nodes that are cut off one right after the other"
    DELAY_PAST_ELECTION = "messages delayed past an election"
    CHAINS = "nodes that pull from each other"
    FAULT_FREE_PERIOD = "a calm run"
    LOW_LOAD = "few requests"
    OVERLAPPING_FAULTS = "several faults at once"
    SICK_NODE = "a node that is degraded for a long time"
    LARGE_ENTRIES = "large entries"


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant(PlantedBug):
    """One planted bug of the zoo.

    Attributes:
        breaks: The names of the properties that the bug violates.
        catalogue_ids: Its numbers in the catalogue of known bugs; the package's docstring explains
            them.
        needs: The faults, requests or settings that a run needs to show the bug; empty if any run
            can show it.
        nodes_min: The size of the smallest cluster in which it does harm.
        revealed_by: The names of the checks that fail in its directed schedule. Each is a violated
            invariant (such as "one vote a term"), "linearizability", "claim" (an assertion written
            in the schedule), or "in-node assertion" (a node stopped itself).
        found_by_random_runs: True if random runs find it in a reasonable time.
    """

    breaks: tuple[str, ...]
    catalogue_ids: tuple[str, ...] = ()
    needs: tuple[Need, ...] = ()
    nodes_min: int = 3
    revealed_by: tuple[str, ...] = ()
    found_by_random_runs: bool = True

    @property
    def patches(self) -> tuple[Patch, ...]:
        return getattr(self.rules, "patches", ())

    def planted(self) -> AbstractContextManager[None]:
        return applied(self.patches)
