"""Tests of ``hearsay run``: opening the report, cleaning up after Ctrl-C, and JSON output."""

from __future__ import annotations

import json
import os
import webbrowser
from contextlib import nullcontext
from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running import run as command
from hearsay.store.incomplete import EarlyEnd, Incomplete
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live import world
from hearsay.worlds.live.plan import live_options, resolve
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.make_run import make_run
from tests.commands import hearsay_here
from tests.processes import ROOT


@pytest.mark.parametrize("open_report", [True, False])
def test_only_the_last_report_is_opened_and_only_if_requested(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
    *,
    open_report: bool,
) -> None:
    made, opened = list[Path](), list[str]()

    async def run_live(_: object, run: RunDirectory, *__: object, **___: object) -> None:
        run.journal.write_text("")
        made.append(run.report)

    def browser(address: str) -> bool:
        opened.append(address)
        os.write(1, b"a remark of the browser")
        return False

    monkeypatch.setattr(world, "run_live", run_live)
    monkeypatch.setattr(webbrowser, "open", browser)
    code = command.make_runs({"seed": 1}, tmp_path, repeat=2, open_report=open_report)
    assert code is ExitCode.INCONCLUSIVE
    assert len(made) == 2
    assert opened == ([made[-1].resolve().as_uri()] if open_report else [])
    message = capfd.readouterr().out
    assert "a remark" not in message
    assert ("No browser was found" in message) is open_report


@pytest.mark.parametrize(
    ("ending", "left"),
    [
        (None, ["data", "server.log"]),
        (Incomplete("interrupted", EarlyEnd.INTERRUPTED), ["server.log"]),
        (KeyboardInterrupt(), ["server.log"]),
    ],
)
def test_an_interrupted_run_keeps_no_data_of_its_nodes(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    ending: Incomplete | KeyboardInterrupt | None,
    left: list[str],
) -> None:
    async def run_live(_: object, run: RunDirectory, *__: object, **___: object) -> object:
        (run.nodes / "n0" / "data").mkdir(parents=True)
        (run.nodes / "n0" / "server.log").write_text("ready")
        run.journal.write_text("")
        if isinstance(ending, KeyboardInterrupt):
            raise ending
        return ending

    monkeypatch.setattr(world, "run_live", run_live)
    options = live_options(1, {"system": str(ROOT / "docs/store/system.py")})
    is_killed = isinstance(ending, KeyboardInterrupt)
    with pytest.raises(KeyboardInterrupt) if is_killed else nullcontext():
        make_run(RunStore(tmp_path), LIVE, resolve(options), command.TerminalWatcher(Terminal()))
    (node,) = tmp_path.glob("register/*/nodes/n0")
    assert sorted(path.name for path in node.iterdir()) == left
    message = f"not checked. To check it: hearsay check {node.parents[1]}"
    assert (message in capsys.readouterr().out) == is_killed


def test_an_interrupted_run_interrupts_the_program_that_made_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run_live(_: object, run: RunDirectory, *__: object, **___: object) -> Incomplete:
        (run.nodes / "n0" / "data").mkdir(parents=True)
        (run.nodes / "n0" / "server.log").write_text("ready")
        run.journal.write_text("")
        return Incomplete("interrupted", EarlyEnd.INTERRUPTED)

    monkeypatch.setattr(world, "run_live", run_live)
    options = live_options(1, {"system": str(ROOT / "docs/store/system.py")})
    with pytest.raises(KeyboardInterrupt):
        make_run(RunStore(tmp_path), LIVE, resolve(options))
    (node,) = tmp_path.glob("register/*/nodes/n0")
    assert [path.name for path in node.iterdir()] == ["server.log"]


@pytest.mark.deep
def test_as_json_only_the_result_goes_to_standard_output(tmp_path: Path) -> None:
    options = ("--faults", "none", "--time", "1", "--seed", "7", "--nodes", "1", "--rate", "200")
    done = hearsay_here("run", *options, "--json", "--store", tmp_path)
    message = json.loads(done.stdout)
    assert (message["seed"], message["verdict"]) == (7, "valid"), done
    assert message["operations"]["ok"] > 0
    assert "Valid: " in done.stderr


@pytest.mark.live
@pytest.mark.cpu_allowance(20)
def test_the_built_in_cluster_is_valid_under_faults(tmp_path: Path) -> None:
    options = ("--faults", "partition,kill", "--time", "5", "--seed", "1", "--rate", "50")
    done = hearsay_here("run", *options, "--store", tmp_path)
    assert done.returncode == ExitCode.VALID, done
