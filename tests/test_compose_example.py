"""The system file in examples/compose/ gives Docker the commands that fit its compose.yaml."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from hearsay import Node
from hearsay.planning.system_file import load_system
from tests.processes import ROOT

EXAMPLE = ROOT / "examples" / "compose"
DOCKER = """#!/bin/sh
test "$1 $2" = "compose --file" && test -f "$3" && shift 3 && echo "$*" >> "$0.log"
case "$*" in port*) echo 127.0.0.1:32768 ;; *n9*) echo "no such service" >&2; exit 1 ;; esac
"""


def test_each_method_aims_at_the_right_container(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    system: Any = load_system(str(EXAMPLE / "system.py"))
    n0, n1, n9 = (Node(name=name, ports={}, directory=tmp_path) for name in ("n0", "n1", "n9"))
    assert system.address(n1) == "127.0.0.1:32768"
    for method in (system.kill, system.start, system.pause, system.resume):
        method(n1)
    system.cut(n0, n1)
    system.heal()
    assert (tmp_path / "docker.log").read_text().splitlines() == [
        "port n1-net 2379",
        *("kill n1", "start n1", "pause n1", "unpause n1"),
        "exec -T n1-net iptables --append INPUT --source n0-net --jump DROP",
        *(f"exec -T n{number}-net iptables --flush INPUT" for number in range(3)),
    ]
    with pytest.raises(RuntimeError, match="docker compose kill n9: no such service"):
        system.kill(n9)

    services = yaml.safe_load((EXAMPLE / "compose.yaml").read_text())["services"]
    for name in (f"n{number}" for number in range(system.roles["member"])):
        assert services[name]["network_mode"] == f"service:{name}-net"
        assert f"--name={name}" in services[name]["command"]
        assert services[f"{name}-net"]["cap_add"] == ["NET_ADMIN"]
        assert services[f"{name}-net"]["ports"] == ["127.0.0.1::2379"]
