"""Find a user's workload by its *place*, and see that it is complete.

A place is ``FILE.py:NAME``, or ``FILE.py:SYSTEM.workloads[NAME]`` for a workload that a system
lists.  A run stores the place, with an absolute path, so that it can be judged again.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final

from hearsay.checker.base import Model
from hearsay.errors import BadInput
from hearsay.histories.call import Call
from hearsay.loading import load
from hearsay.mistakes import UserCodeFailed, blaming, mistake_in
from hearsay.workloads.base import Workload
from hearsay.workloads.options import Setting, with_settings
from hearsay.workloads.peers import meant_by
from hearsay.workloads.shapes import shapes_of

_LISTED: Final = re.compile(r"(?P<system>.+)\.workloads\[(?P<name>[^]]+)]")

_GIVEN: Final[dict[str, Workload]] = {}
"""The workloads that were handed over as objects.  Those of a notebook cannot be imported."""


def load_workload(place: str, settings: Mapping[str, Setting] | None = None) -> Workload:
    """Return the workload at ``place``; ``settings`` are for the system that lists it.

    Raises:
        BadInput: There is no such workload, or it is incomplete.
    """
    if place in _GIVEN:
        return _GIVEN[place]
    file = place.rpartition(":")[0]
    if file.endswith(".py") and not Path(file).is_file():
        raise BadInput(f"--workload: {file}, which should define the workload, does not exist")
    if (listed := _LISTED.fullmatch(place)) is None:
        return _complete(load(place, Workload, "--workload"))
    system = with_settings(load(listed["system"], object, "--workload"), settings or {})
    found = workloads_of(system).get(listed["name"])
    if not isinstance(found, Workload):
        raise BadInput(f"--workload: {listed['system']} no longer lists {listed['name']!r}")
    return _complete(found)


def place_of(which: str | Workload | type[Workload]) -> str:
    """Return the absolute place of a workload that the user has named or handed over.

    Raises:
        BadInput: It is no workload, or is incomplete.
    """
    if isinstance(which, str):
        return _absolute(which, "workload")
    chosen = _instance(which)
    module = sys.modules.get(type(chosen).__module__)
    variables = (name for name, it in getattr(module, "__dict__", {}).items() if it is chosen)
    file = getattr(module, "__file__", None) or type(chosen).__module__
    place = _absolute(f"{file}:{next(variables, type(chosen).__name__)}", "workload")
    _GIVEN[place] = _complete(chosen)
    return place


def place_in(system: str, chosen: Workload, *, is_given: bool) -> str:
    """Return the place of a workload in the list of ``system``, which may be given as an object."""
    place = f"{_absolute(system, 'system')}.workloads[{chosen.name}]"
    if is_given:
        _GIVEN[place] = _complete(chosen)
    else:
        _GIVEN.pop(place, None)
    return place


def workloads_of(system: Any) -> dict[str, str | Workload]:
    """Return the entries of ``System.workloads`` by name, in their order.

    Raises:
        BadInput: It is not a list of names and workloads.
    """
    where = f"{type(system).__name__}.workloads"
    with blaming(where, type(system)):
        entries = getattr(system, "workloads", ())
    if isinstance(entries, str) or not isinstance(entries, Collection):
        raise BadInput(f"--system: {where} is {entries!r}, not a tuple; one entry needs a comma")
    found = (each if isinstance(each, str) else _instance(each) for each in entries)
    return {each if isinstance(each, str) else each.name: each for each in found}


def stock_name(name: str) -> str:
    """Return Hearsay's name of the stock workload that users may know by another tool's name."""
    return meant_by(name, is_foreign=False).workload


def _absolute(place: str, default: str) -> str:
    file, colon, name = place.rpartition(":")
    if not colon:
        file, name = place, default
    return f"{Path(file).resolve() if file.endswith('.py') else file}:{name}"


def _instance(which: object) -> Workload:
    if isinstance(which, type) and issubclass(which, Workload):
        with blaming(f"{which.__name__}()", which):
            return which()
    if not isinstance(which, Workload):
        raise BadInput(f"--workload: {which!r} is neither a name nor a hearsay.Workload")
    return which


def _complete(chosen: Workload) -> Workload:
    """Return ``chosen``; raise ``UserCodeFailed`` if something is missing or of the wrong kind."""
    kind = type(chosen)
    method = kind.calls if kind.generator is Workload.generator else kind.generator
    if method is Workload.calls:
        raise UserCodeFailed(f"{kind.__name__} needs a method calls(rng), or generator(rng)")
    with blaming(f"the workload {kind.__name__}", method):
        problem = _problem_of(chosen)
    if problem:
        raise mistake_in(method, f"{kind.__name__}{problem}")
    return chosen


def _problem_of(chosen: Any) -> str:
    name, model, checkers = chosen.name, chosen.model, chosen.checkers
    if not isinstance(name, str) or not re.fullmatch(r"\w[\w-]*", name):
        return f".name is {name!r}; use letters, digits, '-' and '_'"
    if model is not None and not isinstance(model, Model):
        return f".model is {model!r}, not an instance of a hearsay.Model"
    if not isinstance(checkers, Collection) or not all(map(_is_checker, checkers)):
        return f".checkers is {checkers!r:.80}, not a tuple of functions; one needs a comma"
    if model is None and not checkers:
        return " has neither a model nor checkers, so nothing would be judged"
    kinds: Collection[object] = shapes_of(chosen.answers)
    for kind in kinds:
        if not (isinstance(kind, type) and issubclass(kind, Call)):
            return f".answers has the key {kind!r}, which is not a class of calls"
    return ""


def _is_checker(each: object) -> bool:
    return callable(each) or type(each).__module__.startswith("hearsay.checker.")
