"""A user who watches a live run can tell what it waits for, and for how long."""

from __future__ import annotations

import io
from unittest.mock import MagicMock

import pytest
from rich.console import Console

from hearsay.base.units import Nanos
from hearsay.cli.running.status_line import StatusLine
from hearsay.driver.run_state import Phase
from hearsay.histories.op import FOREVER
from hearsay.options.options import RunOptions

SECOND = 10**9


@pytest.mark.parametrize("is_terminal", [True, False])
def test_a_short_wait_is_only_a_status_line(*, is_terminal: bool) -> None:
    shown = io.StringIO()
    console = Console(file=shown, force_terminal=is_terminal, width=200, markup=False)
    time = Nanos(40 * SECOND)
    progress = StatusLine(console, RunOptions(seed=1), lambda: time)
    with progress:
        progress.enter_phase(Phase.DRAINING, FOREVER)
        progress.enter_phase(Phase.CHECKING_LAG, Nanos(65 * SECOND))
        time = Nanos(50 * SECOND)
    assert ("waiting for the nodes to agree, for at most 15 s" in shown.getvalue()) == is_terminal
    assert is_terminal or not shown.getvalue()


def test_without_a_terminal_a_long_wait_is_printed_and_so_is_its_extension(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("hearsay.cli.running.status_line.Timer", timer := MagicMock())
    shown = io.StringIO()
    time = Nanos(40 * SECOND)
    console = Console(file=shown, force_terminal=False, width=200)
    with StatusLine(console, RunOptions(seed=1), lambda: time) as progress:
        progress.enter_phase(Phase.FINAL, Nanos(60 * SECOND))
        time = Nanos(45 * SECOND)
        timer.call_args.args[1]()
        progress.enter_phase(Phase.FINAL, Nanos(90 * SECOND))
        time = Nanos(65 * SECOND)
        timer.call_args.args[1]()
    assert shown.getvalue().splitlines() == [
        "  45.0 s  waiting for the final reads to be complete, for at most 15 s",
        "  65.0 s  waiting for the final reads to be complete, for at most 25 s",
    ]
    assert timer.return_value.cancel.called
