"""Build the source archive, and the wheel from it, and check both as a release would."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Final
from zipfile import ZipFile

from tests.hearsay.test_installed import GENERATED, build_wheel
from tests.processes import ROOT

LITTER: Final = (
    "checker/__pycache__/base.cpython-311.pyc",
    "examples/__pycache__/client.cpython-311.pyc",
    "hearsay/report/html/script/node_modules/tool/index.js",
    "runs/register/run.json",
)
"""Files such as a used checkout has, which no archive may hold."""


def build_archives(folder: Path) -> Path:
    """Build and check both archives in ``folder``; return the path of the wheel."""
    source = shutil.copytree(ROOT, folder / "source", symlinks=True, ignore=GENERATED)
    for path in map(source.joinpath, LITTER):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    build = ("build", "--quiet", "--no-isolation", "--outdir", folder, source)
    subprocess.run([sys.executable, "-m", *build], check=True)
    (sdist,), (wheel,) = folder.glob("*.tar.gz"), folder.glob("*.whl")
    subprocess.run([sys.executable, "-m", "twine", "check", "--strict", sdist, wheel], check=True)

    with tarfile.open(sdist) as sources, ZipFile(wheel) as built:
        packed, installed = (
            {name.partition("/")[2] for name in sources.getnames()},
            built.namelist(),
        )
    litter = tuple("/".join(Path(litter).parts[-2:]) for litter in LITTER)
    assert [name for name in (*packed, *installed) if name.endswith(litter)] == []
    linked = [path for path in (source / "hearsay").iterdir() if path.is_symlink()]
    assert packed.isdisjoint(path.name for path in linked), "the sdist has a linked folder twice"
    modules = {
        f"hearsay/{module.relative_to(source / 'hearsay')}"
        for package in (source / "hearsay", *linked)
        for module in package.rglob("*.py")
    }
    pages = {f"hearsay/manual/{page.relative_to(source)}" for page in source.glob("docs/**/*.md")}
    assert (modules | pages) - set(installed) == set()
    assert _checksums(wheel) == _checksums(build_wheel(folder / "without-sdist"))
    return wheel


def _checksums(wheel: Path) -> dict[str, int]:
    """Return the checksum of each file, except for ``RECORD``, which only lists the others."""
    with ZipFile(wheel) as packed:
        files = packed.infolist()
    return {file.filename: file.CRC for file in files if not file.filename.endswith("/RECORD")}
