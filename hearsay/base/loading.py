"""Load what a user names as ``file.py``, ``file.py:NAME`` or ``package.module:NAME``."""

from __future__ import annotations

import importlib
import importlib.util
import linecache
import re
import sys
import traceback
from importlib.machinery import PathFinder
from inspect import currentframe
from os import PathLike, fspath
from os.path import isfile
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from hearsay.base.errors import BadOption
from hearsay.base.user_errors import UserException, call_with_timeout

IMPORT_TIMEOUT_S: Final = 30.0
"""A user's import or constructor hangs if it takes longer than this; a guess."""


def is_import_path(text: str) -> bool:
    """Return whether ``text`` names a file or a module, and not something of Hearsay's stock."""
    return ":" in text or text.endswith(".py")


def load[Kind](import_path: str, kind: type[Kind], option: str) -> Kind:
    """Return the object of this ``kind`` that ``import_path`` names.  This runs the user's code.

    NAME may be an instance, or a class that needs no arguments. It defaults to the name of
    ``kind`` in lower case: ``system``, ``model``. Messages begin with ``option``: "--model".

    Raises:
        BadInput: There is no such file, module or name, it is of another kind, or the code fails.
    """
    source, colon, name = import_path.rpartition(":")
    if not colon:
        source = import_path
        name = kind.__name__.lower()
    if Path(source).is_fifo():
        raise BadOption(option, f"{source} is a pipe; name a file instead")

    try:
        module = call_with_timeout(_import_source, source, seconds=IMPORT_TIMEOUT_S)
        found = getattr(module, name, None)
        if isinstance(found, type) and issubclass(found, kind):
            found = call_with_timeout(found, seconds=IMPORT_TIMEOUT_S)
    except UserException as error:
        raise BadOption(option, f"{source}: {error}") from error

    if found is None:
        raise BadOption(
            option, f"{source} has no {name!r}; assign your {kind.__name__} to that variable"
        )
    if not isinstance(found, kind):
        raise BadOption(option, f"{name!r} in {source} is not a {kind.__name__}")
    return found


def files_of(source: str) -> list[Path]:
    """Return the files that importing a file or module would run, without running them."""
    if source.endswith(".py"):
        return [Path(source).resolve()] if isfile(source) else []  # noqa: PTH113  It never raises.
    top, *inner = source.split(".")
    try:
        spec = importlib.util.find_spec(top) or PathFinder.find_spec(top, [str(Path.cwd())])
    except ValueError:  # A script or a notebook is ``__main__``, but cannot be imported.
        return []

    # Importing "a.b.c" runs the files of a, a.b and a.b.c.
    files = []
    while spec is not None:
        if spec.has_location and spec.origin:
            files.append(Path(spec.origin).resolve())
        if not inner:
            return files
        spec = PathFinder.find_spec(inner.pop(0), list(spec.submodule_search_locations or ()))
    return []


def _is_hearsay_file(file: Path) -> bool:
    """Return whether a resolved path is a part of Hearsay; in a checkout, some parts are links."""
    return any(file.is_relative_to(part.resolve()) for part in Path(__file__).parents[1].iterdir())


def instance_of[Kind](given: object, kind: type[Kind], option: str) -> Kind | None:
    """Return ``given`` if it is a ``kind``, an instance if it is such a class, and else ``None``.

    Raises:
        BadInput: The class cannot be called without arguments.
    """
    if isinstance(given, type) and issubclass(given, kind):
        try:
            return call_with_timeout(given, seconds=IMPORT_TIMEOUT_S)
        except UserException as error:
            raise BadOption(option, str(error)) from error
    return given if isinstance(given, kind) else None


def import_path_of(value: object, kind: type, option: str) -> str | None:
    """Return the text for an option that a program gave as a text, a path, a class or an instance.

    Options, ``run.json`` and commands hold only texts.  An object is named "FILE.py:NAME" after a
    variable that holds it, or else after its class; in a notebook that is "__main__:NAME".

    Raises:
        BadInput: It is not of this ``kind``.
    """
    if value is None:
        return None
    if isinstance(value, str | PathLike):
        return fspath(value)
    cls = value if isinstance(value, type) else type(value)
    if not issubclass(cls, kind):
        raise BadOption(option, f"{value!r:.60} is not a hearsay.{kind.__name__}")

    scope, name = _variable_of(value, cls)
    file = scope.get("__file__") or ""
    source = Path(file).resolve() if file.endswith(".py") else scope.get("__name__")
    return f"{source}:{name}"


def _variable_of(value: object, cls: type) -> tuple[dict[str, Any], str]:
    """Return the globals and the name of a variable that holds ``value``.

    Look in the module of its class, and then in those of the callers.  If no variable holds it,
    return that module and the name of the class.
    """
    module = sys.modules.get(cls.__module__)
    module_scope = dict(vars(module)) if module else {"__name__": cls.__module__}
    caller_scopes = (dict(frame.f_globals) for frame, _ in traceback.walk_stack(currentframe()))
    for scope in (module_scope, *caller_scopes):
        for name, held in scope.items():
            if held is value and _is_importable(scope, name):
                return scope, name
    return module_scope, cls.__name__


def _is_importable(scope: dict[str, Any], name: str) -> bool:
    """Return whether importing the module that has these globals sets the variable ``name``."""
    if scope.get("__name__") != "__main__" or "__file__" not in scope:
        # This is an ordinary module, or a notebook.  Any of its public variables will do.
        return not name.startswith("_")

    # In a script, the lines under ``if __name__ == ...`` do not count, and those are indented.
    lines = linecache.getlines(scope["__file__"])
    return any(re.match(rf"(class )?{name}\b", line) for line in lines)


def _import_source(source: str) -> ModuleType:
    """Import the file or module ``source``; it is run only once, however often it is imported."""
    _extend_search_path(source)
    if not source.endswith(".py"):
        return importlib.import_module(source)

    path = Path(source).resolve()
    name = path.stem if _can_import_by_stem(path) else f"hearsay_system_{path.stem}"
    for known in (sys.modules.get(name), sys.modules.get("__main__")):
        if known is not None and Path(getattr(known, "__file__", None) or "").resolve() == path:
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


def _extend_search_path(source: str) -> None:
    """Let a user's code import modules from its own folder.

    It can also import them from the current directory, but only if ``source`` lies below that: an
    unrelated directory may hold a stranger's files.  Both are searched last, so that a user's file
    never hides a package: ``redis.py`` can import the driver ``redis``.
    """
    user_files = [file for file in files_of(source) if not _is_hearsay_file(file)]
    if not user_files:
        return

    folders = [Path(source).resolve().parent] if source.endswith(".py") else []
    if user_files[0].is_relative_to(Path.cwd()):
        folders.append(Path.cwd())
    for folder in map(str, folders):
        if folder not in sys.path:
            sys.path.append(folder)


def _can_import_by_stem(path: Path) -> bool:
    """Return whether ``path`` can be imported under its stem without shadowing another module."""
    if not path.stem.isidentifier() or path.stem == "__main__":
        return False
    spec = importlib.util.find_spec(path.stem)
    return spec is None or Path(spec.origin or "").resolve() == path
