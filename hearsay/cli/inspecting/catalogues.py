"""``hearsay faults``: list all kinds of faults."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hearsay.errors import BadInput
from hearsay.exit_codes import ExitCode
from hearsay.limits import not_one_of
from hearsay.runs.options import RunOptions
from hearsay.systems.file import load_catalogue


def show_faults(name: str | None, system: str, *, as_json: bool) -> ExitCode:
    """Print a line for each kind of fault that ``system`` suffers, or all about the kind ``name``.

    Raises:
        BadInput: The system cannot be loaded, or suffers no kind of that name.
    """
    catalogue = load_catalogue(RunOptions(seed=0, system=system))
    suffered, routine = catalogue.suffered(), catalogue.routine()
    if name is not None and name not in suffered:
        if name not in catalogue.kinds:
            raise BadInput(not_one_of(name, suffered))
        raise BadInput(catalogue.why_not(name))
    kinds = [
        {
            "kind": kind,
            "summary": catalogue.kinds[kind].summary,
            "in_all": kind in routine,
            "faults": [variant.describe() for variant in variants],
        }
        for kind, variants in suffered.items()
        if name in {None, kind}
    ]
    if as_json:
        print(json.dumps(kinds if name is None else kinds[0], indent=2))
    elif name is None:
        unasked = {True: "", False: " (not in --faults all)"}
        print_columns(
            [(kind, catalogue.kinds[kind].summary + unasked[kind in routine]) for kind in suffered]
        )
    else:
        print(f"{name}: {catalogue.kinds[name].summary}.")
        print(f"\nA run with --faults {name} picks from these variants:\n")
        for variant in suffered[name]:
            print(f"  {variant.describe()}")
    return ExitCode.VALID


def print_columns(rows: Sequence[tuple[str, ...]]) -> None:
    """Print one line for each row, aligned but never wrapped, so that grep works on it."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        print("  ".join(cells).rstrip())
