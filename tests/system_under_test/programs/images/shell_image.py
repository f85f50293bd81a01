"""A small image with a shell, and a system that runs a script in it."""

from __future__ import annotations

import os
from pathlib import Path

from hearsay import Command, Defaults, Files, Node, ProgramClient, System
from tests import images

SERVE = "nc -ll -p $PORT -e /bin/cat"
CLIENT = r"""
echo '{"type":"ready"}'
nc $0 $1 | while read -r call; do
    echo "$call" | sed -E 's/,.*"value":([0-9]+).*/,"type":"ok","values":[\1]}/'
done
"""


def build_image(folder: Path, *options: str) -> Path:
    root = folder / "shell"
    images.add_files(root, "/bin/busybox")
    for name in ("sh", "cat"):
        (root / "bin" / name).symlink_to("/bin/busybox")
    for name in ("data", "var", "etc", "run/store"):
        (root / name).mkdir(parents=True)
    (root / "var/run").symlink_to("/run")
    (root / "var/data").symlink_to("../data")
    os.mkfifo(root / "run/store/control")
    (root / "data/seed").write_text("seed\n")
    (root / "etc/passwd").write_text("store:x:70:70::/data:\n")
    (root / "data/sealed").mkdir(0o555)
    return images.build(
        root,
        "--config.workingdir=/data",
        *options,
        entrypoint=["sh", "-c"],
        cmd=["echo default"],
        env=["COLOUR=red", "SIZE=1"],
        volume=["/var/data"],
    )


class Shell(System):
    workloads = ("echo",)
    defaults = Defaults(nodes=1)
    files = Files(syncs_directories=True)
    archive: str = ""
    script: str = f"exec {SERVE}"

    @property
    def images(self) -> dict[str, str]:
        return {"shell": self.archive}

    def command(self, node: Node) -> Command:
        return Command([self.script], {"PORT": node.port()}, image="shell")

    def connect(self, node: Node) -> ProgramClient:
        return ProgramClient(node, Command([CLIENT, node.host, node.port()], image="shell"))


system = Shell()
