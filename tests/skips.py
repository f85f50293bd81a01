"""Decide which tests this machine cannot run, and fail those that skip for another reason.

The trials here use none of Hearsay's code. If they did, a bug in that code would look like a
machine that forbids it, and its own tests would skip.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from enum import StrEnum
from functools import cache
from typing import Any

import pytest


class Expected(StrEnum):
    """The only reasons for which a test may skip under ``--strict-skips``.

    A machine that forbids seccomp or namespaces is not among them, because it would leave whole
    kinds of faults untested.
    """

    NEEDS_ROOT = "only root may mount, or change its user"
    NEEDS_OTHER_USER = "root is never denied a permission"
    NEEDS_X86_64 = "clock faults, and the tests that use machine code, exist only for x86-64"
    NEEDS_I386 = "not every kernel runs 32-bit programs"
    NEEDS_IPV6 = "not every machine has IPv6"


needs_root = pytest.mark.skipif(os.geteuid() != 0, reason=Expected.NEEDS_ROOT)
needs_x86_64 = pytest.mark.skipif(os.uname().machine != "x86_64", reason=Expected.NEEDS_X86_64)

_SECCOMP_TRIAL = """
import ctypes, os, struct
libc, long = ctypes.CDLL(None, use_errno=True), ctypes.c_long
allow_all = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0x7FFF0000))
program = struct.pack("HP", 1, ctypes.addressof(allow_all))
seccomp = {"x86_64": 317, "aarch64": 277}[os.uname().machine]
set_no_new_privs, set_mode_filter, new_listener = 38, 1, 8
libc.prctl(*map(long, (set_no_new_privs, 1, 0, 0, 0)))
if libc.syscall(*map(long, (seccomp, set_mode_filter, new_listener)), program) < 0:
    raise SystemExit(os.strerror(ctypes.get_errno()))
"""
_VDSO_TRIAL = """
import os
start = next(int(row.split("-")[0], 16) for row in open("/proc/self/maps") if "[vdso]" in row)
memory = os.open("/proc/self/mem", os.O_RDWR)
os.pwrite(memory, os.pread(memory, 1, start), start)
"""
_PIDFD_TRIAL = """
import ctypes, os
libc, pidfd_open, pidfd_getfd = ctypes.CDLL(None, use_errno=True), 434, 438
if libc.syscall(pidfd_getfd, libc.syscall(pidfd_open, os.getpid(), 0), 1, 0) < 0:
    raise SystemExit(os.strerror(ctypes.get_errno()))
"""
_UNSHARE = ("unshare", "--net", "--uts", "--ipc", "--pid", "--fork", "--mount-proc")
_C_TRIAL = "echo 'int main() {}' | cc -static -include errno.h -x c - -o /dev/null"
_PACKAGES = {
    "as": "binutils",
    "dot": "graphviz",
    "etcd": "etcd-server",
    "java": "default-jdk-headless",
    "node": "nodejs",
    "psql": "postgresql",
    "setpriv": "util-linux",
    "unshare": "util-linux",
}
"""The Debian package of each program whose package has another name."""


def require_supervisor() -> None:
    """Skip the test unless a process may install a seccomp filter with a listener."""
    _require("seccomp", sys.executable, "-S", "-c", _SECCOMP_TRIAL)


def require_clock_faults() -> None:
    """Skip the test unless a process may be supervised, and its vDSO patched."""
    if os.uname().machine != "x86_64":
        pytest.skip(Expected.NEEDS_X86_64)
    require_supervisor()
    _require("writing to the vDSO", sys.executable, "-S", "-c", _VDSO_TRIAL)


def require_pidfd_getfd() -> None:
    """Skip the test unless a process may copy the descriptors of another."""
    _require("pidfd_getfd", sys.executable, "-S", "-c", _PIDFD_TRIAL)


def require_hosts(user: int | None = None) -> None:
    """Skip the test unless ``user``, by default we, may make the namespaces that hosts have."""
    becoming = () if user is None else ("setpriv", f"--reuid={user}")
    is_root = (os.geteuid() if user is None else user) == 0
    _require("namespaces", *becoming, *_UNSHARE, *(() if is_root else ("--map-root-user",)), "true")


def require_mounts() -> None:
    """Skip the test unless we are root, and may mount a file system."""
    if os.geteuid() != 0:
        pytest.skip(Expected.NEEDS_ROOT)
    _require("mounting", "unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", "/mnt")


def require_program(name: str) -> None:
    """Skip the test unless the program is installed."""
    if not shutil.which(name):
        pytest.skip(f"{name} is missing: install the package {_PACKAGES.get(name, name)}")


def require_c_compiler() -> None:
    """Skip the test unless ``cc`` can build a static program, which also needs the C library."""
    if _refusal(("/bin/sh", "-c", _C_TRIAL)) is not None:
        pytest.skip("cc cannot build a static program: install the packages gcc and libc6-dev")


def _require(feature: str, *trial: str) -> None:
    require_program(trial[0])
    if (refusal := _refusal(trial)) is not None:
        pytest.skip(f"this machine does not allow {feature}: {refusal}")


@cache
def _refusal(trial: tuple[str, ...]) -> str | None:
    done = subprocess.run(trial, capture_output=True, text=True, check=False)
    return "".join(done.stderr.splitlines()[-1:]) if done.returncode else None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--strict-skips",
        action="store_true",
        help="fail each test that skips, unless tests/skips.py expects its reason",
    )


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, pytest.TestReport]:
    report: pytest.TestReport = yield
    return _fail_unexpected_skip(report, item.config)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, Any, pytest.CollectReport]:
    report: pytest.CollectReport = yield
    return _fail_unexpected_skip(report, collector.config)


def _fail_unexpected_skip[Report: (pytest.TestReport, pytest.CollectReport)](
    report: Report, config: pytest.Config
) -> Report:
    if not (report.skipped and config.getoption("--strict-skips")):
        return report
    if isinstance(report.longrepr, tuple):
        reason = report.longrepr[2].removeprefix("Skipped: ")
    else:  # Pytest counts an expected failure as a skip, and by this attribute as a success.
        reason = f"xfail {vars(report).pop('wasxfail')}"
    if reason not in list(Expected):
        report.outcome = "failed"
        report.longrepr = (
            f"unexpected skip: {reason}\nGive this machine what the test needs, or add the reason"
            " to Expected in tests/skips.py."
        )
    return report
