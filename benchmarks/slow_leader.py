"""Measure what a slow leader costs, beside etcd: ``nox -s bench -- slow_leader --help``.

Each run has three nodes with election time-outs of 1 to 2 s, and one client that writes as fast as
it can, at the node that leads. The leader's links with the other nodes get slower in both
directions. The writes are counted once the system has had time to react.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Mapping
from typing import Any, Final

from rich.console import Console
from rich.table import Table

import hearsay
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.calls.call import Ok
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.links.conditions import Slow
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.system_under_test.databases.etcd import Etcd

DELAYS_MS: Final = (50, 100, 200, 300, 700, 2_000)
HEALTHY_S: Final = 6
REACTION_S: Final = 10
COUNTED_S: Final = 5
LOAD: Final[Mapping[str, Any]] = {
    "nodes": 3,
    "time": HEALTHY_S + REACTION_S + COUNTED_S + 1,
    "concurrency": 1,
    "timeout": "2s",
    "rate": 5_000,
    "workload": "register",
    "option": {"reads-percent": 0, "writes-percent": 100, "clients": "leader"},
}


def writes_per_s(options: Mapping[str, Any], delay_ms: int) -> tuple[float, float]:
    """Return the rates of writes just before the fault, and at its end."""
    fault = TimedFault(
        at_ns=Nanos(HEALTHY_S * SECOND),
        duration_ns=Nanos((REACTION_S + COUNTED_S) * SECOND),
        fault=Isolate(Leader(), how=Slow(Nanos(delay_ms * MS))),
    )
    schedule = Schedule(steps=(fault, heal_at(fault.end_ns)))
    with tempfile.TemporaryDirectory(prefix="hearsay-benchmark-") as store:
        history = hearsay.run(**options, **LOAD, seed=1, schedule=schedule, store=store).history

    def rate_until(until_ns: int) -> float:
        acknowledged_ns = (op.completed for op in history.ops if isinstance(op.outcome, Ok))
        return (
            sum(0 <= until_ns - at_ns < COUNTED_S * SECOND for at_ns in acknowledged_ns) / COUNTED_S
        )

    window = history.faults[0]
    return rate_until(window.began), rate_until(window.ended)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("delays", nargs="*", type=int, default=DELAYS_MS, help="in milliseconds")
    arguments = parser.parse_args()
    systems: dict[str, dict[str, Any]] = {
        "gossip-Raft": {},
        f"etcd {Etcd().describe_version().split()[2]}": {
            "system": "etcd",
            "set": {"pre_vote": True},
        },
    }

    table = Table(
        "slower by", *systems, title="Writes a second, and their share of the healthy rate"
    )
    for delay_ms in arguments.delays:
        rates = (writes_per_s(options, delay_ms) for options in systems.values())
        table.add_row(
            f"{delay_ms} ms", *(f"{slow:.1f} ({slow / healthy:.1%})" for healthy, slow in rates)
        )
    Console().print(table)


if __name__ == "__main__":
    main()
