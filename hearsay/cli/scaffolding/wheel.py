"""Find out how another machine can install the Hearsay that is installed here."""

from __future__ import annotations

import base64
import csv
import hashlib
import io
import json
from collections.abc import Iterator
from importlib.metadata import Distribution
from pathlib import Path
from typing import Final
from urllib.parse import urlencode, urlsplit
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import hearsay
from hearsay.base.installation import DISTRIBUTION
from hearsay.cli import manual

_PACKAGE: Final = Path(hearsay.__file__).parent
_FILE_STEM: Final = DISTRIBUTION.replace("-", "_")  # In file names, a dash ends the name.
_LOCAL_HOSTS: Final = (None, "localhost", "127.0.0.1", "::1")
_GENERATED: Final = ("__pycache__", "node_modules")
_WHEEL: Final = "Wheel-Version: 1.0\nGenerator: hearsay\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def install_url(installed: Distribution) -> str | None:
    """Return the URL from which pip installs this very version again, without credentials.

    Return ``None`` if there is none that another machine can use. The source is the file
    ``direct_url.json``, which installers write (PEP 610).
    """
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    parts = urlsplit(origin.get("url", ""))
    if parts.hostname in _LOCAL_HOSTS or parts.query:  # A query may hold a token.
        return None

    user = f"{parts.username}@" if parts.scheme == "ssh" and parts.username else ""
    url = f"{parts.scheme}://{user}{parts.netloc.rpartition('@')[2]}{parts.path}"
    fragment = {"subdirectory": origin.get("subdirectory")}
    if vcs := origin.get("vcs_info"):
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    elif parts.scheme == "https":
        fragment["sha256"] = origin.get("archive_info", {}).get("hashes", {}).get("sha256")
    else:
        return None
    pins = urlencode({name: value for name, value in fragment.items() if value}, safe="/")
    return f"{url}#{pins}" if pins else url


def wheel_name(installed: Distribution) -> str:
    return f"{_FILE_STEM}-{installed.version}-py3-none-any.whl"


def pack_wheel(installed: Distribution, package: Path = _PACKAGE) -> bytes:
    """Return a wheel of the files in ``package``; the same files give the same bytes (PEP 427).

    An editable installation lists no files, so this walks through the folder.
    """
    info = f"{_FILE_STEM}-{installed.version}.dist-info"
    texts = {
        "METADATA": installed.read_text("METADATA") or installed.read_text("PKG-INFO"),
        "WHEEL": _WHEEL,
        **{name: installed.read_text(name) for name in ("entry_points.txt", "licenses/LICENSE")},
    }
    files = {f"hearsay/{path.relative_to(package)}": path.read_bytes() for path in _files(package)}
    for path in (*manual.pages().values(), *manual.examples()):  # A checkout has them elsewhere.
        files[f"hearsay/manual/{path.relative_to(manual.manual_root())}"] = path.read_bytes()
    files |= {f"{info}/{name}": text.encode() for name, text in texts.items() if text}

    record = io.StringIO()
    rows = [(name, _digest(content), len(content)) for name, content in files.items()]
    csv.writer(record).writerows([*rows, (f"{info}/RECORD", "", "")])
    files[f"{info}/RECORD"] = record.getvalue().encode()

    packed = io.BytesIO()
    with ZipFile(packed, "w") as wheel:
        for name, content in files.items():
            entry = ZipInfo(name)
            entry.external_attr = 0o100644 << 16  # A regular file with the mode rw-r--r--.
            wheel.writestr(entry, content, ZIP_DEFLATED)
    return packed.getvalue()


def _files(folder: Path) -> Iterator[Path]:
    """Yield the files below ``folder``; follow links, which most packages are in a checkout."""
    for path in sorted(folder.iterdir()):
        if not path.name.startswith(".") and path.name not in _GENERATED:
            if path.is_dir():
                yield from _files(path)
            else:
                yield path


def _digest(content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest())
    return f"sha256={digest.decode().rstrip('=')}"
