"""Audit the witness under random faults that overlap densely; exit with 1 if a rule is violated."""

from __future__ import annotations

import argparse
import random
import secrets
import sys
from pathlib import Path

from tests.witness.audit import LATENCY_NS, audit
from tests.witness.system import build_image

RECOVERY_S = 15
LINKS = (
    'kind = "partition:isolate"; target = NODE',
    'kind = "partition:one-way"; source = NODE; dest = "all"',
    'kind = "partition:one-way"; source = "all"; dest = NODE',
    f'kind = "slow"; target = NODE; latency = "{LATENCY_NS // 10**6} ms"; jitter = "0 ms"',
    'kind = "slow:throttle"; target = NODE; bytes_per_s = 200000',
    'kind = "connections:slow-close"; target = NODE; latency = "500 ms"',
    'kind = "connections:limit"; target = NODE; connections_max = 2',
    *(
        f'kind = "connections:{variant}"; target = NODE'
        for variant in ("reset", "refuse", "half-open", "split", "cut")
    ),
)
PACKETS = ('kind = "lossy"; target = NODE; loss = 0.1; duplication = 0.2; straggling = 0.2',)
DISKS = (
    *(f'kind = "power"; target = NODE; torn = {torn}' for torn in ("false", "true", '"sectors"')),
    *(f'kind = "disk:{kind}"; target = NODE' for kind in ("full", "read-only", "fail-sync")),
    'kind = "disk:slow"; target = NODE; latency = "300 ms"',
    'kind = "crash"; target = NODE; moment = "after-rename"',
    'kind = "kill"; target = NODE',
)
CLOCKS = (
    *(f'kind = "clock:rate"; target = NODE; ppm = {ppm}' for ppm in (-400_000, 1_000_000)),
    'kind = "clock:bump"; target = NODE; offset = "-2 s"',
    'kind = "clock:skew"; target = NODE; offset = "3600 s"',
    'kind = "pause"; target = NODE',
)
TRIALS = {"proxies": LINKS, "hosts": LINKS + PACKETS, "disks": DISKS, "clocks": CLOCKS}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    parser.add_argument("--seconds", type=int, default=180, help="of faults in each trial")
    parser.add_argument("--trials", nargs="+", choices=TRIALS, default=TRIALS)
    parser.add_argument("--store", type=Path, default=Path("runs", "witness"))
    parser.add_argument("--image", action="store_true", help="run the nodes from an image")
    options = parser.parse_args()
    image = str(build_image(options.store.resolve())) if options.image else ""
    has_failed = False
    for trial in options.trials:
        (folder := options.store / trial).mkdir(parents=True, exist_ok=True)
        schedule = folder / "faults.toml"
        schedule.write_text(plan(TRIALS[trial], options.seconds, random.Random(options.seed)))
        network = "hosts" if trial == "hosts" else "proxies"
        found = audit(schedule, options.seconds + RECOVERY_S, network, image)
        print(f"{trial}, seed {options.seed}: {len(found)} rules violated", flush=True)
        for rule, example in found.items():
            print(f"  {rule}: {example}")
        has_failed |= bool(found)
    return int(has_failed)


def plan(faults: tuple[str, ...], seconds: int, rng: random.Random) -> str:
    """Return a schedule in which about three of ``faults`` are active at a time."""
    tables, at_s = [], 1.0
    while (at_s := at_s + rng.expovariate(1.5)) < seconds:
        fault = rng.choice(faults).replace("NODE", f'["n{rng.randrange(3)}"]')
        tables.append(
            f'[[fault]]; at = "{at_s:.3f} s"; lasts = "{rng.uniform(0.1, 4):.3f} s"; {fault}'
        )
    return "\n".join(tables).replace("; ", "\n")


if __name__ == "__main__":
    sys.exit(main())
