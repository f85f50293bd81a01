"""A node that only uses its links, disk and clocks, and writes what it sees into a diary.

usage: node.py NAME HOST:PORT PEER_ADDRESS...
The diary and the ledger lie beside the node's directory, where no fault reaches them.
"""

from __future__ import annotations

import ctypes
import errno
import hashlib
import itertools
import mmap
import os
import select
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Literal, TypeAlias

import msgspec

from hearsay.base.wall_clock import monotonic_ns
from hearsay.system_under_test.programs.processes.linux import true_monotonic_ns

DIARIES = Path(os.environ.get("DIARIES", ".."))
WAIT_S = 0.1
RECORD_BYTES = 700
Kind: TypeAlias = Literal["received", "stored", "disk error", "lost", "waited", "violation"]


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """What a node saw between two true times; ``detail`` names a sender, an error or a rule."""

    node: str
    kind: Kind
    detail: str
    began_ns: int
    ended_ns: int


def main() -> None:
    def crash(failure: threading.ExceptHookArgs) -> None:
        traceback.print_exception(failure.exc_value)
        os.abort()

    threading.excepthook = crash
    for address, count in itertools.product(sys.argv[3:], (1, 30)):
        start(send, address, count)
    for method in ("fsync", "dsync", "msync", "rename", "unsynced"):
        start(use_disk, method)
    start(use_clock)
    with socket.create_server(parse_address(sys.argv[2])) as server:
        while True:
            start(receive, server.accept()[0])


def start(function: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def pause() -> None:
    """Wait in true time, so that a broken clock cannot make the node spin."""
    select.select([], [], [], WAIT_S)


def note(kind: Kind, detail: str, began_ns: int) -> None:
    name, now_ns = sys.argv[1], true_monotonic_ns()
    entry = Entry(node=name, kind=kind, detail=detail, began_ns=began_ns, ended_ns=now_ns)
    with (DIARIES / f"{name}.diary").open("ab") as journal:
        journal.write(b"\n" + msgspec.json.encode(entry))  # A kill may have torn the last line.


def parse_address(address: str) -> tuple[str, int]:
    host, port = address.split(":")
    return host, int(port)


def record(number: int) -> bytes:
    return hashlib.shake_128(b"%d" % number).hexdigest(RECORD_BYTES // 2).encode()


def send(address: str, count: int) -> None:
    """Connect, send ``count`` lines and close at once; again and again."""
    name, records = sys.argv[1].encode(), [record(number) for number in range(count)]
    while True:
        pause()
        with suppress(OSError), socket.create_connection(parse_address(address), 1) as connection:
            for number, data in enumerate(records):
                if number:
                    pause()
                connection.sendall(b"%s %d %s\n" % (name, true_monotonic_ns(), data))


def receive(connection: socket.socket) -> None:
    with suppress(OSError), connection, connection.makefile("rb") as lines:
        for number, line in enumerate(lines):
            match line.split():
                case _ if not line.endswith(b"\n"):
                    return
                case [b"echo", _]:
                    connection.sendall(line)
                case [sender, sent_ns, data] if data == record(number):
                    note("received", sender.decode(), int(sent_ns))
                case _:
                    note("violation", "a stream is a prefix of what was sent", true_monotonic_ns())


def use_disk(method: str) -> None:
    """Check the records of earlier incarnations, and add more; the ledger's size counts them."""
    file, ledger = Path(method), DIARIES / f"{sys.argv[1]}.{method}.ledger"
    ledger.touch()
    data = b"".join(map(record, range(ledger.stat().st_size)))
    if data and not (file.exists() and file.read_bytes().startswith(data)):
        note("lost", method, true_monotonic_ns())
        data = b""
    while True:
        os.truncate(ledger, count := len(data) // RECORD_BYTES)
        pause()
        began_ns = true_monotonic_ns()
        try:
            store(method, data + record(count))
        except OSError as error:
            note("disk error", errno.errorcode[error.errno or 0], began_ns)
        else:
            data += record(count)
            note("stored", method, began_ns)


def store(method: str, data: bytes) -> None:
    """Let the file ``method`` hold ``data``, of which only the last record is new."""
    name, offset = ("new", 0) if method == "rename" else (method, len(data) - RECORD_BYTES)
    file = os.open(name, os.O_RDWR | os.O_CREAT | (os.O_DSYNC if method == "dsync" else 0), 0o644)
    try:
        if method == "msync":
            os.ftruncate(file, len(data))
            with mmap.mmap(file, 0) as memory:
                memory[offset:] = data[offset:]
                memory.flush()
        else:
            os.pwrite(file, data[offset:], offset)
        if method in ("fsync", "rename"):
            os.fsync(file)
    finally:
        os.close(file)
    if method == "rename":
        Path(name).rename(method)


def use_clock() -> None:
    waits: dict[str, Callable[[float], object]] = {
        "a sleep until a deadline": time.sleep,  # noqa: TID251  The clock is under test.
        "a sleep": lambda seconds: ctypes.CDLL(None).usleep(round(seconds * 1e6)),
        "a wait for a semaphore": threading.Event().wait,
    }
    for name, wait in itertools.cycle(waits.items()):
        began_ns, before_ns = true_monotonic_ns(), monotonic_ns()
        wait(WAIT_S)
        readings_ns = [monotonic_ns() for _ in range(50)]
        note("waited", name, began_ns)
        if readings_ns[0] - before_ns < WAIT_S * 1e9:
            note("violation", f"{name} does not end early", began_ns)
        if readings_ns != sorted(readings_ns):
            note("violation", "the monotonic clock does not go back", began_ns)


if __name__ == "__main__":
    main()
