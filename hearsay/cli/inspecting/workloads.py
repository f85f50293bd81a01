"""``hearsay list workloads``: list workloads, or describe one with its calls and their answers."""

from __future__ import annotations

import json
import random
from collections.abc import Iterator, Mapping
from typing import Any, Final, TypeAlias

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.loading import is_import_path
from hearsay.base.spelling import not_one_of
from hearsay.base.units import SECOND, Nanos
from hearsay.cli.output.printing import print_docstring, print_text
from hearsay.cli.output.terminal import print_columns
from hearsay.histories.calls.call import Call, Txn, functions_of
from hearsay.histories.op import ProcessId
from hearsay.options.workload_file import load_workload, stock_name, validate_workload, workloads_of
from hearsay.system_under_test.nodes.user_code.generator import generator_of
from hearsay.system_under_test.programs.client_lines import describe_ok, encode_call
from hearsay.workloads.aliases import resolve_alias
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import (
    WORKLOADS,
    all_checkers,
    all_options,
    describe_workload,
    is_stock,
    workload,
    workload_names,
)
from hearsay.workloads.generators.base import Context, Invoke
from hearsay.workloads.options import Setting
from hearsay.workloads.shapes import ANY, describe_shapes, shapes_of

SAMPLE_CALLS: Final = 1000
"""A workload is asked for this many calls, to find examples and those that it does not declare."""

_Defaults: TypeAlias = Mapping[str, Mapping[str, Setting]]


def show_workloads(name: str | None, system: str | None, *, as_json: bool) -> ExitCode:
    """Print a line for each workload, or everything about the workload ``name``.

    With a ``system``, the workloads are those that it lists, and each gets its calls printed.

    Raises:
        BadInput: No workload has that name, or the user's code is wrong.
    """
    known, defaults = _load_workloads(system)
    if name is not None and is_import_path(name):
        known = {name: load_workload(name)}
    stock_names = set(map(stock_name, known))
    aliases = [alias for alias, stock in workload_names().items() if stock in stock_names]
    aliases = [alias for alias in aliases if alias not in known]
    if name is not None and name not in known:
        if name not in aliases:
            raise BadInput(not_one_of(name, (*known, *aliases)))
        known[name] = _stock_workload(name, defaults)
    if as_json:
        shown = (
            [_as_json(each) for each in known.values()] if name is None else _as_json(known[name])
        )
        print(json.dumps(shown, indent=2))
    elif name is not None:
        if stock_name(name) != name and is_stock(known[name]):
            print_text(f"{name} is the workload {known[name].name}, with the defaults below.\n")
        _print_details(known[name])
    else:
        rows = [(listed, describe_workload(each).splitlines()[0]) for listed, each in known.items()]
        rows += [(alias, f"Another tool's name for {stock_name(alias)}.") for alias in aliases]
        print_columns(rows)
        for each in known.values():
            if not is_stock(each):
                print_text(f"\n{each.name}")
                _print_details(each)
    return ExitCode.VALID


def _load_workloads(system: str | None) -> tuple[dict[str, Workload], _Defaults]:
    """Return the workloads of ``system`` by name, and its ``Defaults.options``."""
    if not system:
        return dict(WORKLOADS), {}
    from hearsay.planning.system_file import load_system  # noqa: PLC0415  It is slow to import.

    known = {}
    loaded = load_system(system)
    defaults = loaded.defaults.options
    for name, each in (workloads_of(loaded) or WORKLOADS).items():
        if isinstance(each, str) and stock_name(each) not in WORKLOADS:
            raise BadOption("--system", f"its workloads: {not_one_of(each, WORKLOADS)}")
        known[name] = (
            _stock_workload(name, defaults) if isinstance(each, str) else validate_workload(each)
        )
    return known, defaults


def _stock_workload(name: str, defaults: _Defaults) -> Workload:
    peer = resolve_alias(name, is_foreign=False)
    return workload(peer.workload, {**defaults.get(peer.workload, {}), **peer.settings})


def _print_details(chosen: Workload) -> None:
    print_docstring(describe_workload(chosen))
    print_text("\nCalls, and the answer that a client returns for each:\n")
    print_columns(list(_call_rows(chosen)))
    print_text("\nExamples as lines of a client program ('hearsay docs clients'):\n")
    print("\n".join(_example_lines(chosen)))
    print_text(f"\nCheckers: {', '.join(checker.name for checker in all_checkers(chosen))}.")
    print_text("\nOptions (--option NAME=VALUE) with their defaults, ranges and meanings:\n")
    print_columns(
        [(one.name, str(one.default), one.range, one.description) for one in all_options(chosen)]
    )
    print_text("\nEvery workload also has --rate, --timeout and --concurrency.")


def _as_json(chosen: Workload) -> dict[str, Any]:
    return {
        "name": chosen.name,
        "summary": describe_workload(chosen).splitlines()[0],
        "about": describe_workload(chosen),
        "calls": [{"call": call, "answer": answer} for call, answer in _call_rows(chosen)],
        "checkers": [checker.name for checker in all_checkers(chosen)],
        "options": [
            {
                "name": one.name,
                "default": one.default,
                "range": one.range,
                "meaning": one.description,
            }
            for one in all_options(chosen)
        ],
    }


def _call_rows(chosen: Workload) -> Iterator[tuple[str, str]]:
    shapes = shapes_of(chosen.answers)
    if not is_stock(chosen):
        for kind in sorted(
            {type(call) for call in _sample_calls(chosen)}, key=lambda it: it.__name__
        ):
            shapes.setdefault(kind, ANY)
    return describe_shapes(shapes)


def _example_lines(chosen: Workload) -> Iterator[str]:
    """Yield a call and its outcome for each function that calls or their steps have."""
    examples: dict[str, Call] = {}
    for call in (*_sample_calls(chosen), *(_declared_calls(chosen) if is_stock(chosen) else ())):
        for function in functions_of(call):
            examples.setdefault(function, call)
    for call_id, call in enumerate(dict.fromkeys(examples.values()), 1):
        yield f"> {encode_call(call_id, call).decode().rstrip()}"
        yield f"< {describe_ok(call_id, call, shapes_of(chosen.answers))}"


def _declared_calls(chosen: Workload) -> Iterator[Call]:
    """Make up one stock call of each kind: a sample lacks those that only follow an answer."""

    def make_up(kind: Any) -> Any:
        return kind("KEY", *(1 for _ in kind.__match_args__[1:]))

    for kind, shape in chosen.answers.items():
        yield Txn("KEY", tuple(map(make_up, shape))) if kind is Txn else make_up(kind)


def _sample_calls(chosen: Workload) -> list[Call]:
    """Return the first calls and the final calls of a run in which nothing is ever answered."""
    calls: list[Call] = []
    free = tuple(map(ProcessId, range(10)))
    for is_final in (False, True):
        argument = tuple(calls) if is_final else random.Random(0)
        generator = generator_of(chosen, argument, is_final=is_final)
        for turn in range(SAMPLE_CALLS):
            step, generator = generator.next(Context(Nanos(turn * SECOND // 10), free, len(free)))
            if isinstance(step, Invoke):
                calls.append(step.call)
    return calls
