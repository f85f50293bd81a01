"""The console output of a Jepsen test is recognised, whatever comes before its operations."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.histories.formats.read import read_history

LOG = """\
INFO [2026-03-01 10:00:00,100] jepsen worker 0 - jepsen.util 0\t:invoke\t:write\t1
INFO [2026-03-01 10:00:00,200] jepsen worker 0 - jepsen.util 0\t:ok\t:write\t1
"""
COLOURED = LOG.replace("INFO", "\x1b[32mINFO\x1b[0m").replace(
    "jepsen.util", "\x1b[2mjepsen.util\x1b[0m"
)
BANNERS = {
    "lein": "\nlein test example.register-test\n",
    "like EDN": "[INFO] Scanning for projects...\n",
    "like notation": "3 warnings\n# Downloading\n",
    "like JSON": '{"level": "info", "msg": "starting"}\n',
    "long": "Retrieving a/b/c.jar from central\n" * 5_000,
    "coloured": "\x1b[1mTesting\x1b[0m\n",
}


@pytest.mark.parametrize("log", [LOG, COLOURED], ids=["plain", "coloured"])
@pytest.mark.parametrize("banner", BANNERS)
def test_a_banner_and_colours_change_nothing(tmp_path: Path, banner: str, log: str) -> None:
    (plain := tmp_path / "plain").write_text(LOG)
    (saved := tmp_path / "saved").write_text(BANNERS[banner] + log)
    assert read_history(saved, RegisterCodec()) == read_history(plain, RegisterCodec())


def test_a_banner_without_operations_is_no_history(tmp_path: Path) -> None:
    (saved := tmp_path / "saved").write_text(BANNERS["lein"] + "INFO jepsen.core - Running test\n")
    with pytest.raises(MalformedHistory, match="unknown format"):
        read_history(saved, RegisterCodec())
