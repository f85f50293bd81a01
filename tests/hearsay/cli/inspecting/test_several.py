"""``check`` reads standard input and other pipes, and takes several files."""

from __future__ import annotations

import gzip
import io
import json
import os
import sys
from pathlib import Path
from subprocess import CompletedProcess
from unittest.mock import patch

import pytest

from tests.commands import hearsay_here

VALID = b"0: write x 1 [0, 1]\n1: read x -> 1 [2, 3]\n"
INVALID = b"0: write x 1 [0, 1]\n0: write x 2 [2, 3]\n1: read x -> 1 [4, 5]\n"
BROKEN = b"0: write x 1 [0, 1]\n1: read x\n"
QUEUE = b"{:process 0 :type :invoke :f :enqueue :value 1}\n{:process 0 :type :ok :f :enqueue}\n"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name, text in {"valid": VALID, "invalid": INVALID, "broken": BROKEN, "empty": b""}.items():
        (tmp_path / f"{name}.txt").write_bytes(text)
    return tmp_path


def piped(data: bytes, typed: str, cwd: Path) -> CompletedProcess[str]:
    with patch.object(sys, "stdin", io.TextIOWrapper(io.BytesIO(data))):
        return hearsay_here(*typed.split(), cwd=cwd)


@pytest.mark.parametrize("command", ["check", "check -v", "log", "export --to csv --out -"])
def test_standard_input_is_read_like_a_file(command: str, folder: Path) -> None:
    from_file = piped(b"", f"{command} invalid.txt", folder)
    for data, name in ((INVALID, "-"), (gzip.compress(INVALID), "/dev/stdin")):
        done = piped(data, f"{command} {name}", folder)
        assert (done.returncode, done.stdout) == (from_file.returncode, from_file.stdout)


def test_another_pipe_is_read_too(folder: Path) -> None:
    out, into = os.pipe()
    with os.fdopen(out, "rb"):
        with os.fdopen(into, "wb") as writer:
            writer.write(INVALID)
        assert hearsay_here("check", f"/dev/fd/{out}", "--report", cwd=folder).returncode == 1
    assert (folder / f"{out}.report.html").exists()


@pytest.mark.parametrize(
    ("data", "typed", "message"),
    [
        (BROKEN, "check -", "standard input: line 2"),
        (gzip.compress(BROKEN, mtime=0), "log -", "standard input: line 2"),
        (QUEUE, "check - --model mutex", "standard input: "),
        (b"", "check -", "standard input is empty"),
        (VALID, "check - /dev/stdin", "standard input can be read only once"),
        (b"", "check valid.txt invalid.txt --draw here", "--draw: "),
    ],
    ids=range(6),
)
def test_bad_input_is_named(data: bytes, typed: str, message: str, folder: Path) -> None:
    done = piped(data, typed, folder)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith(f"hearsay: {message}")


@pytest.mark.parametrize(
    "typed", ["check pipe", "campaign pipe.toml", "check valid.txt --model pipe.py:Model"]
)
def test_a_pipe_without_a_writer_is_not_waited_for(typed: str, folder: Path) -> None:
    for name in ("pipe", "pipe.toml", "pipe.py"):
        os.mkfifo(folder / name)
    done = piped(b"", typed, folder)
    assert (done.returncode, done.stderr.endswith("pipe; name a file instead\n")) == (2, True)


@pytest.mark.parametrize("value", ["9" * 5000, *("[" * n + "]" * n for n in (65, 9999))], ids=len)
@pytest.mark.parametrize(
    "line",
    [
        '{"process": 0, "type": "invoke", "f": "write", "value": @}',
        "{:process @ :type :invoke :f :write :value 1}",
        "@ :invoke :write 1",
        "0 :invoke :write @",
        "@: write x 1 [0, 1]",
    ],
)
def test_a_huge_value_is_bad_input(line: str, value: str, folder: Path) -> None:
    done = piped(line.replace("@", value).encode(), "check - --model register", folder)
    assert done.returncode == 2
    assert done.stderr.startswith("hearsay: standard input: line 1")


def test_a_terminal_is_not_waited_for(folder: Path) -> None:
    keyboard, terminal = os.openpty()
    with os.fdopen(keyboard), os.fdopen(terminal) as stdin, patch.object(sys, "stdin", stdin):
        assert "standard input is a terminal" in hearsay_here("check", "-", cwd=folder).stderr


def test_a_report_quotes_the_command_for_its_own_file(folder: Path) -> None:
    piped(INVALID, "check valid.txt --model register - --report", folder)
    assert "... | hearsay check - --model register" in (folder / "stdin.report.html").read_text()
    page = (folder / "valid.txt.report.html").read_text()
    assert "hearsay check valid.txt --model register --report" in page


def test_each_file_gets_its_verdict_and_the_last_line_counts(folder: Path) -> None:
    done = piped(VALID, "check broken.txt invalid.txt - gone.txt", folder)
    lines = done.stdout.splitlines()
    assert lines[0].startswith("invalid.txt: Invalid")
    assert any(line.startswith("standard input: Valid") for line in lines)
    assert lines[-1] == "4 histories: 1 valid, 1 invalid, 2 not checked"
    assert [line.split(": ")[1] for line in done.stderr.splitlines()] == ["broken.txt", "gone.txt"]
    assert piped(b"", "check valid.txt", folder).stdout.startswith("Valid")


@pytest.mark.parametrize(
    ("names", "code"),
    [("valid valid", 0), ("empty valid", 3), ("empty broken", 2), ("invalid broken valid", 1)],
)
def test_the_worst_exit_code_wins(names: str, code: int, folder: Path) -> None:
    assert (
        hearsay_here("check", *(f"{name}.txt" for name in names.split()), cwd=folder).returncode
        == code
    )


def test_json_is_one_array(folder: Path) -> None:
    alone = json.loads(piped(b"", "check --json invalid.txt", folder).stdout)
    first, second = json.loads(piped(b"", "check --json invalid.txt broken.txt", folder).stdout)
    assert first == {"target": "invalid.txt", "exit_code": 1, **alone}
    assert (second["exit_code"], second["error"][:6]) == (2, "line 2")
