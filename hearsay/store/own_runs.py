"""Remember which runs this user has made on this machine, since only their code may be loaded.

The list is in the user's home, where no download can put it.  Each line is a digest of a
``run.json`` and of the paths of the files that it leads to.  So a run stays the user's own when it
is moved, but not when ``run.json`` is edited, or when one of its names now leads to another file.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

from hearsay.base.loading import files_of
from hearsay.store.record import RunRecord

LIST_BYTES_MAX: Final = 4 << 20
"""A list of this size, about 64,000 runs, replaces the previous one, and a new list begins.

The value is a guess.
"""
_IN_HEARSAY: Final = re.compile(r"hearsay(\.\w+)+(?<!\.py):\w+(\.workloads\[[\w-]+])?")
"""An import path of Hearsay's own code, such as a workload that a bundled system lists.

"hearsay.x.py:Y" is excluded, because it names a file in the current directory.
"""


def remember(file: Path, record: RunRecord) -> None:
    """Note that the user has just written ``record`` to ``file``, if the home allows that."""
    if not users_code(record):
        return
    with suppress(OSError):
        current, previous = _lists()
        current.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with current.open("ab") as opened:  # Appends of concurrent runs do not mix.
            opened.write(_digest_line(file, record))
        if current.stat().st_size >= LIST_BYTES_MAX:
            current.replace(previous)


def is_own(file: Path, record: RunRecord) -> bool:
    """Return whether ``remember`` has noted the ``record`` that was read from ``file``."""
    with suppress(OSError):
        line = _digest_line(file, record)
        return any(path.exists() and line in path.read_bytes() for path in _lists())
    return False


def users_code(record: RunRecord) -> dict[str, str]:
    """Return the options that name a user's code which looking at the run would load.

    Each maps to an import path, such as "/home/me/db.py:Bank".
    """
    code = {"workload_place": record.options.workload_place, "inspector": record.options.inspector}
    return {field: text for field, text in code.items() if text and not _IN_HEARSAY.fullmatch(text)}


def source_of(import_path: str) -> str:
    """Return the file or the module: "db.py" for "db.py:Bank"."""
    return import_path.rpartition(":")[0] or import_path


def _digest_line(file: Path, record: RunRecord) -> bytes:
    sources = map(source_of, users_code(record).values())
    files = [list(map(str, files_of(source))) for source in sources]
    return sha256(file.read_bytes() + repr(files).encode()).hexdigest().encode() + b"\n"


def _lists() -> tuple[Path, Path]:
    """Return the current and the previous list; raise ``OSError`` if the user has no home."""
    state = Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"))  # noqa: PTH111  It never raises.
    if not state.is_absolute():  # It would be in the current directory, which may be a download.
        raise FileNotFoundError(state)
    return state / "hearsay/own-runs", state / "hearsay/own-runs.old"
