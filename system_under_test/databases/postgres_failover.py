"""PostgreSQL with failover: the replica takes over after one second without the primary.

    hearsay run --system postgres_failover --faults partition

The old primary may live on and confirm transactions that never reach the replica and so are lost.
The setting synchronous=yes makes every commit wait for the replica, and nothing is lost.  There is
one failover in a run, as nobody makes a new replica.
"""

import socket
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from threading import Event, Thread

import psycopg

from hearsay import Call, Clients, Defaults, Node, Outcome
from hearsay.system_under_test.databases import postgres

SSL_REQUEST = bytes((0, 0, 0, 8, 4, 210, 22, 47))  # An SSLRequest, which every server answers.
WATCH_INTERVAL_S = 0.2
PROMOTE = "select case when pg_is_in_recovery() then pg_promote() else true end"


def is_reachable(address: str) -> bool:
    host, port = address.split(":")
    try:
        with socket.create_connection((host, int(port)), timeout=1) as connection:
            connection.sendall(SSL_REQUEST)
            return bool(connection.recv(1))
    except OSError:
        return False


class Deposed(Exception):
    """The client's primary was replaced, so the client must connect anew."""


class Client(postgres.Client):
    def __init__(self, node: Node, system: PostgresWithFailover) -> None:
        self.node, self.system = node, system
        super().__init__(node, system.primary_of(node), system.isolation, system.reads)

    def call(self, call: Call) -> Outcome:
        # Nobody fences the old primary, which would answer reads with old data for ever.
        connected_to = self.node.address_of(self.primary)
        if connected_to != self.system.primary_of(self.node):
            raise Deposed(f"{self.primary} is no longer the primary")
        return super().call(call)


class PostgresWithFailover(postgres.Postgres):
    clients = Clients(refusals=(*postgres.Postgres.clients.refusals, Deposed))
    automatic_failover = True
    defaults = Defaults(nodes=2)
    campaign = replace(postgres.Postgres.campaign, nodes=(2,))

    synchronous: bool = False

    has_failed_over = False

    def primary_of(self, node: Node) -> str:
        return node.address_of(list(node.members)[1 if self.has_failed_over else 0])

    def connect(self, node: Node) -> Client:
        return Client(node, self)

    def leader(self, nodes: Sequence[Node]) -> Node:
        return nodes[1 if self.has_failed_over else 0]

    def setup(self, nodes: Sequence[Node]) -> None:
        self.stop_event = Event()
        self.watcher = Thread(target=self.watch, args=nodes, daemon=True)
        if len(nodes) != 2:
            raise ValueError("there must be a primary and one replica: use --nodes 2")
        super().setup(nodes)
        if self.synchronous:
            postgres.query(
                nodes[0], "alter system set synchronous_standby_names = '*'", timeout_s=20
            )
            postgres.query(nodes[0], "select pg_reload_conf()", timeout_s=20)
        self.watcher.start()

    def watch(self, primary: Node, replica: Node) -> None:
        self.wait_until_primary_is_lost(primary, replica)
        # Go on even if the primary comes back: a try without an answer may have taken effect.
        while not (self.has_failed_over or self.stop_event.wait(WATCH_INTERVAL_S)):
            with suppress(psycopg.Error):  # The replica may be down, or die while it is promoted.
                self.has_failed_over = postgres.query(replica, PROMOTE)

    def wait_until_primary_is_lost(self, primary: Node, replica: Node) -> None:
        while not self.stop_event.wait(WATCH_INTERVAL_S):
            if is_reachable(replica.peers[primary.name]):  # This is the link that partitions cut.
                continue
            # On a busy machine, the primary may seem gone before the table has reached the replica.
            with suppress(psycopg.Error):
                if postgres.query(replica, "select to_regclass('kv') is not null"):
                    return

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        return None if self.has_failed_over else super().unsettled(nodes)

    def teardown(self, nodes: Sequence[Node]) -> None:
        del nodes
        self.stop_event.set()
        if self.watcher.is_alive():
            self.watcher.join()
        self.has_failed_over = False  # The next run starts with the original primary.


system = PostgresWithFailover()
