"""``hearsay cluster up`` and ``status`` as a user runs them."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from hearsay.base.names import NodeId
from hearsay.built_in_cluster.cli.status import status_table
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.types import LogIndex, Membership, Position, Term
from hearsay.system_under_test.gossip_raft.runtime.configuration import LOOPBACK, Configuration
from hearsay.system_under_test.programs.processes.linux import pidfd_open
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.commands import command, hearsay, hearsay_here
from tests.processes import TIMEOUT_S, eventually, wait_until_dead

STOP_TIMEOUT_S = 20


def children_of(pid: int) -> list[int]:
    text = Path(f"/proc/{pid}/task/{pid}/children").read_text()
    return [int(child) for child in text.split()]


@contextmanager
def cluster_up(data: Path, *arguments: str | Path) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Start a cluster, and yield its process and the gateway's URL.

    Afterwards stop it with Ctrl-C, and assert that all its child processes have ended.
    """
    port = () if "--configuration" in arguments else ("--gateway-port", "0")
    started = command("cluster", "up", *port, "--data", data, *arguments)
    with subprocess.Popen(started, stdout=subprocess.PIPE, text=True) as up:
        try:
            assert up.stdout is not None
            message = next(line for line in up.stdout if line.startswith("gateway"))
            yield up, message.split()[1]
            descriptors = [pidfd_open(child) for child in children_of(up.pid)]
            assert descriptors
            up.send_signal(signal.SIGINT)
            assert up.wait(STOP_TIMEOUT_S) == 0
            for descriptor in descriptors:
                # A pidfd is readable when its process has ended.
                readable, _, _ = select.select([descriptor], [], [], 0)
                os.close(descriptor)
                assert readable
        finally:
            up.kill()


def roles(data: Path) -> dict[str, str | None]:
    done = hearsay_here("cluster", "status", "--data", data, "--json")
    assert done.returncode == 0, done
    nodes = json.loads(done.stdout)["nodes"]
    return {node: status and status["role"] for node, status in nodes.items()}


@pytest.mark.deep
@pytest.mark.live
def test_a_cluster_is_used_looked_at_and_stopped(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with cluster_up(data) as (up, url):
        with httpx.Client(timeout=30) as http:
            assert http.post(f"{url}/put_all", json=[{"a": 1}]).status_code == 200
            assert sorted(map(str, roles(data).values())) == ["follower", "follower", "leader"]

        nodes = [pid for pid in children_of(up.pid) if node_name(pid) == "n1"]
        os.kill(nodes[0], signal.SIGKILL)
        wait_until_dead(nodes[0])
        assert roles(data)["n1"] is None
        table = hearsay_here("cluster", "status", "--data", data)
        assert table.returncode == 0
        assert len(table.stdout.splitlines()) == 4
        assert "n1    silent" in table.stdout
        assert "leader" in table.stdout
    after = hearsay_here("cluster", "status", "--data", data)
    assert after.returncode == 4
    assert "no node of" in after.stdout


def node_name(pid: int) -> str | None:
    arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    return arguments[arguments.index("--node") + 1] if "--node" in arguments else None


@pytest.mark.deep
@pytest.mark.live
def test_watching_goes_on_until_ctrl_c_and_a_given_configuration_is_found_in_the_data(
    tmp_path: Path,
) -> None:
    given, data, port = tmp_path / "given.json", tmp_path / "data", ReservedPort()
    nodes = {NodeId("n0"): port.address}
    given.write_bytes(Configuration(given, "given", nodes, f"{LOOPBACK}:0").encode())
    with cluster_up(data, "--configuration", given):
        watching = command("cluster", "status", "--data", data, "--watch", "--json")
        with subprocess.Popen(watching, stdout=subprocess.PIPE, text=True) as watch:
            assert watch.stdout is not None
            for line, _ in zip(watch.stdout, range(3), strict=False):
                assert json.loads(line)["nodes"]["n0"] is not None
            watch.send_signal(signal.SIGINT)
            assert watch.wait(STOP_TIMEOUT_S) == 0
    port.close()


@pytest.mark.full
@pytest.mark.live
def test_a_node_that_lost_its_data_is_rebuilt_only_on_demand(tmp_path: Path) -> None:
    with cluster_up(tmp_path) as (_, url):
        assert httpx.post(f"{url}/put_all", json=[{"a": 1}], timeout=TIMEOUT_S).status_code == 200
    shutil.rmtree(tmp_path / "n1")
    again = ("cluster", "up", "--gateway-port", "0", "--data", tmp_path)
    done = hearsay(*again)
    assert done.returncode == 2, done
    assert "the data of n1 are missing, although other nodes have data" in done.stderr
    assert "use --rebuild" in done.stderr
    assert not (tmp_path / "n1").exists()
    with cluster_up(tmp_path, "--rebuild") as (_, url):
        assert httpx.post(f"{url}/put_all", json=[{"a": 2}], timeout=TIMEOUT_S).status_code == 200
        eventually(lambda: "n1" in sound(tmp_path))
    damaged = tmp_path / "n2" / "wal.log"
    data = bytearray(damaged.read_bytes())
    data[40] ^= 1
    damaged.write_bytes(data)
    done = hearsay(*again)
    assert done.returncode == 4, done
    assert "wal.log: offset" in done.stderr
    with cluster_up(tmp_path, "--rebuild") as (_, url):
        eventually(lambda: sound(tmp_path) == {"n0", "n1", "n2"})
        # For a moment, the node that answers may not have applied all entries.
        kept = [{"a": 1}, {"a": 2}]
        eventually(lambda: httpx.get(f"{url}/log", timeout=TIMEOUT_S).json() == kept)


def sound(data: Path) -> set[str]:
    """Return the nodes that answer and are not recovering from a lost disk."""
    done = hearsay_here("cluster", "status", "--data", data, "--json")
    nodes = {
        name: status
        for name, status in json.loads(done.stdout)["nodes"].items()
        if status is not None
    }
    records = {
        name: [r for r in status["records"] if r["node"] == name] for name, status in nodes.items()
    }
    return {name for name, own in records.items() if own and not own[0]["recovering"]}


def test_status_without_a_configuration_is_bad_input(tmp_path: Path) -> None:
    done = hearsay_here("cluster", "status", cwd=tmp_path)
    assert done.returncode == 2
    assert "start one: hearsay cluster up" in done.stderr
    assert len(done.stderr.splitlines()) == 1


def test_lag_and_membership_are_reported_by_the_longest_log() -> None:
    def status(role: str, last: int, applied: int) -> Status:
        return Status(
            role=role,
            term=Term(2),
            leader=NodeId("n0"),
            last=Position(Term(2), LogIndex(last)),
            commit=Position(Term(2), LogIndex(applied)),
            applied=LogIndex(applied),
            source=None,
            records=(),
            membership=Membership((NodeId("n0"),), (NodeId("n3"),) if last == 10 else ()),
        )

    table = status_table(
        {
            NodeId("n0"): status("leader", 10, 9),
            NodeId("n1"): status("follower", 8, 4),
            NodeId("n2"): None,
            NodeId("n3"): status("follower", 8, 8),
        }
    )
    columns = {column.header: list(column.cells) for column in table.columns}
    assert columns["lag"] == ["1", "6", "", "2"]
    assert columns["role"] == ["leader", "follower, left", "silent", "learner"]


def test_a_cluster_that_lost_all_its_data_is_not_rebuilt_from_nothing(tmp_path: Path) -> None:
    done = hearsay_here("cluster", "up", "--gateway-port", "0", "--data", tmp_path, "--rebuild")
    assert done.returncode == 2, done
    assert "--rebuild needs the data of at least one node" in done.stderr
    assert "without --rebuild the command creates a new" in done.stderr
