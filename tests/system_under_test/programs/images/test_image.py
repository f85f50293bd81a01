"""No chain of links leads out of an image."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.system_under_test.programs.images.image import Image


def test_links_are_followed_inside_the_image_as_far_as_linux_would(tmp_path: Path) -> None:
    (tmp_path / "1").symlink_to("/../outside")
    for length in range(2, 42):
        (tmp_path / str(length)).symlink_to(str(length - 1))
    image = Image(
        digest="sha256:0",
        root=str(tmp_path),
        entrypoint=(),
        arguments=(),
        environment={},
        working_directory="/",
        volumes=(),
        uid=1,
        gid=1,
    )
    assert image.on_host(image.resolve("/40/file")) == tmp_path / "outside/file"
    with pytest.raises(BadInput, match="more than 40 symbolic links"):
        image.resolve("/41/file")
