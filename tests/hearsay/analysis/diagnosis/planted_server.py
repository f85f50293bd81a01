"""The nodes of ``planted_systems.py``: planted_server.py ROLE BUG PORT NUMBER ADDRESS_OF_N0.

Requests and answers are lines of JSON.  Without a ``BUG``, every role survives every fault.

- A "store" keeps registers and sets, and syncs each write to its log before it answers.
- A "router" passes each request on to the store n0.
- A "broker" is a store whose additions are jobs: they show in a set once a worker has done them.
- A "worker" does every second job of the broker n0, and keeps its position in a file.
"""

# ruff: noqa: TID251  A server under test has real timers.

from __future__ import annotations

import json
import os
import signal
import socket
import sys
import threading
import time
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

EXPIRY_S = 100
"""No run takes this long, so only a wrong clock lets anything expire."""
JOB_S = 0.3
PREFETCHED_JOBS = 2


def ask(address: str, *request: object) -> Any:
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), timeout=0.4) as link:
        link.sendall(json.dumps(request).encode() + b"\n")
        with link.makefile() as answers:
            line = answers.readline()
    if not line.endswith("\n"):
        raise ConnectionError("the node hung up")
    return json.loads(line)


class Store:
    def __init__(self, bug: str) -> None:
        self._bug = bug
        self._lock = threading.Lock()
        self._data: dict[str, Any] = {}
        self._jobs: list[list[Any]] = []
        self._written_s = time.time()
        self._is_stuck = False

        log = Path("log")
        log.touch()
        lines = [] if bug == "forgets" else log.read_text().splitlines()
        for line in filter(lambda line: line.endswith("]"), lines):
            self._apply(*json.loads(line))
        self._log = os.open(log, os.O_WRONLY | os.O_APPEND)
        os.fsync(os.open(".", os.O_RDONLY))
        if bug == "stuck-after-pause":
            signal.signal(signal.SIGCONT, lambda *_: setattr(self, "_is_stuck", True))

    def answer(self, verb: str, *arguments: Any) -> Any:
        with self._lock:
            if self._is_stuck:
                raise ConnectionError("this node is stuck")
            if self._bug == "expires" and time.time() - self._written_s > EXPIRY_S:
                self._data.clear()
            if verb == "jobs":
                return self._jobs[arguments[0] :]
            if verb != "read":
                self._save(verb, *arguments)
            return self._apply(verb, *arguments)

    def _save(self, *request: object) -> None:
        self._written_s = time.time()
        try:
            os.write(self._log, b"\n" + json.dumps(request).encode())
            if self._bug != "unsynced":
                os.fsync(self._log)
        except OSError:
            self._is_stuck = self._bug == "stuck-after-disk-error"
            if self._bug != "ignores-disk-errors":
                raise

    def _apply(self, verb: str, key: str, *values: Any) -> Any:
        held = self._data.get(key)
        if verb == "write" or (verb == "cas" and held == values[0]):
            self._data[key] = values[-1]
        elif verb == "add" and values[0] not in (held or ()):
            self._data[key] = [*(held or ()), values[0]]
        elif verb == "submit":
            self._jobs.append([key, values[0], time.time()])
        return held


class Router:
    def __init__(self, bug: str, store: str) -> None:
        self._bug = bug
        self._store = store
        self._cache: dict[str, Any] = {}
        self._has_given_up = False
        self._has_missed_store = False

    def answer(self, verb: str, key: str, *values: Any) -> Any:
        if self._has_given_up:
            raise ConnectionError("there is no store")
        if self._bug == "caches" and verb == "read" and self._has_missed_store:
            self._has_missed_store = False
            return self._cache.get(key)
        try:
            answer = ask(self._store, verb, key, *values)
        except OSError as error:
            if self._bug == "gives-up" and isinstance(error, ConnectionError):
                self._has_given_up = bool(self._cache)
            if self._bug == "caches" and verb == "read":
                return self._cache.get(key)
            # During a short partition, writes may keep all clients busy, so that no read fails.
            self._has_missed_store = True
            raise
        if verb == "read":
            self._cache.setdefault(key, answer)
        return answer


class Worker:
    def __init__(self, bug: str, number: int, broker: str) -> None:
        self._bug = bug
        self._number = number
        self._broker = broker
        self._has_connected = self._was_paused = False
        signal.signal(signal.SIGCONT, lambda *_: setattr(self, "_was_paused", True))

    def work(self) -> None:
        saved = Path("position")
        position = int(saved.read_text()) if saved.exists() else 0
        while True:
            jobs = self._ask("jobs", position)
            own = [job for at, job in enumerate(jobs, position) if at % 2 == self._number % 2]
            position += len(jobs)
            if self._bug == "acknowledges-early":
                self._save(position + PREFETCHED_JOBS)

            time.sleep(JOB_S)  # The work itself.
            if self._bug == "drops-after-pause" and self._was_paused and own:
                own, self._was_paused = [], False
            if self._bug == "drops-on-slow-disk" and self._save(position) > 1:
                own, position = [], position + PREFETCHED_JOBS
            for key, element, submitted_s in own:
                # On a busy machine, one batch may take longer than the whole fault.
                if self._bug == "drops-on-slow-disk" and self._save(position) > 1:
                    break
                if self._bug != "drops-old-jobs" or time.time() - submitted_s < EXPIRY_S:
                    self._ask("add", key, element)
            if self._bug not in ("acknowledges-early", "drops-on-slow-disk"):
                self._save(position)

    def _ask(self, *request: object) -> Any:
        while True:
            try:
                answer = ask(self._broker, *request)
            except OSError:
                if self._bug == "gives-up" and self._has_connected:
                    threading.Event().wait()
                time.sleep(JOB_S / 6)
            else:
                self._has_connected = True
                return answer

    def _save(self, position: int) -> float:
        """Store ``position``, and return how many seconds that took."""
        began_s = time.monotonic()
        with Path("next").open("w") as file:
            file.write(str(position))
            file.flush()
            os.fsync(file.fileno())
        Path("next").replace("position")
        return time.monotonic() - began_s


def main(role: str, bug: str, port: str, number: str, first: str) -> None:
    node = Router(bug, first) if role == "router" else Store(bug)
    if role == "worker":
        threading.Thread(target=Worker(bug, int(number), first).work, daemon=True).start()

    class Handler(StreamRequestHandler):
        def handle(self) -> None:
            try:
                answer = node.answer(*json.loads(self.rfile.readline()))
                self.wfile.write(json.dumps(answer).encode() + b"\n")
            except OSError, ValueError:
                return

    ThreadingTCPServer.allow_reuse_address = ThreadingTCPServer.daemon_threads = True
    ThreadingTCPServer.request_queue_size = 256
    ThreadingTCPServer(("127.0.0.1", int(port)), Handler).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
