"""Nodes that are connected straight to one another are found by their sockets, and no others."""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from socket import AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM

import pytest

from hearsay.nemesis.links.proxy.peers import connected_pairs
from tests.skips import Expected

pytestmark = pytest.mark.live

BOTH_WAYS = {("n0", "n1"), ("n1", "n0")}


@contextmanager
def nodes_holding(*held: list[socket.socket]) -> Iterator[dict[str, int]]:
    """Start a node for each list of sockets; only a child of the node keeps these open."""
    program = (
        "import os, sys\n"
        "if os.fork(): os.closerange(3, 1024); print(flush=True); os.wait()\n"
        "else: sys.stdin.read()"
    )
    with ExitStack() as stack:
        roots = {}
        for number, sockets in enumerate(held):
            node = subprocess.Popen(
                [sys.executable, "-S", "-c", program],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                pass_fds=[sock.fileno() for sock in sockets],
            )
            stack.enter_context(node)
            assert node.stdout is not None
            node.stdout.readline()
            roots[f"n{number}"] = node.pid
        yield roots


@pytest.mark.parametrize(
    ("listens", "dials", "kind"),
    [
        ("127.0.0.1", "127.0.0.1", SOCK_STREAM),
        ("127.0.0.2", "127.0.0.2", SOCK_STREAM),
        ("::1", "::1", SOCK_STREAM),
        ("127.0.0.1", "::ffff:127.0.0.1", SOCK_STREAM),
        ("127.0.0.1", "127.0.0.1", SOCK_DGRAM),
    ],
)
def test_a_connection_is_found_even_before_it_is_accepted(
    listens: str, dials: str, kind: int
) -> None:
    with (
        socket.socket(AF_INET6 if ":" in listens else AF_INET, kind) as server,
        socket.socket(AF_INET6 if ":" in dials else AF_INET, kind) as near,
    ):
        try:
            server.bind((listens, 0))
        except OSError:
            if server.family == AF_INET6:
                pytest.skip(Expected.NEEDS_IPV6)
            raise
        if kind == SOCK_STREAM:
            server.listen()
        near.connect((dials, server.getsockname()[1]))
        with nodes_holding([near], [server], []) as roots:
            assert connected_pairs(roots) == BOTH_WAYS


def test_a_connection_is_found_after_its_listener_is_closed() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        near, (far, _) = socket.create_connection(server.getsockname()), server.accept()
    with near, far, nodes_holding([near], [far]) as roots:
        assert connected_pairs(roots) == BOTH_WAYS


def test_unix_sockets_are_found() -> None:
    near, far = socket.socketpair()
    with near, far, nodes_holding([near], [far]) as roots:
        assert connected_pairs(roots) == BOTH_WAYS


def test_neither_a_proxy_nor_a_connection_to_oneself_joins_two_nodes() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as proxy,
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(proxy.getsockname()) as to_proxy,
        socket.create_connection(server.getsockname()),
        server.accept()[0] as from_proxy,
        socket.create_connection(server.getsockname()) as to_itself,
        nodes_holding([to_proxy], [server, from_proxy, to_itself]) as roots,
    ):
        assert connected_pairs(roots) == set()
