"""The one table of the systems that come with Hearsay.

Only this table knows that ``hearsay.lab`` exists.  It names modules instead of importing them, so
that nobody who tests one system loads the code, or needs the libraries, of another.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

BUILT_IN: Final = "gossip-raft"
"""The name of the built-in cluster, which is tested unless ``--system`` names another system."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """Where the parts of a system are found.

    Attributes:
        module: The module whose variable ``system`` is the ``System``.
    """

    module: str


SYSTEMS: Final[Mapping[str, Entry]] = {
    "etcd": Entry(module="hearsay.systems.bundled.etcd"),
    "etcd_lock": Entry(module="hearsay.systems.bundled.etcd_lock"),
    "maelstrom": Entry(module="hearsay.systems.bundled.maelstrom"),
    "mariadb": Entry(module="hearsay.systems.bundled.mariadb"),
    "postgres": Entry(module="hearsay.systems.bundled.postgres"),
    "postgres_failover": Entry(module="hearsay.systems.bundled.postgres_failover"),
    "redis": Entry(module="hearsay.systems.bundled.redis"),
    BUILT_IN: Entry(module="hearsay.lab.cluster.system"),
}
"""The systems by their names for ``--system``."""
