"""A node of a small store with planted bugs: flawed_server.py PORT BUG TAKEOVER_SECONDS.

All nodes append to one file, under a lock.  If there is a time for takeovers, only the holder of a
lease serves.  Most bugs show once the node has been restarted.
"""

from __future__ import annotations

import fcntl
import json
import socketserver
import sys
import threading
from pathlib import Path

CHANGES, LEASE, STARTED = Path("../changes"), Path("../lease"), Path("started")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 64

    def __init__(self, port: int, bug: str, takeover_s: float) -> None:
        self.bug, self.takeover_s, self.is_restarted = bug, takeover_s, STARTED.exists()
        STARTED.touch()
        self.read_log()
        self.read_snapshot()
        super().__init__(("127.0.0.1", port), Handler)

    def shows(self, bug: str) -> bool:
        return self.is_restarted and bug in self.bug.split("+")

    def read_log(self) -> None:
        assert not self.shows("bad-log")

    def read_snapshot(self) -> None:
        assert not self.shows("bad-snapshot")

    def leads(self) -> bool:
        STARTED.touch()  # The lease goes by the clock of the file system.
        name, now = Path.cwd().name, STARTED.stat().st_mtime
        if not LEASE.exists() or now - LEASE.stat().st_mtime > self.takeover_s:
            LEASE.write_text(name)
            if self.bug == "forgets":
                CHANGES.write_text("")
        if is_holder := LEASE.read_text() == name:
            LEASE.touch()
        return is_holder

    def misses(self, follower: str) -> bool:
        """Return whether ``follower`` has got no call for a second."""
        silence_s = STARTED.stat().st_mtime - Path("..", follower, STARTED).stat().st_mtime
        return silence_s > 1

    def answer(self, key: str, value: object) -> object:
        """Write ``value`` unless it is ``None``; return the old value, or "refused"."""
        if self.shows("hangs") or (value and self.shows("writes-hang")):
            threading.Event().wait()
        if key.endswith("0") and self.shows("shard-down"):
            return "refused"
        with CHANGES.open("a+") as changes:
            fcntl.flock(changes, fcntl.LOCK_EX)
            if (self.takeover_s and not self.leads()) or (value and self.shows("read-only")):
                return "refused"
            if value and self.bug == "needs-n2" and self.misses("n2"):
                return "refused"
            changes.seek(0)
            old = dict(map(json.loads, changes)).get(key)
            if value is not None:
                changes.write(json.dumps([key, value]) + "\n")
            return None if self.shows("stale") else old


class Handler(socketserver.StreamRequestHandler):
    server: Server

    def handle(self) -> None:
        for line in self.rfile:
            self.wfile.write(json.dumps(self.server.answer(*json.loads(line))).encode() + b"\n")


if __name__ == "__main__":
    Server(int(sys.argv[1]), sys.argv[2], float(sys.argv[3])).serve_forever()
