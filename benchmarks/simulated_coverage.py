"""Report which branches of the cluster's code the simulated runs of a campaign take.

Measuring makes runs three times as slow, so this makes a number of them, and not minutes. By
default they are about as many as ``nox -s campaign`` makes on two cores.
"""

from __future__ import annotations

import argparse
from itertools import islice
from pathlib import Path

from coverage import Coverage

from hearsay.base.garbage_collection import relax_gc
from hearsay.base.wall_clock import cpu_seconds, fresh_seed
from hearsay.campaign.sampling.time_shares import TimeShares
from hearsay.campaign.spec import read_spec, tasks_of

MEASURED = ("*/gossip_raft/core/*", "*/gossip_raft/runtime/*", "*/gossip_raft/host.py")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", nargs="?", type=Path, default=Path("campaigns/campaign.toml"))
    parser.add_argument("--runs", type=int, default=120)
    parser.add_argument("--seed", type=int, default=fresh_seed())
    arguments = parser.parse_args()
    print(f"{arguments.runs} simulated runs of {arguments.file}, from seed {arguments.seed}")
    coverage = Coverage(data_file=None, branch=True, include=MEASURED, config_file=False)
    coverage.start()
    # Imported only now, or the lines that define things would count as missed.
    from hearsay.built_in_cluster.simulated.exploration.explorers import explorer_of  # noqa: PLC0415
    from hearsay.built_in_cluster.simulated.run import simulate  # noqa: PLC0415

    relax_gc()
    spec, _ = read_spec(arguments.file)
    shares = TimeShares(spec.matrix)
    tasks = (task for task in tasks_of(spec, arguments.seed) if not task.live)
    for task in islice(shares.in_turn(tasks), arguments.runs):
        began_s = cpu_seconds()
        simulate(explorer_of(task.explore)(task.options.seed, task.given))
        shares.on_end(task, cpu_seconds() - began_s)
    coverage.stop()
    coverage.report(show_missing=True, skip_covered=True, skip_empty=True)


if __name__ == "__main__":
    main()
