"""The description of a planted bug: a wrong protocol rule or wrong storage, and what it breaks."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.ports import Storage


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
    FLAPPING = "nodes that are cut off one right after the other"
    DELAY_PAST_ELECTION = "messages delayed past an election"
    CHAINS = "nodes that pull from each other"
    FAULT_FREE_PERIOD = "a calm run"
    LOW_LOAD = "few requests"
    OVERLAPPING_FAULTS = "several faults at once"


def _unwrapped_storage(storage: Storage) -> Storage:
    return storage


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """One planted bug of the zoo.

    Attributes:
        name: Its name in ``--bug`` and in transcripts.
        summary: The behavior of the wrong node, in one sentence.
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
        rules: Creates the ``Rules``, the object that makes the node's protocol decisions.
        storage: Wraps the storage that the ``Host`` is given.
    """

    name: str
    summary: str
    breaks: tuple[str, ...]
    catalogue_ids: tuple[str, ...] = ()
    needs: tuple[Need, ...] = ()
    nodes_min: int = 3
    revealed_by: tuple[str, ...] = ()
    found_by_random_runs: bool = True
    rules: Callable[[], Rules] = Rules
    storage: Callable[[Storage], Storage] = _unwrapped_storage

    def docstring_part(self, part: str) -> str:
        """Return what the bug's class docstring says after ``part`` and a colon, or "".

        The parts are ``Mechanism``, ``Seen`` (if a source is known), ``Needs`` and ``Revealed by``.
        """
        docs = (kind.__doc__ or "" for kind in (self.rules, self.storage))
        docstring = " ".join(next((doc for doc in docs if "Mechanism: " in doc), "").split())
        _, _, after = docstring.partition(f"{part}: ")
        return re.split(r" (?:Mechanism|Seen|Needs|Revealed by): ", after)[0].rstrip(".")
