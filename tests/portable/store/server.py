"""A store of lists and sets that forgets them when it restarts: server.py PORT DIRECTORY."""

import asyncio
import json
import sqlite3
import sys

IS_FIXED = False

_, port, directory = sys.argv
database = sqlite3.connect(f"{directory}/data" if IS_FIXED else ":memory:", isolation_level=None)
database.execute("pragma journal_mode = wal")
database.execute("create table if not exists writes (key, value)")


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answer each [key] or [key, value] with all the values that were written to the key."""
    async for line in reader:
        if len(request := json.loads(line)) == 2:
            database.execute("insert into writes values (?, ?)", request)
        rows = database.execute("select value from writes where key = ?", request[:1])
        writer.write(json.dumps([value for (value,) in rows]).encode() + b"\n")


async def main() -> None:
    # Many servers have such a socket, and its path must be short.
    async with await asyncio.start_unix_server(serve, f"{directory}/server.control.sock"):
        await (await asyncio.start_server(serve, "127.0.0.1", port)).serve_forever()


asyncio.run(main())
