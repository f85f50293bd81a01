"""Map the test names of other tools, such as Jepsen and Maelstrom, to our workloads and options.

A history from another tool is judged as that tool would judge it. A history from Hearsay is judged
by the options of its run. In both cases, workload options and ``--initial`` given to ``hearsay
check`` take precedence.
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
    """One of the tests that Jepsen, Elle or Maelstrom offers, expressed as a workload of ours.

    Attributes:
        workload: The name of our workload that is the same test.
        settings: Options that make our workload make the same calls and checks as the other test.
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
"""The settings for Maelstrom's counter tests: one counter, which is read only at the end."""

PEERS: Final[Mapping[str, PeerTest]] = MappingProxyType(
    {
        # Jepsen's and Elle's
        "set": PeerTest("set", {**_EVENTUAL, "duplicates": "allowed"}),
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
"""Maps the name of another tool's test to our equivalent workload and its options.

Some names, such as "set", are used both by Jepsen and by us. For a history from Jepsen, "set" means
our workload with the options given here; for one of our own, these options are not used.
"""


def meant_by(name: str, *, is_foreign: bool) -> PeerTest:
    """Return the workload and settings that the test name ``name`` stands for.

    Args:
        name: The name of our workload or of another tool's test. An unknown name is no error: it is
            returned as the workload, without settings.
        is_foreign: True if another tool wrote the history. A name that both use, such as "set",
            then means that tool's test instead of our workload.
    """
    peer = PEERS.get(name)
    is_only_foreign = peer is not None and peer.workload != name
    return peer if peer is not None and (is_foreign or is_only_foreign) else PeerTest(name)
