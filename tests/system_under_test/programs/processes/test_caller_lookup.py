"""The harness finds out which node opened a connection, from the process that holds the socket."""

from __future__ import annotations

import socket
import subprocess
import sys

import pytest

from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.links.layer import UNIDENTIFIED
from hearsay.nemesis.links.proxy.peers import CallerLookup

pytestmark = pytest.mark.live

DIALS = """
import os, socket, sys
if os.fork() == 0:
    os.setsid()
    connection = socket.socket(socket.AF_INET6)
    connection.connect(("::ffff:127.0.0.1", int(sys.argv[1])))
    sys.stdin.read()
else:
    os.wait()
"""


@pytest.mark.deep
def test_the_child_of_a_node_is_found_and_a_stranger_is_not() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        command = [sys.executable, "-c", DIALS, str(port)]
        with (
            subprocess.Popen(command, stdin=subprocess.PIPE) as node,
            subprocess.Popen(command, stdin=subprocess.PIPE) as other,
        ):
            openers = CallerLookup(lambda: {"n0": node.pid, "n1": other.pid})
            accepted = [server.accept()[0] for _ in range(2)]
            assert sorted(map(openers, accepted)) == ["n0", "n1"]
            with socket.create_connection(("127.0.0.1", port)) as ours:
                accepted.append(server.accept()[0])
                assert openers(accepted[-1]) == CLIENTS
                del ours
            assert openers(accepted[-1]) == UNIDENTIFIED, "it is closed"
            for process in (node, other):
                assert process.stdin is not None
                process.stdin.close()
        for connection in accepted:
            connection.close()


@pytest.mark.parametrize(("closes", "opener"), [(False, CLIENTS), (True, UNIDENTIFIED)])
def test_a_socket_that_is_closed_during_the_search_is_not_taken_for_a_clients(
    opener: str, *, closes: bool
) -> None:
    def roots() -> dict[str, int]:
        if closes:
            caller.communicate()
        return {}

    with socket.create_server(("127.0.0.1", 0)) as server:
        command = [sys.executable, "-c", DIALS, str(server.getsockname()[1])]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as caller, server.accept()[0] as end:
            assert CallerLookup(roots)(end) == opener


def test_one_look_at_a_node_serves_a_burst_of_connections(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        dial = f"socket.create_connection({server.getsockname()})"
        command = [
            sys.executable,
            "-c",
            f"import socket, sys; _ = {dial}, {dial}; sys.stdin.read()",
        ]
        with (
            subprocess.Popen(command, stdin=subprocess.PIPE) as node,
            server.accept()[0] as first,
            server.accept()[0] as second,
        ):
            openers = CallerLookup(lambda: {"n0": node.pid})
            assert openers(first) == "n0"
            monkeypatch.setattr(f"{CallerLookup.__module__}.sockets_of", lambda _: set())
            assert openers(second) == "n0"
