"""A command that ends without a verdict never uses the exit code of a verdict."""

from __future__ import annotations

import errno
import json
import subprocess
from pathlib import Path

import pytest

from hearsay.cli.errors import explain_failure
from tests.commands import command, hearsay, hearsay_here
from tests.processes import ROOT, python

ENDINGS = {
    "ValueError('two\\nlines')": 4,
    "SystemExit(0)": 4,
    "SystemExit(1)": 4,
    "GeneratorExit()": 4,
    "RecursionError('deep')": 4,
    "MemoryError()": 4,
    "AssertionError()": 4,
    "OSError(28, 'No space left on device')": 4,
    "KeyboardInterrupt()": 130,
    "BadInput('--rate: 0')": 2,
    "EnvironmentFailure('no port')": 4,
    "typer.Exit(0)": 0,
    "typer.Exit(1)": 1,
}
"""The exit code that the process must have for each exception that a command may raise."""


@pytest.fixture(scope="module")
def ended(tmp_path_factory: pytest.TempPathFactory) -> dict[str, tuple[int, str]]:
    """Raise each exception of ``ENDINGS`` in a forked command; map it to (exit code, stderr)."""
    folder = tmp_path_factory.mktemp("ended")
    script = f"""
import contextlib, io, json, os, sys, tempfile, typer
import hearsay.cli.errors
import hearsay.cli.inspecting.faults as catalogues
from hearsay.cli.main import create_app, main
from hearsay.base.errors import BadInput, EnvironmentFailure

# What a command imports is imported here, and not by each process.
with contextlib.redirect_stdout(io.StringIO()):
    create_app()(["list", "faults"], standalone_mode=False)

def raise_it(*_, **__):
    raise eval(text)

tempfile.tempdir = {str(folder)!r}
sys.argv = ["hearsay", "list", "faults"]
catalogues.show_faults = raise_it
codes = {{}}
for number, text in enumerate({list(ENDINGS)!r}):
    if os.fork() == 0:
        os.dup2(os.open({str(folder)!r} + f"/{{number}}", os.O_CREAT | os.O_WRONLY), 2)
        main()
    codes[text] = os.waitstatus_to_exitcode(os.wait()[1])
print(json.dumps(codes))
"""
    codes: dict[str, int] = json.loads(python("-c", script))
    return {
        text: (code, (folder / str(number)).read_text())
        for number, (text, code) in enumerate(codes.items())
    }


@pytest.mark.deep
@pytest.mark.parametrize("raised", ENDINGS)
def test_only_a_verdict_ends_a_command_with_0_or_1(
    ended: dict[str, tuple[int, str]], raised: str
) -> None:
    code, message = ended[raised]
    assert code == ENDINGS[raised]
    assert message.count("\n") == (0 if raised.startswith(("typer", "Keyboard")) else 1)


@pytest.mark.deep
def test_an_error_of_ours_keeps_its_traceback_in_a_file(
    ended: dict[str, tuple[int, str]],
) -> None:
    _, message = ended["ValueError('two\\nlines')"]
    line, _, file = message.strip().partition("; please report it, and attach the traceback: ")
    assert line == "hearsay: a bug in Hearsay, so there is no verdict: ValueError: two: lines"
    assert "in raise_it" in Path(file).read_text()


@pytest.mark.deep
def test_a_verdict_that_nobody_could_read_is_none() -> None:
    with Path("/dev/full").open("w") as full:
        done = subprocess.run(command("list", "faults"), cwd=ROOT, stdout=full, check=False)
    assert done.returncode == 4


def test_wrong_usage_is_bad_input_and_help_is_not() -> None:
    assert hearsay_here("run", "--no-such-option").returncode == 2
    assert hearsay_here("run", "--help").returncode == 0


@pytest.mark.deep
def test_threads_that_a_users_code_leaves_do_not_keep_the_process(tmp_path: Path) -> None:
    (tmp_path / "store.py").write_text(
        "import threading, time\n"
        "threading.Thread(target=time.sleep, args=(1e9,), daemon=False).start()\n"
    )
    done = hearsay("run", "--system", "store.py", cwd=tmp_path)
    assert done.returncode == 2, done
    assert "has no 'system'" in done.stderr


@pytest.mark.deep
def test_the_package_runs_as_a_module() -> None:
    assert python("-m", "hearsay", "--version") == hearsay_here("--version").stdout


def test_a_full_disk_gets_a_remedy_and_keeps_the_message_of_whoever_noticed_it() -> None:
    full = OSError(errno.ENOSPC, "No space left on device")
    wrapped = RuntimeError("cannot write journal.jsonl")
    wrapped.__cause__ = full

    remedy = "'hearsay runs --prune' deletes old runs"
    assert explain_failure(full) == (f"no space left on the disk; {remedy}", 4)
    assert explain_failure(wrapped) == (f"cannot write journal.jsonl; {remedy}", 4)
