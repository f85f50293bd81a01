"""A report links only to related pages that exist."""

from __future__ import annotations

import shutil
from pathlib import Path

from hearsay.options.options import RunOptions
from hearsay.report.html.links import links_element, served_links, stored_links, update_links
from hearsay.store.relatives import record_original
from hearsay.store.store import RunDirectory
from tests.hearsay.store.test_index import stored


def shrunk_from(original: RunDirectory, root: Path) -> RunDirectory:
    shrunk = stored(root, RunOptions(seed=9), None, "2026-01-03T00:00:00Z")
    shrunk.write_test("")
    record_original(shrunk, original)
    return shrunk


def test_a_link_goes_when_its_target_is_deleted(tmp_path: Path) -> None:
    original, other = (stored(tmp_path, RunOptions(seed=seed), None) for seed in (1, 2))
    shrunk = shrunk_from(original, tmp_path)
    assert [link.href for link in stored_links(original)] == [f"../{shrunk.path.name}/report.html"]
    assert [link.name for link in stored_links(shrunk)] == [original.name]
    assert stored_links(other) == []
    shutil.rmtree(original.path)
    assert stored_links(shrunk) == []


def test_a_run_of_another_store_is_linked_from_files_but_is_not_served(tmp_path: Path) -> None:
    original = stored(tmp_path / "a #1", RunOptions(seed=1), None)
    shrunk = shrunk_from(original, tmp_path / "b")
    (link,) = stored_links(shrunk)
    assert link.href == f"../../../a%20%231/{original.name}/report.html"
    assert [link.title for link in served_links(shrunk)] == ["All runs"]

    original.report.write_text(f"before{links_element([])}after")
    for _ in range(2):
        update_links(original, [shrunk])
    assert original.report.read_text() == (
        f"before{links_element(stored_links(original, [shrunk]))}after"
    )
    assert f"../../../b/{shrunk.name}/report.html" in original.report.read_text()
