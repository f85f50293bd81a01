"""Estimate how long it takes to simulate and judge runs, from their plans alone.

The constants were fitted to the CPU time of runs with 1 to 9 nodes.  The estimate for one run is
typically off by a third, and that for many runs by as much as the machine differs from ours.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean
from typing import Final

from hearsay.lab.simulated.run import Plan
from hearsay.system_under_test.names import SECOND

CALL_S: Final = 300e-6
HEARTBEAT_S: Final = 230e-6
"""The CPU seconds that each node adds to a call, and to a round of heartbeats."""

START_S: Final = 2.0
"""The time for starting the workers and loading the checkers."""


def expected_seconds(sample: Sequence[Plan], runs: int, cores: int) -> float:
    """Return the wall-clock seconds for ``runs`` runs like those in ``sample``, on ``cores``."""
    costs = [_cpu_seconds(plan) for plan in sample]
    return START_S + max(*costs, fmean(costs) * runs / cores)


def _cpu_seconds(plan: Plan) -> float:
    options = plan.options
    heartbeats_hz = SECOND / int(plan.world.node["heartbeat_interval_ns"] or SECOND)
    return options.time_s * options.nodes * (options.rate_hz * CALL_S + heartbeats_hz * HEARTBEAT_S)
