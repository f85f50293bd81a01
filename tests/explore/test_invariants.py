from __future__ import annotations

import pytest

from tests.explore.census import CensusNode
from tests.explore.invariants import agreed_log, broken_invariant
from tests.explore.rest import Log, Slot


def log(*terms: int) -> Log:
    return tuple(Slot(term, requested=False) for term in terms)


LEADER = CensusNode(term=2, leads=True, log=log(1, 2))


@pytest.mark.parametrize(
    ("members", "committed", "rule"),
    [
        ((LEADER, CensusNode(1, log=log(1)), CensusNode()), log(1), ""),
        ((LEADER, CensusNode(1, leads=True, log=log(1, 1)), CensusNode()), (), ""),
        ((LEADER, CensusNode(2, leads=True, log=log(1, 2)), CensusNode()), (), "election safety"),
        (
            (LEADER, CensusNode(2, log=(Slot(1, requested=True), *log(2))), CensusNode()),
            (),
            "log matching",
        ),
        ((LEADER, CensusNode(1, log=log(1, 1)), CensusNode(1, log=log(1, 1))), log(1, 1), "leader"),
        ((CensusNode(log=log(1)), CensusNode(), CensusNode()), log(1), "commit rule"),
    ],
)
def test_each_rule_is_checked(members: tuple[CensusNode, ...], committed: Log, rule: str) -> None:
    broken = broken_invariant(members, committed)
    assert broken.startswith(rule)
    assert bool(broken) == bool(rule)


def test_committed_logs_agree_if_one_holds_the_other() -> None:
    assert agreed_log(log(1), log(1, 2)) == log(1, 2) == agreed_log(log(1, 2), log(1))
    assert agreed_log(log(1, 1), log(1, 2)) is None
