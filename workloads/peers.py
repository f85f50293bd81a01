"""The names that other tools have for the same tests, and what these tests demand by default.

A history of another tool is judged as that tool would judge it, and one of ours as our run asked.
The options and ``--initial`` of ``hearsay check`` override both.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Final

from hearsay.histories.call import Value
from hearsay.workloads.options import Setting


@dataclass(frozen=True, slots=True)
class Peer:
    """A test of another tool.

    Attributes:
        workload: The name of our workload that is the same test.
        settings: Options that make our workload match the calls and demands of the other test.
        initial: The initial value of every object in that test; ``None`` if they start empty.
    """

    workload: str
    settings: Mapping[str, Setting] = field(default_factory=dict)
    initial: Value = None


_EVENTUAL: Final = {"consistency": "eventual"}
_ONE_COUNTER: Final[Mapping[str, Setting]] = {
    **_EVENTUAL,
    "keys-active": 1,
    "ops-per-key": 1_000_000,
    "reads-percent": 0,
}
"""Maelstrom's nodes have a single counter, and only the reads at the end must be right."""

PEERS: Final[Mapping[str, Peer]] = MappingProxyType(
    {
        # Jepsen's and Elle's
        "set": Peer("set", _EVENTUAL),
        "set-full": Peer("set-full", _EVENTUAL),
        "counter": Peer("counter", _EVENTUAL),
        "bank": Peer("bank", {"funds": "given"}),
        "total-queue": Peer("total-queue", {"duplicates": "allowed"}),
        "causal": Peer("causal", initial=0),
        "list-append": Peer("append"),
        "rw-register": Peer("wr", {"history": "partial"}),
        "linearizable-register": Peer("cas-register"),
        # Maelstrom's
        "lin-kv": Peer("cas-register"),
        "g-set": Peer("set-full", _EVENTUAL),
        "g-counter": Peer("counter", _ONE_COUNTER),
        "pn-counter": Peer("counter", {**_ONE_COUNTER, "decrements-percent": 50}),
        "txn-list-append": Peer("append"),
        "txn-rw-register": Peer("wr"),
    }
)
"""The tests by the names that other tools use.  If we use the same name, the other tool's meaning
applies only to files of other tools."""


def meant_by(name: str, *, theirs: bool) -> Peer:
    """Return the test that ``name`` means.

    Args:
        name: The name of a test, ours or another tool's; it need not exist.
        theirs: Whether another tool wrote the history, so that its names take precedence.
    """
    peer = PEERS.get(name)
    is_only_theirs = peer is not None and peer.workload != name
    return peer if peer is not None and (theirs or is_only_theirs) else Peer(name)
