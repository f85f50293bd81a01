"""A small key-value store with an HTTP/JSON interface: python example_server.py PORT FILE

    GET  /kv/x                                   -> {"value": 3}, or 404 if there is no such key
    PUT  /kv/x      {"value": 4}                 -> {}
    POST /kv/x/cas  {"expected": 4, "value": 5}  -> {"swapped": true, "previous": 4}

SQLite keeps the data, so this is also an example of how to test a database that is a library.
"""

import json
import sqlite3
import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT, FILE = int(sys.argv[1]), sys.argv[2]


def open_database():
    database = sqlite3.connect(FILE, isolation_level=None)
    database.execute("pragma synchronous = full")  # Try "off", with --faults power.
    return database


def execute(database, method, key, body):
    """Execute one request, and return its status and its answer."""
    row = database.execute("select value from kv where key = ?", [key]).fetchone()
    previous = row[0] if row else None
    if method == "GET":
        return (200, {"value": previous}) if row else (404, {})
    swapped = method == "PUT" or previous == body["expected"]
    if swapped:
        database.execute("replace into kv values (?, ?)", [key, body["value"]])
    return 200, {} if method == "PUT" else {"swapped": swapped, "previous": previous}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # A client keeps its connection for many requests.
    disable_nagle_algorithm = True

    def handle(self):
        # Each client gets its own connection to SQLite, so that SQLite's locking is tested, too.
        with closing(open_database()) as self.database:
            super().handle()

    def respond(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        with self.database:  # This commits before the answer is sent, or rolls back.
            self.database.execute("begin" if self.command == "GET" else "begin immediate")
            status, answer = execute(self.database, self.command, self.path.split("/")[2], body)
        text = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_POST = respond  # noqa: N815  http.server looks for these names.


class Server(ThreadingHTTPServer):
    request_queue_size = 128  # Many clients connect at once.


with closing(open_database()) as first:
    first.execute("create table if not exists kv (key text primary key, value)")
Server(("127.0.0.1", PORT), Handler).serve_forever()
