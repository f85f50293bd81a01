"""Markers decide a test's tier, costly quick tests are named, and unexpected skips fail."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.processes import ROOT

pytestmark = pytest.mark.full

TIERS = """
import itertools, pytest, subprocess, sys
from tests.tiers import covering_sample
BURN = [sys.executable, "-c", "import time\\nwhile time.process_time() < 0.6: pass"]

def test_cheap(): pass

def test_costly(): subprocess.run(BURN)

@pytest.mark.cpu_allowance(60)
def test_allowed(): subprocess.run(BURN)

@pytest.mark.deep
def test_slow(): subprocess.run(BURN)

@pytest.mark.deep
@pytest.mark.full
def test_slowest(): pass

@pytest.mark.full
@pytest.mark.parametrize("one, other", covering_sample(itertools.product("abc", "xy")))
def test_pair(one, other): pass

@pytest.mark.parametrize("one, other", covering_sample(itertools.product("ab", "xy"), quick=True))
def test_few(one, other): pass
"""
QUICK = {"cheap", "costly", "allowed", "other", "few[a-x]", "few[b-y]"}


def run_pytest(folder: Path, source: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "test_it.py").write_text(source)
    (folder / "test_other.py").write_text("def test_other(): pass")
    plugins = ("--disable-plugin-autoload", "-ppytest_timeout", "-ptests.skips", "-ptests.tiers")
    command = (sys.executable, "-m", "pytest", *plugins, "-rA", f"--rootdir={folder}", *options)
    return subprocess.run([*command, folder], cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("options", "selected", "named"),
    [
        ((), QUICK, []),
        (("--slow-cases", "-p", "xdist", "-n", "1"), QUICK, ["costly"]),
        (("--slow-cases", "-m", "deep"), {"slow"}, []),
        (
            ("-m", "full"),
            {"slowest", "pair[a-x]", "pair[b-y]", "pair[c-x]", "few[a-y]", "few[b-x]"},
            [],
        ),
        (("-m", "soak"), {"pair[a-y]", "pair[b-x]", "pair[c-y]"}, []),
    ],
)
def test_a_tier_has_its_own_tests_and_only_the_quick_one_has_an_allowance(
    options: tuple[str, ...], selected: set[str], named: list[str], tmp_path: Path
) -> None:
    done = run_pytest(tmp_path, TIERS, *options)
    assert done.returncode == 0, done
    assert set(re.findall(r"PASSED .*::test_(\S+)", done.stdout)) == selected
    assert re.findall(r" s of 0.5 s .*::test_(\w+)", done.stdout) == named


@pytest.mark.parametrize(
    ("source", "is_expected"),
    [
        ("def test_it(): pytest.skip(Expected.NEEDS_ROOT)", True),
        ("@pytest.mark.skipif(True, reason=Expected.NEEDS_ROOT)\ndef test_it(): pass", True),
        ("def test_it(): require_program('no-such-program')", False),
        ("@pytest.mark.skip\ndef test_it(): pass", False),
        ("@pytest.mark.xfail\ndef test_it(): assert False", False),
        ("@pytest.mark.parametrize('case', [])\ndef test_it(case): pass", False),
        ("pytest.importorskip('no_such_module')", False),
    ],
)
def test_only_an_expected_skip_passes_if_skips_are_strict(
    source: str, tmp_path: Path, *, is_expected: bool
) -> None:
    source = f"import pytest\nfrom tests.skips import *\n{source}"
    assert run_pytest(tmp_path, source).returncode == 0
    done = run_pytest(tmp_path, source, "--strict-skips")
    assert (done.returncode == 0) == is_expected, done
    assert ("unexpected skip" not in done.stdout) == is_expected


def test_a_test_that_hangs_fails_at_the_limit_of_its_tier(tmp_path: Path) -> None:
    source = (
        "import signal, tests.tiers\n"
        "tests.tiers.TIME_LIMITS_S['quick'] = 1\n"
        "def test_hangs(): signal.pause()"
    )
    done = run_pytest(tmp_path, source)
    assert "FAILED" in done.stdout, done
    assert "Timeout (>1.0s)" in done.stdout
