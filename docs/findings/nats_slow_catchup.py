"""Time how long a former leader of a NATS stream takes to drop its uncommitted entries.

Needs nats-server and nats-py, but not Hearsay:  python nats_slow_catchup.py ENTRIES
"""

import asyncio
import json
import subprocess
import sys
import time
from contextlib import suppress
from tempfile import TemporaryDirectory
from urllib.request import urlopen

import nats

CLIENT, ROUTE, MONITOR = 14220, 16220, 18220
NODES = range(3)
servers = {}


def start(node, folder):
    routes = ",".join(f"nats://127.0.0.1:{ROUTE + peer}" for peer in NODES if peer != node)
    options = (
        f"-js -sd {folder}/{node} -l {folder}/{node}.log -n {node} -a 127.0.0.1 -p {CLIENT + node}"
        f" -m {MONITOR + node} --cluster_name c --cluster nats://127.0.0.1:{ROUTE + node}"
    )
    servers[node] = subprocess.Popen(["nats-server", *options.split(), "--routes", routes])


def kill(*nodes):
    for node in nodes:
        servers[node].kill()
        servers[node].wait()


def messages_at(node):
    with urlopen(f"http://127.0.0.1:{MONITOR + node}/jsz") as answer:
        return json.load(answer)["messages"]


async def until_it_works(node, request):
    while True:
        with suppress(nats.errors.Error, OSError):
            address = f"nats://127.0.0.1:{CLIENT + node}"
            async with await nats.connect(address, allow_reconnect=False) as connection:
                return await request(connection)
        await asyncio.sleep(0.5)


async def main(entries, folder):
    async def publish_acknowledged(connection):
        for _ in range(entries + 100):
            last = await connection.jetstream().publish("s")
        return last.seq

    async def publish_unacknowledged(connection):
        for _ in range(entries):
            await connection.publish("s")
            await asyncio.sleep(0.02)  # Each message gets an entry of its own.

    for node in NODES:
        start(node, folder)
    await asyncio.sleep(2)
    await until_it_works(0, lambda client: client.jetstream().add_stream(name="s", num_replicas=3))
    await until_it_works(0, publish_acknowledged)
    stream = await until_it_works(0, lambda client: client.jetstream().stream_info("s"))
    old = int(stream.cluster.leader)
    others = [node for node in NODES if node != old]

    kill(*others)
    await until_it_works(old, publish_unacknowledged)
    kill(old)
    for node in others:
        start(node, folder)
    await asyncio.sleep(2)
    count = await until_it_works(others[0], publish_acknowledged)

    start(old, folder)
    began = time.monotonic()
    await asyncio.sleep(1)
    while messages_at(old) < count:  # noqa: ASYNC110  The server sends no notice.
        await asyncio.sleep(0.2)
    print(f"{entries} uncommitted entries: caught up after {time.monotonic() - began:.0f} s")


with TemporaryDirectory() as temporary:
    try:
        asyncio.run(main(int(sys.argv[1]), temporary))
    finally:
        kill(*servers)
