"""Crash points: make a node's process die just before a send, or before or after a disk write."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable

from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.ports import Network, Storage


class Failpoints:
    """Crashes this process at a chosen point.

    After ``arm(moment, count)``, the process gets SIGKILL the ``count``-th time that it reaches
    ``moment``.
    """

    def __init__(self) -> None:
        self._armed: tuple[Moment, int] | None = None

    def arm(self, moment: Moment, count: int) -> None:
        assert count >= 1, count
        self._armed = (moment, count)

    def disarm(self) -> None:
        self._armed = None

    def reach(self, moment: Moment) -> None:
        if self._armed is None:
            return
        awaited, count = self._armed
        if awaited not in {moment, Moment.ANY}:
            return
        self._armed = (awaited, count - 1)
        if count == 1:
            os.kill(os.getpid(), signal.SIGKILL)

    def network(self, network: Network) -> Network:
        return _Network(self, network)

    def storage(self, storage: Storage) -> Storage:
        return _Storage(self, storage)


class _Network:
    def __init__(self, failpoints: Failpoints, network: Network) -> None:
        self._failpoints = failpoints
        self._network = network

    def send(self, message: Message) -> None:
        self._failpoints.reach(Moment.SEND)
        self._network.send(message)


class _Storage:
    def __init__(self, failpoints: Failpoints, storage: Storage) -> None:
        self._failpoints = failpoints
        self._storage = storage

    def load(self) -> DurableState:
        return self._storage.load()

    def persist(self, persist: Persist, durable: Callable[[], None]) -> None:
        def reached() -> None:
            # The data are on disk, but the node does not know it yet.
            self._failpoints.reach(Moment.PERSISTED)
            durable()

        self._failpoints.reach(Moment.PERSIST)
        self._storage.persist(persist, reached)
