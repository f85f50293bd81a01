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

OLD_COMMANDS: Final[Mapping[str, str]] = {}
"""Commands and their options."""

OLD_MEMBERS: Final[Mapping[str, str]] = {}
"""Members of ``System``."""
