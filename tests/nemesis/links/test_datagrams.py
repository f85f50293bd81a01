"""A system that speaks UDP is told to leave the proxies."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.exit_codes import ExitCode
from tests.commands import hearsay
from tests.system_under_test import over_udp

pytestmark = [pytest.mark.live, pytest.mark.deep]


def test_a_system_that_sends_datagrams_to_a_proxy_is_advised_to_use_hosts(tmp_path: Path) -> None:
    done = hearsay(
        "run", "--system", over_udp.__file__, "--nodes", "2", "--time", "600", "--store", tmp_path
    )
    assert done.returncode == ExitCode.BAD_INPUT
    assert 'network = "hosts"' in done.stderr
    assert not list(tmp_path.rglob("verdict.json"))
