"""Switch off or relax Python's cyclic garbage collector where it only costs time."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def suspend_gc() -> Iterator[None]:
    """Suspend cyclic garbage collection inside this context.

    Histories hold no cycles, yet scanning millions of operations for cycles takes a third of the
    time needed to read a file.  Objects still alive afterwards are exempt from all later scans.
    """
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.freeze()
            gc.enable()


def relax_gc() -> None:
    """Collect cyclic garbage less often in this process, which creates many objects and keeps few.

    The collector also stops scanning the objects that exist now. As a result, a simulated run with
    its checks takes a tenth less time, but about 40 MB more memory.
    """
    gc.freeze()
    gc.set_threshold(50_000, 20, 10)
