"""Images are unpacked once, and those that cannot be used get a clear error."""

from __future__ import annotations

import gzip
import stat
import subprocess
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

import pytest

from hearsay.base import progress
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.system_under_test.programs.images.cache import load_image
from tests.system_under_test.programs.images.shell_image import build_image


@pytest.mark.deep
def test_every_form_of_an_image_is_unpacked_into_one_folder_once(
    archive: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shares: list[float] = []
    display = nullcontext(lambda _, share: shares.append(share))
    monkeypatch.setattr(progress, "displays", [lambda: display])
    layout, packed = map(archive.with_suffix, (".oci", ".ociarchive"))
    subprocess.run(["tar", "-cf", packed, "-C", layout, "."], check=True)
    image = load_image(str(archive))
    for source in (layout, packed, f"oci:{layout}:latest"):
        assert load_image(str(source)) == image
    for relative in (archive.name, f"oci:{layout.name}:latest"):
        assert load_image(relative, archive.parent) == image
    assert shares == [0, 1 / 3, 2 / 3]


@pytest.mark.deep
@pytest.mark.parametrize(
    "damage",
    [
        lambda _: b"",
        lambda data: data[:99_999],
        lambda data: data[:99_999] + b"damage" + data[100_005:],
    ],
)
def test_a_damaged_archive_leaves_nothing_in_the_cache(
    archive: Path, damage: Callable[[bytes], bytes]
) -> None:
    archive.write_bytes(damage(archive.read_bytes()))
    with pytest.raises(BadInput, match=f"cannot unpack the image {archive}"):
        load_image(str(archive))
    assert not list(archive.parent.glob("images/*/"))


@pytest.mark.deep
def test_a_compressed_archive_is_recognized(archive: Path) -> None:
    archive.write_bytes(gzip.compress(archive.read_bytes()))
    with pytest.raises(BadInput, match="gunzip"):
        load_image(str(archive))


@pytest.mark.deep
def test_the_user_can_delete_every_folder(archive: Path) -> None:
    assert Path(load_image(str(archive)).root, "data/sealed").stat().st_mode & stat.S_IWUSR


@pytest.mark.deep
def test_an_image_for_another_processor_is_refused(tmp_path: Path) -> None:
    with pytest.raises(BadInput, match="is for linux/s390x"):
        load_image(str(build_image(tmp_path, "--architecture=s390x")))


@pytest.mark.deep
def test_a_bare_name_is_not_fetched() -> None:
    with pytest.raises(BadInput, match="docker://NAME:TAG"):
        load_image("etcd:3.5")


def test_missing_tools_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(EnvironmentFailure, match="apt install skopeo umoci bubblewrap"):
        load_image("etcd.tar")
