"""Everything that a node does to serve metrics, if its configuration has an address for them."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from typing import Final

from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.ports import Clock, Network, Recorder, Storage
from hearsay.system_under_test.gossip_raft.runtime.monitoring.metrics import (
    LogCounter,
    MeteredNetwork,
    MeteredRecorder,
    MeteredStorage,
    NodeMetrics,
)
from hearsay.system_under_test.gossip_raft.runtime.monitoring.metrics_page import MetricsPage
from hearsay.system_under_test.gossip_raft.runtime.wire.security import Security
from hearsay.system_under_test.names import NodeId


class Observation:
    """Measures a node by wrapping its network, storage and trace recorder; serves the metrics."""

    def __init__(
        self,
        peers: Callable[[], Collection[NodeId]],
        clock: Clock,
        status: Callable[[], Status | None],
    ) -> None:
        """Prepare the metrics without serving them.

        ``peers`` returns the other current members, and ``status`` returns the node's status, or
        ``None`` once the node has ended.
        """
        self.metrics: Final = NodeMetrics(peers, clock)
        self.address: str | None = None
        self._page = MetricsPage(lambda: self.metrics.text(status()))
        self._log_counter = LogCounter(self.metrics)

    def network(self, network: Network) -> Network:
        return MeteredNetwork(network, self.metrics)

    def storage(self, storage: Storage) -> Storage:
        return MeteredStorage(storage, self.metrics)

    def recorder(self, recorder: Recorder) -> Recorder:
        return MeteredRecorder(recorder, self.metrics)

    async def start(self, address: str, security: Security | None) -> None:
        """Serve the metrics on ``address``; ``security`` makes it require a cluster certificate.

        Raises:
            PortInUse: The address cannot be listened on.
        """
        logging.getLogger().addHandler(self._log_counter)
        context = None if security is None else security.http_context()
        self.address = await self._page.listen(address, context)

    async def close(self) -> None:
        logging.getLogger().removeHandler(self._log_counter)
        await self._page.close()
