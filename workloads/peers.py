"""Map the test names of other tools, such as Jepsen and Maelstrom, to our workloads and options.

A history from another tool is judged as that tool would judge it, and one from Hearsay by the
options of its run. In both cases, workload options and ``--initial`` given to ``hearsay check``
take precedence.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Final

from hearsay.histories.call import Value
from hearsay.workloads.options import Setting


@dataclass(frozen=True, slots=True)
class PeerTest:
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

PEERS: Final[Mapping[str, PeerTest]] = MappingProxyType(
    {
        # Jepsen's and Elle's
        "set": PeerTest("set", _EVENTUAL),
        "set-full": PeerTest("set-full", _EVENTUAL),
        "counter": PeerTest("counter", _EVENTUAL),
        "bank": PeerTest("bank", {"funds": "given"}),
        "total-queue": PeerTest("total-queue", {"duplicates": "allowed"}),
        "causal": PeerTest("causal", initial=0),
        "list-append": PeerTest("append"),
        "rw-register": PeerTest("wr", {"history": "partial"}),
        "linearizable-register": PeerTest("cas-register"),
        # Maelstrom's
        "lin-kv": PeerTest("cas-register"),
        "g-set": PeerTest("set-full", _EVENTUAL),
        "g-counter": PeerTest("counter", _ONE_COUNTER),
        "pn-counter": PeerTest("counter", {**_ONE_COUNTER, "decrements-percent": 50}),
        "txn-list-append": PeerTest("append"),
        "txn-rw-register": PeerTest("wr"),
    }
)
"""The tests of other tools, by their names there.

If one of our workloads has the same name, the entry applies only to other tools' histories.
"""


def meant_by(name: str, *, theirs: bool) -> PeerTest:
    """Return the test that ``name`` means.

    Args:
        name: The name of a test, ours or another tool's; it need not exist.
        theirs: True if another tool wrote the history, so that its names take precedence.
    """
    peer = PEERS.get(name)
    is_only_theirs = peer is not None and peer.workload != name
    return peer if peer is not None and (theirs or is_only_theirs) else PeerTest(name)
