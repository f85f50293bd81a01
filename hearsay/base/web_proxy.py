"""Keep the traffic of clients and nodes away from the proxy that ``http_proxy`` names."""

from __future__ import annotations

import os
from typing import Final

_PROXY_VARIABLES: Final = ("http_proxy", "https_proxy", "all_proxy", "grpc_proxy")
_LOOPBACK: Final = ("localhost", "127.0.0.1", "127.0.0.0/8", "::1")
"""Not every library understands a range, so the usual address is named, too."""


def exempt_loopback() -> None:
    """Add loopback to ``no_proxy``, for this process and its children, if a proxy is set.

    The proxy stays for other hosts, because a system file may download its server.
    """
    if not any(name.lower() in _PROXY_VARIABLES for name in os.environ):
        return
    # Libraries differ in which spelling they prefer, and gRPC prefers a variable of its own.
    inherited = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    for name in ("no_proxy", "NO_PROXY", "no_grpc_proxy"):
        hosts = os.environ.get(name) or inherited
        # A star means all hosts only if it stands alone, and it means nothing to gRPC.
        if hosts != "*" or name == "no_grpc_proxy":
            os.environ[name] = ",".join(
                dict.fromkeys(filter(None, (*hosts.split(","), *_LOOPBACK)))
            )


def unset_proxy() -> None:
    """Let this process and its children use no proxy at all."""
    for name in [name for name in os.environ if name.lower() in _PROXY_VARIABLES]:
        del os.environ[name]
