"""A small replicated store with a gRPC interface: python grpc_server.py PORT FILE [LEADER]

The node that gets no LEADER address leads for ever, and keeps the log in FILE.  The others copy
the log from it.  Messages are JSON, so that no code has to be generated from a .proto file.
"""

import asyncio
import json
import os
import sqlite3
import sys
import zlib
from contextlib import suppress
from pathlib import Path

import grpc

PORT, FILE, *LEADER = sys.argv[1:]
ROLE = "follower" if LEADER else "leader"
TRACE = Path(os.environ.get("HEARSAY_TRACE", os.devnull)).open("ab", buffering=0)  # noqa: SIM115

database = sqlite3.connect(FILE, isolation_level=None)
log, values = [], {}


def encode(message):
    return json.dumps(message).encode()


def record(event, **fields):
    """Tell Hearsay of a step, before anybody can see its effect.  Do the same in your server."""
    TRACE.write(encode({"type": event, **fields}) + b"\n")


def apply(key, value):
    record("applied", index=len(log) + 1, term=1, digest=f"put {key} {value}")
    log.append((key, value))
    values[key] = value


async def get(request, context):
    if LEADER:
        await context.abort(grpc.StatusCode.FAILED_PRECONDITION, "not the leader")
    return {"value": values.get(request["key"])}


async def put(request, context):
    previous = (await get(request, context))["value"]
    if request.get("expected", previous) == previous:
        database.execute("insert into log values (:key, :value)", request)
        apply(request["key"], request["value"])
    return {"previous": previous}


async def status(_request, _context):
    return {"term": 1, "role": ROLE, "applied": len(log), "checksum": zlib.crc32(encode(values))}


async def pull(request, _context):
    return log[request["after"] : request["after"] + 1000]


async def follow(address):
    # By default gRPC waits up to two minutes before it connects again, long after a fault is over.
    options = [("grpc.max_reconnect_backoff_ms", 500), ("grpc.enable_http_proxy", 0)]
    async with grpc.aio.insecure_channel(address, options) as channel:
        pull_entries = channel.unary_unary("/Store/Pull", encode, json.loads)
        while True:
            with suppress(grpc.RpcError):
                for key, value in await pull_entries({"after": len(log)}, timeout=1):
                    apply(key, value)
            await asyncio.sleep(0.05)  # noqa: TID251


async def main():
    database.execute("pragma journal_mode = wal")
    database.execute("create table if not exists log (key, value)")
    for key, value in database.execute("select key, value from log order by rowid"):
        apply(key, value)
    record("role_changed", role=ROLE, term=1)
    methods = {
        method.__name__.title(): grpc.unary_unary_rpc_method_handler(method, json.loads, encode)
        for method in (get, put, status, pull)
    }
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("Store", methods)])
    server.add_insecure_port(f"127.0.0.1:{PORT}")
    await server.start()
    await (follow(*LEADER) if LEADER else server.wait_for_termination())


asyncio.run(main())
