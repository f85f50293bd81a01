"""``hearsay list workloads``: list workloads, or describe one with its calls and their answers."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping
from typing import Any, Final, TypeAlias

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.loading import is_import_path
from hearsay.base.spelling import not_one_of
from hearsay.base.units import SECOND, Nanos
from hearsay.cli.output.printing import print_docstring, print_json, print_text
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
from hearsay.workloads.generators.base import Context, Generator, Invoke
from hearsay.workloads.options import Setting
from hearsay.workloads.shapes import ANY, describe_shapes, shapes_of

SAMPLE_CALLS: Final = 1000
"""A workload is asked for this many calls, to find examples and those that it does not declare.

The value is a guess.
"""
_SAMPLE_CLIENTS: Final = 10
_SAMPLE_INTERVAL_NS: Final = SECOND // 10

_Defaults: TypeAlias = Mapping[str, Mapping[str, Setting]]


def show_workloads(name: str | None, system: str | None, *, as_json: bool) -> ExitCode:
    """Print a line for each workload, or everything about the workload ``name``.

    With a ``system``, list its workloads.  Those that the user wrote are also described in full.

    Raises:
        BadInput: No workload has that name, or the user's code is wrong.
    """
    known, defaults = _load_workloads(system)
    if name is not None and is_import_path(name):
        known = {name: load_workload(name)}
    aliases = _aliases_of(known)

    if name is None:
        _print_list(known, aliases, as_json=as_json)
    elif name in known:
        _print_one(name, known[name], as_json=as_json)
    elif name in aliases:
        _print_one(name, _stock_workload(name, defaults), as_json=as_json)
    else:
        raise BadInput(not_one_of(name, (*known, *aliases)))
    return ExitCode.VALID


def _load_workloads(system: str | None) -> tuple[dict[str, Workload], _Defaults]:
    """Return the workloads of ``system`` by name, and its ``Defaults.options``."""
    if not system:
        return dict(WORKLOADS), {}
    from hearsay.planning.system_file import load_system  # noqa: PLC0415  It is slow to import.

    known = {}
    loaded = load_system(system)
    defaults = loaded.defaults.options
    for name, entry in (workloads_of(loaded) or WORKLOADS).items():
        if isinstance(entry, str) and stock_name(entry) not in WORKLOADS:
            raise BadOption("--system", f"its workloads: {not_one_of(entry, WORKLOADS)}")
        known[name] = (
            _stock_workload(name, defaults) if isinstance(entry, str) else validate_workload(entry)
        )
    return known, defaults


def _aliases_of(known: Mapping[str, Workload]) -> list[str]:
    """Return the other names of the ``known`` workloads."""
    stock_names = set(map(stock_name, known))
    names = (name for name, stock in workload_names().items() if stock in stock_names)
    return [name for name in names if name not in known]


def _stock_workload(name: str, defaults: _Defaults) -> Workload:
    alias = resolve_alias(name, is_foreign=False)
    return workload(alias.workload, {**defaults.get(alias.workload, {}), **alias.settings})


def _print_list(known: Mapping[str, Workload], aliases: list[str], *, as_json: bool) -> None:
    if as_json:
        print_json([_as_json(listed) for listed in known.values()])
        return

    rows = [(name, describe_workload(listed).splitlines()[0]) for name, listed in known.items()]
    rows += [(alias, f"Another tool's name for {stock_name(alias)}.") for alias in aliases]
    print_columns(rows)
    for listed in known.values():
        if not is_stock(listed):
            print_text(f"\n{listed.name}")
            _print_details(listed)


def _print_one(name: str, chosen: Workload, *, as_json: bool) -> None:
    if as_json:
        print_json(_as_json(chosen))
        return

    if stock_name(name) != name and is_stock(chosen):
        print_text(f"{name} is the workload {chosen.name}, with the defaults below.\n")
    _print_details(chosen)


def _print_details(chosen: Workload) -> None:
    print_docstring(describe_workload(chosen))
    print_text("\nCalls, and the answer that a client returns for each:\n")
    print_columns(list(_call_rows(chosen)))
    print_text("\nExamples as lines of a client program ('hearsay docs clients'):\n")
    print("\n".join(_example_lines(chosen)))
    print_text(f"\nCheckers: {', '.join(checker.name for checker in all_checkers(chosen))}.")
    print_text("\nOptions (--option NAME=VALUE) with their defaults, ranges and meanings:\n")
    print_columns(
        [
            (option.name, str(option.default), option.range, option.description)
            for option in all_options(chosen)
        ]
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
                "name": option.name,
                "default": option.default,
                "range": option.range,
                "meaning": option.description,
            }
            for option in all_options(chosen)
        ],
    }


def _call_rows(chosen: Workload) -> Iterator[tuple[str, str]]:
    shapes = shapes_of(chosen.answers)
    if not is_stock(chosen):
        sampled = {type(call) for call in _sample_calls(chosen)}
        for kind in sorted(sampled, key=lambda kind: kind.__name__):
            shapes.setdefault(kind, ANY)
    return describe_shapes(shapes)


def _example_lines(chosen: Workload) -> Iterator[str]:
    """Yield a call and its outcome for each function that calls or their steps have."""
    calls = _sample_calls(chosen)
    if is_stock(chosen):
        calls += _declared_calls(chosen)

    examples: dict[str, Call] = {}
    for call in calls:
        for function in functions_of(call):
            examples.setdefault(function, call)
    for call_id, call in enumerate(dict.fromkeys(examples.values()), 1):
        yield f"> {encode_call(call_id, call).decode().rstrip()}"
        yield f"< {describe_ok(call_id, call, shapes_of(chosen.answers))}"


def _declared_calls(chosen: Workload) -> Iterator[Call]:
    """Make up a call of each declared kind, such as ``Cas("KEY", 1, 1)``.

    ``_sample_calls`` answers nothing, so it misses the calls that only follow an answer.
    """

    def make_up(kind: Any) -> Any:
        fields_after_key = kind.__match_args__[1:]
        return kind("KEY", *(1 for _ in fields_after_key))

    for kind, shape in chosen.answers.items():
        yield Txn("KEY", tuple(map(make_up, shape))) if kind is Txn else make_up(kind)


def _sample_calls(chosen: Workload) -> list[Call]:
    """Return the first calls and the final calls of a run in which nothing is ever answered."""
    main_calls = _calls_of(generator_of(chosen, random.Random(0), is_final=False))
    return main_calls + _calls_of(generator_of(chosen, tuple(main_calls), is_final=True))


def _calls_of(generator: Generator) -> list[Call]:
    calls = []
    free = tuple(map(ProcessId, range(_SAMPLE_CLIENTS)))
    for turn in range(SAMPLE_CALLS):
        context = Context(now=Nanos(turn * _SAMPLE_INTERVAL_NS), free=free, concurrency=len(free))
        step, generator = generator.next(context)
        if isinstance(step, Invoke):
            calls.append(step.call)
    return calls
