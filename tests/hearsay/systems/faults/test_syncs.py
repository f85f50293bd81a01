"""A preloaded library records what programs sync, and a power loss discards the rest."""

from __future__ import annotations

import os
import random
import subprocess
import sys
from pathlib import Path

import pytest

from hearsay.errors import BadInput
from hearsay.systems.faults.named_files import NamedFiles
from hearsay.systems.faults.syncs import SyncLog, build_library, inode_of

WRITES = """
import ctypes, mmap, os, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(file, b"synced")
os.fsync(file)
os.write(file, b" and synced again")
os.fdatasync(file)
os.rename(sys.argv[1], sys.argv[1] + ".log")
os.write(file, b", and this is lost")
"""
SYNCED = b"synced and synced again"
LOST = b", and this is lost"


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_library(tmp_path_factory.mktemp("library"))


def syncs_of(program: str, library: Path, directory: Path) -> SyncLog:
    """Run a program that writes to a file in ``directory``; return what it has synced."""
    syncs = SyncLog(library, directory / "syncs")
    command = (sys.executable, "-c", program, str(directory / "a"))
    subprocess.run(command, check=True, env={**os.environ, **syncs.environment})
    return syncs


@pytest.mark.parametrize("torn", [False, True])
def test_only_what_was_not_synced_is_lost(library: Path, tmp_path: Path, torn: bool) -> None:
    syncs = syncs_of(WRITES, library, tmp_path)
    file = tmp_path / "a.log"
    assert file.read_bytes() == SYNCED + LOST
    sizes = syncs.sizes()
    assert sizes is not None
    assert sizes[inode_of(file)] == {6, len(SYNCED)}
    files = NamedFiles(tmp_path, ("*.log",))
    did = files.lose_unsynced(syncs, random.Random(1), torn=torn)
    left = file.read_bytes()
    assert (SYNCED + LOST).startswith(left)
    assert did.words == (
        f"lost {len(SYNCED + LOST) - len(left)} bytes of a.log, which had not been synced"
    )
    assert (left == SYNCED) != torn
    again = files.lose_unsynced(syncs, random.Random(1), torn=torn)
    assert again.words == "lost nothing, because all was synced"
    assert file.read_bytes() == left


@pytest.mark.parametrize(
    "sync",
    [
        "os.open(sys.argv[1], os.O_WRONLY | os.O_SYNC)",
        "os.open(sys.argv[1], os.O_WRONLY | os.O_DSYNC)",
        "os.sync()",
        "os.ftruncate(file, 50); mmap.mmap(file, 50).flush()",
        "ctypes.CDLL(None).syncfs(file)",
    ],
)
def test_nothing_is_lost_if_nobody_knows_what_was_synced(
    library: Path, tmp_path: Path, sync: str
) -> None:
    program = WRITES.replace("os.rename", f"{sync}\nos.rename")
    syncs = syncs_of(program, library, tmp_path)
    written = (tmp_path / "a.log").read_bytes()
    did = NamedFiles(tmp_path, ("*.log",)).lose_unsynced(syncs, random.Random(1), torn=False)
    assert did.effect is False
    assert "in other ways than by fsync and fdatasync" in did.words
    assert (tmp_path / "a.log").read_bytes() == written


def test_files_of_one_size_prove_nothing(library: Path, tmp_path: Path) -> None:
    (tmp_path / "a.log").write_bytes(bytes(100))
    syncs = SyncLog(library, tmp_path / "syncs")
    syncs.add([tmp_path / "a.log"])
    did = NamedFiles(tmp_path, ("*.log",)).lose_unsynced(syncs, random.Random(1), torn=False)
    assert did.effect is False
    assert "no file in System.files has grown" in did.words


def test_a_log_that_grew_by_preallocation_proves_nothing(library: Path, tmp_path: Path) -> None:
    log, syncs = tmp_path / "a.log", SyncLog(library, tmp_path / "syncs")
    for content in (b"header", b"header" + bytes(10_000)):
        log.write_bytes(content)
        syncs.add([log])
    log.write_bytes(b"header, never synced".ljust(10_006, b"\0"))
    did = NamedFiles(tmp_path, ("*.log",)).lose_unsynced(syncs, random.Random(1), torn=False)
    assert did.effect is False
    mistyped = NamedFiles(tmp_path, ("*.lgo",)).lose_unsynced(syncs, random.Random(1), torn=False)
    assert "that matches '*.lgo'" in mistyped.words


def test_a_missing_compiler_is_told(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(BadInput, match="apt install gcc"):
        build_library(tmp_path)


def test_a_path_that_cannot_be_preloaded_is_refused(tmp_path: Path) -> None:
    with pytest.raises(BadInput, match="no space or colon"):
        build_library(tmp_path / "My Projects")
