"""Provide the file to which a node may write its events: ``Node.trace``."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from hearsay.files import writing
from hearsay.histories.formats.traces import RESTART
from hearsay.systems.interface.node import Node


@contextmanager
def trace_file(node: Node) -> Iterator[None]:
    """Create the file, and remove it afterwards if it is still empty."""
    node.trace.touch()
    try:
        yield
    finally:
        with suppress(OSError):
            if not node.trace.stat().st_size:
                node.trace.unlink()


def note_restart(node: Node) -> None:
    """Mark the end of the node's previous life, if it wrote events.  Raises EnvironmentFailure."""
    with writing(node.trace):
        if node.trace.exists() and node.trace.stat().st_size:
            with node.trace.open("ab") as file:
                file.write(RESTART)
