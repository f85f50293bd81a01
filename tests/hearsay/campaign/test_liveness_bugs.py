"""A planted bug turns a whole campaign red, and its control stays green."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.campaign.summary.summary import Summary, read_summary
from hearsay.checker.verdicts.causes import Cause
from tests.commands import hearsay

pytestmark = [pytest.mark.live, pytest.mark.full]

SYSTEM = Path(__file__).with_name("flawed_system.py")
CAMPAIGN = """
[budget]
groups = 0
reruns = 0
task_seconds = {task_seconds}

[[matrix]]
world = "live"
system = "{system}"
seeds = "1"
"""
KILL = '[[fault]]\nat = 2\nlasts = 0.2\nkind = "kill"\ntarget = {}\n'
KILL_ALL, KILL_ONE = (f"--time 4 --schedule {name}.toml" for name in ("all", "one"))
KILL_LEADERS = "--time 8 --faults kill --rate 200"


def campaign(
    folder: Path, options: str, system: str = "Flawed", task_seconds: int = 600, matrix: str = ""
) -> Summary:
    text = CAMPAIGN.format(system=f"{SYSTEM}:{system}", task_seconds=task_seconds)
    (folder / "campaign.toml").write_text(text + matrix)
    (folder / "all.toml").write_text(KILL.format('"all"'))
    (folder / "one.toml").write_text(KILL.format('["n2"]'))
    done = hearsay("campaign", "campaign.toml", "--jobs", "1", *options.split(), cwd=folder)
    assert not done.stderr
    summary = read_summary(max(folder.glob("runs/campaigns/campaign/*")))
    assert summary.exit_code == done.returncode
    return summary


def result_of(summary: Summary) -> tuple[int | str, ...]:
    return summary.exit_code, *(group.signature for group in summary.groups)


@pytest.mark.parametrize(
    ("flaw", "faults", "result"),
    [
        ("none", KILL_ALL, (0,)),
        ("hangs", KILL_ALL, (1, "liveness: never recovers: reads")),
        ("hangs", KILL_ONE, (1, "liveness: never recovers: some nodes")),
        ("writes-hang", KILL_ONE, (1, "liveness: never recovers: some nodes")),
        ("shard-down", KILL_ALL, (1, "liveness: never recovers: some keys")),
        ("read-only", KILL_ALL, (1, "liveness: never recovers: writes")),
        ("lags", KILL_ONE, (1, "liveness: never settles: member lags")),
    ],
)
def test_a_system_must_recover(
    tmp_path: Path, flaw: str, faults: str, result: tuple[int | str, ...]
) -> None:
    assert result_of(campaign(tmp_path, f"{faults} --set flaw={flaw}")) == result


@pytest.mark.parametrize(("flaw", "code"), [("none", 0), ("forgets", 1)])
def test_a_failover_that_outlasts_the_run_is_awaited(tmp_path: Path, flaw: str, code: int) -> None:
    # The run with the kill serves for only a second, so a calm one adds the answers that a campaign
    # needs for a verdict.
    options = f"--time 8 --rate 200 --set takeover_s=14 --set flaw={flaw}"
    summary = campaign(tmp_path, options, "Slow", matrix='faults = ["kill", "none"]')
    assert (summary.exit_code, summary.impact.failovers) == (code, 1)


@pytest.mark.parametrize(
    ("flaw", "result"), [("none", (0,)), ("needs-n2", (1, "stalls: stall: writes"))]
)
def test_a_stall_is_seen_although_the_end_of_its_fault_cures_it(
    tmp_path: Path, flaw: str, result: tuple[int | str, ...]
) -> None:
    options = f"--faults kill --at-leader --time 25 --failover-time 4 --set flaw={flaw}"
    assert result_of(campaign(tmp_path, f"{options} --set takeover_s=1 --rate 200")) == result


@pytest.mark.parametrize(("system", "code"), [("Flawed", 3), ("Manual", 0)])
def test_a_system_without_failover_must_say_so(tmp_path: Path, system: str, code: int) -> None:
    summary = campaign(tmp_path, KILL_LEADERS, system)
    assert summary.exit_code == code
    assert any(
        "automatic_failover" in reason.detail for reason in summary.inconclusive_reasons
    ) == bool(code)


def test_a_leader_that_is_never_named_does_not_waive_the_failover(tmp_path: Path) -> None:
    summary = campaign(tmp_path, KILL_LEADERS, "Leaderless")
    assert summary.exit_code == 3
    assert Cause.NO_FAILOVER.value in summary.groups[0].signature


@pytest.mark.parametrize(
    ("flaw", "code", "signature"),
    [("read-only", 3, Cause.INTERRUPTED.value), ("read-only+stale", 1, "nonlinearizable")],
)
def test_a_run_that_takes_too_long_is_interrupted_and_checked(
    tmp_path: Path, flaw: str, code: int, signature: str
) -> None:
    summary = campaign(tmp_path, f"{KILL_ALL} --set flaw={flaw}", "Slow", task_seconds=40)
    assert summary.exit_code == code
    assert signature in summary.groups[0].signature


@pytest.mark.parametrize("faults", [KILL_ONE, KILL_ALL])
def test_a_known_crash_explains_its_consequences_and_nothing_else(
    tmp_path: Path, faults: str
) -> None:
    (group,) = campaign(tmp_path, f"{faults} --set flaw=bad-log").groups
    assert group.entry.count("[[known]]") == 1
    entry = "\n".join(group.entry).replace('reason = ""', 'reason = "old"')
    (tmp_path / "known.toml").write_text(entry)
    others = ("bad-snapshot", "bad-log+lags") if faults == KILL_ONE else ()
    for flaw in ("bad-log", *others):
        summary = campaign(tmp_path, f"{faults} --set flaw={flaw} --known known.toml")
        assert summary.exit_code == (flaw in others), flaw
