from __future__ import annotations

import pytest

from hearsay.base.errors import BadInput
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from tests.zoo.catalogue import ZOO
from tests.zoo.patch import Patch, applied


def test_every_patch_fits_the_source() -> None:
    for mutant in ZOO.values():
        with mutant.planted():
            pass  # Planting raises an error if a patch does not fit.


def test_a_patch_is_undone_even_after_an_error() -> None:
    quorum_size = Rules().quorum_size
    with pytest.raises(ZeroDivisionError), applied((Patch(Rules, "quorum_size", "// 2", "// 0"),)):
        quorum_size(5)
    assert quorum_size(5) == 3


@pytest.mark.parametrize(
    ("method", "old"), [("quorum_size", "// 3"), ("quorum_size", "voter_count"), ("gone", "// 2")]
)
def test_a_patch_that_does_not_fit_is_refused(method: str, old: str) -> None:
    problem = f"Rules.{method} no longer contains '{old}' exactly once"
    with pytest.raises(BadInput, match=problem), applied((Patch(Rules, method, old, ""),)):
        pass
