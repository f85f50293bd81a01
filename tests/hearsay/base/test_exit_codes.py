from __future__ import annotations

import itertools

import pytest

from hearsay.base.exit_codes import ExitCode, worst
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict, combine
from hearsay.store.verdict_file import exit_code_of
from tests.checker.verdicts.verdicts import valid

INVALID = Invalid((Anomaly(kind="k", source="s", evidence=(), explanation="e"),))
UNKNOWN = Inconclusive(Cause.TIME_LIMIT, "60 s")


@pytest.mark.parametrize(
    ("verdict", "code"), [(valid(), 0), (INVALID, 1), (UNKNOWN, 3)], ids=["valid", "bad", "unknown"]
)
def test_each_verdict_has_its_own_code(verdict: Verdict, code: int) -> None:
    assert exit_code_of(verdict) == code


def test_a_checker_that_crashed_is_hearsays_own_failure() -> None:
    crashed = Inconclusive(Cause.CHECKER_CRASHED, "KeyError")
    assert exit_code_of(combine([valid(), UNKNOWN, crashed])) == 4
    assert exit_code_of(combine([crashed, INVALID])) == 1


def test_invalid_beats_environment_beats_unknown_beats_valid_in_any_order() -> None:
    ranked = [ExitCode.VALID, ExitCode.INCONCLUSIVE, ExitCode.ENVIRONMENT, ExitCode.INVALID]
    for size in (1, 2, 3, 4):
        for codes in itertools.permutations(ranked, size):
            assert worst(codes) == max(codes, key=ranked.index)


def test_no_code_at_all_is_unknown() -> None:
    assert worst([]) == ExitCode.INCONCLUSIVE


def test_one_invalid_among_unknowns_makes_the_whole_invalid() -> None:
    mixed: list[Verdict] = [valid(), INVALID, UNKNOWN]
    for verdicts in itertools.permutations(mixed):
        assert combine(verdicts) == INVALID


def test_unknown_is_never_lost_among_valid_verdicts() -> None:
    assert combine([valid(), UNKNOWN, valid()]) == UNKNOWN


def test_no_verdict_at_all_is_unknown() -> None:
    assert isinstance(combine([]), Inconclusive)
