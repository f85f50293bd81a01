"""An etcd cluster to measure (Debian's etcd-server): three members, one gRPC connection."""

from __future__ import annotations

import asyncio
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import grpc.aio
from google.protobuf import descriptor_pb2, descriptor_pool
from google.protobuf.message_factory import GetMessageClass

from benchmarks.measure import Limit, Round, closed_loop
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import CHANNEL_OPTIONS
from hearsay.system_under_test.programs.processes.ports import ReservedPort

START_TIMEOUT_S: Final = 20.0
WRITE_TIMEOUT_S: Final = 10.0
_PACKAGE: Final = "etcdserverpb"


def find_etcd() -> str | None:
    """Return the path of etcd, ``None`` if it is not installed."""
    return shutil.which("etcd")


class EtcdCluster:
    name = "etcd"
    durability = "a write is acknowledged only after fdatasync on a majority of the members"

    def __init__(self, program: str, directory: Path) -> None:
        self._program = program
        self._directory = directory
        self._processes: list[asyncio.subprocess.Process] = []
        self._channel: grpc.aio.Channel | None = None
        self._message = compiled_messages(directory)
        self._put: grpc.aio.UnaryUnaryMultiCallable[Any, Any] | None = None

    async def start(self) -> None:
        ports = [(ReservedPort(), ReservedPort()) for _ in range(3)]
        peers = ",".join(f"e{n}=http://{peer.address}" for n, (_, peer) in enumerate(ports))
        for pair in ports:
            for port in pair:
                port.close()  # etcd cannot listen on a port that is still reserved.
        for number, (client, peer) in enumerate(ports):
            self._processes.append(await self._start_member(number, client, peer, peers))
        async with asyncio.timeout(START_TIMEOUT_S):
            await self.find_leader([client.address for client, _ in ports])

    async def load(self, outstanding: int, limit: Limit) -> Round:
        put, request = self._put, self._message("PutRequest")
        assert put is not None

        async def write(_writer: int, number: int) -> None:
            key = f"k{number % 1000}".encode()
            await put(request(key=key, value=b"v" * 16), timeout=WRITE_TIMEOUT_S)

        return await closed_loop(write, outstanding, limit)

    async def stop(self) -> None:
        if self._channel is not None:
            await self._channel.close()
        for process in self._processes:
            if process.returncode is None:
                process.kill()
            await process.wait()

    async def _start_member(
        self, number: int, client: ReservedPort, peer: ReservedPort, peers: str
    ) -> asyncio.subprocess.Process:
        with (self._directory / f"e{number}.log").open("wb") as log:
            return await asyncio.create_subprocess_exec(
                self._program,
                *("--name", f"e{number}", "--data-dir", str(self._directory / f"e{number}")),
                *("--listen-client-urls", f"http://{client.address}"),
                *("--advertise-client-urls", f"http://{client.address}"),
                *("--listen-peer-urls", f"http://{peer.address}"),
                *("--initial-advertise-peer-urls", f"http://{peer.address}"),
                *("--initial-cluster", peers, "--initial-cluster-state", "new"),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    async def find_leader(self, addresses: list[str]) -> None:
        """Send all writes from now on to the leader among the members at ``addresses``."""
        request = self._message("StatusRequest")()
        while True:
            for address in addresses:
                channel = grpc.aio.insecure_channel(address, options=CHANNEL_OPTIONS)
                status = self._call(channel, "Maintenance/Status", "StatusRequest")
                message = await status(request, timeout=START_TIMEOUT_S, wait_for_ready=True)
                if message.leader and message.leader == message.header.member_id:
                    self._channel = channel
                    self._put = self._call(channel, "KV/Put", "PutRequest")
                    return
                await channel.close()

    def _call(
        self, channel: grpc.aio.Channel, method: str, request: str
    ) -> grpc.aio.UnaryUnaryMultiCallable[Any, Any]:
        return channel.unary_unary(
            f"/{_PACKAGE}.{method}",
            request_serializer=self._message(request).SerializeToString,
            response_deserializer=self._message(request.replace("Request", "Response")).FromString,
        )


def compiled_messages(directory: Path) -> Callable[[str], type[Any]]:
    """Compile ``etcd.proto``; return a function that finds a message class by name.

    It is compiled at run time because nothing else needs it.
    """
    from grpc_tools import protoc  # noqa: PLC0415 - installed for benchmarks only

    compiled = directory / "etcd.descriptors"
    sources = Path(__file__).parent
    arguments = [f"--proto_path={sources}", f"--descriptor_set_out={compiled}", "etcd.proto"]
    if protoc.main(["protoc", *arguments]) != 0:
        raise RuntimeError("protoc does not accept benchmarks/cluster/etcd.proto")
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(compiled.read_bytes()).file:
        pool.Add(file)

    def message(name: str) -> type[Any]:
        return GetMessageClass(pool.FindMessageTypeByName(f"{_PACKAGE}.{name}"))

    return message
