"""Names that Hearsay no longer accepts, and what to write instead.  They serve only errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

OLD_FAULTS: Final[Mapping[str, str]] = {
    "isolate": "partition:isolate",
    "halves": "partition:halves",
    "majorities-ring": "partition:ring",
    "bridge": "partition:bridge",
    "one-way": "partition:one-way",
    "shun": "partition:shun",
    "sieve": "partition:sieve",
    "non-transitive": "partition:non-transitive",
    "flapping-primary": "partition:flapping",
    "flapping": "partition:flapping",
    "slow-partition": "partition:slow",
    "latency": "slow:random",
    "throttle": "slow:throttle",
    "reset": "connections:reset",
    "refuse": "connections:refuse",
    "half-open": "connections:half-open",
    "crowd": "connections:limit",
    "slow-close": "connections:slow-close",
    "drop-request": "calls:drop-request",
    "drop-reply": "calls:drop-reply",
    "duplicate": "calls:duplicate",
    "delay": "calls:delay",
    "reorder": "calls:reorder",
    "fail": "calls:fail",
    "terminate": "kill:terminate",
    "restart": "kill:restart",
    "crash-loop": "kill:loop",
    "rolling": "kill:rolling",
    "outage": "kill:all",
    "crash-at": "crash",
    "tear-log": "crash:torn",
    "tear": "crash:torn",
    "lose-power": "power",
    "fill-disk": "disk:full",
    "slow-disk": "disk:slow",
    "read-only-disk": "disk:read-only",
    "fail-sync": "disk:fail-sync",
    "lose-disk": "damage:wipe",
    "flip-bit": "damage:flip-bit",
    "zero-block": "damage:zero-block",
    "truncate-file": "damage:truncate",
    "restore-file": "damage:restore",
    "bump-clock": "clock:bump",
    "skew-clock": "clock:skew",
    "drift-clock": "clock:rate",
    "strobe-clock": "clock:strobe",
    "strobe": "clock:strobe",
    "skew": "clock:skew",
    "drift": "clock:drift",
    "wall-clock": "clock:skew",
    "remove-node": "membership:remove",
    "replace-node": "membership:replace",
    "transfer-leadership": "membership:transfer",
    "replace": "membership:replace",
    "transfer-storm": "membership:storm",
    "impair": "as what it does, such as connections:refuse, slow:throttle or calls:drop-reply",
}
"""Kinds of faults, as ``--faults``, campaigns, schedules and known failures named them."""

OLD_COMMANDS: Final[Mapping[str, str]] = {
    "hearsay show": "hearsay explain",
    "hearsay history": "hearsay log --only operations",
    "hearsay workloads": "hearsay list workloads",
    "hearsay faults": "hearsay list faults",
    "hearsay systems": "hearsay list systems",
    "hearsay zoo": "nox -s zoo",
    "hearsay explore": "python -m tests.explore",
    "hearsay cluster add": "",
    "hearsay cluster remove": "",
    "hearsay cluster transfer": "",
    "--seconds": "--budget",
    "--condition": "--consistency-model",
    "--tls": "",
}
"""Commands and their options; "" if nothing has taken their place."""

OLD_FIELDS: Final[Mapping[str, str]] = {
    "draw": "randomize",
    "unharmed_percent": "no_effect_percent",
}
"""Fields of campaign files."""

OLD_MEMBERS: Final[Mapping[str, str]] = {
    **{
        old: f"write {group.lower()} = {group}({new}=...)"
        for old, group, new in (
            ("target_files", "Files", "targets"),
            ("syncs_directories", "Files", "syncs_directories"),
            ("tolerates_damage", "Files", "tolerates_damage"),
            ("log_alarms", "Logs", "alarms"),
            ("log_events", "Logs", "events"),
            ("restarts_after", "Logs", "restarts_after"),
            ("refusals", "Clients", "refusals"),
            ("smart_clients", "Clients", "smart"),
            ("client_roles", "Clients", "roles"),
            ("connect_timeout_s", "Clients", "connect_timeout_s"),
            ("interleaves_transactions", "Clients", "interleaves_transactions"),
            ("grace_ms", "Clients", "grace_ms"),
            ("never_blocks", "Clients", "never_blocks"),
            ("default_workload", "Defaults", "workload"),
            ("default_options", "Defaults", "options"),
            ("default_nodes", "Defaults", "nodes"),
            ("default_faults", "Defaults", "faults"),
            ("default_timeout_ms", "Defaults", "timeout_ms"),
            ("variants", "Campaign", "variants"),
            ("cluster_sizes", "Campaign", "nodes"),
            ("tolerates", "Campaign", "tolerates"),
        )
    },
    **dict.fromkeys(("failpoints", "impose", "lift", "damage"), "write a method with @fault"),
    **{
        old: f"let unsettled() return Settling({old}=...)"
        for old in ("disconnected", "waits", "summary")
    },
    "flags": "declare the options bug, reads or retries, which these flags set",
}
"""Members of ``System``, and what to do instead."""
