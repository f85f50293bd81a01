"""Name Hearsay's distribution, and tell an incomplete installation from a bug."""

from __future__ import annotations

import traceback
from importlib.machinery import EXTENSION_SUFFIXES
from typing import Final

DISTRIBUTION: Final = "hearsay-harness"
"""The name under which installers know Hearsay. On PyPI, ``hearsay`` is an unrelated program."""


def installation_problem(error: BaseException) -> str | None:
    """Say in one line what could not be loaded; return ``None`` if ``error`` has another cause."""
    if (cause := loader_error(error)) is not None:
        return f"cannot load a system library: {cause}; install the package that has it"
    if isinstance(error, ImportError) and (error.name or "").partition(".")[0] != "hearsay":
        text = " ".join(str(error).split())
        return f"cannot import a Python package: {text}; install it, and the libraries it needs"
    return None


def loader_error(error: BaseException | None) -> BaseException | None:
    """Return the error of the dynamic loader that led to ``error``, if one did.

    Packages such as numpy and llvmlite wrap it in advice of their own.
    """
    seen: list[BaseException] = []
    while isinstance(error, ImportError | OSError) and error not in seen:
        if isinstance(error, ImportError) and str(error.path).endswith(tuple(EXTENSION_SUFFIXES)):
            return error
        frames = traceback.walk_tb(error.__traceback__)
        if any(frame.f_globals.get("__name__") == "ctypes" for frame, _ in frames):
            return error
        seen.append(error)
        error = error.__cause__ or error.__context__
    return None
