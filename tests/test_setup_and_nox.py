"""``./setup`` and nox install Debian packages only as root or in CI; each tier has a session."""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest

from tests.processes import ROOT
from tests.tiers import SLOW_TIERS

WHO_INSTALLS = pytest.mark.parametrize(
    ("user", "ci", "installer"),
    [(0, "", "apt-get"), (0, "true", "apt-get"), (1000, "true", "sudo apt-get"), (1000, "", None)],
)
LOCKED_ABI = "315"
OTHER_ABIS = pytest.mark.parametrize("abi", ["311", "315t", "316"])


def load_noxfile() -> dict[str, Any]:
    """Return the noxfile's globals; change neither the environment nor the sessions of nox."""
    with patch("os.environ", {}), patch("nox.session", lambda function: function):
        return runpy.run_path(str(ROOT / "noxfile.py"))


@pytest.fixture
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a folder that comes first on the PATH."""
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.defpath}")
    monkeypatch.delenv("PYTHON", raising=False)
    return tmp_path


def fake(program: Path, script: str) -> None:
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


def reports_abi(abi: str) -> str:
    """Return the part of a fake Python's script that tells ``./setup`` which build it is."""
    return f'case "$*" in *SOABI*) echo cpython-{abi}-x86_64-linux-gnu; exit;; esac'


@WHO_INSTALLS
def test_nox_installs_or_names_the_missing_packages(
    user: int, ci: str, installer: str | None, programs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake(programs / "dpkg-query", "echo gcc installed; echo git not-installed")
    monkeypatch.setattr(os, "geteuid", lambda: user)
    monkeypatch.setenv("CI", ci)
    apt_install, session = load_noxfile()["_apt_install"], Mock()
    apt_install(session, "gcc")
    assert not session.mock_calls

    apt_install(session, "gcc", "git", "libc6-dev")
    if installer:
        command = f"{installer} install -q -y --no-install-recommends git libc6-dev"
        assert " ".join(session.run.call_args.args) == command
    else:
        session.run.assert_not_called()
        assert session.warn.call_args.args[0].endswith("sudo apt-get install git libc6-dev")


@WHO_INSTALLS
def test_setup_installs_or_names_the_missing_module_venv(
    user: int, ci: str, installer: str | None, programs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake(programs / "id", f"echo {user}")
    fake(programs / "python3", f"{reports_abi(LOCKED_ABI)}; exit 1")
    for name in ("sudo", "apt-get"):
        fake(programs / name, f'echo {name} "$@"')
    monkeypatch.setenv("CI", ci)
    done = run_setup(programs)
    if installer:
        assert done.stdout.endswith(f"\n{installer} install -q -y python3-venv\n"), done
    else:
        assert (done.returncode, done.stdout) == (4, ""), done
        assert "apt-get install python3-venv" in done.stderr


def run_setup(folder: Path) -> subprocess.CompletedProcess[str]:
    setup = shutil.copy(ROOT / "setup", folder)
    return subprocess.run([setup], capture_output=True, text=True, check=False)


@OTHER_ABIS
def test_setup_takes_an_installed_python_before_it_fetches_one(
    abi: str, programs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHON", "named")
    for name in ("named", "python3"):
        fake(programs / name, reports_abi(abi))
    fake(programs / "python3.15", f'{reports_abi(LOCKED_ABI)}; echo "$@"')
    done = run_setup(programs)
    assert "-m venv .venv\n" in done.stdout
    assert "so 'python3.15' takes its place" in done.stderr
    assert "conda-forge" not in done.stderr


def test_setup_fetches_with_the_next_python_if_one_cannot_install_the_fetcher(
    programs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHON", "threaded")
    for name, abi, in_venv in (("threaded", "315t", "false"), ("python3", "311", "echo")):
        # Like Python's own module venv, this does not replace a link that exists.
        venv = f'mkdir -p "$3/bin" && ln -s /bin/{in_venv} "$3/bin/python"'
        fake(programs / name, f'{reports_abi(abi)}; if [ "$2" = venv ]; then {venv}; fi')
    fake(programs / "python3.15", reports_abi("315t"))
    assert "conda_forge.py .venv/python" in run_setup(programs).stdout


def test_setup_says_what_to_do_if_it_cannot_fetch_a_python(programs: Path) -> None:
    for name in ("python3", "python3.15"):
        fake(programs / name, reports_abi("311"))
    done = run_setup(programs)
    assert done.returncode == 4
    assert "could not fetch Python 3.15; check the network or install it" in done.stderr


@OTHER_ABIS
def test_setup_refuses_an_environment_of_another_python(abi: str, programs: Path) -> None:
    (scripts := programs / ".venv" / "bin").mkdir(parents=True)
    for name in ("python", "pip"):
        fake(scripts / name, reports_abi(abi))
    done = run_setup(programs)
    assert done.returncode == 2
    assert "remove that folder" in done.stderr


@pytest.mark.parametrize("tier", SLOW_TIERS)
def test_the_session_of_a_tier_selects_its_marker(tier: str) -> None:
    function, session = load_noxfile()[tier], Mock(posargs=["-x"])
    with patch.dict(function.__globals__, _pip_install=Mock(), _apt_install=Mock()):
        function(session)
    (call,) = session.mock_calls
    assert (call.args[2], call.args[-3:]) == ("pytest", ("-m", tier, "-x"))
