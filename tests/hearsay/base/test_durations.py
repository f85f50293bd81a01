"""Test how durations are read."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.durations import Unit, parse_duration, parse_whole_duration
from hearsay.base.errors import BadInput
from hearsay.campaign.spec import combinations, read_spec
from hearsay.options.parsing import parse_options


@pytest.mark.parametrize(
    ("typed", "unit", "meant"),
    [
        ("30s", "s", 30),
        ("5m", "s", 300),
        ("5 min", "s", 300),
        ("1h30m", "s", 5_400),
        ("1m 5ms", "ms", 60_005),
        ("250ms", "s", 0.25),
        ("1.001s", "ms", 1_001),
        (".5h", "s", 1_800),
        ("7d", "s", 604_800),
        ("2.5", "s", 2.5),
        ("1e3", "s", 1_000),
        (7, "s", 7),
    ],
)
def test_duration_is_converted_to_the_unit(typed: object, unit: Unit, meant: float) -> None:
    assert parse_duration(typed, unit) == meant


@pytest.mark.parametrize(
    "typed", ["5x", "", "s", "nan", "inf", "1h30", "5s5m", "1m1m", "1m-5s", True, [1], 10**400]
)
def test_anything_else_is_refused(typed: object) -> None:
    with pytest.raises(BadInput, match="is not a duration; write it like 30s"):
        parse_duration(typed)


@pytest.mark.parametrize("typed", ["-3s", "-3", -0.5])
def test_negative_duration_is_refused(typed: object) -> None:
    with pytest.raises(BadInput, match="is negative"):
        parse_duration(typed)


def test_fraction_is_refused_where_whole_units_are_needed() -> None:
    assert parse_whole_duration("1.1s", "ms") == 1_100
    with pytest.raises(BadInput, match=r"1\.5ms is not a whole number of milliseconds"):
        parse_whole_duration("1.5ms", "ms")


def test_options_of_runs_and_workloads_take_durations() -> None:
    typed = {"workload": "lock", "time": "2m", "timeout": "1.5s", "options": {"hold-ms": "2s"}}
    given = parse_options(typed)
    assert (given["time_s"], given["operation_timeout_ms"]) == (120, 1_500)
    assert given["workload_options"] == {"hold-ms": 2_000}
    with pytest.raises(BadInput, match="--timeout: 2 needs a unit"):
        parse_options({"timeout": 2})
    with pytest.raises(BadInput, match="keys-active: '2s' is not a whole number"):
        parse_options({"workload": "register", "options": {"keys-active": "2s"}})


def test_a_matrix_takes_durations(tmp_path: Path) -> None:
    file = tmp_path / "night.toml"
    file.write_text('[[matrix]]\nworld = "live"\nseeds = "1"\ntime = ["1m", 5]\ntimeout = "2s"')
    found = combinations(read_spec(file)[0].matrix[0])
    assert [(options["time_s"], options["operation_timeout_ms"]) for options in found] == [
        (60, 2_000),
        (5, 2_000),
    ]
