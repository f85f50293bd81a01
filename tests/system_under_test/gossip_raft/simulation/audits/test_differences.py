"""An audit shows the place at which two values differ."""

from __future__ import annotations

import pytest

from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference

IMAGE = b'{"answers":{' + b'...":[1,2],' * 50 + b'},"values":{"k":4}}'


@pytest.mark.parametrize(
    ("expected", "found", "text"),
    [
        ({"k": (1, 2)}, {"k": (1, 3)}, "state['k'][1] is 3 instead of 2"),
        ({"k": 1}, {}, "state['k'] is absent instead of 1"),
        (b"ab", b"ac", "state is b'ac' instead of b'ab'"),
        (
            IMAGE,
            IMAGE.replace(b'"k":4', b'"k":5'),
            """from byte 578 on, state is b'...":[1,2],},"values":{"k":5}}' instead of"""
            """ b'...":[1,2],},"values":{"k":4}}'""",
        ),
    ],
)
def test_the_innermost_difference_is_named(expected: object, found: object, text: str) -> None:
    assert difference(expected, found, "state") == text


def test_a_longer_value_is_told_apart_even_if_only_blanks_follow() -> None:
    text = difference(IMAGE + b" " * 90, IMAGE + b" " * 95, "state")
    assert text.startswith("state has 676 bytes instead of 671, and from byte 671 on, it is b'...")
