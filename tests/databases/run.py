"""Test the databases that come with Hearsay, and compare each verdict with the known one.

``nox -s databases`` runs this: the findings of the track record with their controls, and the
further trials below.  Arguments are names of systems or of findings: only these run.
"""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from tests.databases import record
from tests.databases.maelstrom import BUGS, challenges, with_bug
from tests.databases.servers import Unavailable
from tests.databases.trial import Trial, attempt, control_of, trial_of

AT_ONCE: Final = 3
"""The number of light trials that run at the same time."""

_CHALLENGES: Final = challenges()
_UDP: Final = "--system tests/system_under_test/over_udp.py --network hosts --faults partition"
_ETCD_ON_HOSTS: Final = "--system etcd --network hosts --time 35"
_POSTGRES: Final = "--system postgres --nodes 1 --faults none --time 10"
_MARIADB: Final = "--system mariadb --nodes 1 --faults none --time 10"
_IMAGES: Final = "--system tests/databases/images.py"
_POWER: Final = "--workload set-full --faults power --time 22"
_ONE_POWER_LOSS: Final = "--workload set-full --faults power --time 10 --fault-time 5s"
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
        " --time 15 --consistency-model linearizable",
        "Stale read",
    ),
    Trial(
        "--system etcd --workload lock --option hold-ms=300 --faults partition,kill,pause --time 15"
    ),
    Trial(
        "--system etcd --workload lock --option hold-ms=4000 --faults none --time 15 --set lease=2",
        "other owners held the lock",
    ),
    Trial("--system etcd --faults clock,clock:skew,clock:strobe,clock:drift --time 25"),
    Trial("--system etcd --faults clock,clock:skew,clock:strobe,clock:drift,kill --time 25"),
    Trial("--system etcd --faults crash,disk:fail-sync"),
    Trial("--system etcd --faults disk:slow,disk:full,disk:read-only"),
    Trial("--system etcd --faults damage:flip-bit --time 15"),
    Trial("--system etcd --faults kill,pause,partition,power --at-events --time 40"),
    Trial("--system etcd --workload watch --faults compact,defragment,snapshot,partition"),
    Trial("--system etcd --faults membership --set snapshot_count=10 --time 40"),
    # A wiped member of etcd does not start until it is replaced.
    Trial("--system etcd --faults damage:zero-block,damage:truncate,damage:restore --time 30"),
    Trial("--system etcd --faults membership:storm,kill --time 40"),
    Trial(
        f"{_ETCD_ON_HOSTS} --faults partition,slow,connections:reset,slow:random,slow:throttle,"
        "connections:refuse,connections:half-open"
    ),
    Trial(
        f"{_ETCD_ON_HOSTS} --faults connections:limit,partition:flapping,partition:non-transitive,"
        "partition:slow,connections:slow-close,lossy"
    ),
    Trial(f"{_UDP},lossy,connections:refuse,slow:throttle --time 20"),
    Trial(f"{_UDP} --time 10 --set guesses=yes", "Stale read"),
    # A later power loss may tear a file.  The node then does not start, and nothing shows the loss.
    Trial(f"--system postgres {_ONE_POWER_LOSS} --set fsync=off", "lost-element"),
    Trial(f"--system redis --nodes 1 {_ONE_POWER_LOSS} --set appendfsync=no", "lost-element"),
    Trial("--system postgres --nodes 1 --workload append --faults kill,pause,clock:skew --time 20"),
    Trial(
        "--system postgres --nodes 1 --workload set-full --consistency-model linearizable"
        " --faults damage:flip-bit --time 10",
        "lost-element",
    ),
    Trial(
        "--system postgres --nodes 1 --workload append"
        " --faults disk:full,crash,disk:fail-sync,disk:read-only"
    ),
    Trial(
        "--system postgres --nodes 1 --workload append --faults none --time 10"
        " --set isolation=repeatable-read"
    ),
    Trial("--system postgres --nodes 2 --faults checkpoint,vacuum-full,reindex,switch-wal,kill"),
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
        " --set reads=replica --consistency-model linearizable",
        "Stale read",
    ),
    Trial(
        "--system postgres_failover --nodes 2 --workload append --faults partition,kill,pause"
        " --time 15 --set synchronous=yes"
    ),
    Trial(f"{_MARIADB} --workload wr", "lost-update"),
    Trial(f"{_MARIADB} --workload append", "G-single"),
    Trial(f"{_MARIADB} --workload bank", "wrong-total"),
    Trial(f"{_MARIADB} --workload wr {_READ_COMMITTED_AS_SNAPSHOTS}", "lost-update"),
    Trial(
        "--system mariadb --nodes 1 --workload append --faults kill,pause,clock:skew --time 20"
        " --set isolation=serializable"
    ),
    Trial("--system mongodb --faults partition,kill", server="mongodb"),
    Trial("--system mongodb --workload set-full --faults partition,kill", server="mongodb"),
    Trial("--system mongodb --workload wr --faults step-down,compact,membership", server="mongodb"),
    Trial(
        "--system valkey_cluster --faults migrate-slot,fail-over,rewrite-log",
        server="valkey-server",
    ),
    Trial("--system etcd --network hosts --faults partition,kill,pause --time 15"),
    Trial("--system postgres --network hosts --nodes 2 --faults partition,kill --time 15"),
    Trial("--system redis --network hosts --workload set-full --faults partition", "lost-element"),
    Trial("--system redis --faults partition", "Stale read"),
    Trial("--system redis --workload append --faults partition", "incompatible-order"),
    Trial("--system redis --nodes 1 --workload set-full --faults power,crash:torn --time 20"),
    Trial(
        "--system redis --nodes 1 --workload set-full --faults damage:truncate --time 10",
        "lost-element",
    ),
    Trial("--system redis --nodes 1 --faults kill,pause --time 15"),
    Trial("--system redis --workload set-full --faults partition,kill,pause", "lost-element"),
    Trial("--system redis --nodes 1 --workload set-full --faults disk:full --time 10"),
    Trial(f"{_IMAGES}:Example --nodes 3 --faults partition,power,disk,clock,pause"),
    Trial(f"{_IMAGES}:Example --nodes 3 --network hosts --faults partition,kill --time 15"),
    Trial(f"{_IMAGES}:Example --nodes 1 --faults power --time 10 --set fsync=no", "Lost write"),
    Trial(f"{_IMAGES}:EtcdUpgrade --nodes 3 --faults upgrade:forward,partition"),
    Trial(f"{_IMAGES}:EtcdUpgrade --nodes 3 --faults upgrade:back,partition --time 40"),
    Trial(f"{_IMAGES}:PostgresImage {_POWER}"),
    Trial(f"{_IMAGES}:PostgresImage {_POWER} --set synchronous_commit=off", "lost-element"),
    *map(Trial, dict.fromkeys(_CHALLENGES.values())),
    *(Trial(with_bug(_CHALLENGES[name], user_error), found) for name, user_error, found in BUGS),
    Trial(f"{_CHALLENGES['3c']} --faults partition,lossy,pause,clock:skew"),
    Trial(f"{_CHALLENGES['5b']} --faults kill,pause"),
)


def trials(names: list[str]) -> list[Trial]:
    """Return the trials of these systems or findings, or all if there are no names."""
    known = record.read()
    chosen = [trial for trial in TRIALS if not names or trial.system in names]
    for finding in known.findings(names):
        chosen += trial_of(finding, known.measured.tries.get(finding.name)), control_of(finding)
    return chosen


def main(names: list[str]) -> bool:
    """Run the trials that ``names`` choose, and return whether all came out as expected."""
    if not (chosen := trials(names)):
        print(f"there is no system or finding named {' or '.join(names)}")
        return False
    with ThreadPoolExecutor(AT_ONCE) as pool:
        light = list(pool.map(passes, [trial for trial in chosen if trial.is_light]))
    return all([*light, *(passes(trial) for trial in chosen if not trial.is_light)])


def passes(trial: Trial) -> bool:
    """Run ``trial``, print how it ended, and return whether its verdict was the expected one."""
    number = 1
    try:
        while (result := attempt(trial)).is_miss and number < trial.tries:
            number += 1
    except Unavailable as error:
        print(f"UNRUN hearsay run {trial.arguments}\n      {error}", flush=True)
        return False
    message = f"hearsay run {trial.arguments}\n      run {number}: {result.headline}\n"
    if result.is_expected:
        print(f"ok    {message}", end="", flush=True)
    else:
        expected = trial.found or "Valid"
        print(f"WRONG {message}      expected: {expected}\n{result.output}", end="", flush=True)
    return result.is_expected


if __name__ == "__main__":
    sys.exit(not main(sys.argv[1:]))
