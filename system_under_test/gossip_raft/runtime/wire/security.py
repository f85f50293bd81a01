"""Mutual TLS on all links of a cluster, if its configuration names certificates.

1. Callers without a certificate of the cluster's authority are refused.
2. The source named in a message must match the sender's certificate. A node may use only its own
   name. A client may use any name that is not a member's, and may send only client requests.
3. A caller checks the name of the node that it means to reach, not its address, which may be that
   of a proxy.
"""

from __future__ import annotations

import ssl
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import grpc
import grpc.aio

from hearsay.system_under_test.gossip_raft.runtime.configuration import Configuration
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError

CLIENTS: Final = "_clients"
"""The name in the one certificate that clients and the gateway share; no node may have it."""
AUTHORITY: Final = "ca"


@dataclass(frozen=True, slots=True)
class Security:
    """The certificate and key of one process, and the authority that it trusts, in PEM."""

    identity: str
    authority_file: Path
    certificate_file: Path
    key_file: Path
    authority: bytes = field(repr=False)
    certificate: bytes = field(repr=False)
    key: bytes = field(repr=False)

    def channel_credentials(self) -> grpc.ChannelCredentials:
        return grpc.ssl_channel_credentials(self.authority, self.key, self.certificate)

    def server_credentials(self) -> grpc.ServerCredentials:
        return grpc.ssl_server_credentials(
            [(self.key, self.certificate)], self.authority, require_client_auth=True
        )

    def http_context(self) -> ssl.SSLContext:
        """Return the TLS settings of an HTTP server that demands certificates of its clients."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate_file, self.key_file)
        context.load_verify_locations(self.authority_file)
        context.verify_mode = ssl.CERT_REQUIRED
        return context


def security_of(configuration: Configuration, identity: str) -> Security | None:
    """Load the certificates of ``identity``; return ``None`` if TLS is off.

    ``identity`` is the name of a node, or ``CLIENTS``.

    Raises:
        ConfigurationError: A file is missing, or not the PEM it should be.
    """
    if configuration.tls is None:
        return None
    try:
        return load_security(configuration.tls, identity)
    except OSError as error:
        # ssl's errors are OSErrors without strerror; their text has the reason.
        reason = error.strerror or error
        problem = f"cannot load the certificates of {identity} from {configuration.tls}: {reason}"
        raise ConfigurationError(configuration.file, "tls.directory", problem) from error


def load_security(directory: Path, identity: str) -> Security:
    """Load the certificates of ``identity`` from ``directory``.

    Raises:
        OSError: A file is missing, or not the PEM it should be (``ssl.SSLError``).
    """
    files = (
        certificate_file(directory, AUTHORITY),
        certificate_file(directory, identity),
        key_file(directory, identity),
    )
    security = Security(identity, *files, *(file.read_bytes() for file in files))
    security.http_context()  # gRPC has no useful error if the files do not match.
    return security


def certificate_file(directory: Path, identity: str) -> Path:
    return directory / f"{identity}.pem"


def key_file(directory: Path, identity: str) -> Path:
    return directory / f"{identity}.key"


def speaker(context: grpc.aio.ServicerContext[Any, Any]) -> str:
    """Return the name in the caller's certificate; "" if there is none."""
    names = context.auth_context().get("x509_common_name", ())
    return next((bytes(name).decode(errors="replace") for name in names), "")


def objection(identity: str, source: str, members: Collection[str]) -> str | None:
    """Return why the holder of ``identity``'s certificate may not send under the name ``source``.

    Return ``None`` if it may. A node may use only its own name, a client any name but a member's.
    """
    may_speak = source not in members if identity == CLIENTS else source == identity
    return None if may_speak else describe_forgery(identity, source)


def describe_forgery(identity: str, source: str) -> str:
    """Return the error text for a sender that claims a name its certificate does not allow.

    ``identity`` is the name in the certificate, and ``source`` the name claimed in the message.
    """
    return f"the certificate of {identity!r} does not allow messages sent as {source!r}"
