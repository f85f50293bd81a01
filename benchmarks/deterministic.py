"""Compare the cost of a deterministic run with that of a live one.

Arguments are options of ``hearsay run``; by default it tests etcd for 30 s.
"""

from __future__ import annotations

import os
import subprocess
import sys
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.measure import now_ns

DEFAULT: Final = ("--system", "etcd", "--time", "30")
SEEDS: Final = (1, 2, 3)


def cost(*options: str) -> tuple[float, float]:
    """Make a run, and return its seconds on the clock and on the processor."""
    began, used = now_ns(), sum(os.times()[2:4])
    with TemporaryDirectory() as store:
        command = (sys.executable, "-m", "hearsay", "run", *options, "--store", store)
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)  # noqa: S603  Our own.
    return (now_ns() - began) / 1e9, sum(os.times()[2:4]) - used


def main() -> None:
    ratios = []
    print("seed  live: wall, CPU s  deterministic: wall, CPU s")
    for seed in SEEDS:
        options = (*(sys.argv[1:] or DEFAULT), "--seed", str(seed))
        live, exact = cost(*options), cost(*options, "--deterministic")
        print(f"{seed:4}  {live[0]:10.1f} {live[1]:6.1f}  {exact[0]:19.1f} {exact[1]:6.1f}")
        ratios.append((exact[0] / live[0], exact[1] / live[1]))
    wall, cpu = map(median, zip(*ratios, strict=True))
    print(f"deterministic / live, median: {wall:.2f} of the wall time, {cpu:.2f} of the CPU time")


if __name__ == "__main__":
    main()
