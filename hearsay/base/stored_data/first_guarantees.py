"""The limits by which the simulated runs of ``run.json``'s version 2 were checked.

Those runs stored only the settings of their cluster.  Its defaults and the formulas of that time
are frozen here, because today's describe today's cluster.  Never change them.
``hearsay/built_in_cluster/simulated/guarantees.py`` gives the reason for each term.
"""

from __future__ import annotations

import math
from typing import Any, Final

_MS: Final = 1_000_000
_NODE_DEFAULTS: Final = {
    "election_timeout_min_ns": 1_000 * _MS,
    "election_timeout_max_ns": 2_000 * _MS,
    "heartbeat_interval_ns": 100 * _MS,
    "pull_wait_ns": 500 * _MS,
    "request_timeout_ns": 500 * _MS,
    "entries_max": 256,
}


def guarantees_of_world(world: dict[str, Any]) -> dict[str, Any]:
    """Return the field ``guarantees`` of version 3 for a run with these settings."""
    node = _NODE_DEFAULTS | world["node"]
    uncommitted_bytes_max = node.get("uncommitted_bytes_max")
    return {
        "time_limits": _time_limits(world, node),
        "backlog_max": None if uncommitted_bytes_max is None else uncommitted_bytes_max // 32 + 3,
        "relays_entries": node.get("shape") != "star",
        "message_loss": world["network"]["link_noise"]["loss"],
    }


def _time_limits(world: dict[str, Any], node: dict[str, Any]) -> dict[str, Any] | None:
    network, disk = world["network"], world["disk"]
    has_noise = any(network["link_noise"][name] for name in ("loss", "duplication", "straggling"))
    if has_noise or world["rare"] or disk["hiccup"] or world["churn"] is not None:
        return None

    step_ns = int(network["latency_max_ns"] * (1 + network["jitter"])) + disk["sync_max_ns"]
    if padding_bytes := world.get("padding_bytes"):
        step_ns += sum(padding_bytes * 10**9 // part["bytes_per_s"] for part in (network, disk))
    timeout_ns = node["election_timeout_max_ns"]
    spread_ns = timeout_ns - node["election_timeout_min_ns"]
    latencies_ns = network["latency_min_ns"] + network["latency_max_ns"]
    one_way_ns = latencies_ns * (1 + network["jitter"] / 3) / 2
    vote_request_ns = 3 * one_way_ns + (disk["sync_min_ns"] + disk["sync_max_ns"]) / 2
    if timeout_ns < 10 * step_ns or vote_request_ns >= spread_ns:
        return None

    rounds = 8
    p_no_split = (1 - vote_request_ns / spread_ns) ** (world["nodes"] - 1)
    if p_no_split < 1:
        rounds = max(rounds, math.ceil(math.log(1e-5) / math.log1p(-p_no_split)))

    find_source_ns = timeout_ns + node["request_timeout_ns"] + node["pull_wait_ns"]
    return {
        "election_ns": rounds * timeout_ns,
        "step_down_ns": 2 * timeout_ns + node["heartbeat_interval_ns"],
        "commit_ns": find_source_ns + (20 + 2_000 // node["entries_max"]) * step_ns,
        "may_resign": step_ns >= 20 * _MS,
    }
