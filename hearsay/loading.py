"""Load what a user names as ``file.py``, ``file.py:NAME`` or ``package.module:NAME``."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from pathlib import Path
from types import ModuleType
from typing import Final, TypeVar

from hearsay.errors import BadInput
from hearsay.mistakes import Raised, in_time

Kind = TypeVar("Kind")

IMPORT_MAX_S: Final = 30.0


def names_code(text: str) -> bool:
    """Return whether ``text`` names a file or a module, and not something of Hearsay's stock."""
    return ":" in text or text.endswith(".py")


def load(where: str, kind: type[Kind], option: str) -> Kind:
    """Return the object of this ``kind`` that ``where`` names.  This runs the user's code.

    NAME may be an instance, or a class that needs no arguments. It defaults to the name of
    ``kind`` in lower case: ``system``, ``model``. Messages begin with ``option``: "--model".

    Raises:
        BadInput: There is no such file, module or name, it is of another kind, or the code fails.
    """
    place, colon, name = where.rpartition(":")
    if not colon:
        place, name = where, kind.__name__.lower()
    try:
        found = getattr(in_time(_imported, place, seconds=IMPORT_MAX_S), name, None)
        if isinstance(found, type) and issubclass(found, kind):
            found = in_time(found, seconds=IMPORT_MAX_S)
    except Raised as error:
        raise BadInput(f"{option}: {place}: {error}") from error
    if found is None:
        raise BadInput(
            f"{option}: {place} has no {name!r}; assign your {kind.__name__} to that variable"
        )
    if not isinstance(found, kind):
        raise BadInput(f"{option}: {name!r} in {place} is not a {kind.__name__}")
    return found


def _imported(place: str) -> ModuleType:
    """Import the file or module ``place``; it is run only once, however often it is imported.

    Imports also look beside the file, and in the current directory.  They look there last, so that
    a user's file never hides a package: ``redis.py`` can import the driver ``redis``.
    """
    path = Path(place).resolve()
    for folder in map(str, (path.parent, Path.cwd())):
        if folder not in sys.path:
            sys.path.append(folder)
    if not place.endswith(".py"):
        return importlib.import_module(place)
    name = path.stem if _is_name_of(path) else f"hearsay_system_{path.stem}"
    known = sys.modules.get(name)
    if known is not None and getattr(known, "__file__", None) == str(path):
        return known
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module  # Dataclasses look up their module there.
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    return module


def _is_name_of(path: Path) -> bool:
    """Return whether ``path`` can be imported under its stem without shadowing another module."""
    if not path.stem.isidentifier() or path.stem == "__main__":
        return False
    spec = importlib.util.find_spec(path.stem)
    return spec is None or Path(spec.origin or "").resolve() == path
