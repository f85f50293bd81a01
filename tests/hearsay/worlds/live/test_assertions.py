"""The assertions that nodes make with an Antithesis SDK decide verdicts, and count as coverage."""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

import hearsay
from hearsay import Add, Defaults, Files, Node, Ok, ProgramClient
from hearsay.analysis.assertions import read_assertions
from hearsay.base.units import Nanos
from hearsay.checker.liveness.liveness import check_liveness
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid
from hearsay.histories.cluster.log_lines import fatal_line
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.programs.assertion_files import (
    OUTPUT_ENV_VAR,
    AssertionFiles,
    AssertionFollower,
)
from hearsay.system_under_test.programs.client_lines import READY_LINE
from hearsay.worlds.live.system import LiveSystem
from tests.commands import hearsay as run_command
from tests.interferences import paused
from tests.nemesis.disks.test_supervised_nodes import request
from tests.skips import require_supervisor
from tests.system_under_test.sets_on_disk import SetsOnDisk

EVERY_KIND = """\
from antithesis import lifecycle
from antithesis.assertions import always, always_or_unreachable, reachable, unreachable
from antithesis.assertions import sometimes, sometimes_greater_than
always(False, "rule 1", {"index": 7})
always(True, "holds", {})
always_or_unreachable(False, "rule 2", {})
unreachable("rule 3", {})
sometimes(False, "never", {})
for number in (2, 0):
    sometimes_greater_than(number, 1, "once", {})
reachable("reached", {})
lifecycle.setup_complete({})
lifecycle.send_event("elected", {"term": 1})
def unused():
    reachable("missed", {})
    unreachable("avoided", {})
    always_or_unreachable(False, "optional", {})
"""

SERVER = """\
import asyncio, runpy, sys
from antithesis.assertions import sometimes, unreachable
server = runpy.run_path(sys.argv[1])
def add(self, key, element, add=server["Sets"].add):
    sometimes(True, "an element is added", {})
    sometimes(element < 0, "an element is negative", {})
    try:
        add(self, key, element)
    except OSError as error:
        unreachable("a write fails", {"errno": error.errno})
        raise
server["Sets"].add = add
asyncio.run(server["main"](*sys.argv[2:]))
"""


class Asserting(SetsOnDisk):
    files = Files()
    workloads = ("set-full",)
    defaults = Defaults(nodes=1)

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-c", SERVER, *super().command(node)[1:]]


class FailsLast(SetsOnDisk):
    def teardown(self, nodes: Sequence[Node]) -> None:
        nodes[0].run(*sdk_program(violation("late"), ""))


class FailsFirst(SetsOnDisk):
    def command(self, node: Node) -> list[str]:
        del node
        return ["sh", "-c", f'printf %s "$0" > ${OUTPUT_ENV_VAR}; exit 1', violation("early")]


def violation(message: str, details: object = None) -> str:
    kind = {"assert_type": "always", "display_type": "Always", "must_hit": True}
    result = {"hit": True, "condition": False, "message": message, "details": details}
    return json.dumps({"antithesis_assert": kind | result}) + "\n"


def messages(follower: AssertionFollower) -> list[str]:
    return [assertion.message for assertion in follower.new_violations()]


@pytest.fixture
def output(tmp_path: Path) -> Path:
    (tmp_path / "nodes").mkdir()
    return tmp_path / "nodes" / "n0.1.assertions"


@pytest.mark.deep
def test_all_that_the_real_sdk_writes_is_understood(tmp_path: Path, output: Path) -> None:
    program, catalog = tmp_path / "node.py", tmp_path / "catalog.json"
    program.write_text(EVERY_KIND)
    subprocess.check_call([sys.executable, "-m", "antithesis.catalog", program, "-o", catalog])
    env = os.environ | {OUTPUT_ENV_VAR: str(output), "ANTITHESIS_ASSERTION_CATALOG": str(catalog)}
    banner = subprocess.check_output([sys.executable, program], env=env, text=True)
    assert fatal_line([*banner.splitlines(), "no quorum"]) == "no quorum"

    violations = list(AssertionFollower(output).new_violations())
    verdict = check_liveness([violation.as_event("n0", Nanos(1)) for violation in violations], {})
    assert isinstance(verdict, Invalid)
    assert signatures({"it": verdict}) == tuple(f"it: failed assertion: rule {n}" for n in "123")
    location, details = verdict.anomalies[0].details
    assert location.endswith("node.py:4, in <module>")
    assert details == 'details: {"index": 7}'
    excused = violations[0].as_event("n0", Nanos(1))
    assert isinstance(check_liveness([paused(0, 1), excused], {}), Inconclusive)

    came_true, warnings = read_assertions(RunDirectory(tmp_path))
    assert not warnings
    assert came_true == {
        "Always 'rule 1'": False,
        "Always 'holds'": True,
        "Sometimes 'never'": False,
        "Sometimes 'once'": True,
        "Reachable 'reached'": True,
        "Reachable 'missed'": False,
    }


def test_a_violation_is_reported_once_when_its_record_is_complete(output: Path) -> None:
    follower = AssertionFollower(output)
    assert messages(follower) == []
    text = violation("a") * 2 + violation("b", float("nan"))
    output.write_text(text[:-9])
    assert messages(follower) == ["a"]
    output.write_text(text.rstrip("\n"))
    assert messages(follower) == ["b"]
    output.write_text(text)
    assert messages(follower) == []
    output.write_text(violation("truncated") + text)
    assert messages(follower) == ["truncated"]


def sdk_program(text: str, stdout: str) -> list[str]:
    """Return a program that writes ``text`` as the SDK for Python would, and prints ``stdout``."""
    banner = f'echo "Assertion output will be sent to: \\"${OUTPUT_ENV_VAR}\\""; echo'
    return ["sh", "-c", f'{banner}; printf %s "$0" > ${OUTPUT_ENV_VAR}; echo "$1"', text, stdout]


@pytest.mark.parametrize("text", [violation("a"), ""])
async def test_each_client_and_each_program_of_a_node_has_a_file(tmp_path: Path, text: str) -> None:
    node = Node(name="n0", ports={}, directory=tmp_path / "n0")
    node.directory.mkdir()
    for _ in range(2):
        assert node.run(*sdk_program(text, "done")) == "done\n"
    client = ProgramClient(node, sdk_program(text, READY_LINE))
    await client.start()
    await client.close()
    found = [
        assertion.as_event(name, Nanos(1)) for name, assertion in node.assertions.new_violations()
    ]
    expected = [("n0", "run"), ("n0", "run"), ("n0", "client")]
    assert [(event.node, event.program) for event in found] == (expected if text else [])
    node.assertions.close()
    assert node.directory.with_name("n0.run.2.assertions").exists() == bool(text)


def test_a_released_file_is_read_once_more_at_the_end(tmp_path: Path) -> None:
    files = AssertionFiles()
    files.release(path := files.add(tmp_path / "n0", "run", None))
    assert files.new_violations() == []
    path.write_text(violation("by a daemon"))
    assert files.new_violations() == []
    files.close()
    assert [assertion.message for _, assertion in files.new_violations()] == ["by a daemon"]


@pytest.mark.parametrize(
    "line",
    ['{"anti', "[]", '{"antithesis_assert": {"hit": true}}', '{"assert_type": "always"}'],
)
def test_a_malformed_line_gets_a_warning_unless_it_is_torn(output: Path, line: str) -> None:
    run = RunDirectory(output.parents[1])
    output.write_text(line)
    assert read_assertions(run) == ({}, [])
    output.write_text(f"{line}\n{violation('a')}")
    (warning,) = read_assertions(run)[1]
    assert f"{output}:1" in warning
    assert messages(AssertionFollower(output)) == ["a"]


def test_odd_texts_and_locations_do_not_hide_a_violation(output: Path) -> None:
    location = '"location": {"file": "a.c", "begin_line": "12"}, "hit"'
    output.write_text(violation("key \udc80").replace('"hit"', location))
    (found,) = AssertionFollower(output).new_violations()
    assert (found.message, str(found.location)) == ("key ?", "a.c:12")


def test_an_assertion_came_true_if_it_did_in_any_run() -> None:
    total = Impact(assertions={"a": True, "b": False}) + Impact(assertions={"a": False, "c": True})
    assert total.assertions == {"a": True, "b": False, "c": True}


@pytest.mark.live
@pytest.mark.deep
async def test_a_power_loss_ignores_the_file_and_the_next_start_gets_another(
    tmp_path: Path,
) -> None:
    output = tmp_path / "n0.1.assertions"
    require_supervisor()
    fault, rng = PowerLoss(All()), random.Random(1)
    async with LiveSystem(Asserting(), 1, tmp_path, rng, faults=[fault]) as system:
        assert await request(system, Add("k1", 1)) == Ok()
        written = output.read_text()
        evidence = await undo(await inject(fault, system.controls, rng), system.controls)
    assert output.name not in evidence.description
    assert output.read_text() == written
    assert output.with_name("n0.2.assertions").exists()


@pytest.mark.live
@pytest.mark.deep
@pytest.mark.parametrize(("system", "message"), [(FailsFirst, "early"), (FailsLast, "late")])
def test_a_violation_at_either_end_fails_the_run_and_a_later_check(
    tmp_path: Path, system: type[SetsOnDisk], message: str
) -> None:
    run = hearsay.run(system(), workload="set-full", nodes=1, faults="none", time=1, store=tmp_path)
    assert run.signatures == (f"liveness: failed assertion: {message}",)
    assert run.path is not None
    assert signatures(hearsay.check(run.path, store=tmp_path).verdicts) == run.signatures


@pytest.mark.live
@pytest.mark.deep
def test_a_campaign_shows_a_violation_on_a_full_disk_and_what_was_never_true(
    tmp_path: Path,
) -> None:
    require_supervisor()
    (file := tmp_path / "campaign.toml").write_text(
        f"""
        budget = {{groups = 0, reruns = 0}}
        [[matrix]]
        world = "live"
        system = "{__file__}:Asserting"
        faults = ["none", "disk:full"]
        time = 3
        seeds = "1"
        """
    )
    done = run_command("campaign", file, "-v", "--store", tmp_path / "runs")
    assert done.returncode == 1, done.stderr
    printed = " ".join(done.stdout.split())
    assert "1 of 2 runs failed" in printed
    assert "liveness: failed assertion: a write fails" in printed
    assert "1 of 2 came true never true Sometimes 'an element is negative'" in printed
