"""Every mutant is described, and every known bug has a mutant or a reason for having none."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from tests.golden_files import GoldenFiles
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.page import ELSEWHERE, MISSED, OFFERED, zoo_page

PAGE = Path(__file__).parents[2] / "docs" / "zoo.md"
HUNTS = PAGE.with_suffix(".json")
NEVER_GIVEN = {"S22", "S29", "S30"}
KNOWN = {
    *(f"S{number:02}" for number in range(1, 34)),
    *(f"M{number:02}" for number in range(1, 24)),
    *(f"R{number:02}" for number in range(1, 36)),
    *(f"N{number:02}" for number in range(1, 19)),
} - NEVER_GIVEN


def test_the_bugs_that_the_product_offers_are_there() -> None:
    for name, bug in OFFERED.items():
        assert CATALOGUE[name].parts == bug.parts


def test_every_known_bug_is_in_the_zoo_or_has_a_reason_why_not() -> None:
    covered = {number for mutant in CATALOGUE.values() for number in mutant.catalogue_ids}
    assert covered | set(ELSEWHERE) == KNOWN
    assert not covered & set(ELSEWHERE)


@pytest.mark.parametrize("name", CATALOGUE)
def test_every_bug_is_described(name: str) -> None:
    mutant = CATALOGUE[name]
    assert mutant.name == name
    assert mutant.summary.endswith(".")
    assert mutant.breaks
    assert mutant.revealed_by
    for part in ("Mechanism", "Needs", "Revealed by"):
        assert mutant.docstring_part(part), f"{name} does not say {part}"


@pytest.mark.parametrize("name", CATALOGUE)
def test_every_bug_is_wrong_in_something(name: str) -> None:
    # A mutant whose rules override nothing and whose storage is the real one would be correct.
    mutant = CATALOGUE[name]
    rules = type(mutant.rules())
    overridden = {
        method
        for kind in rules.__mro__
        if kind not in Rules.__mro__
        for method in vars(kind)
        if not method.startswith("_")
    }
    assert overridden <= set(dir(Rules)) | {"patches"}
    assert overridden or mutant.storage is not FileStorage


def test_the_page_says_what_the_catalogue_does(golden: GoldenFiles) -> None:
    golden.check(PAGE, zoo_page())


def test_the_catalogue_believes_what_the_hunts_have_shown() -> None:
    """Compare it with the results of ``nox -s zoo -- --hunts 1 --json docs/zoo.json``."""
    for row in json.loads(HUNTS.read_text()):
        if (name := row["bug"]) in CATALOGUE:
            assert CATALOGUE[name].found_by_random_runs == (
                2 * row["caught"] >= len(row["hunts"])
            ), name


def test_of_every_bug_that_hunts_miss_the_reason_is_given() -> None:
    assert set(MISSED) == {
        name for name, mutant in CATALOGUE.items() if not mutant.found_by_random_runs
    }
