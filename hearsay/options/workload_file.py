"""Load the workload of a run, apply its options, and check that a user's workload is complete.

A user's workload is found by its *import path*: ``FILE.py:NAME``, or
``FILE.py:SYSTEM.workloads[NAME]`` if a system lists it.  A run stores it with an absolute file
name, so that the run can be checked again.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from difflib import get_close_matches
from inspect import getattr_static
from pathlib import Path
from typing import Any, Final

from hearsay.base.errors import BadOption
from hearsay.base.loading import load
from hearsay.base.spelling import not_one_of
from hearsay.base.user_errors import UserCodeFailed, user_error_in, wrap_user_errors
from hearsay.checker.interface.function_checker import is_checker
from hearsay.checker.interface.model import Model
from hearsay.checker.models.catalogue import MODELS
from hearsay.histories.calls.call import Call
from hearsay.options.options import RunOptions
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.system_under_test.interface.system import System
from hearsay.workloads import catalogue
from hearsay.workloads.aliases import resolve_alias
from hearsay.workloads.base import Workload
from hearsay.workloads.client_options import ClientOptions
from hearsay.workloads.errors import BadSetting, UnknownWorkload
from hearsay.workloads.options import Setting, with_settings
from hearsay.workloads.shapes import shapes_of

_LISTED: Final = re.compile(r"(?P<system>.+)\.workloads\[(?P<name>[^]]+)]")


def workload_of(options: RunOptions, objects: UserObjects = NO_OBJECTS) -> Workload:
    """Return the workload that the options name.

    Raises:
        BadInput: There is no such workload, or it does not accept a given ``--option``.
    """
    if objects.used_workload is not None:
        return objects.used_workload
    import_path = options.workload_place
    chosen = (
        options.workload
        if import_path is None
        else load_workload(import_path, options.settings, objects)
    )
    with _wrap_workload_errors():
        return catalogue.workload(chosen, options.workload_options)


def parse_workload_options(name: str | Workload | None, texts: Iterable[str]) -> dict[str, Setting]:
    """Parse "NAME=VALUE" options of the workload ``name``, or of any workload if it is ``None``.

    Raises ``BadInput`` if an option is wrong.
    """
    with _wrap_workload_errors():
        return catalogue.settings(name, texts)


def client_options_of(options: RunOptions) -> ClientOptions:
    """Return the client settings of a run; raise ``BadInput`` if one is out of range."""
    with _wrap_workload_errors():
        return catalogue.clients(options.workload_options)


def load_workload(
    import_path: str,
    settings: Mapping[str, Setting] | None = None,
    objects: UserObjects = NO_OBJECTS,
) -> Workload:
    """Return the workload at ``import_path``; ``settings`` are for the system that lists it.

    Raises:
        BadInput: There is no such workload, or it is incomplete.
    """
    if objects.workload is not None:
        return validate_workload(objects.workload)
    file = import_path.rpartition(":")[0]
    if file.endswith(".py") and not Path(file).is_file():
        raise BadOption("--workload", f"{file}, which should define the workload, does not exist")
    if (listed := _LISTED.fullmatch(import_path)) is None:
        return validate_workload(load(import_path, Workload, "--workload"))

    system = objects.system
    # A path that the user gave may name a workload of another system than the one under test.
    if system is None or objects.has_workload_path:
        system = load(listed["system"], System, "--workload")
    system = with_settings(system, settings or {}, System)
    found = workloads_of(system).get(listed["name"])
    if not isinstance(found, Workload):
        raise BadOption("--workload", f"{listed['system']} no longer lists {listed['name']!r}")
    return validate_workload(found)


def absolute_import_path(import_path: str, default: str = "workload") -> str:
    """Return ``import_path`` with an absolute path, and the name ``default`` if it has none."""
    file, colon, name = import_path.rpartition(":")
    if not colon:
        file, name = import_path, default
    return f"{Path(file).resolve() if file.endswith('.py') else file}:{name}"


def workload_import_path(system: str, chosen: Workload) -> str:
    """Return the import path of a workload that the system at ``system`` lists."""
    return f"{absolute_import_path(system, 'system')}.workloads[{chosen.name}]"


def workloads_of(system: System) -> dict[str, str | Workload]:
    """Return the entries of ``System.workloads`` by name, in their order.

    Raises:
        BadInput: It is not a list of names and workloads.
    """
    where = f"{type(system).__name__}.workloads"
    with wrap_user_errors(where, type(system)):
        entries: object = system.workloads
    if isinstance(entries, str) or not isinstance(entries, Collection):
        raise BadOption(
            "--system",
            f"{where} is {entries!r}, not a tuple; a tuple with one entry needs a trailing comma",
        )
    found = (entry if isinstance(entry, str) else _instantiate(entry) for entry in entries)
    return {entry if isinstance(entry, str) else entry.name: entry for entry in found}


def stock_name(name: str) -> str:
    """Return Hearsay's name of the stock workload that users may know by another tool's name."""
    return resolve_alias(name, is_foreign=False).workload


def validate_workload(chosen: Workload) -> Workload:
    """Return ``chosen``; raise ``UserCodeFailed`` if something is missing or of the wrong kind."""
    kind = type(chosen)
    has_generator = kind.generator is not Workload.generator
    has_calls = kind.calls is not Workload.calls
    if not has_generator and not has_calls:
        raise UserCodeFailed(f"{kind.__name__} needs a method calls(rng), or generator(rng)")

    method = kind.generator if has_generator else kind.calls  # Errors point to its line.
    with wrap_user_errors(f"the workload {kind.__name__}", method):
        problem = _validation_error(chosen)
    if problem:
        raise user_error_in(method, f"{kind.__name__}{problem}")
    return chosen


@contextmanager
def _wrap_workload_errors() -> Iterator[None]:
    """Turn an unknown workload or a bad workload option into ``BadInput``, naming the flag."""
    try:
        yield
    except UnknownWorkload as error:
        raise BadOption("--workload", not_one_of(error.name, catalogue.workload_names())) from error
    except BadSetting as error:
        raise BadOption("--option", str(error)) from error


def _instantiate(entry: object) -> Workload:
    if isinstance(entry, type) and issubclass(entry, Workload):
        with wrap_user_errors(f"{entry.__name__}()", entry):
            return entry()
    if not isinstance(entry, Workload):
        raise BadOption(
            "--system", f"among its workloads, {entry!r} is neither a name nor a hearsay.Workload"
        )
    return entry


def _validation_error(chosen: Any) -> str:
    """Return what is wrong with a workload, as text that follows the name of its class; or ""."""
    # A user's class may hold anything in these attributes, whatever their declared types are.
    name, model, checkers = chosen.name, chosen.model, chosen.checkers
    if not isinstance(name, str) or not re.fullmatch(r"\w[\w-]*", name):
        return f".name is {name!r}; use letters, digits, '-' and '_'"
    if model not in (None, *MODELS) and not isinstance(model, Model):
        return f".model is {model!r}, not an instance of a hearsay.Model or a stock model's name"
    if not isinstance(checkers, Collection) or not all(map(is_checker, checkers)):
        return (
            f".checkers is {checkers!r:.80}, not a tuple of functions; a tuple with one entry"
            " needs a trailing comma"
        )
    if misspelling := _misspelt_member(chosen):
        return misspelling

    state = chosen.checker_state
    if isinstance(state, str) or not all(hasattr(chosen, str(name)) for name in state or ()):
        return (
            f".checker_state is {state!r:.80}, but must be a tuple that names attributes, each with"
            " a first value in the class or in __init__"
        )
    if model is None and not checkers:
        return " has neither a model nor checkers, so nothing would be checked"

    kinds: Collection[object] = shapes_of(chosen.answers)
    for kind in kinds:
        if not (isinstance(kind, type) and issubclass(kind, Call)):
            return f".answers has the key {kind!r}, which is not a class of calls"
    return ""


def _misspelt_member(chosen: Workload) -> str:
    """Name an attribute that seems to be a misspelling of a member of ``Workload``; else ""."""
    for member in ("model", "checkers", "final_calls"):
        # Misspelt, one of these would be left out silently, and the run might be valid without it.
        is_inherited = getattr_static(chosen, member) is getattr(Workload, member)
        if is_inherited:
            own = [name for name in set(dir(chosen)) - set(dir(Workload)) if name[0] != "_"]
            if typos := get_close_matches(member, own, n=1, cutoff=0.9):
                return f".{typos[0]} means nothing to Hearsay; did you mean {member}?"
    return ""
