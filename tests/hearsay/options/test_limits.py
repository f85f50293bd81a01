"""Every number that a user types is checked against its limits."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

import pytest
import typer

from hearsay.base.errors import BadInput
from hearsay.cli.main import create_app
from hearsay.options.limits import SEEDS_MAX, check_number, parse_seeds
from hearsay.options.option_types import AllowedRange

WHOLE: tuple[Any, ...] = (int, int | None)
NUMBERS: tuple[Any, ...] = (*WHOLE, float, float | None)


def numeric_options(group: Any, *path: str) -> Iterator[list[str]]:
    """Yield one command line for each numeric option of each command, with an impossible value."""
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from numeric_options(command, *path, name)
            continue
        taken = inspect.signature(command.callback, eval_str=True).parameters
        required = ["x" for option in command.params if option.required]
        for option in command.params:
            if (hint := getattr(taken[option.name].annotation, "__origin__", None)) in NUMBERS:
                odd = "9" * 30 if hint in WHOLE else "nan"
                yield [*path, name, *required, option.opts[0], odd]


def test_every_option_that_is_a_number_is_looked_at_before_its_command_begins() -> None:
    commands = typer.main.get_command(create_app())
    requested = list(numeric_options(commands))
    assert len(requested) > 30
    for args in requested:
        with pytest.raises(BadInput, match=f"^{args[-2]}: '?{args[-1]}'? is "):
            commands.main(args, standalone_mode=False)


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        (1, None),
        (100, None),
        (0, "0 is too small; it must be more than 0 s"),
        (-1.5, "-1.5 is too small; it must be more than 0 s"),
        (101, "101 is more than 100 s"),
        (float("inf"), "inf is not a finite number"),
        (10**400, f"{10**400} is more than 100 s"),
    ],
)
def test_a_limit_says_what_is_wrong(value: float, problem: str | None) -> None:
    assert AllowedRange(0, 100, " s", exclusive_min=True).problem(value) == problem


def test_a_number_without_a_limit_of_its_own_has_64_bits() -> None:
    check_number("around", 2**63 - 1)
    with pytest.raises(BadInput, match="--around: 9223372036854775808 is more than"):
        check_number("around", 2**63)


def test_seeds_are_a_range_that_can_be_gone_through() -> None:
    assert parse_seeds("3..5") == range(3, 6)
    assert parse_seeds("7") == range(7, 8)
    assert len(parse_seeds(f"1..{SEEDS_MAX}")) == SEEDS_MAX
    for text in (f"0..{SEEDS_MAX}", f"0..{10**40}"):
        with pytest.raises(BadInput, match="holds more than 100,000,000 seeds"):
            parse_seeds(text)
