"""Choose habits and faults for the store by a seed, and run it with them."""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
from contextlib import ExitStack, chdir
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.sampling.fault_choices import fault_choices
from hearsay.nemesis.links.switch.hosts import hosts_unsupported_reason
from hearsay.options.options import RunOptions
from tests.habits.storage import Storage
from tests.habits.store import HABITS, Store
from tests.processes import ROOT

FLAWS: Final[dict[str, dict[str, object]]] = {
    "alone": {"kind": "partition:isolate", "target": ["n0"]},
    "no-sync": {"kind": "power", "target": "all"},
    "forgets": {"kind": "kill", "target": "all"},
    "poisoned": {"kind": "kill", "target": ["n1"]},
    "ignores-errors": {"kind": "disk:full", "target": "all"},
    "wall-clock": {"kind": "clock:skew", "target": ["n0"], "offset": "-60 s"},
}
"""The fault that exposes each flaw."""
_HARMLESS: Final = {"kind": "pause", "target": ["n2"], "lasts": "0.5 s"}
"""This fault always takes effect, and must not make up for one that misses."""
_BUSY_SHARE: Final = 0.05
_BUSY_PROGRAMS: Final = 3
_SPIN: Final = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): pass"


@dataclass(frozen=True)
class Trial:
    """One run; if it ``is_busy``, it shares a single core with programs that spin."""

    seed: int
    settings: dict[str, object]
    options: tuple[str, ...]
    is_busy: bool
    schedule: str = ""

    def allows(self, exit_code: int) -> bool:
        has_flaw = "flaw" in self.settings
        verdict = ExitCode.INVALID if has_flaw else ExitCode.VALID
        return exit_code in (verdict, ExitCode.INCONCLUSIVE)

    def run(self, store: Path) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "hearsay", "run", "tests/habits/store.py", *self.options]
        command += (f"--set={name}={value}" for name, value in self.settings.items())
        command += (f"--seed={self.seed}", "--rate=20", f"--store={store}")
        if self.schedule:
            store.mkdir(parents=True, exist_ok=True)
            (file := store / f"faults-{self.seed}.toml").write_text(self.schedule)
            command.append(f"--schedule={file}")

        on_one_core = ["taskset", "-c", str(max(os.sched_getaffinity(0)))] if self.is_busy else []
        with ExitStack() as stack:
            for _ in range(_BUSY_PROGRAMS if self.is_busy else 0):
                spin = [*on_one_core, sys.executable, "-S", "-c", _SPIN, str(os.getpid())]
                # Linux shares a core among sessions.
                spinner = stack.enter_context(subprocess.Popen(spin, start_new_session=True))
                stack.callback(spinner.kill)
            return subprocess.run(
                [*on_one_core, *command], cwd=ROOT, capture_output=True, text=True, check=False
            )


def correct_trial(seed: int) -> Trial:
    """Return a run with up to three of the kinds of faults among which a campaign chooses."""
    rng = random.Random(f"correct {seed}")
    store, settings, network = Store(), _habits(rng), _network(rng)
    vars(store).update(settings, network=network)
    options = RunOptions(seed=seed, nodes=rng.choice((1, 3, 3, 3)))
    possible = fault_choices(store, options, (), sizes=(), variants={}).kinds

    # Each family is as likely as any other, however many variants it has.
    families = sorted({kind.partition(":")[0] for kind in possible})
    kinds = [
        rng.choice([kind for kind in possible if kind.partition(":")[0] == family])
        for family in rng.sample(families, rng.randint(1, 3))
    ]
    given = (
        f"--nodes={options.nodes}",
        f"--network={network}",
        f"--faults={','.join(kinds)}",
        f"--at-once={rng.randint(1, 2)}",
        "--failover-time=4s",
    )
    return Trial(seed, settings, given, is_busy=rng.random() < _BUSY_SHARE)


def flawed_trial(seed: int) -> Trial:
    """Return a run with one flaw, the fault that exposes it, and a harmless one."""
    rng = random.Random(f"flawed {seed}")
    flaw = list(FLAWS)[seed % len(FLAWS)]
    settings = _habits(rng) | {"flaw": flaw}
    if flaw == "wall-clock":
        settings["leases"] = True

    faults = ({"at": "2 s", "lasts": "3 s", **FLAWS[flaw]}, {"at": "6 s", **_HARMLESS})
    lines = (
        line
        for fault in faults
        for line in ("[[fault]]", *(f"{name} = {json.dumps(fault[name])}" for name in fault))
    )
    given = (f"--network={_network(rng)}", "--option=keys-active=1", "--option=ops-per-key=1000")
    return Trial(
        seed, settings, given, is_busy=rng.random() < _BUSY_SHARE, schedule="\n".join(lines)
    )


def _habits(rng: random.Random) -> dict[str, object]:
    habits = {name: rng.choice(values) for name, values in HABITS.items()}
    return habits if can_write(str(habits["writes"])) else habits | {"writes": "fsync"}


def _network(rng: random.Random) -> str:
    wants_hosts = rng.random() < 0.3
    return "hosts" if wants_hosts and hosts_unsupported_reason() is None else "proxies"


@cache
def can_write(writes: str) -> bool:
    """Return whether this kernel and file system offer that way to write."""
    storage = Storage(writes, probes=False, syncs=True)
    with TemporaryDirectory() as folder, chdir(folder):
        try:
            storage.recover()
            storage.add({("k", 1)})
        except OSError:
            return False
    return True
