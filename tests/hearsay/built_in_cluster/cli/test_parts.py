"""Tests that start ``hearsay cluster node`` and ``gateway`` separately, as in two terminals."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Mapping
from contextlib import ExitStack, closing
from itertools import takewhile
from pathlib import Path

import httpx
import pytest

from hearsay.system_under_test.gossip_raft.runtime.configuration import FILE_NAME, LOOPBACK
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.commands import command, hearsay_here
from tests.hearsay.built_in_cluster.cli.test_up import STOP_TIMEOUT_S, children_of
from tests.processes import TIMEOUT_S, eventually


def configure(folder: Path, addresses: list[str], more: Mapping[str, object]) -> None:
    nodes = {f"n{number}": {"address": address} for number, address in enumerate(addresses)}
    (folder / FILE_NAME).write_text(json.dumps({"cluster": "parts", "nodes": nodes, **more}))


def greeting(part: subprocess.Popen[str]) -> str:
    """Return what a node or gateway process prints while it starts, until it mentions Ctrl-C."""
    assert part.stdout is not None
    return "".join(takewhile(lambda line: "Ctrl-C" not in line, part.stdout))


@pytest.mark.deep
@pytest.mark.live
def test_parts_in_different_terminals_form_a_cluster(tmp_path: Path) -> None:
    with ExitStack() as stack:

        def start(*arguments: str) -> subprocess.Popen[str]:
            typed = command("cluster", *arguments)
            part = subprocess.Popen(typed, cwd=tmp_path, stdout=subprocess.PIPE, text=True)
            stack.enter_context(part)
            stack.callback(part.kill)
            return part

        hosts = [stack.enter_context(closing(ReservedPort())).address for _ in range(3)]
        configure(tmp_path, hosts, {"gateway": {"address": f"{LOOPBACK}:0"}})
        n0, n1, gateway = start("node", "n0"), start("node", "n1"), start("gateway")
        assert "starts as a new node" in greeting(n0)
        assert hosts[1] in greeting(n1)
        url = greeting(gateway).split()[-1]
        with httpx.Client(timeout=TIMEOUT_S, trust_env=False) as http:
            eventually(lambda: http.post(f"{url}/put_all", json=[{"a": 1}]).status_code == 200)
            assert http.get(f"{url}/log", headers={"Host": "evil.example"}).status_code == 421

        assert "copies the others' data before it votes" in greeting(start("node", "n2"))
        n0.send_signal(signal.SIGINT)
        assert n0.wait(STOP_TIMEOUT_S) == 0
        os.kill(children_of(n1.pid)[0], signal.SIGKILL)
        assert n1.wait(STOP_TIMEOUT_S) == 4

    shutil.rmtree(tmp_path / "cluster-data" / "n0")
    done = hearsay_here("cluster", "node", "n0", cwd=tmp_path)
    assert done.returncode == 2
    assert "--rebuild restores them" in done.stderr


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("typed", ["node n0", f"up --configuration {FILE_NAME}"])
def test_a_node_in_a_terminal_prints_its_elections(tmp_path: Path, typed: str) -> None:
    configure(tmp_path, [f"{LOOPBACK}:0"], {})
    started, printed = command("cluster", *typed.split()), tmp_path / "stdout"
    with printed.open("w") as out, subprocess.Popen(started, cwd=tmp_path, stdout=out) as part:
        try:
            eventually(lambda: "n0 is leader in term 1" in printed.read_text().splitlines())
        finally:
            part.kill()


@pytest.mark.parametrize(
    ("typed", "address", "more", "message"),
    [
        ("node n7", "127.0.0.1:2", {}, "'n7' is not one of n0, n1"),
        ("node n1", "127.0.0.1:2", {"members": ["n0"]}, "lacks n1"),
        ("gateway", "127.0.0.1:2", {}, "gateway: is missing"),
        ("node n0", "db.example:2", {}, "n1.address: must be on 127.0.0.1"),
    ],
)
def test_a_part_that_cannot_work_is_refused(
    tmp_path: Path, typed: str, address: str, more: Mapping[str, object], message: str
) -> None:
    configure(tmp_path, ["127.0.0.1:1", address], more)
    done = hearsay_here("cluster", *typed.split(), cwd=tmp_path)
    assert done.returncode == 2
    assert message in done.stderr
    assert [path.name for path in tmp_path.iterdir()] == [FILE_NAME]
