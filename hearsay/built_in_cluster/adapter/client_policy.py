"""How long the clients of the built-in cluster wait, in live and simulated runs alike."""

from __future__ import annotations

from typing import Final

from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import (
    ClientPolicy,
    Retries,
    SessionTimeouts,
)
from hearsay.workloads.client_options import ClientOptions, Contact


def policy_of(clients: ClientOptions) -> ClientPolicy:
    """Return how the sessions of such clients choose nodes and repeat requests."""
    return ClientPolicy(
        retries=Retries(clients.retries.value),
        round_robin=clients.clients is Contact.ROAMING,
        follows_leader=clients.clients is Contact.LEADER,
    )


GRACE_MS: Final = 1000
"""The driver waits this much longer for a call than the client of the built-in cluster does.

So the client times out first, and its more informative error goes into the history.
The number is a guess.
"""


def session_timeouts(timeout_ms: int) -> SessionTimeouts:
    """Return the clients' timeouts; one attempt may use half of a call's time, to allow a retry."""
    return SessionTimeouts(
        attempt=Nanos(timeout_ms * MS // 2),
        operation=Nanos(timeout_ms * MS),
    )
