"""However and whenever a failing campaign is stopped, it reports each violation that it recorded.

A seed chooses the *moment* of each stop: the point at which some number of files or lines exist.
"""

from __future__ import annotations

import json
import os
import pty
import random
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import yaml

from hearsay.campaign.failures.earlier_failures import read_failures
from hearsay.campaign.records import EndReason
from hearsay.campaign.summary.summary import Summary, read_summary
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.store.store import RunStore
from tests.commands import command, hearsay
from tests.processes import ROOT, TIMEOUT_S, eventually
from tests.skips import require_hosts
from tests.tiers import full_after

pytestmark = [pytest.mark.live, pytest.mark.deep]

LIMITS = 'canary = "none"\n[budget]\ngroups = {}\nshrink_seconds = 0.2\nreruns = 0\n[[matrix]]\n'
SIMULATED = LIMITS.format(1) + (
    'world = "simulated"\nseeds = "0..3"\nreads = "local"\nworkload = "register"\n'
    'faults = "partition"\nnodes = 3\ntime = 3\n'
)
LIVE = LIMITS.format(0) + (
    'world = "live"\nseeds = "1"\nsystem = "system.py"\nworkload = "register"\n'
    'faults = "none"\nnodes = 1\nrate = 100\ntime = 3000\n'
)
"""One run that is still under way whenever it is stopped."""
SYSTEM = f"""\
import sys, threading
sys.path.append({str(ROOT)!r})
from tests.hearsay.campaign.flawed_system import Flawed

class Store(Flawed):
    flaw: str = "stale"
    hangs: bool = False

    def command(self, node):
        (node.directory / "started").touch()  # The flaw shows only in a node that has restarted.
        return super().command(node)

    def teardown(self, nodes):
        if self.hangs:
            threading.Event().wait()

system = Store()
"""
SIGNALS = [
    signal.SIGINT,
    signal.SIGHUP,
    signal.SIGTERM,
    signal.SIGQUIT,
    signal.SIGUSR1,
    signal.SIGALRM,
    signal.SIGXCPU,
    signal.SIGABRT,
    signal.SIGRTMIN,
]
OUTPUTS = ("--junit", "runs/junit.xml", "--markdown", "runs/step.md")


class Campaign:
    """A campaign in a process of its own, and what it has left in its store."""

    def __init__(self, folder: Path, text: str) -> None:
        self.folder = folder
        self.store = folder / "runs"
        self.is_live = text is LIVE
        (folder / "small.toml").write_text(text)
        (folder / "system.py").write_text(SYSTEM)

    @contextmanager
    def running(
        self, *options: str, wrapper: Sequence[str] = (), **streams: Any
    ) -> Iterator[subprocess.Popen[bytes]]:
        """Start the campaign; leaving the context waits for its end."""
        arguments = command("campaign", "small.toml", "--jobs", "2", *OUTPUTS, *options)
        with subprocess.Popen([*wrapper, *arguments], cwd=self.folder, **streams) as process:
            try:
                yield process
                process.wait(TIMEOUT_S)
            finally:
                process.kill()

    def files(self, pattern: str) -> int:
        return len(list(self.store.glob(pattern)))

    def text(self, pattern: str) -> str:
        with suppress(FileNotFoundError):  # A valid run may just have been deleted.
            return "".join(file.read_text() for file in self.store.glob(pattern))
        return ""

    def answers(self) -> int:
        return self.text("register/*/journal.jsonl").count('"completed"')

    def moment(self, seed: str) -> Callable[[], bool]:
        """Return a condition that comes true at some point after the first wrong answer."""
        rng = random.Random(seed)
        if self.is_live:
            answers = rng.randrange(100, 200)
            return lambda: self.answers() >= answers

        count = rng.randint(1, 2)
        moments = [
            lambda: self.files("register/*/run.json") >= count,
            lambda: self.files("register/*/journal.jsonl") >= count,
            lambda: self.files("register/*/verdict.json") >= count,
            lambda: self.text("campaigns/*/*/records.jsonl").count('"invalid"') >= count,
            lambda: self.text("campaigns/*/*/records.jsonl").count('"Ran"') == 4,  # It shrinks.
            lambda: self.files("campaigns/*.failures.json") > 0,  # It writes its summaries.
        ]
        return rng.choice(moments)

    def invalid_runs(self) -> set[str]:
        """Return the runs whose stored verdict is "invalid", except for shrunk ones."""
        return {
            run.name
            for run in RunStore(self.store).runs()
            if isinstance(run.read_verdict(), Invalid) and run.read_record().script is None
        }

    @property
    def directory(self) -> Path:
        (found,) = self.store.glob("campaigns/small/*")
        return found

    def check_reported(self, code: int) -> Summary:
        """Check that the exit code, all summaries and the kept failures have every violation."""
        summary = read_summary(self.directory)
        violations = [group for group in summary.groups if group.verdict == "invalid"]
        members = {member.run for group in violations for member in group.members}
        records = map(json.loads, self.text("campaigns/*/*/records.jsonl").splitlines())
        assert {
            record["run"] for record in records if record.get("verdict") == "invalid"
        } == members
        assert self.invalid_runs() <= members
        assert code == summary.exit_code
        assert code == 1 if members else code in (3, 4)

        texts = [self.text(f"campaigns/*/*/{name}") for name in ("*.md", "*.html", "*.xml")]
        texts += (self.text("step.md"), self.text("junit.xml"))
        kept = read_failures(self.store / "campaigns/small.failures.json")
        assert {group.signature for group in violations} == {failure.signature for failure in kept}
        for text in texts:
            assert text
            assert all(group.members[0].run in text for group in violations)

        # On a busy machine the time may not suffice for a check.  Then its command must do it.
        if not members:
            commands = [stopped.command for stopped in summary.stopped if stopped.command]
            assert commands, summary
            assert all(unchecked in self.text("step.md") for unchecked in commands)
        assert not self.files("campaigns/*/*/.reserve*")
        return summary


@pytest.mark.parametrize(
    ("sent", "is_live"),
    full_after(
        2,
        [
            (sent, (index + turn) % 2 == 0)
            for turn in range(2)
            for index, sent in enumerate(SIGNALS)
        ],
    ),
)
def test_a_signal_loses_no_violation(
    tmp_path: Path, sent: signal.Signals, *, is_live: bool
) -> None:
    campaign = Campaign(tmp_path, LIVE if is_live else SIMULATED)
    with campaign.running() as process:
        eventually(campaign.moment(sent.name))
        process.send_signal(sent)
    summary = campaign.check_reported(process.returncode)
    assert not is_live or summary.ending is EndReason.INTERRUPTED


@pytest.mark.parametrize("seed", full_after(1, range(5)))
@pytest.mark.parametrize("is_live", full_after(1, [True, False]))
def test_resuming_after_sigkill_loses_no_violation(
    tmp_path: Path, *, is_live: bool, seed: int
) -> None:
    campaign = Campaign(tmp_path, LIVE if is_live else SIMULATED)
    with campaign.running() as process:
        eventually(campaign.moment(f"kill {seed}"))
        process.kill()
    if not campaign.files("campaigns/*/*/summary.json"):  # Else the signal came too late.
        with campaign.running("--resume") as process:
            pass
        assert process.returncode == 1

    summary = campaign.check_reported(1)
    assert (summary.ending, summary.stopped) == (EndReason.COMPLETE, ())
    assert not is_live or campaign.files("register/*") == 1, "it was checked, and not made again"


@pytest.mark.parametrize("seed", full_after(1, range(5)))
@pytest.mark.parametrize("is_live", full_after(1, [False, True]))
def test_a_full_disk_loses_no_violation(tmp_path: Path, *, is_live: bool, seed: int) -> None:
    require_hosts()
    campaign = Campaign(tmp_path, LIVE if is_live else SIMULATED)
    campaign.store.mkdir()
    mount = 'mount -t tmpfs -o size=60m tmpfs runs && echo && exec "$@" >/dev/null'
    wrapper = ("unshare", "--map-root-user", "--mount", "sh", "-c", mount, "sh")
    with ExitStack() as stack:
        with campaign.running(wrapper=wrapper, stdout=subprocess.PIPE) as process:
            assert process.stdout is not None
            process.stdout.readline()
            # Only this descriptor keeps the disk alive when the campaign has ended.
            disk = os.open(f"/proc/{process.pid}/root{campaign.store}", os.O_RDONLY)
            stack.callback(os.close, disk)
            campaign.store = Path(f"/proc/self/fd/{disk}")
            filler = stack.enter_context((campaign.store / "filler").open("wb", buffering=0))

            eventually(campaign.moment(f"disk {seed}"))
            with suppress(OSError):
                while True:
                    filler.write(bytes(1 << 20))
            if is_live:  # A full disk need not end a run whose journal still has room.
                process.terminate()
        filler.truncate(0)

        copy = tmp_path / "copy"
        subprocess.run(["cp", "-a", "/proc/self/fd/0/.", copy], stdin=disk, check=True)
    campaign.store = copy
    summary = read_summary(campaign.directory)
    if is_live and process.returncode != 1 and not any(run.command for run in summary.stopped):
        # The run has noticed the full disk, after which no check blames the system.
        assert "full disk" in campaign.text("register/*/journal.jsonl")
        assert summary.stopped
    else:
        campaign.check_reported(process.returncode)


def test_a_run_that_does_not_stop_is_checked_from_its_files(tmp_path: Path) -> None:
    campaign = Campaign(tmp_path, LIVE)
    with campaign.running("--set", "hangs=yes") as process:
        eventually(campaign.moment("hang"))
        process.terminate()
    campaign.check_reported(process.returncode)


@pytest.mark.full
def test_a_second_signal_ends_the_wait_and_the_summary_says_how_to_check_the_run(
    tmp_path: Path,
) -> None:
    campaign = Campaign(tmp_path, LIVE)
    with campaign.running("--set", "hangs=yes") as process:
        eventually(campaign.moment("twice"))

        def has_ended() -> bool:
            process.terminate()
            return process.poll() is not None

        eventually(has_ended)
    summary = campaign.check_reported(process.returncode)
    for stopped in summary.stopped:
        assert "no run came to its end" in campaign.text("step.md")
        assert hearsay(*shlex.split(stopped.command)[1:], cwd=tmp_path).returncode == 1


@pytest.mark.full
@pytest.mark.parametrize("sent", [signal.SIGKILL, signal.SIGINT])
def test_a_stopped_run_of_a_correct_system_is_kept_and_made_again(
    tmp_path: Path, sent: signal.Signals
) -> None:
    campaign = Campaign(tmp_path, LIVE)
    with campaign.running("--set", "flaw=none") as process:
        eventually(lambda: campaign.answers() >= 50)
        process.send_signal(sent)
    with campaign.running("--set", "flaw=none", "--resume") as process:
        eventually(lambda: campaign.files("register/*/journal.jsonl") == 2)
        process.terminate()

    summary = read_summary(campaign.directory)
    assert (process.returncode, summary.done, summary.unfinished) == (3, 0, (0,))
    assert campaign.files("register/*/journal.jsonl") == 2
    assert summary.stopped


@pytest.mark.full
def test_a_closed_terminal_ends_the_campaign_like_a_signal(tmp_path: Path) -> None:
    campaign = Campaign(tmp_path, LIVE)
    window, terminal = pty.openpty()
    os.set_blocking(window, False)

    def has_answers() -> bool:
        with suppress(BlockingIOError):
            os.read(window, 1 << 16)
        return campaign.answers() >= 100

    variables = os.environ | {"TERM": "xterm"}
    with campaign.running(stdout=terminal, stderr=terminal, env=variables) as process:
        os.close(terminal)
        eventually(has_answers)
        os.close(window)
    # Only a violation outranks the failure to print the verdict.
    campaign.check_reported({1: 1, 4: 3}[process.returncode])


@pytest.mark.full
def test_under_nohup_a_hangup_changes_nothing(tmp_path: Path) -> None:
    campaign = Campaign(tmp_path, SIMULATED)
    with campaign.running(wrapper=["nohup"], stdout=subprocess.DEVNULL) as process:
        eventually(lambda: campaign.files("campaigns/*/*/campaign.json") > 0)
        process.send_signal(signal.SIGHUP)
    assert campaign.check_reported(process.returncode).ending is EndReason.COMPLETE


@pytest.mark.full
@pytest.mark.parametrize("hangs", ["no", "yes"])
def test_dask_workers_check_their_runs_after_ctrl_c(tmp_path: Path, hangs: str) -> None:
    campaign = Campaign(tmp_path, LIVE)
    with campaign.running("--dask", "--set", f"hangs={hangs}", process_group=0) as process:
        eventually(campaign.moment("dask"))
        os.killpg(process.pid, signal.SIGINT)
    campaign.check_reported(process.returncode)


@pytest.mark.full
def test_a_job_that_github_cancels_reports_its_run(tmp_path: Path) -> None:
    campaign = Campaign(tmp_path, LIVE)
    assert hearsay("init", "--ci", "system.py", cwd=tmp_path).returncode == 0
    (tmp_path / "nightly.toml").write_text(f'name = "small"\n{LIVE}')
    workflow = yaml.safe_load((tmp_path / ".github/workflows/hearsay.yml").read_text())
    steps = {step.get("name"): step for step in workflow["jobs"]["nightly"]["steps"]}
    variables = os.environ | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.defpath}",
        "LIMIT": "1h",
        "GITHUB_STEP_SUMMARY": "runs/step.md",
        "RUNNER_TEMP": ".",
    }
    shell = ("bash", "-ec", f"{steps['Run the campaign']['run']}\n: the shell would go on")
    with subprocess.Popen(shell, cwd=tmp_path, env=variables) as process:
        eventually(campaign.moment("cancel"))
        process.send_signal(signal.SIGINT)
    (tmp_path / "nightly/junit.xml").rename(campaign.store / "junit.xml")
    campaign.check_reported(process.returncode)
