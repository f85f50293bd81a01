"""The options that say how clients behave, the same for every workload."""

from __future__ import annotations

from enum import Enum
from typing import Final

from hearsay.workloads.options import option

TXN_BURST: Final = 5
"""The number of transactions that begin together, so that they conflict even in a fast database."""


class Contact(Enum):
    """The node that a client asks first."""

    PINNED = "pinned"
    ROAMING = "roaming"
    """Each operation starts at the next node, round-robin."""
    LEADER = "leader"
    """The node that leads, as far as the client knows."""


class Retries(Enum):
    """The requests that a client of the built-in cluster sends again."""

    NONE = "none"
    EXACTLY_ONCE = "exactly-once"


class ClientOptions:
    """The behavior of clients.

    The defaults are chosen to expose bugs: a request that may have been executed is never repeated,
    and a client keeps asking the same node first, even a faulty one.
    """

    clients: Contact = option(
        Contact.PINNED,
        "node that a client asks first: always the same one, round-robin, or the leader",
    )
    burst: int = option(
        0,
        f"average number of calls that begin together; by default {TXN_BURST} for the transactions"
        " of your own system (append, wr, mini), and otherwise 1",
        most=1000,
    )
    reconnect_ops: int = option(
        0, "number of answers after which a client reconnects; 0 means only when necessary"
    )
    retries: Retries = option(
        Retries.NONE,
        "whether an unanswered request is sent again: none for never, exactly-once for always",
    )


CLIENTS: Final = ClientOptions()
