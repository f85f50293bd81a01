"""A node that is killed while it is starved of CPU counts as starved until the next check."""

from __future__ import annotations

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.worlds.live.monitors import starvation


@pytest.mark.parametrize(("waited_s", "is_starved"), [(1.0, False), (4.5, True)])
def test_a_node_that_is_gone_counts_as_it_was_last_measured(
    monkeypatch: pytest.MonkeyPatch, waited_s: float, *, is_starved: bool
) -> None:
    monkeypatch.setattr(starvation, "queued_seconds", lambda _: {1: waited_s})
    nodes = starvation.StarvedNodes()

    assert bool(nodes.check({"n0": 1}, Nanos(5 * SECOND))) == is_starved
    assert bool(nodes.check({}, Nanos(11 * SECOND))) == is_starved
    assert nodes.check({}, Nanos(17 * SECOND)) is None
