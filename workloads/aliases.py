"""Map the test names of other tools, such as Jepsen and Maelstrom, to our workloads and options.

A history from another tool is checked as that tool would check it. A history from Hearsay is
checked by the options of its run. In both cases, workload options and ``--initial`` given to
``hearsay check`` take precedence.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from msgspec import Struct, field

from hearsay.histories.calls.call import Value
from hearsay.workloads.options import Setting


class WorkloadAlias(Struct, frozen=True):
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
_ONE_OBJECT: Final[Mapping[str, Setting]] = {
    **_EVENTUAL,
    "keys-active": 1,
    "ops-per-key": 1_000_000,
    "concurrency-per-key-max": 1000,
    "reads-percent": 50,
    "quiet-ms": 10_000,
}
"""Maelstrom's tests of convergence: one object, checked by final reads after a quiet period."""

_PN_COUNTER: Final = {**_ONE_OBJECT, "increment-min": 0, "decrements-percent": 50}
_G_COUNTER: Final = {**_ONE_OBJECT, "increment-min": 0, "reads-percent": 67}
"""Maelstrom leaves out the decrements of pn-counter, so two calls in three are reads."""

_LIN_KV: Final[Mapping[str, Setting]] = {
    "reads-percent": 50,
    "writes-percent": 33,
    "value-min": 0,
    "expected": "present",
}
_TXN: Final[Mapping[str, Setting]] = {
    "keys-active": 10,
    "key-distribution": "zipf",
    "writes-per-key": 16,
}

WORKLOAD_ALIASES: Final[Mapping[str, WorkloadAlias]] = MappingProxyType(
    {
        # Jepsen's and Elle's
        "set": WorkloadAlias("set", {**_EVENTUAL, "duplicates": "allowed"}),
        "set-full": WorkloadAlias("set-full", _EVENTUAL),
        "counter": WorkloadAlias("counter", _EVENTUAL),
        "bank": WorkloadAlias("bank", {"funds": "given"}),
        "total-queue": WorkloadAlias("total-queue", {"duplicates": "allowed"}),
        "causal": WorkloadAlias("causal", initial=0),
        "list-append": WorkloadAlias("append"),
        "rw-register": WorkloadAlias("wr", {"history": "partial"}),
        "linearizable-register": WorkloadAlias("cas-register"),
        # Maelstrom's
        "lin-kv": WorkloadAlias("cas-register", _LIN_KV),
        "g-set": WorkloadAlias("set-full", _ONE_OBJECT),
        "g-counter": WorkloadAlias("counter", _G_COUNTER),
        "pn-counter": WorkloadAlias("counter", _PN_COUNTER),
        "txn-list-append": WorkloadAlias("append", _TXN),
        "txn-rw-register": WorkloadAlias("wr", _TXN),
    }
)
"""Maps the name of another tool's test to our equivalent workload and its options.

Some names, such as "set", are used both by Jepsen and by us. For a history from Jepsen, "set" means
our workload with the options given here; for one of our own, these options are not used.
"""


def resolve_alias(name: str, *, is_foreign: bool) -> WorkloadAlias:
    """Return the workload and settings that the test name ``name`` stands for.

    Args:
        name: The name of our workload or of another tool's test. An unknown name is no error: it is
            returned as the workload, without settings.
        is_foreign: True if another tool wrote the history. A name that both use, such as "set",
            then means that tool's test instead of our workload.
    """
    alias = WORKLOAD_ALIASES.get(name)
    if alias is None:
        return WorkloadAlias(name)
    is_also_ours = alias.workload == name
    return WorkloadAlias(name) if is_also_ours and not is_foreign else alias
