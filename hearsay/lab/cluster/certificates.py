"""Make the TLS certificates of a cluster that this process starts."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from hearsay.errors import EnvironmentFailure
from hearsay.system_under_test.gossip_raft.runtime.errors import CertificatesFailed
from hearsay.system_under_test.gossip_raft.runtime.wire.security import (
    CLIENTS,
    Security,
    load_security,
)
from hearsay.wall_clock import utc_now


def make_security(directory: Path, nodes: Iterable[str], hosts: Iterable[str] = ()) -> Security:
    """Create any missing certificates in ``directory``; return the TLS settings for clients.

    ``hosts`` are the machines on which the cluster serves HTTPS.

    Raises:
        EnvironmentFailure: The certificates cannot be made, or existing ones are broken.
    """
    # Imported here because it takes a while, and most clusters have no certificates.
    from hearsay.system_under_test.gossip_raft.runtime.wire.certificates import (  # noqa: PLC0415
        make_certificates,
    )

    try:
        make_certificates(directory, nodes, utc_now(), hosts)
        return load_security(directory, CLIENTS)
    except (CertificatesFailed, OSError) as error:
        raise EnvironmentFailure(f"certificates: {error}") from error
