"""The last screen of a campaign, as terminals of 80 and 120 columns show it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

import hearsay
from hearsay.campaign.records import TOLERATED, TaskResult
from hearsay.campaign.summary.markdown import markdown
from hearsay.campaign.summary.summary import Summary, WarningSummary
from hearsay.checker.metrics.impact import Impact
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running.campaign_output import print_summary
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.report.text import failure_lines
from hearsay.store.run_warnings import WarningKind
from tests.golden_files import GoldenFiles
from tests.hearsay.campaign.findings import again, failing, shrunk, task_result
from tests.hearsay.campaign.summary.test_summary import CAUGHT, summary

SCREENS = Path(__file__).with_name("screens")
RUN = "session-guarantees/20260102T030405Z-4294967295"
"""No stock workload has a longer name, and no seed has more digits."""
STALE_READ = """\
0: write k3 21: ok [0, 1]
0: write k3 23: ok [2, 3]
1: read k3 -> 21 [4, 5]
1: read k3 -> 23 [6, 7]
"""


def valid_run(number: int) -> TaskResult:
    impact = Impact(
        injected={"kill": 400, "pause": 380, "disk:full": 1},
        ineffective={"pause": 4, "disk:full": 1},
        failovers=302,
        restarts=437,
        exercised={"elections": 310, "snapshots installed": 0},
    )
    skipped = WarningKind.SKIPPED_FAULT.of(["fault 1 (kill the leader) left out"])
    return replace(task_result(number), impact=impact, calls=15_250, warnings=tuple(skipped))


def green(_: Path) -> Summary:
    tolerated = task_result(3, TOLERATED, message="Inconclusive: few answers", run=RUN)
    return summary(*map(valid_run, range(3)), tolerated, CAUGHT)


def red(folder: Path) -> Summary:
    (history := folder / "history.txt").write_text(STALE_READ)
    result = hearsay.check(history)
    first = replace(
        failing(1, "kill", "pause", found=result.signatures[0]),
        sentence=result.message,
        evidence=tuple(failure_lines(result.verdicts, result.history)),
        run=RUN,
    )
    second = replace(failing(2), sentence="Invalid: n0 and n1 were both leader in term 4")
    return summary(
        valid_run(0), first, second, valid_run(3), shrunk(1, "kill"), again(1, 1), CAUGHT
    )


def broken(_: Path) -> Summary:
    error = "Error in your code: call(): KeyError: 'value' (system.py:20, in call)."
    crashed = replace(task_result(1, "environment", message=error), is_bad_input=True)
    return summary(valid_run(0), crashed, replace(crashed, task=2), CAUGHT)


@pytest.mark.parametrize("width", [80, 120])
@pytest.mark.parametrize("campaign", [green, red, broken])
@pytest.mark.cpu_allowance(1)
def test_the_last_screen_is_short_and_fits(
    campaign: Callable[[Path], Summary],
    width: int,
    *,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    golden: GoldenFiles,
) -> None:
    monkeypatch.setenv("COLUMNS", str(width))
    monkeypatch.chdir(tmp_path)
    print_summary(Terminal(), campaign(tmp_path), Path("runs"))
    screen = capsys.readouterr().out.lstrip()
    golden.check(SCREENS / f"{campaign.__name__}-{width}.txt", screen)
    assert len(screen.splitlines()) <= (20 if campaign is red else 10)
    assert max(map(len, screen.splitlines())) <= width
    assert "\\\n" not in screen


@pytest.mark.parametrize("render", [markdown, render_campaign_page])
@pytest.mark.parametrize("kind", [WarningKind.SKIPPED_FAULT, WarningKind.MISSED_RATE])
def test_the_proof_comes_before_warnings_and_coverage(
    render: Callable[[Summary], str], kind: WarningKind, tmp_path: Path
) -> None:
    warnings = (WarningSummary(kind=kind, runs=1, example="a side issue"),)
    above, _, below = render(replace(red(tmp_path), warnings=warnings)).partition("write k3 23")
    for text in ("a side issue", "Never happened", "<details"):
        assert (text in above, text in below) == (False, True)
    assert "a side issue" in render(replace(green(tmp_path), warnings=warnings))


def test_verbose_output_and_the_page_have_what_the_screen_leaves_out(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    made = green(tmp_path)
    details = ("fault 1 (kill the leader)", "few answers", "elections: 930", "760", "self-test")
    for verbose in (False, True):
        print_summary(Terminal(), made, tmp_path, verbose=verbose)
        screen = capsys.readouterr().out
        assert [detail in screen for detail in details] == [verbose] * len(details)
    page = render_campaign_page(made)
    assert all(detail in page for detail in (*details[:3], "disk:full", "self-test"))
