"""What a child process leaves behind when it ends."""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

import pytest

from hearsay.system_under_test.programs.processes.child import (
    ChildProcess,
    UnexpectedExit,
    describe_exit,
)
from hearsay.system_under_test.programs.processes.errors import ProcessFailed


async def test_a_long_stack_trace_does_not_push_out_the_fatal_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = r"raise SystemExit('older\npanic: no entry\n' + 'main.get()\n\t/log.go:7\n' * 20)"
    (tmp_path / "program.py").write_text(program)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    child = ChildProcess("n0", "program", (), tmp_path / "log", print)
    with pytest.raises(ProcessFailed, match=r"exit code 1; its output says: panic: no entry"):
        await child.start()


async def test_a_child_is_not_paused_before_it_can_notice_our_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = """import signal; print('{"ready": true}', flush=True); signal.pause()"""
    (tmp_path / "program.py").write_text(f"open({str(tmp_path / 'began')!r}, 'w'); {program}")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    exists = asyncio.Event()
    child = ChildProcess("n0", "program", (), tmp_path / "log", print, on_start=exists.set)
    starting = asyncio.create_task(child.start())
    await exists.wait()
    try:
        await child.pause()
        assert child.paused
        assert (tmp_path / "began").exists()
        await starting
    finally:
        await child.kill()
    assert not child.paused


@pytest.mark.parametrize("is_ours", [True, False])
async def test_an_end_that_is_announced_during_the_start_is_no_death(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_ours: bool
) -> None:
    """A kill takes a while, and the line that says "ready" may arrive in the middle of it."""
    program = """import signal; print('{"ready": true}', flush=True); signal.pause()"""
    (tmp_path / "program.py").write_text(program)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    deaths: list[UnexpectedExit] = []
    is_killed_at_start = False

    def on_start() -> None:
        if is_killed_at_start:
            child.expect_exit()

    child = ChildProcess("n0", "program", (), tmp_path / "log", deaths.append, on_start=on_start)
    await child.start()
    await child.kill()  # This must not excuse the end of the next process.
    is_killed_at_start = is_ours
    await child.start()
    os.kill(child.pid, signal.SIGKILL)
    await child.wait()
    assert [death.cause for death in deaths] == ([] if is_ours else ["was killed by SIGKILL"])


def test_a_signal_without_a_name_is_described_by_its_number() -> None:
    assert describe_exit(-40) == "was killed by signal 40"
