"""The frozen samples: what earlier commits of Hearsay have stored, one archive for each kind."""

from __future__ import annotations

import tarfile
from hashlib import sha256
from pathlib import Path

SAMPLES = Path(__file__).with_name("samples")
CHECKSUMS = SAMPLES / "SHA256SUMS"
CLUSTER_ITEMS = [{"item": number} for number in range(20)]
"""What was written to the cluster of the sample ``cluster``."""


def sample_names(*kinds: str) -> list[str]:
    """Return names such as "1ecf4af1/live", oldest first; of all kinds if none is given."""
    archives = (line.split()[1] for line in CHECKSUMS.read_text().splitlines())
    names = (archive.removesuffix(".tar.xz") for archive in archives)
    return [name for name in names if not kinds or Path(name).name in kinds]


def unpack(name: str, folder: Path) -> Path:
    with tarfile.open(SAMPLES / f"{name}.tar.xz") as archive:
        archive.extractall(folder, filter="data")
    return folder


def checksum(file: Path) -> str:
    return sha256(file.read_bytes()).hexdigest()


def files_in(folder: Path) -> dict[Path, bytes]:
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path: path.read_bytes() for path in sorted(files)}
