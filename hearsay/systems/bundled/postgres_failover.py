"""PostgreSQL with failover: the replica takes over after one second without the primary.

    hearsay run --system postgres_failover --faults partition

The old primary may live on and confirm transactions that never reach the replica and so are lost.
The setting synchronous=yes makes every commit wait for the replica, and nothing is lost.  There is
one failover in a run, as nobody makes a new replica.
"""

import socket
from collections.abc import Sequence
from threading import Event, Thread

from hearsay import Node
from hearsay.systems.bundled import postgres

HELLO = bytes((0, 0, 0, 8, 4, 210, 22, 47))  # An SSLRequest, which every server answers.


def answers(address: str) -> bool:
    host, port = address.split(":")
    try:
        with socket.create_connection((host, int(port)), timeout=1) as connection:
            connection.sendall(HELLO)
            return bool(connection.recv(1))
    except OSError:
        return False


class PostgresWithFailover(postgres.Postgres):
    default_nodes = 2
    cluster_sizes = (2,)

    synchronous: bool = False

    has_failed_over = False

    @property
    def promises(self) -> str:
        # Nobody fences the old primary, so the clients that stay with it read old data.
        return super().promises.removeprefix("strong-")

    def primary_of(self, node: Node) -> str:
        return node.address_of(list(node.members)[self.has_failed_over])

    def leader(self, nodes: Sequence[Node]) -> Node:
        return nodes[self.has_failed_over]

    def setup(self, nodes: Sequence[Node]) -> None:
        self.ended = Event()
        self.watcher = Thread(target=self.watch, args=nodes, daemon=True)
        if len(nodes) != 2:
            raise ValueError("there must be a primary and one replica: use --nodes 2")
        super().setup(nodes)
        if self.synchronous:
            postgres.ask(nodes[0], "alter system set synchronous_standby_names = '*'")
            postgres.ask(nodes[0], "select pg_reload_conf()")
        self.watcher.start()

    def watch(self, primary: Node, replica: Node) -> None:
        own, link = f"{replica.host}:{replica.port()}", replica.peers[primary.name]
        while not self.ended.wait(0.2):
            if not answers(link) and answers(own):
                with postgres.open_connection(own) as connection:
                    connection.execute("select pg_promote()")
                self.has_failed_over = True
                break

    def unsettled(self, nodes: Sequence[Node]) -> str | None:
        return None if self.has_failed_over else super().unsettled(nodes)

    def teardown(self, nodes: Sequence[Node]) -> None:
        del nodes
        self.ended.set()
        if self.watcher.is_alive():
            self.watcher.join()
        self.has_failed_over = False  # The next run starts with the original primary.


system = PostgresWithFailover()
