"""A live run records when its nodes ran and logged, and which one led."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path

import pytest

from hearsay import Node, Replicated
from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.histories.cluster.observation import Down, Leading, LogSize, Up
from hearsay.histories.journal.journal import read_observations
from hearsay.histories.op import FOREVER
from hearsay.report.logs.log import read_run_log
from hearsay.store.store import RunStore
from hearsay.worlds.live.monitors.observer import Observer
from hearsay.worlds.live.system import LiveSystem
from tests.hearsay.worlds.live.test_own_trouble import Idle, run

pytestmark = pytest.mark.live


class Greeting(Idle, Replicated):
    leads = "n0"

    def command(self, node: Node) -> list[str]:
        return ["sh", "-c", 'echo hello; exec "$@"', "sh", *super().command(node)]

    def leader(self, nodes: Sequence[Node]) -> str:
        return {node.name: node.name for node in nodes}[self.leads]


@pytest.mark.deep
async def test_only_changes_are_recorded_and_a_failing_leader_is_no_mistake(tmp_path: Path) -> None:
    system, path, now = Greeting(), tmp_path / "seen", Nanos(7)
    async with LiveSystem(system, 1, tmp_path / "nodes", random.Random(1)) as running:
        observer = Observer(running, path, lambda: now)
        messages: list[str] = []
        for _ in range(2):
            await observer.poll_nodes()
            await observer.poll_leader(messages.append)
        await running.nodes.kill(NodeId("n0"))
        system.leads = "nobody"
        await observer.poll_nodes()
        await observer.poll_leader(messages.append)
        assert messages == ["n0", "n0", ""]
        assert running.guarded.user_error is None
    assert read_observations(path) == [
        *(Up(now, "n0"), LogSize(now, "n0", len("hello\n")), Leading(now, "n0")),
        *(Down(now, "n0"), Leading(now, "")),
    ]


@pytest.mark.deep
def test_a_users_log_is_dated_and_reaches_the_report(tmp_path: Path) -> None:
    run(tmp_path, Greeting())
    stored = RunStore(tmp_path / "runs").find("latest")
    logged = [line for line in read_run_log(stored) if line.source == "log"]
    assert {(line.who, line.text, line.at < FOREVER) for line in logged} == {("n0", "hello", True)}
    page = stored.report.read_text()
    assert all(part in page for part in ('id="cluster"', 'id="logs"', '"hello"'))
