"""Make the certificates of a cluster: an authority, one for each node, one for all clients.

::

    ca.pem  ca.key  n0.pem  n0.key  n1.pem  n1.key  _clients.pem  _clients.key

1. The authority signs for this cluster only, so a certificate of another cluster is worth nothing
   here, whatever name it has.
2. A node may send messages only under the common name of its certificate (``security.objection``).
   The certificate also lists that name as a DNS name (subject alternative name), so that a caller
   can verify which node it has reached, even through a proxy.
3. Keys are EC P-256 (RFC 5480), readable by their owner only.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from hearsay.system_under_test.gossip_raft.runtime.configuration import LOOPBACK
from hearsay.system_under_test.gossip_raft.runtime.errors import CertificatesFailed
from hearsay.system_under_test.gossip_raft.runtime.wire.security import (
    AUTHORITY,
    CLIENTS,
    certificate_file,
    key_file,
)

VALID_FOR: Final = timedelta(days=5 * 365)
_BACKDATED: Final = timedelta(days=1)
"""New certificates are backdated by this much, for machines whose clocks are behind ours."""
_COMMON_NAME_MAX: Final = 64


def make_certificates(
    directory: Path, nodes: Iterable[str], now: datetime, hosts: Iterable[str] = ()
) -> None:
    """Create the missing certificates in ``directory`` for ``nodes`` and the clients.

    Args:
        directory: Made if absent, readable by its owner only.
        nodes: The names of the nodes.
        now: The time in UTC; the certificates are valid from one day earlier.
        hosts: The machines that serve the gateway or metrics; HTTPS clients check these names.

    Raises:
        CertificatesFailed: A name is not allowed, or a file cannot be read or written.
    """
    names = [*nodes, CLIENTS]
    for name in names:
        if len(name) > _COMMON_NAME_MAX or name in (AUTHORITY, LOOPBACK):
            raise CertificatesFailed(
                f"a node with certificates cannot be named {name!r}: the name is reserved, "
                f"or longer than {_COMMON_NAME_MAX} characters"
            )
    # Leave out hosts that are named like a node: only that node's certificate may have its name.
    shared = sorted({LOOPBACK, *hosts} - {name.lower() for name in names})
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        with _locked(directory):
            for name in names:
                if not certificate_file(directory, name).exists():
                    _write(directory, name, *_node_certificate(directory, name, shared, now))
    except OSError as error:
        raise CertificatesFailed(f"certificates in {directory}: {error.strerror}") from error
    except ValueError as error:
        raise CertificatesFailed(f"certificates in {directory}: {error}") from error


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Lock ``directory``, so that nodes starting together create only one certificate authority."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _authority(
    directory: Path, now: datetime
) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    if certificate_file(directory, AUTHORITY).exists():
        loaded = serialization.load_pem_private_key(
            key_file(directory, AUTHORITY).read_bytes(), password=None
        )
        if not isinstance(loaded, ec.EllipticCurvePrivateKey):
            raise ValueError("the certificate authority's key is not an elliptic-curve key")
        text = certificate_file(directory, AUTHORITY).read_bytes()
        return x509.load_pem_x509_certificate(text), loaded
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name("hearsay cluster authority")
    certificate = (
        _builder(name, name, key, key, now)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(authority=True), critical=True)
        .sign(key, hashes.SHA256())
    )
    _write(directory, AUTHORITY, certificate, key)
    return certificate, key


def _node_certificate(
    directory: Path, name: str, hosts: Iterable[str], now: datetime
) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    authority, authority_key = _authority(directory, now)
    key = ec.generate_private_key(ec.SECP256R1())
    names = x509.SubjectAlternativeName([x509.DNSName(name), *map(_host_name, hosts)])
    # A node is both a TLS client and a TLS server.
    purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    certificate = (
        _builder(_name(name), authority.subject, key, authority_key, now)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        .add_extension(names, critical=False)
        .sign(authority_key, hashes.SHA256())
    )
    return certificate, key


def _host_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(IPv4Address(host))
    except ValueError:
        return x509.DNSName(host)


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    issuer_key: ec.EllipticCurvePrivateKey,
    now: datetime,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(now + VALID_FOR)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key()),
            critical=False,
        )
    )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _usage(*, authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not authority,
        key_cert_sign=authority,
        crl_sign=authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _write(
    directory: Path, name: str, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey
) -> None:
    """Write the key before the certificate, so that a certificate never exists without its key."""
    file, unfinished = key_file(directory, name), directory / f"{name}.new"
    if unfinished.exists():  # An interrupted start left this, and perhaps a key.
        file.unlink(missing_ok=True)
        unfinished.unlink()
    elif file.exists():
        raise ValueError(f"{file.name} has no certificate; add one, or remove the key")
    unfinished.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    text = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as opened:
        opened.write(text)
    unfinished.replace(certificate_file(directory, name))
