"""Report the progress of slow, one-time work that any command may run into."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Final, TypeAlias

Progress: TypeAlias = Callable[[str, float | None], None]
"""Gets what is being done, and the share of it that is done if that is known."""

displays: Final[list[Callable[[], AbstractContextManager[Progress]]]] = []
"""The command line adds its progress bar; the library prints nothing."""


def showing_progress() -> AbstractContextManager[Progress]:
    """Return a context in which the latest of ``displays`` is shown."""
    return displays[-1]() if displays else nullcontext(lambda *_: None)
