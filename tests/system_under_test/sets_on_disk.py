"""A server that keeps sets in a log file; options switch its checksums and syncs on or off.

    hearsay run --system tests/system_under_test/sets_on_disk.py --workload set-full --nodes 1 \\
        --set checksums=no --faults damage:flip-bit

Run as a program, it is the server; Hearsay imports it as the system.
"""

from __future__ import annotations

import asyncio
import json
import os
import struct
import sys
from pathlib import Path
from zlib import crc32

from hearsay import Add, Call, Files, Node, Ok, Outcome, Read, System

CONTENT = struct.Struct("<II")
"""The layout of a log record: a set's ID and an element. A checksum follows, if enabled."""


class Sets:
    """Sets of numbers, kept in memory and in a log file with one record per added element."""

    def __init__(self, file: Path, *, checksums: bool, syncs: bool, stays: bool) -> None:
        self.checksums, self.syncs, self.stays = checksums, syncs, stays
        self.sets: dict[int, list[int]] = {}
        data = file.read_bytes() if file.exists() else b""
        sound, size = 0, len(self.record(0, 0))
        for at in range(0, len(data) - size + 1, size):
            key, element = CONTENT.unpack_from(data, at)
            if self.record(key, element) == data[at : at + size]:
                if sound < at:
                    sys.exit(f"{file.name}: the record at byte {sound} is damaged")
                self.sets.setdefault(key, []).append(element)
                sound = at + size
        self.log = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        # Drop the unfinished write at the end, which was never acknowledged.
        if sound < len(data):
            os.ftruncate(self.log, sound)
        if syncs:
            os.fsync(self.log)  # The previous process may have died before syncing these records.

    def record(self, key: int, element: int) -> bytes:
        content = CONTENT.pack(key, element)
        return content + crc32(content).to_bytes(4, "little") if self.checksums else content

    def add(self, key: int, element: int) -> None:
        record, size = self.record(key, element), os.fstat(self.log).st_size
        try:
            while record:  # A disk that fills up takes a part.
                record = record[os.write(self.log, record) :]
        except OSError as error:
            if not self.stays:
                sys.exit(f"the log cannot be written: {error}")
            if os.fstat(self.log).st_size > size:
                os.ftruncate(self.log, size)
            raise
        if self.syncs:
            os.fsync(self.log)
        self.sets.setdefault(key, []).append(element)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                key, *elements = json.loads(line)
                for element in elements:
                    self.add(key, element)
                writer.write(json.dumps(self.sets.get(key, [])).encode() + b"\n")
        finally:  # Some versions of asyncio leave the connection of a failed handler open.
            writer.close()


async def main(port: str, *options: str) -> None:
    checksums, syncs, stays = (option == "True" for option in options)
    sets = Sets(Path("sets.log"), checksums=checksums, syncs=syncs, stays=stays)
    async with await asyncio.start_server(sets.serve, "127.0.0.1", int(port)) as server:
        await server.serve_forever()


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def call(self, call: Call) -> Outcome:
        match call:
            case Read(key=key):
                return Ok(await self.ask(int(key[1:])))
            case Add(key=key, element=int(element)):
                await self.ask(int(key[1:]), element)
                return Ok()
            case _:
                raise NotImplementedError(call)

    async def ask(self, *numbers: int) -> tuple[int, ...]:
        self.writer.write(json.dumps(numbers).encode() + b"\n")
        return tuple(json.loads(await self.reader.readline()))

    async def close(self) -> None:
        self.writer.close()


class SetsOnDisk(System):
    files = Files(durable=("*.log",))
    checksums: bool = True
    syncs: bool = True
    stays: bool = True
    """True if a node keeps running after a failed write to its disk."""

    def command(self, node: Node) -> list[str]:
        options = map(str, (self.checksums, self.syncs, self.stays))
        return [sys.executable, __file__, str(node.port()), *options]

    async def connect(self, node: Node) -> Client:
        return Client(*await asyncio.open_connection(node.host, node.port()))


system = SetsOnDisk()

if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
