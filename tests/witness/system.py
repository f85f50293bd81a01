"""A system that tests Hearsay: its nodes only watch whether faults do what they claim."""

from __future__ import annotations

import socket
import sys
import sysconfig
from pathlib import Path

import msgspec

from hearsay import Call, Command, Defaults, Node, Ok, Outcome, System, Txn, Write
from tests import images
from tests.processes import ROOT

PROGRAM = Path(__file__).with_name("node.py")


class Client:
    def __init__(self, node: Node) -> None:
        self._socket = socket.create_connection((node.host, node.port()), 5)
        self._lines = self._socket.makefile("rb")

    def call(self, call: Call) -> Outcome:
        assert isinstance(call, Txn)
        step = call.micro[0]
        assert isinstance(step, Write)
        self._socket.sendall(f"echo {step.value}\n".encode())
        if not (line := self._lines.readline()).endswith(b"\n"):
            raise ConnectionResetError
        return Ok(int(line.split()[1]))

    def close(self) -> None:
        self._lines.close()
        self._socket.close()


class Witness(System):
    workloads = ("echo",)
    defaults = Defaults(nodes=3)
    image: str = ""
    """An archive from ``build_image``."""

    @property
    def images(self) -> dict[str, str]:
        return {"witness": self.image} if self.image else {}

    def command(self, node: Node) -> Command:
        peers = sorted({*node.peers.values(), *map(node.address_of, node.peers)})
        arguments = [node.name, f"{node.host}:{node.port()}", *peers]
        if self.image:
            return Command(arguments, image="witness", volumes={"/diaries": node.directory.parent})
        return Command([sys.executable, PROGRAM, *arguments])

    def connect(self, node: Node) -> Client:
        return Client(node)


def build_image(folder: Path) -> Path:
    """Return an archive of an image that holds the witness, and this Python."""
    root, python = folder / "root", Path(sys.executable).resolve()
    libraries = Path(sysconfig.get_path("stdlib")), Path(msgspec.__file__).parent
    images.add_files(root, python, *libraries, ROOT / "hearsay", PROGRAM)
    variables = [f"PYTHONPATH={ROOT}:{libraries[1].parent}", "DIARIES=/diaries"]
    return images.build(
        root, entrypoint=[python, PROGRAM], env=variables, volume=["/data"], workingdir=["/data"]
    )
