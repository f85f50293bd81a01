"""Test the databases that come with Hearsay, and compare each verdict with the known one.

``nox -s databases`` runs this.  It takes minutes, so it is not part of the test suite.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.exit_codes import ExitCode
from tests.databases.maelstrom import MISTAKES, challenges, with_mistake
from tests.hearsay.cli.hearsay import command

ATTEMPTS: Final = 3
"""The number of seeds to try for a known anomaly, since the timing of live runs varies."""

AT_ONCE: Final = 3
"""The number of light trials that run at the same time."""

JUDGED: Final = (ExitCode.VALID, ExitCode.INVALID, ExitCode.INCONCLUSIVE)
"""The exit codes of a run that reached a verdict.

A run that misses an expected bug is retried with another seed, but only after one of these codes: a
retry after an error would hide the error.
"""


@dataclass(frozen=True, slots=True)
class Trial:
    """A run and its expected verdict.

    Attributes:
        arguments: The arguments of ``hearsay run``.
        found: A text that must occur in ``verdict.json``; "" if the run must be valid.
        programs: An environment variable that names a directory to put first on ``PATH``, for
            a database that Debian does not have.  Without that variable, the trial is skipped.
    """

    arguments: str
    found: str = ""
    programs: str = ""

    @property
    def system(self) -> str:
        return shlex.split(self.arguments)[1]

    @property
    def is_light(self) -> bool:
        """Return whether it can share the machine: it needs little, and limits no latency."""
        return self.system == "maelstrom" and "stable-latency" not in self.arguments


_CHALLENGES: Final = challenges()
_UDP: Final = "--system tests/hearsay/systems/over_udp.py --network hosts --faults partition"
_ETCD_ON_HOSTS: Final = "--system etcd --network hosts --time 35"
_POSTGRES: Final = "--system postgres --nodes 1 --faults none --time 10"
_MARIADB: Final = "--system mariadb --nodes 1 --faults none --time 10"
_POWER: Final = "--workload set-full --faults power --time 22"
_READ_COMMITTED_AS_SNAPSHOTS: Final = (
    "--set isolation=read-committed --consistency-model snapshot-isolation"
)

TRIALS: Final = (
    Trial("--system etcd --faults partition,kill,pause --time 15"),
    Trial("--system etcd --workload append --faults partition,kill,pause --time 15"),
    Trial("--system etcd --workload set-full --faults partition,kill,pause --time 15"),
    Trial("--system etcd --workload watch --faults partition,kill,pause --time 15"),
    Trial(
        "--system etcd --workload watch --faults partition,kill --time 15 --option clients=roaming"
    ),
    Trial(
        "--system etcd --set reads=serializable --option clients=roaming --faults partition"
        " --time 15 --condition linearizable",
        "Stale read",
    ),
    Trial(
        "--system etcd --workload lock --option hold-ms=300 --faults partition,kill,pause --time 15"
    ),
    Trial(
        "--system etcd --workload lock --option hold-ms=4000 --faults none --time 15 --set lease=2",
        "other owners held the lock",
    ),
    Trial("--system etcd --faults clock,skew,strobe,drift --time 25"),
    Trial("--system etcd --faults clock,skew,strobe,drift,kill --time 25"),
    Trial("--system etcd --nodes 1 --faults crash"),
    Trial("--system etcd --nodes 1 --faults crash", "Stale read", programs="ETCD_3_4_16"),
    Trial("--system etcd --faults crash,fail-sync"),
    Trial("--system etcd --faults slow-disk,fill-disk,read-only-disk"),
    Trial("--system etcd --faults flip-bit --time 15"),
    Trial("--system etcd --faults kill,pause,partition,power --at-events --time 40"),
    Trial("--system etcd --faults damage --time 30"),
    Trial("--system etcd --faults transfer-storm,kill --time 40"),
    Trial(f"{_ETCD_ON_HOSTS} --faults partition,slow,reset,latency,throttle,refuse,half-open"),
    Trial(
        f"{_ETCD_ON_HOSTS} --faults crowd,flapping,non-transitive,slow-partition,slow-close,lossy"
    ),
    Trial(f"{_UDP},lossy,refuse,throttle --time 20"),
    Trial(f"{_UDP} --time 10 --set guesses=yes", "Stale read"),
    Trial(f"--system etcd {_POWER}"),
    Trial(f"--system etcd {_POWER} --set fsync=off", "lost-element"),
    Trial(f"--system postgres {_POWER}"),
    # After a second power loss, it would not even start.
    Trial(f"--system postgres {_POWER} --time 10 --set fsync=off", "lost-element"),
    Trial(f"--system postgres {_POWER} --set synchronous_commit=off", "lost-element"),
    Trial(f"--system redis --nodes 1 {_POWER} --set appendfsync=no", "lost-element"),
    Trial("--system etcd_lock --workload set-full --faults pause --time 20", "lost-element"),
    Trial("--system etcd_lock --workload set-full --faults clock --time 25", "lost-element"),
    Trial("--system etcd_lock --workload set-full --faults pause --time 20 --set fenced=yes"),
    Trial("--system postgres --nodes 1 --workload append --faults kill,pause,skew --time 20"),
    Trial(
        "--system postgres --nodes 1 --workload set-full --condition linearizable"
        " --faults flip-bit --time 10",
        "lost-element",
    ),
    Trial(
        "--system postgres --nodes 1 --workload append"
        " --faults fill-disk,crash,fail-sync,read-only-disk"
    ),
    Trial(
        "--system postgres --nodes 1 --workload append --faults none --time 10"
        " --set isolation=repeatable-read"
    ),
    Trial(
        "--system postgres --nodes 1 --workload append --faults none --time 10"
        " --set isolation=repeatable-read --consistency-model serializable",
        "write-skew",
    ),
    Trial(f"{_POSTGRES} --workload wr"),
    Trial(f"{_POSTGRES} --workload bank"),
    Trial(f"{_POSTGRES} --workload wr --set isolation=read-committed"),
    Trial(f"{_POSTGRES} --workload wr {_READ_COMMITTED_AS_SNAPSHOTS}", "lost-update"),
    Trial(f"{_POSTGRES} --workload bank --set isolation=read-committed", "wrong-total"),
    Trial("--system postgres --nodes 2 --workload append --faults partition,kill --time 15"),
    Trial(
        "--system postgres --nodes 2 --workload append --faults partition --time 10"
        " --set reads=replica"
    ),
    Trial(
        "--system postgres --nodes 2 --workload register --faults partition --time 10"
        " --set reads=replica --condition linearizable",
        "Stale read",
    ),
    Trial(
        "--system postgres_failover --nodes 2 --workload append --faults partition --time 15",
        "incompatible-order",
    ),
    Trial(
        "--system postgres_failover --nodes 2 --workload append --faults partition,kill,pause"
        " --time 15 --set synchronous=yes"
    ),
    Trial(f"{_MARIADB} --workload mini", "lost-update"),
    Trial(f"{_MARIADB} --workload wr", "lost-update"),
    Trial(f"{_MARIADB} --workload append", "G-single"),
    Trial(f"{_MARIADB} --workload bank", "wrong-total"),
    Trial(f"{_MARIADB} --workload wr {_READ_COMMITTED_AS_SNAPSHOTS}", "lost-update"),
    Trial(
        "--system mariadb --nodes 1 --workload append --faults kill,pause,skew --time 20"
        " --set isolation=serializable"
    ),
    Trial("--system mongodb --faults partition,kill", programs="MONGODB"),
    Trial("--system mongodb --workload set-full --faults partition,kill", programs="MONGODB"),
    Trial(
        "--system mongodb --workload set-full --faults partition --set w=1 --set reads=local",
        "lost-element",
        programs="MONGODB",
    ),
    Trial("--system etcd --network hosts --faults partition,kill,pause --time 15"),
    Trial("--system postgres --network hosts --nodes 2 --faults partition,kill --time 15"),
    Trial("--system redis --network hosts --workload set-full --faults partition", "lost-element"),
    Trial("--system redis --faults partition", "Stale read"),
    Trial("--system redis --workload set-full --faults partition", "lost-element"),
    Trial("--system redis --workload append --faults partition", "incompatible-order"),
    Trial("--system redis --nodes 1 --workload set-full --faults power,tear,flip-bit --time 20"),
    Trial(
        "--system redis --nodes 1 --workload set-full --faults truncate-file --time 10",
        "lost-element",
    ),
    Trial("--system redis --nodes 1 --faults kill,pause --time 15"),
    Trial("--system redis --workload set-full --faults partition,kill,pause", "lost-element"),
    Trial("--system redis --nodes 1 --workload set-full --faults fill-disk --time 10"),
    *map(Trial, dict.fromkeys(_CHALLENGES.values())),
    *(Trial(with_mistake(_CHALLENGES[name], mistake), found) for name, mistake, found in MISTAKES),
    Trial(f"{_CHALLENGES['3c']} --faults partition,lossy,pause,skew"),
    Trial(f"{_CHALLENGES['5b']} --faults kill,pause"),
)


@dataclass(frozen=True, slots=True)
class Result:
    """The result of running a ``Trial``, with further seeds if its bug did not show at once.

    Attributes:
        is_expected: True if the verdict is the expected one.
        runs: The number of runs that the trial took.
        said: The output of the last run.
    """

    is_expected: bool
    runs: int
    said: str

    @property
    def headline(self) -> str:
        """Return the line with the verdict."""
        words = ("Valid", "Invalid", "Inconclusive", "hearsay:")
        return next((line for line in self.said.splitlines() if line.startswith(words)), "")


def attempt(trial: Trial, seed: int = 1) -> Result:
    """Run ``trial`` until it gives the expected verdict, or until all attempts are used up."""
    # Users' store paths can exceed the length limit of a Unix socket path, so this one does too.
    with tempfile.TemporaryDirectory(prefix="long-" * 20) as store:
        Path(store).chmod(0o755)  # If we are root, other users run the databases.
        arguments = (*shlex.split(trial.arguments), "--seed", str(seed), "--store", store)
        path = os.pathsep.join(filter(None, map(os.environ.get, (trial.programs, "PATH"))))
        done = subprocess.run(
            command("run", *arguments),
            env={**os.environ, "PATH": path},
            capture_output=True,
            text=True,
            check=False,
        )
        verdicts = "".join(file.read_text() for file in Path(store).glob("*/*/verdict.json"))
    wanted = ExitCode.INVALID if trial.found else ExitCode.VALID
    is_expected = done.returncode == wanted and trial.found in verdicts
    if trial.found and not is_expected and done.returncode in JUDGED and seed < ATTEMPTS:
        return attempt(trial, seed + 1)
    return Result(is_expected, seed, done.stdout + done.stderr)


def main() -> int:
    """Run all trials, and return how many came out wrong.

    Arguments are names of systems: only these are run.
    """
    chosen = [trial for trial in TRIALS if trial.system in (sys.argv[1:] or [trial.system])]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        light = sum(pool.map(is_wrong, [trial for trial in chosen if trial.is_light]))
    return light + sum(is_wrong(trial) for trial in chosen if not trial.is_light)


def is_wrong(trial: Trial) -> bool:
    """Run ``trial``, print how it ended, and return whether its verdict was unexpected."""
    if trial.programs and trial.programs not in os.environ:
        print(f"skip  hearsay run {trial.arguments}: ${trial.programs} is not set")
        return False
    result = attempt(trial)
    said = f"hearsay run {trial.arguments}\n      run {result.runs}: {result.headline}\n"
    if result.is_expected:
        print(f"ok    {said}", end="", flush=True)
    else:
        expected = trial.found or "Valid"
        print(f"WRONG {said}      expected: {expected}\n{result.said}", end="", flush=True)
    return not result.is_expected


if __name__ == "__main__":
    sys.exit(min(main(), 1))
