"""Another spelling of a history has its verdict, and a damaged file never has the opposite one."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hearsay.histories.formats.read import FORMATS as ALL_FORMATS
from tests.histories.formats.spellings import (
    FORMATS,
    Call,
    Format,
    Record,
    random_calls,
    truth,
    verdict_of,
)
from tests.tiers import deep_after, full_after

NO_VERDICT = ("refused", "inconclusive")
CASES: list[Callable[[str], str]] = [str, str.upper, str.lower, str.title]
SEEDS = [*deep_after(1, range(6)), *full_after(0, range(6, 60))]
LINE_ENDS = ("\n", "\r\n")


def test_every_format_has_a_writer() -> None:
    assert set(ALL_FORMATS) - set(FORMATS) == {"notation"}


def test_both_verdicts_are_common() -> None:
    verdicts = [truth(random_calls(random.Random(seed))) for seed in range(40)]
    assert 10 < verdicts.count("valid") < 30


def expected_verdict(calls: Sequence[Call], spelling: Format, folder: Path) -> str:
    return (
        truth(calls)
        if spelling.has_real_time
        else verdict_of(spelling.records(calls), spelling, folder)
    )


def respelled(value: Any, rng: random.Random, case: Callable[[str], str]) -> Any:
    """Return a record with its fields in another order, and its names and outcome in ``case``."""
    if not isinstance(value, dict):
        return value
    fields = rng.sample(list(value.items()), len(value))
    is_word = {"type", "outcome", "Status", "f", "Op"}
    return {
        case(name): case(item)
        if name in is_word and type(item) is str
        else respelled(item, rng, case)
        for name, item in fields
    }


def with_units(records: list[Record], spelling: Format, rng: random.Random) -> list[Record]:
    """Write the times in another unit, as dates, or each with a unit of its own."""
    writers: list[Callable[[int], Any]] = [
        lambda ms: ms / 1000,
        lambda ms: 1_766_700_000_000 + ms,
        lambda ms: f"2026-03-02T10:11:12.{ms:03}Z",
        lambda ms: rng.choice((f"{ms} ms", f"{ms / 1000}s", f"{ms * 1000}us")),
    ]
    write = rng.choice(writers)
    return [record | {name: write(record[name]) for name in spelling.times} for record in records]


@pytest.mark.parametrize("batch", deep_after(1, range(4)))
@pytest.mark.parametrize("name", FORMATS)
def test_another_spelling_has_the_same_verdict(name: str, batch: int, tmp_path: Path) -> None:
    spelling = FORMATS[name]
    for seed in range(8 * batch, 8 * batch + 8):
        rng = random.Random(seed)
        calls = random_calls(rng)
        expected = expected_verdict(calls, spelling, tmp_path)
        assert expected not in NO_VERDICT

        records = with_units(spelling.records(calls), spelling, rng)
        if spelling.times_decide:
            records = rng.choice([records, records[::-1], rng.sample(records, len(records))])
        if spelling.names != "none":
            case = rng.choice(CASES) if spelling.names == "free" else str
            records = [respelled(record, rng, case) for record in records]
        line_end, encoding = rng.choice(LINE_ENDS), rng.choice(("utf-8", "utf-8-sig"))

        def save(text: str, line_end: str = line_end, encoding: str = encoding) -> bytes:
            return text.rstrip("\n").replace("\n", line_end).encode(encoding)

        assert verdict_of(records, spelling, tmp_path, save) == expected, (seed, records)


def remainders(calls: Sequence[Call], lost: Record, spelling: Format) -> Iterator[list[Call]]:
    """Yield the well-formed histories that may remain when a record is lost."""
    records_per_call = len(spelling.records(calls)) // len(calls)
    for call in calls:
        others = [other for other in calls if other is not call]
        if records_per_call == 1 and lost in spelling.records([call]):
            yield others
        unanswered = [replace(call, outcome="info") if other is call else other for other in calls]
        if records_per_call == 2 and _is_end_of(lost, call, calls, spelling):
            yield unanswered if call.f == "write" else others


def _is_end_of(record: Record, call: Call, calls: Sequence[Call], spelling: Format) -> bool:
    times = sorted(time for other in calls for time in (other.start, other.end))
    events = spelling.records(calls)[-len(times) :]
    return record == events[times.index(call.end)]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("name", FORMATS)
def test_a_lost_line_gives_no_verdict_that_the_rest_does_not_deserve(
    name: str, seed: int, tmp_path: Path
) -> None:
    spelling = FORMATS[name]
    calls = random_calls(random.Random(seed))
    records = spelling.records(calls)
    expected = expected_verdict(calls, spelling, tmp_path)
    for at, lost in enumerate(records):
        deserved = {
            expected_verdict(rest, spelling, tmp_path) for rest in remainders(calls, lost, spelling)
        }
        verdict = verdict_of([*records[:at], *records[at + 1 :]], spelling, tmp_path)
        assert verdict in {expected, *deserved, *NO_VERDICT}, lost


def paths_of(record: Record) -> Iterator[tuple[str, ...]]:
    for name, value in record.items():
        yield (name,)
        if isinstance(value, dict):
            yield from ((name, *path) for path in paths_of(value))


def renamed(record: Record, path: Sequence[str], new: str) -> Record:
    first, *rest = path
    if rest and isinstance(record.get(first), dict):
        return record | {first: renamed(record[first], rest, new)}
    return {new if name == first and not rest else name: item for name, item in record.items()}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("name", [name for name in FORMATS if FORMATS[name].names != "none"])
def test_a_renamed_field_never_gives_the_opposite_verdict(
    name: str, seed: int, tmp_path: Path
) -> None:
    spelling = FORMATS[name]
    rng = random.Random(seed)
    calls = random_calls(rng)
    expected = expected_verdict(calls, spelling, tmp_path)
    records = spelling.records(calls)
    if spelling.times_decide:  # Each client has written a log of its own.
        records.sort(key=lambda record: record.get("process", 0))

    paths = sorted({path for record in records for path in paths_of(record)} - {("session",)})
    for path in paths:
        in_all = [renamed(record, path, "zzz") for record in records]
        at = rng.choice([at for at, record in enumerate(records) if in_all[at] != record])
        in_one = [*records[:at], in_all[at], *records[at + 1 :]]
        for damaged in (in_all, in_one):
            verdict = verdict_of(damaged, spelling, tmp_path)
            assert verdict in (expected, *NO_VERDICT), (path, damaged)


@pytest.mark.parametrize("name", [name for name in FORMATS if FORMATS[name].times])
def test_a_time_that_lost_its_unit_is_refused(name: str, tmp_path: Path) -> None:
    spelling = FORMATS[name]
    records = spelling.records(random_calls(random.Random(0)))
    timed = [record | {n: f"{record[n]} ms" for n in spelling.times} for record in records]
    assert verdict_of(timed, spelling, tmp_path) not in NO_VERDICT
    for at, record in enumerate(records):
        damaged = timed[at] | {spelling.times[0]: record[spelling.times[0]]}
        assert verdict_of([*timed[:at], damaged, *timed[at + 1 :]], spelling, tmp_path) == "refused"
