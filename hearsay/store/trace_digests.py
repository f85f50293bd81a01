"""Store digests of all traces when a run ends, to notice traces that change later.

A trace that lost its middle or end would look like the trace of an idle or a buggy node, because
nothing in a trace says how many events it should have.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from hashlib import file_digest
from pathlib import Path

import msgspec

from hearsay.base.errors import BadInput
from hearsay.base.files import open_input, wrap_os_errors
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
    write_document,
)
from hearsay.store.store import RunDirectory


class TraceDigests(msgspec.Struct, frozen=True):
    """The contents of ``traces.json``; ``modified_traces`` explains the names of the traces."""

    digests: dict[str, str]


def write_trace_digests(run: RunDirectory) -> None:
    """Store the digests of all traces.  Call this when no node writes any more.

    Raises:
        EnvironmentFailure: A file cannot be read or written.
    """
    with wrap_os_errors(run.path):
        digests = {node: _blake2b_digest(path) for node, path in _trace_files(run).items()}
        write_document(run.trace_digests, formats.TRACE_DIGESTS, TraceDigests(digests))


def modified_traces(run: RunDirectory, names: Collection[str]) -> Iterator[str]:
    """Yield those of ``names`` whose traces have changed since the run ended.

    The built-in cluster's complete traces go by the name of their node: "n0".  A partial trace,
    which a user's system writes with only some kinds of events, goes by its file: "n0.jsonl".

    Compare the traces with the digests that were saved at its end.  Yield nothing if none were
    saved, because the run was killed.

    Raises:
        BadInput: The file of digests is malformed.
    """
    if not run.trace_digests.exists():
        return
    digests = read_document(run.trace_digests, formats.TRACE_DIGESTS, TraceDigests).digests
    traces = _trace_files(run)
    for name, digest in digests.items():
        if name in names and (name not in traces or _blake2b_digest(traces[name]) != digest):
            yield name


def _trace_files(run: RunDirectory) -> dict[str, Path]:
    return run.complete_traces() | {path.name: path for path in run.partial_traces().values()}


def _blake2b_digest(path: Path) -> str:
    with wrap_os_errors(path, BadInput), open_input(path) as file:
        return file_digest(file, "blake2b").hexdigest()[:32]
