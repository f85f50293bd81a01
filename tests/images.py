"""Build OCI images from the programs of this machine."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

_UNUSED = shutil.ignore_patterns("site-packages", "test", "bitcode", "*.a", "*.opt-?.pyc")


def add_files(root: Path, *paths: Path | str) -> None:
    """Copy files and folders to the same places below ``root``, with the libraries they load."""
    programs = []
    for path in map(Path, paths):
        if path.is_dir():
            copy = Path(f"{root}{path}")
            shutil.copytree(path, copy, ignore=_UNUSED, dirs_exist_ok=True)
            programs += [*copy.rglob("*.so"), *copy.glob("bin/*")]
        else:
            programs.append(path)
            _add_file(root, path)
    listing = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False)
    for library in set(re.findall(r"(/\S+) \(0x", listing.stdout)):
        _add_file(root, Path(library))


def _add_file(root: Path, path: Path) -> None:
    (copy := Path(f"{root}{path}")).parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(path, copy)


def build(root: Path, *options: str, **config: Sequence[object]) -> Path:
    """Turn ``root`` into an OCI directory ``ROOT.oci``; return it as ``docker save`` writes it.

    ``options`` are those of ``umoci config``, and ``config`` has its ``--config.NAME`` options.
    """
    layout, archive = root.with_suffix(".oci"), root.with_suffix(".tar")
    layer = shutil.make_archive(f"{root}-layer", "tar", root)
    shutil.rmtree(layout, ignore_errors=True)
    archive.unlink(missing_ok=True)
    image = ("--image", f"{layout}:latest")
    settings = (f"--config.{name}={value}" for name, values in config.items() for value in values)
    for command in (
        ("umoci", "init", "--layout", str(layout)),
        ("umoci", "new", *image),
        ("umoci", "raw", "add-layer", *image, layer),
        ("umoci", "config", *image, *options, *settings),
        ("skopeo", "copy", "--quiet", f"oci:{layout}", f"docker-archive:{archive}"),
    ):
        subprocess.run(command, check=True)
    Path(layer).unlink()
    shutil.rmtree(root)
    return archive
