"""A user who watches a live run can tell what it waits for, and for how long."""

from __future__ import annotations

import io

import pytest
from rich.console import Console

from hearsay.base.units import Nanos
from hearsay.cli.running.status_line import StatusLine
from hearsay.driver.run_state import Phase
from hearsay.histories.op import FOREVER
from hearsay.options.options import RunOptions

SECOND = 10**9


@pytest.mark.parametrize("is_terminal", [True, False])
def test_waiting_is_only_a_status_line(*, is_terminal: bool) -> None:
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
