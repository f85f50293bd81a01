"""Find the options of a run that can have no effect beside its other options.

Hearsay refuses such an option if the user gave it, because the run would not test what the user
believes. It drops the option from the runs of a campaign and from the commands that it prints.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

PLAIN_READ_WORKLOADS: Final = (
    "register",
    "cas-register",
    "read-modify-write",
    "versioned-kv",
    "set",
    "set-full",
    "list",
    "counter",
    "monotonic",
    "causal",
    "session-guarantees",
)
"""The stock workloads whose reads ``--reads`` changes.

The others make no reads, read through the log as transactions do, or always read locally.
"""

_FAULT_PLANNING: Final = ("at_once", "at_events", "at_leader", "fault_time", "failover_time_s")


def needs_plain_reads(given: Mapping[str, Any]) -> bool:
    """Return whether ``given`` asks for a kind of reads that only some workloads make."""
    return given.get("reads") not in (None, "linearizable")


def ineffective_options(given: Mapping[str, Any]) -> dict[str, str]:
    """Return the options in ``given`` that have no effect, each with the reason and a remedy.

    Both maps are keyed by the fields of ``RunOptions``.  An option that is missing from ``given``
    may yet get any value, so it makes no other option ineffective.
    """
    reasons: dict[str, str] = {}
    if given.get("schedule") is not None:
        reason = "it cannot be combined with --schedule, which lists all faults and when they begin"
        reasons |= dict.fromkeys(("faults", *_FAULT_PLANNING), f"{reason}; leave one out")
    elif given.get("faults") == ():
        reason = "it has no effect in a run without faults; leave it out, or name some in --faults"
        reasons |= dict.fromkeys(_FAULT_PLANNING, reason)

    if given.get("machine") and not given.get("deterministic"):
        reasons["machine"] = "it only applies to deterministic runs; add --deterministic"

    # Only a user's workload has a ``workload_place``, and nobody knows which calls it will make.
    workload = None if given.get("workload_place") else given.get("workload")
    if needs_plain_reads(given) and workload not in (None, *PLAIN_READ_WORKLOADS):
        reasons["reads"] = (
            f"{given['reads']} has no effect on the workload {workload}, since it only changes"
            " plain reads of one key that must be up to date; leave it out, or choose one of"
            f" {', '.join(PLAIN_READ_WORKLOADS)}"
        )
    return {
        field: reason for field, reason in reasons.items() if given.get(field) not in (None, False)
    }


def without_ineffective(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``given`` without the options that have no effect."""
    dropped = ineffective_options(given)
    kept = {field: value for field, value in given.items() if field not in dropped}
    if "reads" in dropped and "settings" in kept:  # --set reads=... is the same option.
        kept["settings"] = {
            name: value for name, value in kept["settings"].items() if name != "reads"
        }
    return kept
