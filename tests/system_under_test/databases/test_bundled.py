"""Each bundled system loads and reports any program that is not installed."""

from __future__ import annotations

import importlib.util
import re
from pathlib import Path

import pytest

from hearsay import Node
from hearsay.base.errors import BadInput
from hearsay.base.user_errors import BUNDLED_DIR, UserException, call_with_timeout
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.databases import zookeeper
from hearsay.system_under_test.interface import find_programs
from hearsay.system_under_test.interface.definition import with_settings

DRIVERS = {
    "galera": "pymysql",
    "mariadb": "pymysql",
    "mongodb": "pymongo",
    "nats": "nats",
    "postgres": "psycopg",
    "postgres_failover": "psycopg",
    "rabbitmq": "pika",
    "redis": "redis",
    "valkey_cluster": "valkey",
    "zookeeper": "kazoo",
}
PACKAGES = {
    "etcd": "etcd-server",
    "etcd_lease": "etcd-server",
    "etcd_lock": "etcd-server",
    "galera": "mariadb-server",
    "mariadb": "mariadb-server",
    "mongodb": "mongodb",
    "nats": "nats-server",
    "postgres": "postgresql",
    "postgres_failover": "postgresql",
    "rabbitmq": "rabbitmq-server",
    "redis": "redis-server",
    "valkey_cluster": "valkey-server",
    "zookeeper": "zookeeper",
}


def node(directory: Path) -> Node:
    ports = {"client": 1, "peer": 2, "redis": 3, "sentinel": 4}
    members = {"n0": {name: f"127.0.0.1:{port}" for name, port in ports.items()}}
    return Node(name="n0", ports=ports, directory=directory, members=members)


def test_every_file_is_covered_here() -> None:
    paths = list(BUNDLED_DIR.glob("[!_]*.py"))
    assert {path.stem for path in paths} == {*PACKAGES, "maelstrom", "pysyncobj"}


@pytest.mark.parametrize("name", PACKAGES)
def test_a_system_names_what_is_not_installed(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if name in DRIVERS and importlib.util.find_spec(DRIVERS[name]) is None:
        with pytest.raises(BadInput, match=rf"is not installed.* pip install '{DRIVERS[name]}"):
            load_system(name)
        return
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr(find_programs, "_SEARCH_GLOBS", ())
    with pytest.raises(
        UserException, match=f"(apt install|conda-forge) {PACKAGES[name]}"
    ) as raised:
        call_with_timeout(load_system(name).command, node(tmp_path), seconds=5)
    # The error points to a line of the system's file, even though that file is part of Hearsay.
    assert re.search(r"databases/\w+\.py:", str(raised.value))


def test_maelstrom_asks_for_the_program_to_run(tmp_path: Path) -> None:
    with pytest.raises(UserException, match=r"no node program was given; name it with --set bin="):
        call_with_timeout(load_system("maelstrom").command, node(tmp_path), seconds=5)


def test_etcd_promises_less_if_nodes_answer_reads_alone() -> None:
    assert load_system("etcd").promises == "linearizable"
    assert (
        with_settings(load_system("etcd"), {"reads": "serializable"}).promises == "monotonic-reads"
    )


def test_a_program_is_found_where_debian_puts_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for version in ("14", "15"):
        server = tmp_path / version / "bin" / "postgres"
        server.parent.mkdir(parents=True)
        server.touch(mode=0o755)
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr(find_programs, "_SEARCH_GLOBS", (f"{tmp_path.relative_to('/')}/*/bin",))
    newest = tmp_path / "15" / "bin" / "postgres"
    assert find_programs.find_program("postgres", package="postgresql") == str(newest)


@pytest.mark.parametrize(("members", "is_member"), [("server.1=a", True), ("server.11=a", False)])
def test_a_zookeeper_node_knows_whether_it_was_removed(
    members: str, tmp_path: Path, *, is_member: bool
) -> None:
    (tmp_path / "zoo.cfg").write_text(f"tickTime=200\ndynamicConfigFile={tmp_path}/members\n")
    (tmp_path / "members").write_text(members)
    restarted = Node(name="n0", ports={}, directory=tmp_path, starts=1)
    assert zookeeper.is_in_own_config(restarted) is is_member
