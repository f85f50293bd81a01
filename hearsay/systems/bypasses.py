"""Notice nodes that talk past the proxies: a fault on their link does not come between them.

Some systems meet at the addresses that Hearsay gives them, and then tell each other the ports on
which they really listen.  A cut then drops a few greetings, while all data keep flowing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping

from hearsay.histories.quantities import list_names
from hearsay.nemesis.errors import USE_HOSTS
from hearsay.system_under_test.conditions import Condition
from hearsay.system_under_test.control import Evidence, Link
from hearsay.system_under_test.processes.peers import connected_pairs


class Bypasses:
    """Records for each active condition which of its links were seen to be bypassed."""

    def __init__(self, roots: Callable[[], Mapping[str, int]]) -> None:
        """Store ``roots``, a callback that maps each running node to its top process's PID."""
        self._roots = roots
        self._seen: dict[tuple[frozenset[Link], Condition], set[Link]] = {}

    def begin(self, links: Collection[Link], condition: Condition) -> None:
        self._seen.setdefault((frozenset(links), condition), set())

    async def look(self) -> None:
        """Look at the sockets of the nodes, if any condition is active."""
        if self._seen and len(roots := self._roots()) > 1:
            direct = {Link(*pair) for pair in await asyncio.to_thread(connected_pairs, roots)}
            for (links, _), seen in self._seen.items():
                seen.update(links & direct)

    async def end(self, links: Collection[Link], condition: Condition) -> Evidence | None:
        """Look a last time; return why the condition does not count, or ``None`` if it does."""
        await self.look()
        seen = self._seen.pop((frozenset(links), condition), ())
        pairs = sorted({" and ".join(sorted((link.source, link.target))) for link in seen})
        if not pairs:
            return None
        return Evidence(
            f"{list_names(pairs)} were connected past the proxies; nodes must advertise the"
            " addresses of Node.address_of(), not their own ports; or else "
            f"{USE_HOSTS}",
            effect=False,
        )
