"""A report shows the messages that were sent nearest to what matters, and says if it cut any."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.analysis.diagnosis import messages
from hearsay.analysis.diagnosis.messages import Arrow, nearest_messages, recorded_messages


@pytest.mark.parametrize(
    ("times_ns", "kept", "which"),
    [
        ((), [10, 20, 30], "the first ones"),
        (
            (100, 58, 21, 0),
            [20, 50, 60],
            "those sent nearest to a violation (or to a fault, if there is no violation)",
        ),
    ],
)
def test_of_too_many_messages_the_nearest_are_kept_in_order(
    monkeypatch: pytest.MonkeyPatch, times_ns: tuple[int, ...], kept: list[int], which: str
) -> None:
    monkeypatch.setattr(messages, "ARROWS_MAX", 3)
    arrows = (
        Arrow(departed=time, arrived=None, source="n0", target="n1", kind="", text="")
        for time in range(60, 0, -10)
    )
    found = nearest_messages(arrows, times_ns, "")
    assert [arrow.departed for arrow in found.arrows] == kept
    assert found.remark == f"Shows 3 of 6 messages: {which}."


def test_all_clients_share_one_line_and_are_named_in_the_text(tmp_path: Path) -> None:
    path = tmp_path / "messages.jsonl"
    path.write_text('[1, 2, "c1", "n0", "read", "x"]\n[3, null, "n0", "c1", "", "7"]\n')
    assert recorded_messages(path, ()).arrows == (
        Arrow(departed=1, arrived=2, source="clients", target="n0", kind="read", text="c1: x"),
        Arrow(
            departed=3, arrived=None, source="n0", target="clients", kind="no type", text="c1: 7"
        ),
    )
