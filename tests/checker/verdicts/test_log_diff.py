"""Two logs are shown around their first difference."""

from __future__ import annotations

import pytest

from hearsay.checker.verdicts.log_diff import diff_logs, excerpt_entry


def test_an_excerpt_has_two_entries_on_each_side_and_those_asked_for() -> None:
    long = {index: excerpt_entry(index, 1, None) for index in range(1, 20)}
    short = {index: long[index] for index in range(1, 7)}
    diff = diff_logs(("n0", long.get), ("n1", short.get), 7, 2)
    assert [entry.index for entry in diff.left.entries] == [2, 5, 6, 7, 8, 9]
    assert [entry.index for entry in diff.right.entries] == [2, 5, 6]


@pytest.mark.parametrize(
    ("digest", "printed"),
    [
        (2**32 - 1, "4294967295"),
        (2**32, "0000000100000000"),
        (b"\x0a\xff", "0aff"),
        ("abc", "abc"),
        (None, ""),
    ],
)
def test_a_digest_is_printed_by_its_type(digest: int | str | bytes | None, printed: str) -> None:
    assert excerpt_entry(1, 1, digest).digest == printed
