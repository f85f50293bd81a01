"""Serve an embedded DuckDB over TCP: ``python server.py PORT FILE``.

Each connection has a session of its own.  It sends a line of JSON with a statement and its
parameters, and gets a line with the rows or with the error.
"""

import json
import sys
from contextlib import closing, suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

import duckdb

port, file = sys.argv[1:]
database = duckdb.connect(file)
database.execute("create table if not exists kv (k text primary key, v bigint)")


class Session(StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with closing(database.cursor()) as cursor, suppress(ConnectionError):
            for line in self.rfile:
                answer: dict[str, object]
                try:
                    answer = {"rows": cursor.execute(*json.loads(line)).fetchall()}
                except (duckdb.TransactionException, duckdb.ConstraintException) as error:
                    answer = {"conflict": str(error)}
                self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


Server(("127.0.0.1", int(port)), Session).serve_forever()
