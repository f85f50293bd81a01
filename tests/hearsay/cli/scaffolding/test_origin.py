"""A workflow gets the installed Hearsay from its address, or else from a wheel."""

from __future__ import annotations

import io
import json
from importlib.metadata import Distribution
from pathlib import Path
from zipfile import ZipFile

import pytest

from hearsay.cli.scaffolding.wheel import install_url, pack_wheel

GIT = {"vcs_info": {"vcs": "git", "commit_id": "c0", "requested_revision": "main"}}
HASHED = {"archive_info": {"hashes": {"sha256": "ab"}}}


@pytest.mark.parametrize(
    ("url", "rest", "address"),
    [
        ("https://me:secret@example.org:8/h.git", GIT, "git+https://example.org:8/h.git@c0"),
        ("https://token@example.org/h", GIT, "git+https://example.org/h@c0"),
        (
            "ssh://git@example.org/h",
            {**GIT, "subdirectory": "a/b"},
            "git+ssh://git@example.org/h@c0#subdirectory=a/b",
        ),
        ("https://example.org/h.whl", HASHED, "https://example.org/h.whl#sha256=ab"),
        ("https://example.org/h.whl?token=secret", HASHED, None),
        ("https://localhost/h.whl", HASHED, None),
        ("file:///h.whl", HASHED, None),
        ("file:///h", GIT, None),
        ("file:///h", {"dir_info": {"editable": True}}, None),
    ],
)
def test_only_an_address_that_others_reach_is_pinned_and_without_credentials(
    tmp_path: Path, url: str, rest: dict[str, object], address: str | None
) -> None:
    assert install_url(Distribution.at(tmp_path)) is None
    (tmp_path / "direct_url.json").write_text(json.dumps({"url": url, **rest}))
    assert install_url(Distribution.at(tmp_path)) == address


def test_a_wheel_has_what_links_lead_to_and_no_caches(tmp_path: Path) -> None:
    for name in ("checker/a.py", "checker/__pycache__/a.pyc", "hearsay/.cache/a.json"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "hearsay/checker").symlink_to("../checker")
    (tmp_path / "METADATA").write_text("Name: hearsay-harness\nVersion: 1\n")
    with ZipFile(io.BytesIO(pack_wheel(Distribution.at(tmp_path), tmp_path / "hearsay"))) as wheel:
        listed = wheel.read("hearsay_harness-1.dist-info/RECORD").decode().splitlines()
        names = wheel.namelist()
    assert names == [line.partition(",")[0] for line in listed]
    assert "hearsay/manual/docs/ci.md" in names
    code = [
        name for name in names if not name.startswith(("hearsay_harness-1.", "hearsay/manual/"))
    ]
    assert code == ["hearsay/checker/a.py"]
