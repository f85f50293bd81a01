"""Nodes change their versions one at a time, and a version that misreads older data is caught."""

from __future__ import annotations

import random
import re
from dataclasses import replace
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import NoTarget
from hearsay.nemesis.faults.target import Follower, Leader
from hearsay.nemesis.faults.upgrade import Downgrade, Upgrade
from hearsay.nemesis.injection.inject import inject, undo
from hearsay.nemesis.kinds.kinds import names_in
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.planning.system_file import load_system
from tests.commands import hearsay_here
from tests.fake_system import FakeSystem
from tests.processes import ROOT

STORE = """\
import hearsay, runpy, sys
tutorial = runpy.run_path({folder!r} + "/system.py")
SERVER = tutorial["SERVER"].read_text().replace('open("a")', 'open("a", buffering=1)')

class Store(tutorial["Store"]):
    versions = ("1", "2")
    {more}
    def command(self, node):
        source = SERVER if node.version == "1" else SERVER{changes}
        source = {prelude!r} + source
        return [sys.executable, "-c", source, *super().command(node)[2:]]

system = Store()
"""
NEW_FORMAT = '.replace("[key, value]", "[value, key]").replace("key, value = j", "value, key = j")'
COMPATIBLE = '.replace("[key, value]", "[key, value, 2]").replace("value = j", "value, *_ = j")'
SHUTDOWN = """\
import os, signal, sys, threading
def end(*_):
    {}
    os.remove("dirty")
    os._exit(0)
signal.signal(signal.SIGTERM, end)
open("dirty", "x")
"""
"""It refuses to start after an unclean end."""


class Versions(dict[NodeId, str]):
    def known_versions(self) -> str:
        return "abc"

    def node_versions(self) -> Versions:
        return self

    def set_version(self, node: NodeId, version: str) -> None:
        self[node] = version


def cluster(count: int) -> tuple[Controls, Versions]:
    controls = Controls.of(FakeSystem(count=count))
    versions = Versions((node, "a") for node in controls.names)
    return replace(controls, versions=versions), versions


async def test_no_node_gets_two_versions_ahead_of_another() -> None:
    (controls, versions), rng = cluster(3), random.Random(1)
    for fault, expected in (
        (Upgrade(Leader()), "aab abb bbb bbc bcc ccc"),
        (Downgrade(Follower()), "bcc bbc bbb abb aab aaa"),
    ):
        for state in expected.split():
            await undo(await inject(fault, controls, rng), controls)
            assert sorted(versions.values()) == list(state)
        with pytest.raises(NoTarget):
            await inject(fault, controls, rng)


async def test_upgrades_do_not_overlap_even_if_a_majority_would_remain() -> None:
    (controls, _), rng = cluster(5), random.Random(1)
    active = await inject(Upgrade(Leader()), controls, rng)
    with pytest.raises(NoTarget):
        await inject(Upgrade(Follower()), controls, rng, [active])


def store(folder: Path, changes: str, prelude: str = "", more: str = "") -> Path:
    file, tutorial = folder / "versioned.py", str(ROOT / "docs/store")
    file.write_text(STORE.format(folder=tutorial, changes=changes, prelude=prelude, more=more))
    return file


def test_a_system_gets_only_the_changes_that_it_allows(tmp_path: Path) -> None:
    system = load_system(str(store(tmp_path, "")))
    assert names_in(catalogue_of(system).supported()["upgrade"]) == ("upgrade",)
    assert "upgrade:back" not in catalogue_of(system).supported()
    system.allows_downgrade = True
    assert names_in(catalogue_of(system).supported()["upgrade"]) == ("upgrade", "upgrade:back")
    system.versions = ("1",)
    assert "upgrade" not in catalogue_of(system).supported()


@pytest.mark.live
@pytest.mark.deep
@pytest.mark.parametrize(
    ("changes", "code"),
    [(COMPATIBLE, ExitCode.VALID), (NEW_FORMAT, ExitCode.INVALID), ("", ExitCode.BAD_INPUT)],
    ids=["compatible", "misreads", "same program"],
)
def test_the_second_version_must_read_the_log_of_the_first(
    tmp_path: Path, changes: str, code: ExitCode
) -> None:
    options = ("--faults", "upgrade", "--time", "4", "--seed", "1")
    done = hearsay_here("run", "--system", store(tmp_path, changes), *options, cwd=tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
    for text in (done.stdout, (tmp_path / "runs/latest/report.html").read_text()):
        assert re.search(r"n0 ran version 1 until [\d.]+ s, then 2", text)


@pytest.mark.live
@pytest.mark.deep
def test_other_faults_do_not_make_up_for_an_upgrade_that_was_left_out(tmp_path: Path) -> None:
    table = '[[fault]]\nat = "{} s"\nlasts = "1 s"\nkind = "{}"\ntarget = ["n0"]\n'
    (tmp_path / "faults.toml").write_text(table.format(1, "kill") + table.format(1.1, "upgrade"))
    options = ("--schedule", "faults.toml", "--time", "4")
    done = hearsay_here("run", "--system", store(tmp_path, NEW_FORMAT), *options, cwd=tmp_path)
    assert done.returncode == ExitCode.INCONCLUSIVE
    assert "no node was upgraded" in done.stdout


@pytest.mark.live
@pytest.mark.deep
@pytest.mark.parametrize(
    ("last_words", "more", "code"),
    [
        ("os.remove('dirty'); os._exit(143)", "", ExitCode.VALID),
        ("os.remove('dirty'); os.abort()", "", ExitCode.INVALID),
        ("os.remove('dirty'); os.write(2, b'panic: no\\n'); os._exit(2)", "", ExitCode.INVALID),
        ("threading.Event().wait(6)", "stop_timeout_s = 30", ExitCode.VALID),
        ("threading.Event().wait()", "stop_timeout_s = 0.5", ExitCode.INCONCLUSIVE),
    ],
    ids=["exit code", "abort", "panic", "slow", "cut short"],
)
def test_a_node_may_end_slowly_but_must_not_crash(
    tmp_path: Path, last_words: str, more: str, code: ExitCode
) -> None:
    system = store(tmp_path, COMPATIBLE, SHUTDOWN.format(last_words), more)
    options = ("--faults", "upgrade", "--time", "4", "--seed", "1", "--timeout", "10s")
    done = hearsay_here("run", "--system", system, *options, cwd=tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
    assert ("stop_timeout_s" in done.stdout) is (code is ExitCode.INCONCLUSIVE)
