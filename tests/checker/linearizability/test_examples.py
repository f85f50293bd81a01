"""Small histories of each model get the right verdict, and an explanation that fits them."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.checker.interface.base import Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.models.locks import Semaphore
from tests.checker.examples import Checks, check_examples
from tests.golden_files import GoldenFiles


def checker_of(model: str, condition: str = "linearizable") -> Checker:
    # Reads may lag by 10 ns, which is ten events of an example.
    staleness_s = 10e-9 if condition == "bounded-staleness" else None
    options = CheckOptions(
        model=model, consistency_models=(condition,), staleness_max_seconds=staleness_s
    )
    return check_spec_of(options).checkers[0]


@pytest.fixture(scope="module")
def checks() -> Checks:
    conditions = ("sequential", "regular", "safe", "monotonic-reads", "bounded-staleness")
    return {
        **{model: checker_of(model) for model in MODELS},
        "semaphore of 2": LinearizabilityChecker(Semaphore(2)),
        **{condition: checker_of("register", condition) for condition in conditions},
        **{f"sequential {model}": checker_of(model, "sequential") for model in MODELS},
    }


@pytest.mark.parametrize(
    "path", sorted(Path(__file__).with_name("examples").glob("*.txt")), ids=lambda path: path.stem
)
def test_examples(path: Path, checks: Checks, golden: GoldenFiles) -> None:
    check_examples(path, checks, golden)
