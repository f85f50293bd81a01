"""Store digests of all traces when a run ends, to notice traces that change later.

A trace that lost its middle or end would look like the trace of an idle or a buggy node, because
nothing in a trace says how many events it should have.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import file_digest
from pathlib import Path

import msgspec

from hearsay.files import read_json, writing
from hearsay.runs.store import RunDirectory


def seal(run: RunDirectory) -> None:
    """Store the digests of all traces.  Call this when no node writes any more.

    Raises:
        EnvironmentFailure: A file cannot be read or written.
    """
    with writing(run.path):
        digests = {node: _digest(path) for node, path in run.traces().items()}
        run.seal.write_bytes(msgspec.json.encode(digests) + b"\n")


def broken_seals(run: RunDirectory) -> Iterator[str]:
    """Yield the nodes whose traces have changed since the run ended.

    Compare the traces with the digests that were saved at its end.  Yield nothing if none were
    saved, because the run was killed or an older version made it.

    Raises:
        BadInput: The file of digests is malformed.
    """
    if not run.seal.exists():
        return
    sealed = read_json(run.seal, dict[str, str])
    traces = run.traces()
    for node, digest in sealed.items():
        if node not in traces or _digest(traces[node]) != digest:
            yield node


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return file_digest(file, "blake2b").hexdigest()[:32]
