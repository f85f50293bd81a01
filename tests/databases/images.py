"""Real databases in images, which are built from the servers of this machine on first use."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

from examples.clients import etcd_image
from hearsay import Command, Files, Node, ProgramClient, find_program
from hearsay.system_under_test.databases.etcd import Etcd
from hearsay.system_under_test.databases.postgres import Postgres
from tests import images
from tests.databases import servers
from tests.processes import ROOT

CACHE = servers.CACHE / "images"
ETCD_SERVERS = {"3.4.16": "etcd3416", "3.4.23": "etcd"}
POSTGRES_ENTRYPOINT = """\
#!/bin/sh
set -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --username=postgres --auth=trust --no-locale --encoding=UTF8
    echo 'host all all all trust' >> "$PGDATA/pg_hba.conf"
fi
rm -f "$PGDATA/postmaster.pid" /run/postgresql/.s.*
exec "$@"
"""


def etcd_archive(version: str) -> Path:
    root = CACHE / ETCD_SERVERS[version]
    if not (archive := root.with_suffix(".tar")).exists():
        server = shutil.which("etcd", path=servers.environment_for(root.name)["PATH"])
        assert server is not None
        images.add_files(root, server)
        client = root / "etcd-client"
        go = ("env", "CGO_ENABLED=0", "go", "build", "-o", client)
        subprocess.run([*go, ROOT / "examples/clients/etcd.go"], check=True)
        images.build(root, env=[f"PATH={Path(server).parent}"])
    return archive


def postgres_archive() -> Path:
    root = CACHE / "postgres"
    if not (archive := root.with_suffix(".tar")).exists():
        servers.environment_for("postgres")
        programs = Path(find_program("postgres", package="postgresql")).resolve().parent
        shared = ("/usr/share/postgresql", "/usr/share/zoneinfo", "/etc/passwd")
        images.add_files(root, programs.parent, *shared, "/bin/sh", "/bin/rm")
        (root / "run/postgresql").mkdir(parents=True)
        (root / "var").mkdir()
        (root / "var/run").symlink_to("/run")
        (root / "entrypoint").write_text(POSTGRES_ENTRYPOINT)
        (root / "entrypoint").chmod(0o755)
        variables = [f"PATH={programs}:/bin", "PGDATA=/data"]
        images.build(root, entrypoint=["/entrypoint"], env=variables, volume=["/data"])
    return archive


class Example(etcd_image.Etcd):
    """The example, with its client in the image, too."""

    @property
    def images(self) -> dict[str, Path]:  # type: ignore[override]
        return {"etcd": etcd_archive("3.4.23")}

    def connect(self, node: Node) -> ProgramClient:
        argv = ["/etcd-client", f"{node.host}:{node.port()}"]
        return ProgramClient(node, Command(argv, image="etcd"))


class EtcdUpgrade(Etcd):
    versions = tuple(ETCD_SERVERS)
    allows_downgrade = True

    @property
    def images(self) -> dict[str, Path]:
        return {version: etcd_archive(version) for version in self.versions}

    def command(self, node: Node) -> Any:
        return Command(["etcd", *super().command(node)[1:]], image=node.version)


class PostgresImage(Postgres):
    user = None  # type: ignore[assignment]
    files = Files()

    @property
    def images(self) -> dict[str, Path]:
        return {"postgres": postgres_archive()}

    def command(self, node: Node) -> Any:
        commit = f"--synchronous_commit={self.synchronous_commit}"
        return Command(["postgres", "-h", node.host, "-p", node.port(), commit], image="postgres")
