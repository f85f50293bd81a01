"""How Hearsay starts and calls an SQL database.

As it is, this file tests PostgreSQL.  Change the lines marked TODO to test your database.
"""

import psycopg

from hearsay import Clients, Defaults, Read, Scan, System, Write, find_program, in_steps


def open_connection(node):
    # TODO: use your database's driver, user and database name.
    return psycopg.connect(host=node.host, port=node.port(), user="postgres", autocommit=True)


class Client:
    """One connection.  Hearsay makes several, and sends one call at a time through each."""

    def __init__(self, node):
        # If this raises, nothing was sent, so the call counts as failed.
        self.connection = open_connection(node)

    def call(self, call):
        # There is no need to catch errors or to set a time limit.  After an exception or a
        # time-out, Hearsay allows for both possibilities: the call took effect, or it did not.
        # It then closes this connection, which rolls back what is left of the transaction.
        self.connection.execute("begin isolation level serializable")
        outcome = in_steps(call, self.step)  # It splits any call into reads and writes.
        self.connection.execute("commit")
        return outcome

    def step(self, step):
        # TODO: adapt these statements to your dialect of SQL.
        match step:
            case Read(key):
                row = self.connection.execute("select v from kv where k = %s", [key]).fetchone()
                return row[0] if row else None
            case Scan(key, end):
                return self.connection.execute(
                    "select k, v from kv where k >= %s and k < %s", [key, end]
                ).fetchall()
            case Write(key, None):
                self.connection.execute("delete from kv where k = %s", [key])
                return None
            case Write(key, value):
                self.connection.execute(
                    "insert into kv values (%s, %s) on conflict (k) do update set v = excluded.v",
                    [key, value],
                )
                return None
            case _:
                raise NotImplementedError(step)

    def close(self):
        self.connection.close()


class MySystem(System):
    promises = "serializable"  # TODO: name the isolation level that "begin" asks for above.
    workloads = ("wr", "phantom", "bank", "register")  # They only read, scan and write.
    user = "postgres"  # If you are root, the server runs as this user, since it refuses root.

    # TODO: if your database replicates, use three nodes once one works.  Longer runs find more.
    defaults = Defaults(nodes=1, time_s=10)

    # TODO: list the error codes after which a transaction has certainly been rolled back.  These
    # are a serialization failure and a deadlock.
    clients = Clients(refusals=("40001", "40P01"))

    def command(self, node):
        # TODO: start your database.  It must stay in the foreground, listen on node.port(), and
        # keep its data in node.directory.  This method is also called for every restart.
        data = node.directory / "data"
        if node.starts == 0:
            initdb = find_program("initdb", package="postgresql")
            node.run(initdb, "-D", data, "--username=postgres", "--auth=trust", "--no-sync")
        (data / "postmaster.pid").unlink(missing_ok=True)  # A power loss may have emptied it.
        return [
            find_program("postgres", package="postgresql"),
            *("-D", data, "-h", node.host, "-p", node.port(), "--unix_socket_directories="),
            "--deadlock_timeout=50ms",  # End a deadlock before its clients time out.
            "--dynamic_shared_memory_type=mmap",  # A kill would leave files in /dev/shm.
            "--recovery_init_sync_method=syncfs",  # This makes restarts quicker.
        ]

    def connect(self, node):
        return Client(node)

    def ready(self, node):
        open_connection(node).close()  # The server listens before it accepts logins.

    def setup(self, nodes):
        with open_connection(nodes[0]) as connection:
            connection.execute("create table kv (k text primary key, v bigint)")


system = MySystem()
