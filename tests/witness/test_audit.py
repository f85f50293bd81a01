"""The witness notices a harness whose faults do not do what they claim."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.nemesis.clocks.deadlines import DeadlineHandler
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.links.link_state import LinkState
from tests.skips import require_supervisor
from tests.witness.audit import audit

pytestmark = [pytest.mark.live, pytest.mark.full]

FAULTS = {
    "nothing crosses a cut": '"partition:isolate"',
    "a refusing link carries nothing": '"connections:refuse"',
    "a slow link is slow": '"slow"\nlatency = "300 ms"\njitter = "0 ms"',
    "a read-only disk stores nothing": '"disk:read-only"',
    "a sleep does not end early": '"clock:rate"\nppm = -400000',
}


@pytest.mark.parametrize("is_sabotaged", [False, True])
def test_a_sabotaged_harness_violates_the_laws(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_sabotaged: bool
) -> None:
    require_supervisor()
    if is_sabotaged:
        for part, method in (
            (LinkState, "impose"),
            (FaultyDisk, "handle"),
            (DeadlineHandler, "handle"),
        ):
            monkeypatch.setattr(part, method, lambda *_: None)
    table = '[[fault]]\nat = "1 s"\nlasts = "4 s"\ntarget = ["n{}"]\nkind = {}\n'
    tables = (table.format(index % 3, kind) for index, kind in enumerate(FAULTS.values()))
    (schedule := tmp_path / "faults.toml").write_text("".join(tables))
    found = audit(schedule, 10)
    assert found.keys() >= FAULTS.keys() if is_sabotaged else not found, found
