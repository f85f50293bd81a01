"""Before any run, a system's command tells which means its clocks need."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from hearsay.campaign.choices import choices_for
from hearsay.systems.faults import clock_means, fake_time
from hearsay.systems.faults.executable import Build
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import Client, System
from hearsay.systems.means import Means
from hearsay.systems.preview import clock_means_of
from tests.processes import ROOT

PYTHON = Path(sys.executable).name
OPEN = "libfaketime or the vDSO"


class Command(System):
    def __init__(self, *words: str) -> None:
        self.words = words

    def command(self, node: Node) -> list[str]:
        assert node.starts, "nothing is to be prepared"
        return [*self.words, f"--peer={node.address_of('n1')}"]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError


def means_of(*words: str) -> Means:
    return clock_means_of(Command(*words), ("n0", "n1"), "register")


def test_ordinary_program_needs_libfaketime(monkeypatch: pytest.MonkeyPatch) -> None:
    means = means_of(sys.executable)
    assert means.name == f"libfaketime, since {PYTHON} uses the C library"
    monkeypatch.delenv(fake_time.VARIABLE, raising=False)
    monkeypatch.setattr(fake_time, "PLACES", ())
    assert "apt install libfaketime" in str(means.obstacle(Command()))


@pytest.mark.parametrize("words", [(sys.executable,), ("sh", "-c", f"exec {sys.executable} -x")])
def test_go_program_needs_the_vdso(words: tuple[str, ...], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock_means, "build_of", lambda it: Build.GO if it.name == PYTHON else None)
    assert means_of(*words).name.startswith(f"the vDSO, since {PYTHON} is a Go program")


def test_program_with_tcmalloc_gets_no_means(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock_means, "build_of", lambda _: Build.TCMALLOC)
    monkeypatch.setenv(fake_time.VARIABLE, "library")
    assert "hangs with libfaketime" in str(means_of(sys.executable).obstacle(Command()))
    assert clock_means.library_for([sys.executable]) is None


@pytest.mark.parametrize("build", [None, Build.TCMALLOC])
def test_campaign_draws_clock_faults_only_if_the_program_can_get_them(
    build: Build | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(clock_means, "build_of", lambda _: build)
    monkeypatch.setenv(fake_time.VARIABLE, "library")
    choices = choices_for({"system": str(ROOT / "docs/store/system.py"), "workload": "register"})
    assert ("skew" in choices.kinds) == (build is None)


def test_means_is_left_open_if_the_program_is_unknown(tmp_path: Path) -> None:
    (script := tmp_path / "start").write_text("#!/bin/sh\n")
    script.chmod(0o755)
    assert {means_of(str(script)).name, means_of("sh", str(script)).name} == {OPEN}
    assert clock_means_of(Command("x"), ("n0",), "register").name == OPEN, "command() raised"
