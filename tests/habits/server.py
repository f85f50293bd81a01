"""A node of a leaderless store of sets.  Its only argument is a JSON object; see ``store.py``.

Each call needs a majority, and a read writes back what it has seen, so the sets are linearizable.
"""

from __future__ import annotations

import json
import mmap
import os
import queue
import select
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from tests.habits.storage import DATA, Pairs, Storage

LEASE_S = 0.1
PEER_TIMEOUT_S = 0.9
WARM_UP_S = 5
"""This is longer than the store's ``stall_max_s``."""


class Refused(Exception):
    """The node has not begun the call."""


def encoded(*message: object) -> bytes:
    return json.dumps(message).encode() + b"\n"


def connect(address: str) -> socket.socket:
    if ":" not in address:
        link = socket.socket(socket.AF_UNIX)
        link.settimeout(PEER_TIMEOUT_S)
        link.connect(address)
        return link
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), PEER_TIMEOUT_S)


def exchange(link: socket.socket, *request: object) -> Any:
    """Return the answer to ``request``; raise ``ValueError`` if the connection ends."""
    link.sendall(encoded(*request))
    with link.makefile() as lines:
        return json.loads(lines.readline())


class Node:
    def __init__(self, given: SimpleNamespace) -> None:
        self.given, self.flaw = given, given.flaw
        self.storage = Storage(given.writes, probes=given.probes, syncs=given.flaw != "no-sync")
        self.started_s, self.root = time.monotonic(), os.getpid()
        self.shared = mmap.mmap(-1, 2)
        """All processes see whether the node is unlocked, and a count of the calls."""
        self.idle: dict[str, list[socket.socket]] = {peer: [] for peer in given.peers}
        self.leases: dict[str, tuple[float, Pairs]] = {}

    # --- other nodes -----------------------------------------------------------

    def path_of(self, node: str, suffix: str) -> Path:
        return Path(os.path.relpath(f"{self.given.shared}/{node}.{suffix}"))

    def ask(self, peer: str, *request: object) -> Any:
        address, connects = self.given.peers[peer], self.given.connects
        if connects == "postcards":
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as mailbox:
                mailbox.bind("")  # The kernel chooses a name.
                mailbox.settimeout(PEER_TIMEOUT_S)
                name = mailbox.getsockname().decode()
                self.post(peer, "card", self.given.name, name, *request)
                return json.loads(mailbox.recv(1 << 20))[0]

        if connects == "direct":
            address = str(self.path_of(peer, "address").readlink())
        elif connects == "unix":
            address = str(self.path_of(peer, "socket"))
        try:
            link = self.idle[peer].pop()
        except IndexError:
            link = connect(address)
        with link:
            answer = exchange(link, *request)
            if connects in ("kept", "own-links"):
                self.idle[peer].append(link.dup())
        return answer

    def post(self, peer: str, *message: object) -> None:
        with connect(self.given.peers[peer]) as link:
            link.sendall(encoded(*message))

    def merge_with_a_peer(self, key: str, pairs: Pairs) -> Pairs:
        """Have any peer store ``pairs``, and return all that it has of ``key``."""
        answers: queue.SimpleQueue[Any] = queue.SimpleQueue()

        def ask(peer: str) -> None:
            answer = None
            with suppress(OSError, ValueError):
                answer = self.ask(peer, "merge", key, [element for _, element in pairs])
            answers.put(answer)

        for peer in self.given.peers:
            threading.Thread(target=ask, args=(peer,), daemon=True).start()
        for _ in self.given.peers:
            with suppress(queue.Empty):
                timeout_s = 0.2 if self.flaw == "alone" else PEER_TIMEOUT_S
                if isinstance(answer := answers.get(timeout=timeout_s), list):
                    return {(key, element) for element in answer}
        if self.given.peers and self.flaw != "alone":
            raise TimeoutError
        return pairs

    def send_heartbeats(self) -> None:
        """Use the links that Hearsay has given, whichever way the data take."""
        while True:
            for address in self.given.peers.values():
                with suppress(OSError, ValueError), connect(address) as link:
                    exchange(link, "ready")
            time.sleep(0.2)

    # --- calls -----------------------------------------------------------------

    def merge(self, key: str, added: Pairs) -> Pairs:
        with self.storage.locked():
            try:
                pairs = self.storage.add(added)
            except OSError as error:
                if self.flaw != "ignores-errors":
                    # The lock is held to the end, so nobody reads what may not be durable.
                    print(f"cannot write: {error}", flush=True)
                    os.kill(self.root, signal.SIGUSR1)
                    threading.Event().wait()
                pairs, _ = self.storage.load()
        return {pair for pair in pairs if pair[0] == key}

    def read(self, key: str) -> Pairs:
        """Return a set.  With leases, a node may answer with what it read up to LEASE_S ago."""
        clock = time.time if self.flaw == "wall-clock" else time.monotonic
        began_s = clock()
        expires_s, leased = self.leases.get(key, (0, set()))
        if began_s < expires_s:
            return leased

        own = self.merge(key, set())
        pairs = self.merge(key, self.merge_with_a_peer(key, own))
        if pairs != own:
            self.merge_with_a_peer(key, pairs)
        if self.given.leases:
            if pairs != leased:
                self.outwait_leases()
            self.leases[key] = began_s + LEASE_S, pairs
        return pairs

    def outwait_leases(self) -> None:
        if self.given.leases:
            time.sleep(1.3 * LEASE_S)  # Clocks may drift a little.

    def is_ready(self) -> bool:
        if self.given.is_restart and self.given.starts == "warms-up":
            return time.monotonic() > self.started_s + WARM_UP_S
        return self.given.starts != "locked" or bool(self.shared[0])

    def call(self, verb: str, key: str, elements: list[int]) -> list[int]:
        pairs = {(key, element) for element in elements}
        if not self.is_ready():
            raise Refused
        if verb == "merge":
            return [element for _, element in self.merge(key, pairs)]

        self.shared[1] = count = (self.shared[1] + 1) % 255
        is_poisoned = self.flaw == "poisoned" and self.given.is_restart and key == "k0"
        if is_poisoned or (self.given.sheds_load and count % 5 == 0):
            raise Refused
        computed_s = time.thread_time() + self.given.computes_ms / 1000
        while time.thread_time() < computed_s:
            pass

        if verb == "read":
            return sorted(element for _, element in self.read(key))
        self.merge(key, pairs)
        self.merge_with_a_peer(key, pairs)
        self.outwait_leases()
        return []

    def answer(self, verb: str, *arguments: Any) -> object:
        match verb, arguments:
            case "unlock", ():
                self.shared[0] = 1
                return True
            case "ready", ():
                return self.is_ready()
            case "card", (sender, mailbox, *request):
                self.post(sender, "reply", mailbox, self.answer(*request))
            case "reply", (mailbox, answer):
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as link:
                    link.sendto(encoded(answer), mailbox)
            case _:
                try:
                    return self.call(verb, *arguments)
                except Refused:
                    return "refused"
                except TimeoutError:
                    return "no majority"
        return None

    # --- connections -----------------------------------------------------------

    def serve(self, link: socket.socket) -> None:
        with suppress(OSError, ValueError), link, link.makefile() as lines:
            for line in lines:
                link.sendall(json.dumps(self.answer(*json.loads(line))).encode() + b"\n")

    def run(self) -> None:
        if self.flaw == "forgets":
            DATA.unlink(missing_ok=True)
        try:
            self.storage.recover()
        except OSError as error:
            sys.exit(f"cannot start: {error}")
        signal.signal(signal.SIGUSR1, lambda *_: os._exit(1))
        fork(self.send_heartbeats)
        time.sleep(2 if self.given.starts == "listens-late" else 0)

        listeners = [socket.create_server((self.given.host, self.given.port))]
        if self.given.connects == "direct":  # A link is no data, and needs no room.
            with suppress(FileExistsError):
                own_address = f"{self.given.host}:{self.given.port}"
                self.path_of(self.given.name, "address").symlink_to(own_address)
        if self.given.connects == "unix":
            (path := self.path_of(self.given.name, "socket")).unlink(missing_ok=True)
            listeners.append(socket.create_server(str(path), family=socket.AF_UNIX))
        while True:
            for listener in select.select(listeners, [], [])[0]:
                self.accept(listener.accept()[0])

    def accept(self, link: socket.socket) -> None:
        if self.given.serves == "threads":
            threading.Thread(target=self.serve, args=(link,), daemon=True).start()
            return
        with link:
            fork(lambda: self.serve(link))
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def fork(work: Callable[[], None]) -> None:
    if not os.fork():
        try:
            work()
        finally:
            os._exit(0)


if __name__ == "__main__":
    Node(SimpleNamespace(**json.loads(sys.argv[1]))).run()
