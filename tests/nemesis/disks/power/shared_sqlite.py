"""A server that keeps sets in an SQLite file, which other servers open, too."""

from __future__ import annotations

import asyncio
import fcntl
import json
import sqlite3
import sys
from contextlib import closing
from pathlib import Path


def connect(file: str, journal: str, sync: str) -> sqlite3.Connection:
    database = sqlite3.connect(file, isolation_level=None)
    with Path(f"{file}.lock").open("w") as lock:  # SQLite does not wait to change its journal mode.
        fcntl.flock(lock, fcntl.LOCK_EX)
        database.execute(f"pragma journal_mode = {journal}")
        database.execute("create table if not exists sets (k, e)")
    database.execute(f"pragma synchronous = {sync}")
    return database


async def main(port: str, *options: str) -> None:
    database = connect(*options)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            while line := await reader.readline():
                key, *elements = json.loads(line)
                database.executemany(
                    "insert into sets values (?, ?)", [(key, element) for element in elements]
                )
                rows = database.execute("select e from sets where k = ?", [key])
                writer.write(json.dumps([cell for (cell,) in rows]).encode() + b"\n")

    await (await asyncio.start_server(serve, "127.0.0.1", int(port))).serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
